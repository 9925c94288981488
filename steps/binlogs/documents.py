"""The JSON documents of the archive, as values."""

from __future__ import annotations

import json
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any, TypeVar

from steps.errors import StepError
from steps.mysql.gtid import GtidSet

FORMAT = 1
FOLDER = "binlogs"
Document = dict[str, Any]
T = TypeVar("T")
_HISTORY_TEXTS = ("namespace", "cluster", "id", "group", "administrator", "parent")


class DamagedArchive(StepError):
    """Something in the archive is missing, or not as it was written."""


def iso(time: datetime) -> str:
    """Return a time as the archive stores and shows it, and as `until` takes it."""
    return time.astimezone(UTC).isoformat(timespec="microseconds").replace("+00:00", "Z")


def encode(document: Document) -> bytes:
    """Return a document as it is stored."""
    return json.dumps({"format": FORMAT, **document}, indent=1).encode()


def decode(key: str, content: bytes, parse: Callable[[Document], T]) -> T:
    """Return the value of a stored document.

    Raises:
        DamagedArchive: it is damaged, or of a newer release.
    """
    try:
        document = json.loads(content)
        if document["format"] != FORMAT:
            raise DamagedArchive(f"{key} has format {document['format']!r}, expected {FORMAT}: use a newer Tiphys.")
        return parse(document)
    except (KeyError, TypeError, ValueError, AttributeError) as error:
        raise DamagedArchive(f"{key} is damaged ({error!r}): put it back from a copy of the bucket.") from error


@dataclass(frozen=True, kw_only=True)
class Fork:
    """The point at which a cluster stopped continuing its archive, because it lost transactions or reused their GTIDs.

    Attributes:
        after: the last time at which the archive is known to have followed the cluster.
        found: when the archiver noticed.
        reason: the evidence.
    """

    after: datetime
    found: datetime
    reason: str

    def __str__(self) -> str:
        return f"between {iso(self.after)} and {iso(self.found)}: {self.reason}"

    def document(self) -> Document:
        """Return what is stored."""
        return {"after": iso(self.after), "found": iso(self.found), "reason": self.reason}

    @classmethod
    def parse(cls, document: Document) -> Fork:
        """Read what is stored."""
        time = datetime.fromisoformat
        return cls(after=time(document["after"]), found=time(document["found"]), reason=str(document["reason"]))


@dataclass(frozen=True, kw_only=True)
class History:
    """A sequence of transactions in which each GTID has one meaning.

    A cluster starts a new history when it is created, also under an earlier cluster's name, and after each fork.

    Attributes:
        namespace: of the cluster.
        cluster: its name.
        id: tells it from the other histories of that name.
        group: the replication group's UUID, which its transactions carry.
        created: when it began: at the creation of the cluster, or after a fork.
        administrator: the name of its root account.
        parent: the `name` of the history that its data came from; empty if there is none.
        cluster_created: when the cluster was created, if that is not `created`.
        begun_by: the fork that it follows.
        ended_by: the fork that ended it.
        foreign_backups: backups that it must not continue, because they have other transactions under its GTIDs.
    """

    namespace: str
    cluster: str
    id: str
    group: str
    created: datetime
    administrator: str = "root"
    parent: str = ""
    cluster_created: datetime | None = None
    begun_by: Fork | None = None
    ended_by: Fork | None = None
    foreign_backups: tuple[str, ...] = ()

    @property
    def name(self) -> str:
        """Its folder below `FOLDER`."""
        return f"{self.namespace}/{self.cluster}/{self.id}"

    def is_of_cluster(self, created: datetime | None) -> bool:
        """Return whether it belongs to the cluster that was created at this time, and not to another of that name."""
        return (self.cluster_created or self.created) == created

    def document(self) -> Document:
        """Return what is stored."""
        return {
            **{key: getattr(self, key) for key in _HISTORY_TEXTS},
            "created": iso(self.created),
            "clusterCreated": self.cluster_created and iso(self.cluster_created),
            "begunBy": self.begun_by and self.begun_by.document(),
            "endedBy": self.ended_by and self.ended_by.document(),
            "foreignBackups": list(self.foreign_backups),
        }

    @classmethod
    def parse(cls, document: Document) -> History:
        """Read what is stored."""
        cluster_created, begun_by, ended_by = map(document.get, ("clusterCreated", "begunBy", "endedBy"))
        return cls(
            **{key: str(document[key]) for key in _HISTORY_TEXTS},
            created=datetime.fromisoformat(document["created"]),
            cluster_created=datetime.fromisoformat(cluster_created) if cluster_created else None,
            begun_by=Fork.parse(begun_by) if begun_by else None,
            ended_by=Fork.parse(ended_by) if ended_by else None,
            foreign_backups=tuple(map(str, document.get("foreignBackups", ()))),
        )


