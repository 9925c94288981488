"""Check that the platform's listen addresses are free, and identify the processes that are using them."""

import os
import socket
import struct
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path

from tiphys.local.process.processes import PROC, platform_of, read
from tiphys.local.process.settings import Settings

LISTEN, ESTABLISHED = 10, 1  # These TCP state numbers are defined in <net/tcp_states.h>.


@dataclass(frozen=True)
class Socket:
    """A TCP socket listed in ``/proc/net/tcp``. Addresses are (host, port) pairs."""

    local: tuple[str, int]
    remote: tuple[str, int]
    state: int
    inode: str


def parse_sockets(table: str) -> list[Socket]:
    sockets = []
    for line in table.splitlines()[1:]:
        fields = line.split()
        if len(fields) > 9:
            sockets.append(Socket(_address(fields[1]), _address(fields[2]), int(fields[3], 16), fields[9]))
    return sockets


def _address(field: str) -> tuple[str, int]:
    """Parse a ``host:port`` field, in which the kernel prints the host as a native-endian hexadecimal number."""
    host, port = field.split(":")
    return socket.inet_ntoa(struct.pack("=I", int(host, 16))), int(port, 16)


def sockets() -> list[Socket]:
    """Return this machine's IPv4 TCP sockets. The platform does not use IPv6."""
    return parse_sockets((PROC / "net" / "tcp").read_text())


def inodes_of(pid: int) -> set[str]:
    """Return the inodes of the sockets that process `pid` has open, or an empty set if they cannot be read."""
    found = set()
    try:
        for handle in (PROC / str(pid) / "fd").iterdir():
            try:
                target = os.readlink(handle)
            except OSError:
                continue
            if target.startswith("socket:["):
                found.add(target[8:-1])
    except OSError:
        return set()
    return found


def is_connected(pid: int, host: str, port: int, table: Iterable[Socket]) -> bool:
    """Return whether process `pid` has an established connection to the given address."""
    inodes = {entry.inode for entry in table if entry.state == ESTABLISHED and entry.remote == (host, port)}
    return bool(inodes) and bool(inodes & inodes_of(pid))


def listens(host: str, port: int, table: Iterable[Socket]) -> bool:
    """Return whether a socket is listening on exactly the given address."""
    return any(entry.state == LISTEN and entry.local == (host, port) for entry in table)


def listener(host: str, port: int) -> int | None:
    """Return the PID of the process listening on the address or on 0.0.0.0, or None if it cannot be found."""
    inodes = {
        connection.inode
        for connection in sockets()
        if connection.state == LISTEN and connection.local[1] == port and connection.local[0] in (host, "0.0.0.0")
    }
    for entry in PROC.iterdir():
        if entry.name.isdigit() and inodes & inodes_of(int(entry.name)):
            return int(entry.name)
    return None


def is_ours(settings: Settings, host: str, port: int) -> bool:
    """Return whether a process of this platform is listening on the given address."""
    pid = listener(host, port)
    return pid is not None and platform_of(pid) == settings.home


def required_addresses(settings: Settings) -> dict[str, tuple[str, int]]:
    """Return the platform's fixed listen addresses, keyed by a description of their purpose."""
    return {
        "the API server": (settings.api_host, settings.api_port),
        "the S3 server": (settings.s3_host, settings.s3_port),
        "the webhooks": ("127.0.0.1", settings.webhook_port),
    }


def address_conflicts(settings: Settings) -> list[str]:
    """Return an error message for each platform address that cannot be bound."""
    problems = []
    for purpose, (host, port) in required_addresses(settings).items():
        with socket.socket() as test_socket:
            test_socket.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            try:
                test_socket.bind((host, port))
                test_socket.listen(1)
                continue
            except OSError as error:
                reason = error.strerror
        if is_ours(settings, host, port):
            continue  # The listener is left over from a killed supervisor. The next supervisor will stop it.
        holder = describe_holder(listener(host, port))
        option = "--webhook-port" if host == "127.0.0.1" else "--network"
        problems.append(
            f"Cannot listen on {host}:{port} for {purpose} ({reason}{holder}). Use `tiphys up {option} N` to choose "
            "a different address; the setting is saved"
        )
    return problems


def describe_holder(pid: int | None) -> str:
    """Describe the process that is using an address. For a Tiphys process, also say how to stop its platform."""
    if pid is None or not (process := read(pid)):
        return ""
    home: Path | None = platform_of(pid)
    if home:
        return f": used by process {pid} of the platform in {home}, which you can stop with `tiphys --home {home} down`"
    return f": used by process {process}"
