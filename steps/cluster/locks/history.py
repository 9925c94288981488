"""The actions and measurements of a run's attempts, which complete its result if a pod was killed.

It has its own annotation, because a rollback compares its copy of the cluster lock with the stored one.
"""

import json
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import asdict, dataclass, field

from steps.cluster.model.client import CLUSTERS
from steps.cluster.model.handle import ClusterHandle
from steps.core.errors import StepError
from steps.core.log import log

HISTORY_ANNOTATION = "tiphys.dev/run-history"
MAX_SESSIONS = 100
"""Number of ended sessions that are stored. Annotations and outputs have a size limit, and the log names them all."""

_update_lock = threading.Lock()


@dataclass
class History:
    """The facts about one run.

    Attributes:
        updated: Unix time of the last update.
        actions: The completed actions, in order.
        restarted: The pods whose restart is complete.
        ended_sessions: Descriptions of the first sessions that lost their work. `ended_count` counts all of them.
        interruptions: For each resumed attempt, the upper bound of the time without a running step, in seconds.
        write_downtime: Lower bound of the test clients' longest outage. None if they have not run.
        pause_seconds: Duration of the longest action that is known to stop writes, which `pause_cause` explains.
    """

    workflow: str = ""
    updated: float = 0.0
    actions: list[str] = field(default_factory=list)
    restarted: list[str] = field(default_factory=list)
    ended_sessions: list[str] = field(default_factory=list)
    ended_count: int = 0
    interruptions: list[float] = field(default_factory=list)
    write_downtime: float | None = None
    pause_seconds: float = 0.0
    pause_cause: str = ""

    def add_pause(self, seconds: float, cause: str) -> None:
        if seconds > self.pause_seconds:
            self.pause_seconds = seconds
            self.pause_cause = cause

    def add_ended_sessions(self, descriptions: list[str]) -> None:
        self.ended_sessions = [*self.ended_sessions, *descriptions][:MAX_SESSIONS]
        self.ended_count += len(descriptions)

    def ended_sentences(self) -> list[str]:
        sentences = [f"Ended and rolled back: {each}." for each in self.ended_sessions]
        if others := self.ended_count - len(self.ended_sessions):
            sentences.append(f"The log names {others} more ended sessions.")
        return sentences


@dataclass(frozen=True)
class HistoryStore:
    """The stored history of a run. Errors are only logged, because a change must not fail for lack of its history."""

    cluster: ClusterHandle
    workflow: str

    def read(self) -> History:
        return self._fetch() or History(self.workflow)

    @contextmanager
    def updating(self) -> Iterator[History]:
        """Yield the history, and store it after the block. Without a workflow, nothing is stored."""
        with _update_lock:
            history = self._fetch()
            yield history or History()
            if history and self.workflow:
                history.updated = time.time()
                self._write(json.dumps(asdict(history)))

    def remove(self) -> None:
        """Remove the history of a run that has no cluster lock. The release of a lock also removes it."""
        if self.read().updated:
            self._write(None)

    def _fetch(self) -> History | None:
        """Return the history, or None if it is unknown whether there is one."""
        try:
            text = self.cluster.read().annotations.get(HISTORY_ANNOTATION, "{}")
        except StepError as error:
            log("history-unavailable", cluster=self.cluster.name, why=str(error))
            return None
        with suppress(ValueError, TypeError):  # The annotation was edited.
            history = History(**json.loads(text))
            if history.workflow == self.workflow:
                return history
        return History(self.workflow)

    def _write(self, text: str | None) -> None:
        try:
            self.cluster.kube.annotate(CLUSTERS, self.cluster.name, {HISTORY_ANNOTATION: text})
        except StepError as error:
            log("history-unavailable", cluster=self.cluster.name, why=str(error))
