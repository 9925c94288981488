"""Isolate pods from the network by repeatedly scanning for their sockets and setting a TCP-MD5 key on each.

Nothing is saved to disk, because the kernel keeps the keys on the sockets. After a restart, the kubelet isolates the
pods that the NetworkPolicies select, and removes the keys from all other pods. While the kubelet is down, an isolated
pod's existing connections and new inbound connections stay blocked, but the pod can open new outbound connections.
"""

import logging
import os
import socket
import threading
import time
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from pathlib import Path

from tiphys.local.kubelet import tcp_md5
from tiphys.local.kubelet.tcp_md5 import CannotPartitionError
from tiphys.local.process.processes import read_stat

log = logging.getLogger(__name__)

SCAN_SECONDS = 0.004
"""Interval between scans of an isolated pod's sockets. A new connection is not blocked until the next scan."""
WALK_SECONDS = 0.025
"""Interval between searches for new processes in isolated pods."""
SETTLED_SECONDS = 1.0
"""Age in seconds after which a process's environment is considered final.

The environment shows which pod a process belongs to, but a new process gets that environment only when it calls exec.
If a process below this age matches no pod, it is checked again later.
"""
HELD = 150
"""Maximum number of socket duplicates that the kubelet keeps per isolated pod. See `_Partition.held_sockets`."""
HEAL_PAUSES = (0.0, 0.05, 0.5)
"""Delays in seconds before the successive passes that remove the TCP-MD5 keys from a pod's sockets.

Several passes are needed, because a connection accepted during one pass can inherit the listening socket's key.
"""

keys: dict[str, bytes] = {}
"""The TCP-MD5 key of each isolated pod, by address.

Probes use these keys to reach isolated pods, because a NetworkPolicy never blocks traffic from a pod's own node.
"""


def key_of(uid: str) -> bytes:
    """Return a pod's TCP-MD5 key. Keys are unique per pod, so that two isolated pods cannot reach each other."""
    return uid.encode()[:80]


@dataclass
class _Partition:
    """The state of one pod that is isolated from the network.

    Attributes:
        held_sockets: Duplicates of the pod's connected sockets, by inode. If the process closes its descriptor, the
            kernel keeps the connection until the duplicate is closed too. The peer therefore sees the close only after
            the partition heals, as it would with a retransmitted FIN.
        listening: Addresses that the pod listens on.
        is_first_scan: True until the first scan completes. That scan finds the sockets opened before the partition.
        leaked_bytes: Bytes transferred on each new connection before it was blocked.
    """

    uid: str
    pids: set[int] = field(default_factory=set)
    held_sockets: dict[int, socket.socket] = field(default_factory=dict)
    checked_inodes: set[int] = field(default_factory=set)
    listening: set[tuple[str, int]] = field(default_factory=set)
    is_first_scan: bool = True
    signed: int = 0
    leaked_bytes: list[int] = field(default_factory=list)


