"""Chooses the binary log files that a member can purge. This module does no I/O."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from itertools import pairwise

from steps.clients.mysql.gtid import GtidSet
from steps.core.text import counted, format_duration

KEEP_SECONDS = 86400
"""Default age below which files are kept for readers that Tiphys does not know."""
UNREACHABLE, CLUSTER_SET = "unreachable", "cluster-set"
ACCEPTABLE = (UNREACHABLE, CLUSTER_SET)


@dataclass(frozen=True)
class LogFile:
    """One binary log file.

    Attributes:
        age: Seconds since the last write.
        previous: The transactions in all earlier files, including purged ones.
        header_bytes: Position at which the first transaction starts.
    """

    name: str
    size: int
    age: int
    previous: GtidSet
    header_bytes: int = 0


@dataclass(frozen=True)
class Reader:
    """A server or an archive that may request transactions from a member's binary log.

    Attributes:
        position: The transactions that it has, or None if they are unknown.
        explanation: Why the position is unknown, and what the user can do.
        accept: The `accept` value with which this reader is ignored.
    """

    name: str
    position: GtidSet | None
    explanation: str = ""
    accept: str = ""


@dataclass(frozen=True)
class Hold:
    """A reason to keep the file at index `first` and all later files, which have `size` bytes in total."""

    first: int
    size: int
    reason: str


@dataclass(frozen=True)
class MemberPlan:
    """The plan for one member.

    Attributes:
        files: All files, oldest first. The server writes to the last one.
        holds: The reasons to keep files, starting with the one that keeps the most.
        rotate: Whether to close the current file, so that it can be purged too. Closing counts as a write, so this
            helps only if no recent files are kept.
    """

    files: Sequence[LogFile]
    holds: Sequence[Hold]
    rotate: bool

    @property
    def purged(self) -> Sequence[LogFile]:
        return self.files[: self.holds[0].first]

    @property
    def freed_bytes(self) -> int:
        return sum(file.size for file in self.purged)


def plan_member(
    files: Sequence[LogFile], readers: Sequence[Reader], keep_seconds: int, accepted: Collection[str] = ()
) -> MemberPlan:
    """Plan to purge the oldest files, up to the first one that is too recent or that a reader may need."""
    current = len(files) - 1
    contents = [following.previous - file.previous for file, following in pairwise(files)]
    reasons: list[tuple[int, str]] = []
    for reader in readers:
        if reader.accept in accepted:
            continue
        if reader.position is None:
            reasons.append((0, f"{reader.name} {reader.explanation}"))
            continue
        lacking = [len(gtids - reader.position) for gtids in contents]
        if any(lacking):
            first = next(index for index, count in enumerate(lacking) if count)
            reasons.append((first, f"{reader.name} lacks {counted(sum(lacking), 'transaction')} in these files"))
    if keep_seconds and (recent := [index for index, file in enumerate(files) if file.age < keep_seconds]):
        reasons.append((recent[0], f"written in the last {format_duration(keep_seconds)} (parameter keep)"))
    rotate = not (reasons or keep_seconds) and files[current].size > files[current].header_bytes
    reasons.append((current, "the current file"))
    holds = [Hold(first, sum(file.size for file in files[first:]), reason) for first, reason in reasons]
    return MemberPlan(files, sorted(holds, key=lambda hold: hold.first), rotate)