@dataclass(frozen=True)
class Gap:
    """Transactions that every member had purged before they were archived.

    Attributes:
        gtids: which.
        after: up to when the archive was complete.
        found: when the archiver missed them.
    """

    gtids: GtidSet
    after: datetime
    found: datetime

    def __str__(self) -> str:
        return f"{self.gtids} (committed between {iso(self.after)} and {iso(self.found)})"


@dataclass(frozen=True, kw_only=True)
class Piece:
    """The manifest of one piece. It also sums up all pieces before it, so one can bisect a history.

    A history's first piece, and one that records a gap, have no file.

    Attributes:
        number: its place in the history, from 0.
        known: all transactions up to its end: older than the history, archived, or lost in a gap.
        newest: the latest commit time up to its end.
        gaps: all up to its end.
        gtids: the transactions in its file.
        first_commit: of those.
        last_commit: of those. In a history's first piece: of the group's highest GTID in `known`, if it was readable.
        largest: bytes of the largest of them, uncompressed.
        source: the pod that sent them, and its binary log file.
        file: key of the file: a binary log, compressed with zstd, then encrypted if there is a key.
        size: of the file as it is stored.
        sha256: of the file as it is stored.
        stored: the manifest as it was read, with what decrypts the file.
    """

    number: int
    known: GtidSet
    newest: datetime
    gaps: tuple[Gap, ...] = ()
    gtids: GtidSet = GtidSet()
    first_commit: datetime | None = None
    last_commit: datetime | None = None
    largest: int = 0
    source: str = ""
    file: str = ""
    size: int = 0
    sha256: str = ""
    stored: Document = field(default_factory=dict, compare=False, repr=False)

    @property
    def before(self) -> GtidSet:
        """The transactions that come before its file."""
        return self.known - self.gtids

    def document(self) -> Document:
        """Return what is stored; `name` and `files` are as in a backup's manifest, whose encryption it shares."""
        return {
            "name": self.file,
            "number": self.number,
            "known": str(self.known),
            "newest": iso(self.newest),
            "gaps": [{"gtids": str(gap.gtids), "after": iso(gap.after), "found": iso(gap.found)} for gap in self.gaps],
            "gtids": str(self.gtids),
            "firstCommit": self.first_commit and iso(self.first_commit),
            "lastCommit": self.last_commit and iso(self.last_commit),
            "largestTransactionBytes": self.largest,
            "source": self.source,
            "files": {self.file: {"bytes": self.size, "sha256": self.sha256}} if self.file else {},
        }

    @classmethod
    def parse(cls, document: Document) -> Piece:
        """Read what is stored."""
        time = datetime.fromisoformat
        file: Document = document["files"][document["name"]] if document["name"] else {"bytes": 0, "sha256": ""}
        return cls(
            number=int(document["number"]),
            known=GtidSet.parse(document["known"]),
            newest=time(document["newest"]),
            gaps=tuple(
                Gap(GtidSet.parse(gap["gtids"]), time(gap["after"]), time(gap["found"])) for gap in document["gaps"]
            ),
            gtids=GtidSet.parse(document["gtids"]),
            first_commit=document["firstCommit"] and time(document["firstCommit"]),
            last_commit=document["lastCommit"] and time(document["lastCommit"]),
            largest=int(document["largestTransactionBytes"]),
            source=document["source"],
            file=document["name"],
            size=int(file["bytes"]),
            sha256=file["sha256"],
            stored=document,
        )


@dataclass(frozen=True, kw_only=True)
class Status:
    """What the archiver last said; it writes this every few seconds, also when nothing is committed.

    Attributes:
        written: when, by the archiver's clock.
        piece: the number of the last piece then.
        complete_until: all that was committed until then is in the pieces, by the primary's clock.
        max_lag_seconds: how far behind the archiver was told that it may be.
        problem: what keeps it from archiving; empty if nothing does.
    """

    written: datetime
    piece: int
    complete_until: datetime
    max_lag_seconds: float
    problem: str = ""

    def document(self) -> Document:
        """Return what is stored."""
        return {
            "written": iso(self.written),
            "piece": self.piece,
            "completeUntil": iso(self.complete_until),
            "maxLagSeconds": self.max_lag_seconds,
            "problem": self.problem,
        }

    @classmethod
    def parse(cls, document: Document) -> Status:
        """Read what is stored."""
        return cls(
            written=datetime.fromisoformat(document["written"]),
            piece=int(document["piece"]),
            complete_until=datetime.fromisoformat(document["completeUntil"]),
            max_lag_seconds=float(document["maxLagSeconds"]),
            problem=str(document["problem"]),
        )
