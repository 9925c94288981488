"""Data classes for the JSON documents in the binlog archive."""

import json
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any

from steps.backups.encryption import PLAIN, fingerprint_in
from steps.clients.mysql.gtid import GtidSet
from steps.core.errors import StepError

FORMAT = 1
FOLDER = "binlogs"
Document = dict[str, Any]
_HISTORY_TEXTS = ("namespace", "cluster", "id", "group", "administrator", "parent")


class DamagedArchive(StepError):
    """An object in the archive is missing or has changed since it was written."""


class MissingManifest(DamagedArchive):
    """The manifest of a binlog piece does not exist."""


def iso(time: datetime) -> str:
    return time.astimezone(UTC).isoformat(timespec="microseconds").replace("+00:00", "Z")


def encode(document: Document) -> bytes:
    """Serialize a document together with the format version."""
    return json.dumps({"format": FORMAT, **document}, indent=1).encode()


def decode[T](key: str, content: bytes, parse: Callable[[Document], T]) -> T:
    """Deserialize a stored document with `parse`.

    Raises:
        DamagedArchive: The document is damaged or was written by a newer release.
    """
    try:
        document = json.loads(content)
        if document["format"] != FORMAT:
            raise DamagedArchive(f"{key} has format {document['format']!r}, expected {FORMAT}. Upgrade Tiphys.")
        return parse(document)
    except (KeyError, TypeError, ValueError, AttributeError, OverflowError, RecursionError) as error:
        raise DamagedArchive(f"{key} is damaged ({error!r}). Restore it from a copy of the bucket.") from error


@dataclass(frozen=True, kw_only=True)
class Fork:
    """The point at which a cluster diverged from its archive, because it lost transactions or reused their GTIDs.

    Attributes:
        after: The last time at which the archive is known to have matched the cluster.
        found: The time at which the archiver detected the fork.
        reason: The evidence for the fork.
    """

    after: datetime
    found: datetime
    reason: str

    def __str__(self) -> str:
        return f"between {iso(self.after)} and {iso(self.found)}: {self.reason}"

    def document(self) -> Document:
        return {"after": iso(self.after), "found": iso(self.found), "reason": self.reason}

    @classmethod
    def parse(cls, document: Document) -> Fork:
        time = datetime.fromisoformat
        return cls(after=time(document["after"]), found=time(document["found"]), reason=str(document["reason"]))


@dataclass(frozen=True, kw_only=True)
class History:
    """A binlog history: a sequence of transactions in which each GTID identifies exactly one transaction.

    A new history starts when a cluster is created, even if it reuses an earlier cluster's name. A new history also
    starts after each fork, which is a point at which the cluster lost transactions or reused their GTIDs.

    Attributes:
        id: Distinguishes the history from others with the same cluster name.
        group: The replication group's UUID, which is the source of its GTIDs.
        created: Start of the history, either at cluster creation or after a fork.
        administrator: Name of the cluster's root account.
        parent: `name` of the history that the data came from, or an empty string.
        cluster_created: Creation time of the cluster, if it differs from `created`.
        begun_by: The fork that started the history.
        ended_by: The fork that ended the history.
        foreign_backups: Backups that contain different transactions under this history's GTIDs. The history must
            not be replayed on them.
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
        """The binlog history's path under `FOLDER`."""
        return f"{self.namespace}/{self.cluster}/{self.id}"

    def is_of_cluster(self, created: datetime | None) -> bool:
        """Return whether the history belongs to the cluster with the given creation time.

        This distinguishes it from the history of another cluster with the same name.
        """
        return (self.cluster_created or self.created) == created

    def document(self) -> Document:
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
    """Transactions that every member purged before they were archived.

    Attributes:
        after: The time up to which the archive was complete.
        found: The time at which the archiver detected the gap.
    """

    gtids: GtidSet
    after: datetime
    found: datetime

    def __str__(self) -> str:
        return f"{self.gtids} (committed between {iso(self.after)} and {iso(self.found)})"


@dataclass(frozen=True, kw_only=True)
class Piece:
    """The manifest of one binlog piece, which is a numbered segment of the archive.

    `known`, `newest` and `gaps` are cumulative, so the manifests can be binary searched. A piece has no file if it is
    the first of its binlog history or if it records a gap.

    Attributes:
        known: All transactions up to the end of this piece, whether archived, lost in a gap or older than the history.
        newest: The latest commit time up to the end of this piece.
        gaps: All gaps up to the end of this piece.
        gtids: The transactions in the file.
        first_commit: The earliest commit time in the file.
        last_commit: The latest commit time in the file. The first piece of a history has no file, so it stores the
            commit time of the group's highest GTID in `known` instead, if that time could be read.
        largest: Uncompressed size of the largest transaction, in bytes.
        source: The pod that sent the transactions, and its binary log file.
        file: Object key of the binary log, which is compressed with zstd and then optionally encrypted.
        size: Size of the stored file, in bytes.
        sha256: Checksum of the stored file.
        stored: The raw manifest, including the encryption metadata.
        key: Fingerprint of the file's encryption key.
        key_since: All pieces from this number up to this piece have that key. It is 0 if it was not recorded.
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
    key: str = field(default=PLAIN, compare=False)
    key_since: int = field(default=0, compare=False)

    @property
    def before(self) -> GtidSet:
        """All transactions that were committed before this binlog piece."""
        return self.known - self.gtids

    def document(self) -> Document:
        """Return the manifest as a JSON document.

        The keys `name` and `files` are the same as in a backup manifest, so that both can use the same encryption code.
        """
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
            **({"keySince": self.key_since} if self.key_since else {}),
            "files": {self.file: {"bytes": self.size, "sha256": self.sha256}} if self.file else {},
        }

    @classmethod
    def parse(cls, document: Document) -> Piece:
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
            key=fingerprint_in(document.get("encryption")),
            key_since=int(document.get("keySince", 0)),
        )


@dataclass(frozen=True, kw_only=True)
class Status:
    """The archiver's status, which it writes every few seconds even if nothing is committed.

    Attributes:
        written: Time of writing, by the archiver's clock.
        piece: Number of the last piece at that time.
        complete_until: Everything committed up to this time, by the primary's clock, is archived.
        max_lag_seconds: The configured maximum lag.
        problem: The reason why archiving is interrupted, or an empty string.
    """

    written: datetime
    piece: int
    complete_until: datetime
    max_lag_seconds: float
    problem: str = ""

    def document(self) -> Document:
        return {
            "written": iso(self.written),
            "piece": self.piece,
            "completeUntil": iso(self.complete_until),
            "maxLagSeconds": self.max_lag_seconds,
            "problem": self.problem,
        }

    @classmethod
    def parse(cls, document: Document) -> Status:
        return cls(
            written=datetime.fromisoformat(document["written"]),
            piece=int(document["piece"]),
            complete_until=datetime.fromisoformat(document["completeUntil"]),
            max_lag_seconds=float(document["maxLagSeconds"]),
            problem=str(document["problem"]),
        )
