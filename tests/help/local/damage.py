"""Kill servers of the local platform, and damage them so that they cannot start again."""

import os
import signal
from collections.abc import Collection
from dataclasses import dataclass
from pathlib import Path

from steps.clients.kube.pods import name_of
from steps.clients.mysql.connection import SERVER_PORT, query, session
from steps.cluster.model.client import Kube
from steps.cluster.model.credentials import root_credentials
from tests.help.waiting import eventually

DICTIONARY = "mysql.ibd"
INTACT = "mysql.ibd.intact"


@dataclass(frozen=True)
class ServerFiles:
    """The data directory and the PID file of a pod's server."""

    datadir: Path
    pid_file: Path

    def pid(self) -> int:
        pid = int(self.pid_file.read_text())
        assert pid > 1 and b"mysqld" in Path(f"/proc/{pid}/cmdline").read_bytes(), f"{pid} is not mysqld"
        return pid

    def damage(self) -> None:
        """Replace the data dictionary with garbage. A running server keeps the old file open until it exits."""
        (self.datadir / DICTIONARY).rename(self.datadir / INTACT)
        (self.datadir / DICTIONARY).write_bytes(b"damaged " * 16384)

    def undo_damage(self) -> None:
        """Put the data dictionary back, so that the server starts when its container is next restarted."""
        (self.datadir / INTACT).replace(self.datadir / DICTIONARY)


def server_files(kube: Kube, cluster: str) -> dict[str, ServerFiles]:
    """Return the files of each server by pod name. All servers must respond."""
    credentials = root_credentials(kube, kube.cluster(cluster))
    found = {}
    for pod in kube.servers(cluster):
        with session(pod["status"]["podIP"], SERVER_PORT, credentials) as connection:
            ((datadir, pid_file),) = query(connection, "SELECT @@datadir, @@pid_file")
        found[name_of(pod)] = ServerFiles(Path(datadir), Path(pid_file))
    return found


def crash(kube: Kube, cluster: str, pods: Collection[str], damaged: Collection[str] = ()) -> dict[str, ServerFiles]:
    """Kill the servers of `pods` at the same time, and return the files of all servers.

    The servers of `damaged`, which must be among `pods`, fail at every later start. Return once each of them has.
    """
    assert set(damaged) <= set(pods)
    files = server_files(kube, cluster)
    expected = {pod: _restarts(kube, pod) + 1 for pod in damaged}
    pids = [files[pod].pid() for pod in pods]
    for pid in pids:
        os.kill(pid, signal.SIGSTOP)
    try:
        for pod in damaged:
            files[pod].damage()
    finally:
        for pid in pids:
            os.kill(pid, signal.SIGKILL)

    def have_failed() -> bool:
        return all(_restarts(kube, pod) >= count and _is_waiting(kube, pod) for pod, count in expected.items())

    eventually(have_failed, "the damaged servers to fail at startup", 180, interval=0.2)
    return files


def _container(kube: Kube, pod: str) -> dict:
    return next(item for item in kube.get("pods", pod)["status"]["containerStatuses"] if item["name"] == "mysql")


def _restarts(kube: Kube, pod: str) -> int:
    return int(_container(kube, pod)["restartCount"])


def _is_waiting(kube: Kube, pod: str) -> bool:
    return "running" not in _container(kube, pod)["state"]
