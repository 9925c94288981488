"""Runs independent reads concurrently, and records those that fail or hang."""

from collections.abc import Callable
from concurrent.futures import Future
from dataclasses import dataclass

from steps.clients.kube.errors import Forbidden
from steps.core import polling
from steps.core.threads import start_daemon
from steps.orchestration.incident_analysis.evidence import Gap

SOURCE_SECONDS = 15.0
REAPPLY = "Run `tiphys install` again, or apply the manifests, to grant the Role tiphys-incidents."


@dataclass(frozen=True)
class Reading[T]:
    """A pending read of one evidence source. The read runs in a background thread."""

    source: str
    future: Future[T]
    seconds: float
    deadline: float
    grant: str
    remedy: str
    gaps: list[Gap]

    @property
    def error(self) -> BaseException | None:
        """The exception that the read raised, or None if it succeeded or has not finished."""
        return self.future.exception() if self.future.done() else None

    def result(self) -> T | None:
        """Wait for the read and return its result. If it fails or times out, add an entry to `gaps` and return None."""
        for _ in polling.poll_until(self.deadline, interval=0.02):
            if self.future.done():
                break
        if not self.future.done():
            self.gaps.append(Gap(self.source, f"No response within {self.seconds:.0f} s.", self.remedy))
        elif (error := self.future.exception()) is None:
            return self.future.result()
        elif isinstance(error, Forbidden):
            self.gaps.append(Gap(self.source, error.plain_message, self.grant))
        else:
            self.gaps.append(Gap(self.source, str(error) or type(error).__name__, self.remedy))
        return None


class Gatherer:
    """Runs reads concurrently. Reads that fail or time out are recorded in `gaps`."""

    def __init__(self, seconds: float = SOURCE_SECONDS) -> None:
        self.seconds = seconds
        self.gaps: list[Gap] = []

    def start[T](self, source: str, read: Callable[[], T], *, grant: str = REAPPLY, remedy: str = "") -> Reading[T]:
        """Start reading a source in a daemon thread.

        Args:
            grant: Advice if Kubernetes forbids the read.
            remedy: Advice for any other failure.
        """
        future = start_daemon(read)
        return Reading(source, future, self.seconds, polling.now() + self.seconds, grant, remedy, self.gaps)
