"""Watches a cluster's pods in a thread, and takes each shortcut when it becomes possible."""

import threading
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial

from steps.clients.kube.api import Object
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import name_of
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.operations.shortcuts.early_retry import (
    is_safe_to_add,
    is_safe_to_remove,
    postponed_joins,
    postponed_removals,
    wake_operator,
)
from steps.cluster.operations.shortcuts.early_shutdown import released_servers, shut_down
from steps.core.log import log
from steps.core.threads import in_background

POLL_SECONDS = 1.0

MAX_WAKES = 3
"""For each pod. An attempt can meet the operator's probe of the cluster, and is then postponed again."""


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
    """Limits the shortcuts for each pod, so that the operator keeps its delays after a real error."""

    def __init__(self, cluster: ClusterHandle, is_needed: Callable[[], bool] = lambda: True) -> None:
        self._cluster = cluster
        self._is_needed = is_needed
        self._stopped: set[str] = set()
        self._wakes: Counter[str] = Counter()
        self._reported: dict[str, str] = {}

    def take(self) -> None:
        """Read the pods once, and take the shortcuts that are possible."""
        with self._logging_errors(self._cluster.name):
            pods = self._cluster.servers() if self._is_needed() else []
            self._stop_released_servers(pods)
            self._wake_for_one_pod(postponed_joins(pods), partial(is_safe_to_add, self._cluster))
            self._wake_for_one_pod(postponed_removals(pods), lambda _: is_safe_to_remove(self._cluster))

    def _stop_released_servers(self, pods: Sequence[Object]) -> None:
        for pod in released_servers(pods):
            uid = Meta(pod).uid
            with self._logging_errors(name_of(pod)):
                if uid not in self._stopped and shut_down(self._cluster, pod):
                    self._stopped.add(uid)

    def _wake_for_one_pod(self, pods: Sequence[Object], is_safe: Callable[[Object], bool]) -> None:
        for pod in pods:
            uid = Meta(pod).uid
            with self._logging_errors(name_of(pod)):
                if self._wakes[uid] < MAX_WAKES and is_safe(pod):
                    wake_operator(self._cluster.kube, pod)
                    self._wakes[uid] += 1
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