class PartitionEnforcer:
    """Isolates pods from the network and reconnects them. Its thread runs only while at least one pod is isolated.

    `pods` is the directory that contains the pod directories.
    """

    def __init__(self, pods: Path) -> None:
        self._pods = pods
        self._lock = threading.Lock()
        self._requested: dict[str, str] = {}
        self._partitions: dict[str, _Partition] = {}
        self._errors: dict[str, str] = {}
        self._other_pids: set[int] = set()
        self._changed = threading.Condition(self._lock)
        self._thread: threading.Thread | None = None
        self._closed = False

    def set(self, addresses: Mapping[str, str]) -> None:
        """Set the pods to isolate, as a mapping of UID to address.

        This method returns immediately. Call `settle` to wait until the change has taken effect.
        """
        with self._lock:
            for address in set(self._requested.values()) - set(addresses.values()):
                keys.pop(address, None)
            self._requested = dict(addresses)
            self._errors = {uid: error for uid, error in self._errors.items() if uid in addresses}
            keys.update({address: key_of(uid) for uid, address in addresses.items() if address})
            # Start the thread even if no pod needs isolating, to reconnect pods that a crashed thread left isolated.
            if (addresses or self._partitions) and (self._thread is None or not self._thread.is_alive()):
                self._thread = threading.Thread(target=self._run, name="partition-enforcer", daemon=True)
                self._thread.start()
            self._changed.notify_all()

    def settle(self, seconds: float = 30.0) -> dict[str, str]:
        """Wait for the last `set` call to take effect. Return an error message by UID for each pod that failed."""
        with self._lock:
            self._changed.wait_for(self._settled, seconds)
            return dict(self._errors)

    def close(self) -> None:
        """Stop the scanning thread. Isolated pods stay isolated until the next kubelet takes over."""
        with self._lock:
            self._closed = True
            self._changed.notify_all()
        if self._thread is not None:
            self._thread.join(10.0)

    def heal(self, uids: Iterable[str]) -> int:
        """Remove the TCP-MD5 keys from all sockets of the given pods. Return the number of sockets that had a key."""
        healed = 0
        markers = {uid: self._marker(uid) for uid in uids}
        for pause in HEAL_PAUSES if markers else ():
            time.sleep(pause)
            count = 0
            for pids in processes(markers).values():
                count += _unsign_all(pids)
            healed += count
            if not count and not pause:
                break  # Usually the first pass finds no TCP-MD5 keys to remove, and no further passes are needed.
        return healed

    def obstacle(self, uid: str) -> str:
        """Return the reason why a pod cannot be isolated from the network, or an empty string if none is found.

        Permission to access the pod's sockets can be checked only if the pod has processes.
        """
        try:
            with socket.socket() as test_socket:
                tcp_md5.sign(test_socket, b"trial")
            for pid in processes({uid: self._marker(uid)}).get(uid, ()):
                tcp_md5.borrow(pid, 0)
        except (CannotPartitionError, OSError) as error:
            return str(error)
        return ""

    def _marker(self, uid: str) -> bytes:
        return f"TIPHYS_ROOT={self._pods / uid / 'root'}".encode()

    def _settled(self) -> bool:
        requested = set(self._requested) - set(self._errors)
        return requested == set(self._partitions) and not any(
            partition.is_first_scan for partition in self._partitions.values()
        )

    def _run(self) -> None:
        last_search = 0.0
        while True:
            with self._lock:
                requested = {uid for uid in self._requested if uid not in self._errors}
                if self._closed or (not requested and not self._partitions):
                    self._thread = None
                    self._other_pids.clear()
                    self._changed.notify_all()
                    return
            for uid in set(self._partitions) - requested:
                self._heal_partition(self._partitions[uid])
            new = [_Partition(uid) for uid in requested - set(self._partitions)]
            if new or time.monotonic() - last_search > WALK_SECONDS:
                last_search = time.monotonic()
                self._find_processes(new)
            for partition in [*self._partitions.values(), *new]:
                self._scan(partition)
            if new:
                # Track newly isolated pods even after a partial failure, so that their TCP-MD5 keys are removed later.
                with self._lock:
                    self._partitions |= {partition.uid: partition for partition in new}
                    self._changed.notify_all()
            with self._lock:
                if not self._closed:
                    self._changed.wait(SCAN_SECONDS)

    def _find_processes(self, new: list[_Partition]) -> None:
        """Update the PID list of each isolated pod. Skip processes that were already found to be outside those pods."""
        partitions = {partition.uid: partition for partition in [*self._partitions.values(), *new]}
        if new:
            self._other_pids.clear()
        assigned = {pid for partition in partitions.values() for pid in partition.pids}
        running = _running_pids()
        unchecked = running - assigned - self._other_pids
        sessions = {uid: partition.pids for uid, partition in partitions.items()}
        pids_by_pod = processes({uid: self._marker(uid) for uid in partitions}, unchecked, sessions)
        for uid, partition in partitions.items():
            partition.pids = (partition.pids & running) | pids_by_pod.get(uid, set())
        pod_pids = {pid for partition in partitions.values() for pid in partition.pids}
        self._other_pids = (self._other_pids & running) | {pid for pid in unchecked - pod_pids if _is_settled(pid)}

    def _scan(self, partition: _Partition) -> None:
        key = key_of(partition.uid)
        try:
            open_inodes: set[int] = set()
            for pid in sorted(partition.pids):
                for inode, descriptor in tcp_md5.sockets(pid).items():
                    open_inodes.add(inode)
                    if inode in partition.checked_inodes:
                        continue
                    if (connection := tcp_md5.borrow(pid, descriptor)) is not None:
                        self._sign(partition, inode, connection, key)
                    partition.checked_inodes.add(inode)
            partition.checked_inodes &= open_inodes | set(partition.held_sockets)
            for inode in [inode for inode in partition.held_sockets if inode not in open_inodes][
                : max(0, len(partition.held_sockets) - HELD)
            ]:
                partition.held_sockets.pop(inode).close()
            partition.is_first_scan = False
        except CannotPartitionError as error:
            log.warning("partition-failed", extra={"uid": partition.uid, "why": str(error)})
            with self._lock:
                self._errors[partition.uid] = str(error)
                self._changed.notify_all()
        except OSError as error:  # Only log an error such as "too many open files", because the next scan tries again.
            log.error("partition-scan-failed", extra={"uid": partition.uid, "error": str(error)})

    def _sign(self, partition: _Partition, inode: int, connection: socket.socket, key: bytes) -> None:
        try:
            tcp_md5.sign(connection, key)
        except CannotPartitionError:
            connection.close()
            raise
        partition.signed += 1
        if tcp_md5.listens(connection):
            partition.listening.add(connection.getsockname()[:2])
            connection.close()
            return
        partition.held_sockets[inode] = connection
        if (
            not partition.is_first_scan
            and (leaked := tcp_md5.bytes_exchanged(connection))
            and not _is_inbound(connection, partition.listening)
        ):
            partition.leaked_bytes.append(leaked)

    def _heal_partition(self, partition: _Partition) -> None:
        """End a pod's isolation by removing the TCP-MD5 keys from its sockets.

        The keys are removed from the duplicates in `held_sockets` before the pod's processes are scanned. The scan
        alone would miss any socket that the pod has already closed.
        """
        for connection in partition.held_sockets.values():
            tcp_md5.unsign(connection)
            connection.close()
        partition.held_sockets.clear()
        try:
            self.heal([partition.uid])
        except (CannotPartitionError, OSError) as error:
            log.warning("partition-heal-failed", extra={"uid": partition.uid, "why": str(error)})
        details = {
            "uid": partition.uid,
            "sockets": partition.signed,
            "slipped": len(partition.leaked_bytes),
            "slippedBytes": sum(partition.leaked_bytes),
        }
        log.info("partition-healed", extra=details)
        with self._lock:
            del self._partitions[partition.uid]
            self._changed.notify_all()


