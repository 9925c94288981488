"""Watches a cluster's pods in a thread, and takes each shortcut when it becomes possible."""

import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager

from steps.clients.kube.api import Object
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import name_of
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.operations.shortcuts.early_join import is_safe_to_add, postponed_pods, wake_operator
from steps.cluster.operations.shortcuts.early_shutdown import released_servers, shut_down
from steps.core.log import log
from steps.core.threads import in_background

POLL_SECONDS = 1.0


@contextmanager
def skipping_timers(cluster: ClusterHandle, is_needed: Callable[[], bool] = lambda: True) -> Iterator[None]:
    """Take the shortcuts during the block. The cluster may be down or missing, and errors are only logged.

    Args:
        is_needed: Whether to read the pods now. A permanent run reads them only while a member is missing.
    """
    shortcuts = Shortcuts(cluster, is_needed)

    def watch(stopped: threading.Event) -> None:
        while not stopped.wait(POLL_SECONDS):
            shortcuts.take()

    with in_background(watch):
        yield


class Shortcuts:
    """Takes each shortcut at most once for a pod, so that the operator keeps its delays after a real error."""

    def __init__(self, cluster: ClusterHandle, is_needed: Callable[[], bool] = lambda: True) -> None:
        self._cluster = cluster
        self._is_needed = is_needed
        self._stopped: set[str] = set()
        self._woken: set[str] = set()
        self._reported: dict[str, str] = {}

    def take(self) -> None:
        """Read the pods once, and take the shortcuts that are possible."""
        with self._logging_errors(self._cluster.name):
            pods = self._cluster.servers() if self._is_needed() else []
            self._stop_released_servers(pods)
            self._wake_for_one_pod(pods)

    def _stop_released_servers(self, pods: Sequence[Object]) -> None:
        for pod in released_servers(pods):
            uid = Meta(pod).uid
            with self._logging_errors(name_of(pod)):
                if uid not in self._stopped and shut_down(self._cluster, pod):
                    self._stopped.add(uid)

    def _wake_for_one_pod(self, pods: Sequence[Object]) -> None:
        for pod in postponed_pods(pods):
            uid = Meta(pod).uid
            with self._logging_errors(name_of(pod)):
                if uid not in self._woken and is_safe_to_add(self._cluster, pod):
                    wake_operator(self._cluster.kube, pod)
                    self._woken.add(uid)
                    return

    @contextmanager
    def _logging_errors(self, subject: str) -> Iterator[None]:
        """Log each new error about a pod or the cluster. The run then waits for the operator's timer."""
        try:
            yield
        except Exception as error:  # The run matters more than its shortcuts.
            if self._reported.get(subject) != str(error):
                log("shortcut-skipped", subject=subject, why=str(error))
            self._reported[subject] = str(error)
