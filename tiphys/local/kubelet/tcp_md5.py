"""Block another process's TCP traffic by giving its sockets a TCP-MD5 key that none of its peers has.

A socket with a TCP-MD5 key (RFC 2385, `TCP_MD5SIG_EXT` in tcp(7)) signs every segment. The kernel silently drops
segments with a missing or unexpected signature. Setting one key on all of a pod's sockets therefore behaves like a
network failure. Traffic is dropped in both directions, on established and new connections, without changes to the
peers. Sockets within the pod share the key and can still communicate. After the key is removed, retransmissions succeed
and the connections resume.

Another process's sockets are accessed with `pidfd_getfd` (Linux 5.6), which requires permission to ptrace the process.
root has that permission, and so does the same user if `kernel.yama.ptrace_scope` allows it.
"""

import ctypes
import errno
import os
import socket
import struct
from contextlib import suppress

from tiphys.local.process.pidfd import pidfd_open

_TCP_MD5SIG_EXT = 32  # <linux/tcp.h> has defined this socket option since Linux 4.13.
_PREFIX = 1  # This flag is `TCP_MD5SIG_FLAG_PREFIX` in <linux/tcp.h>.
_PIDFD_GETFD = 438  # `pidfd_getfd` has the same system call number on all architectures.
_LISTEN = 10  # This state is `TCP_LISTEN` in <net/tcp_states.h>.
_IP_FAMILIES = (socket.AF_INET, socket.AF_INET6)
_libc = ctypes.CDLL(None, use_errno=True)

NO_PERMISSION = (
    "this user is not permitted to access the pod's processes (pidfd_getfd: {error}); run the platform as root, or "
    "run `sysctl -w kernel.yama.ptrace_scope=0`. A Docker container needs `--cap-add SYS_PTRACE`"
)
NOT_SUPPORTED = (
    "this kernel does not support TCP-MD5 (setsockopt TCP_MD5SIG_EXT: {error}); CONFIG_TCP_MD5SIG is required"
)


class CannotPartitionError(Exception):
    """Connections cannot be blocked on this machine. The message gives the cause and the remedy."""


def sockets(pid: int) -> dict[int, int]:
    """Return a process's socket descriptors by inode, or an empty dict if the process has exited.

    Raises:
        CannotPartitionError: The process belongs to another user.
    """
    found = {}
    folder = f"/proc/{pid}/fd"
    try:
        for name in os.listdir(folder):
            with suppress(OSError):  # The process may have closed the descriptor since it was listed.
                target = os.readlink(f"{folder}/{name}")
                if target.startswith("socket:["):
                    found[int(target[8:-1])] = int(name)
    except FileNotFoundError, ProcessLookupError:
        return {}
    except PermissionError as error:
        raise CannotPartitionError(NO_PERMISSION.format(error=error)) from error
    return found


def borrow(pid: int, descriptor: int) -> socket.socket | None:
    """Duplicate another process's TCP socket. Return None if the descriptor is closed or is not a TCP socket.

    Raises:
        CannotPartitionError: The kernel denies access to the process.
        OSError: This process has too many open files.
    """
    try:
        process = pidfd_open(pid)
    except ProcessLookupError:
        return None
    try:
        duplicate = _libc.syscall(_PIDFD_GETFD, process, descriptor, 0)
        error_number = ctypes.get_errno()
    finally:
        os.close(process)
    if duplicate < 0:
        if error_number in (errno.EBADF, errno.ESRCH):
            return None
        if error_number != errno.EPERM:
            raise OSError(error_number, os.strerror(error_number))
        raise CannotPartitionError(NO_PERMISSION.format(error=os.strerror(error_number)))
    try:
        connection = socket.socket(fileno=duplicate)
    except OSError:  # The descriptor has been reused for something other than a socket.
        os.close(duplicate)
        return None
    if connection.family in _IP_FAMILIES and connection.type & 0xF == socket.SOCK_STREAM:
        os.set_inheritable(connection.fileno(), False)
        return connection
    connection.close()
    return None


def sign(connection: socket.socket, key: bytes) -> None:
    """Set a TCP-MD5 key, so that the socket communicates only with peers that have the same key.

    Setting the same key again has no effect.

    Raises:
        CannotPartitionError: The kernel does not support TCP-MD5.
    """
    for family in _families(connection):
        try:
            _set_key(connection, family, 0, b"", key)
        except OSError as error:
            raise CannotPartitionError(NOT_SUPPORTED.format(error=error)) from error


def unsign(connection: socket.socket) -> bool:
    """Remove the TCP-MD5 key from a socket. Return whether it had one."""
    scopes: list[tuple[int, int, bytes]] = [(family, 0, b"") for family in _families(connection)]
    with suppress(OSError):
        # Also remove the key that an accepted connection inherits from its listener.
        # An inherited key applies only to the peer's IP address, so it must be removed for that address.
        host = connection.getpeername()[0]
        ip = host.removeprefix("::ffff:") if "." in host else host
        version, prefix = (socket.AF_INET6, 128) if ":" in ip else (socket.AF_INET, 32)
        scopes.append((version, prefix, socket.inet_pton(version, ip)))
    removed = False
    for family, prefix, address in scopes:
        try:
            _set_key(connection, family, prefix, address, b"")
            removed = True
        except OSError:  # The socket has no TCP-MD5 key to remove for this address range.
            continue
    return removed


def listens(connection: socket.socket) -> bool:
    """Return whether a socket is in the LISTEN state."""
    return connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 1)[0] == _LISTEN


def bytes_exchanged(connection: socket.socket) -> int:
    """Return the number of payload bytes that were received on a connection or acknowledged by its peer."""
    info = connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 136)
    if len(info) < 136:
        return 0
    acknowledged, received = struct.unpack_from("=QQ", info, 120)
    return int(max(0, acknowledged - 1) + received)  # Subtract the SYN, which the kernel counts as one byte.


def _families(connection: socket.socket) -> list[int]:
    # An IPv6 socket can also carry IPv4 traffic, which needs separate keys for addresses such as ::ffff:10.0.0.1.
    return [socket.AF_INET6, socket.AF_INET] if connection.family == socket.AF_INET6 else [socket.AF_INET]


def _set_key(connection: socket.socket, family: int, prefix: int, address: bytes, key: bytes) -> None:
    """Set the TCP-MD5 key for all peers in an address range, or remove the key if `key` is empty.

    See `struct tcp_md5sig` in <linux/tcp.h>.
    """
    if connection.family == socket.AF_INET:
        socket_address = struct.pack("=HH4s", socket.AF_INET, 0, address or bytes(4))
    else:
        mapped = b"\0" * 10 + b"\xff\xff" + (address or bytes(4))
        ip = mapped if family == socket.AF_INET else (address or bytes(16))
        socket_address = struct.pack("=HHI16s", socket.AF_INET6, 0, 0, ip)
    value = socket_address.ljust(128, b"\0") + struct.pack("=BBHi", _PREFIX, prefix, len(key), 0) + key.ljust(80, b"\0")
    connection.setsockopt(socket.IPPROTO_TCP, _TCP_MD5SIG_EXT, value)