def processes(
    markers: Mapping[str, bytes], pids: Iterable[int] | None = None, sessions: Mapping[str, set[int]] | None = None
) -> dict[str, set[int]]:
    """Return the PIDs of each pod's running processes, by pod UID.

    A process belongs to a pod if it has the pod's environment variable or is in one of the pod's sessions.

    Args:
        markers: For each pod UID, the ``NAME=value`` entry that its processes have in their environment.
        pids: Processes to check. None means all processes.
        sessions: For each pod UID, its known PIDs. Processes in sessions led by these PIDs also belong to the pod.
    """
    pids_by_pod: dict[str, set[int]] = {}
    for pid in _running_pids() if pids is None else pids:
        try:
            with open(f"/proc/{pid}/environ", "rb") as file:
                variables = file.read().split(b"\0")
        except OSError:
            continue  # The process has exited or belongs to another user.
        for uid, marker in markers.items():
            session_ids = sessions.get(uid) if sessions else None
            if marker in variables or (session_ids and (stat := read_stat(pid)) and stat.session in session_ids):
                pids_by_pod.setdefault(uid, set()).add(pid)
    return pids_by_pod


def _running_pids() -> set[int]:
    own_pid = os.getpid()
    return {int(name) for name in os.listdir("/proc") if name.isdigit() and int(name) != own_pid}


def _is_settled(pid: int) -> bool:
    """Return whether a process is old enough to assume that it has called exec and has its final environment."""
    stat = read_stat(pid)
    age = time.clock_gettime(time.CLOCK_BOOTTIME) - stat.started / os.sysconf("SC_CLK_TCK") if stat else 0.0
    return age > SETTLED_SECONDS


def _unsign_all(pids: Iterable[int]) -> int:
    count = 0
    for pid in pids:
        for descriptor in tcp_md5.sockets(pid).values():
            if (connection := tcp_md5.borrow(pid, descriptor)) is not None:
                count += tcp_md5.unsign(connection)
                connection.close()
    return count


def _is_inbound(connection: socket.socket, listening: set[tuple[str, int]]) -> bool:
    """Return whether either end of a connection is an address that the pod listens on."""
    addresses = [connection.getsockname()[:2]]
    try:
        addresses.append(connection.getpeername()[:2])
    except OSError:
        return False
    return any(address in listening or ("0.0.0.0", address[1]) in listening for address in addresses)
