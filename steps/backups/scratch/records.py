"""The records that verification steps pass to each other and to the report, one JSON file per stage."""

import dataclasses
import json
import types
import typing
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from steps.backups.dump_format.manifest import PHYSICAL
from steps.backups.mirror.location import Location
from steps.core.errors import BadParameters

SCHEMA = 1
"""The schema version of the record files."""

ORDER, OBJECTS, SCRATCH = "order.json", "objects.json", "scratch.json"
RESTORATION, CHECKS, REPLAY = "restoration.json", "checks.json", "replay.json"


@dataclass(frozen=True)
class VerificationRequest:
    """The parameters of a verification and a summary of its backup, written once by verify-prepare.

    Attributes:
        run: The workflow's name.
        namespace: The namespace of both the source cluster and the scratch cluster.
        cluster: The source cluster of the backup.
        place: The backup's location, as ``s3://bucket/prefix``.
        mode: "objects" to check only the files, or "full" to also restore the backup.
        started_at: ISO timestamp.
        program: The version of Tiphys.
        problem: Error from reading tiphys.json, if any. The fields from `moment` to `keyless` are then empty.
        moment: ISO timestamp of the backup's snapshot.
        age_seconds: Age of the backup's data at the start of the verification.
        rows: Number of rows in the backup, or None if the tool that wrote it did not count them.
        bytes: Total size of the backup's files.
        files: Number of files, excluding tiphys.json.
        method: The tool that wrote the backup: tiphys, physical or operator.
        keyless: Tables without a primary key.
        scratch: The scratch cluster's name.
        parallel: Number of MySQL connections and of concurrent S3 downloads.
        timeout_seconds: Timeout for the scratch cluster to start.
        query_seconds: Timeout for each user-defined query.
        max_rto: Limit for the time to restore in seconds, or None.
        max_age: Limit for the backup's age in seconds, or None.
        queries_from: The ConfigMap with the user-defined queries. Empty if there is none.
        binlogs: Whether the binlog archive is replayed after the checks.
        compare: "backup" to compare the restored data with the backup, or "source" to also compare it with the live
            cluster.
        compare_server: The value of the parameter compare-server. Empty for the default.
        rate_limit: MB of rows per second to read on that server, or 0 for no limit.
        cluster_spec: The InnoDBCluster stored in the backup, as JSON. Empty if there is none.
        base_bytes: Size of the base, if the backup is a differential.
        accept: The value of the parameter `accept`.
    """

    run: str
    namespace: str
    cluster: str
    backup: str
    place: str
    mode: str
    started_at: str
    program: str = ""
    problem: str = ""
    moment: str = ""
    age_seconds: float = 0.0
    rows: int | None = None
    tables: int = 0
    bytes: int = 0
    files: int = 0
    server_version: str = ""
    method: str = ""
    encrypted: bool = False
    keyless: tuple[str, ...] = ()
    scratch: str = ""
    servers: int = 1
    parallel: int = 4
    timeout_seconds: int = 900
    query_seconds: float = 60.0
    max_rto: float | None = None
    max_age: float | None = None
    queries_from: str = ""
    questions: tuple[UserQuery, ...] = ()
    binlogs: bool = False
    compare: str = "backup"
    compare_server: str = ""
    rate_limit: float = 0.0
    cluster_spec: str = ""
    from_bucket: str = ""
    from_namespace: str = ""
    base_bytes: int = 0
    accept: str = ""

    @property
    def location(self) -> Location:
        return Location(self.namespace, self.from_bucket, self.from_namespace)

    def reading_from(self, location: Location) -> VerificationRequest:
        return dataclasses.replace(
            self, from_bucket=location.from_bucket or "", from_namespace=location.from_namespace or ""
        )

    @property
    def is_physical(self) -> bool:
        """Whether the backup is physical. Such a backup has no chunks, and the scratch cluster clones it on startup."""
        return self.method == PHYSICAL


@dataclass(frozen=True)
class Damage:
    """A damaged file or table. `what` holds its name, and `why` describes the damage."""

    what: str
    why: str

    def __str__(self) -> str:
        return (self.why if self.why.startswith(f"{self.what} ") else f"{self.what} {self.why}").rstrip(".")


@dataclass(frozen=True)
class ObjectsResult:
    """The result of comparing a backup's S3 objects with tiphys.json.

    Attributes:
        damaged: Files that are missing or have changed.
        strangers: Objects in the backup's folder that tiphys.json does not list.
    """

    files: int
    bytes: int
    seconds: float
    damaged: tuple[Damage, ...] = ()
    strangers: tuple[str, ...] = ()


@dataclass(frozen=True)
class ScratchTimes:
    """A description of a scratch cluster, including the ISO times at which it was requested and became ready."""

    name: str
    requested_at: str
    ready_at: str
    server_version: str
    servers: int


@dataclass(frozen=True)
class RestoreResult:
    """The result of the restore into the scratch cluster.

    Attributes:
        started_at: ISO timestamp of the start of the last attempt.
        ended_at: ISO timestamp of the end of the last attempt.
        error: The error message. Empty if the restore succeeded.
        refused: Whether the restore refused to start. A refusal does not mean that the backup is damaged.
        resumed: Whether the last attempt continued an earlier one, so that its duration covers only part of the work.
    """

    started_at: str
    ended_at: str
    rows: int = 0
    error: str = ""
    refused: bool = False
    resumed: bool = False


@dataclass(frozen=True)
class TableResult:
    """The check results for one restored table.

    Attributes:
        name: The table's name, as schema.table.
        expected: Number of rows that the backup lists, or None if it has no count.
        same: Number of chunks that match the restored rows byte for byte.
        uncompared: Number of chunks that could not be compared, because the backup does not record their key ranges.
        check: The result of CHECK TABLE.
        bad: The problems found.
        seconds: Duration of all checks, summed over connections.
    """

    name: str
    rows: int
    expected: int | None
    chunks: int
    same: int
    uncompared: int
    check: str
    bad: tuple[str, ...] = ()
    seconds: float = 0.0


@dataclass(frozen=True)
class ObjectCounts:
    """The expected and actual number of objects of one type, and the problems found."""

    kind: str
    expected: int
    found: int
    bad: tuple[str, ...] = ()


@dataclass(frozen=True)
class DataResult:
    """The results of all checks on the restored data. `notes` lists what could not be compared, and why."""

    started_at: str
    ended_at: str
    tables: tuple[TableResult, ...] = ()
    kinds: tuple[ObjectCounts, ...] = ()
    answers: tuple[QueryResult, ...] = ()
    notes: tuple[str, ...] = ()


@dataclass(frozen=True)
class Difference:
    """One difference between the recovered copy and the source.

    Attributes:
        kind: The object type, such as table, view or account.
        name: The object's name, quoted as in SQL.
        detail: How the object differs, worded to follow `kind` and `name` in a sentence.
    """

    kind: str
    name: str
    detail: str

    def __str__(self) -> str:
        return f"{self.kind} {self.name} {self.detail}"


@dataclass(frozen=True, kw_only=True)
class Comparison:
    """The result of comparing the recovered copy with a snapshot of the source.

    Attributes:
        server: The pod that was read.
        snapshots: The GTID set of each snapshot that was compared. Empty if the comparison did not run. Tables that DDL
            changed while they were read are compared in a later snapshot.
        tables: Number of tables whose rows were compared.
        rows: Number of rows that those tables have on the source.
        bytes: Approximate size of all rows that were read on the source.
        definitions: Number of definitions that were compared.
        accounts: Number of accounts that were compared.
        seconds: Total duration, including the replay.
        lock_seconds: The longest time for which the source's instance lock was held.
        uncompared: Tables whose rows could not be compared.
        reason: The reason why the comparison did not run, or left tables uncompared.
        expected: The known, documented differences that were found and tolerated, as sentences.
    """

    server: str = ""
    snapshots: tuple[str, ...] = ()
    tables: int = 0
    rows: int = 0
    bytes: int = 0
    definitions: int = 0
    accounts: int = 0
    seconds: float = 0.0
    lock_seconds: float = 0.0
    differences: tuple[Difference, ...] = ()
    uncompared: tuple[str, ...] = ()
    reason: str = ""
    expected: tuple[str, ...] = ()


@dataclass(frozen=True, kw_only=True)
class ReplayResult:
    """The result of replaying the binlog archive on the restored backup and comparing it with the live cluster.

    Attributes:
        transactions: Number of replayed transactions. None if there was no replay, or it failed.
        last_gtid: GTID of the last replayed transaction.
        last_committed: ISO timestamp of that transaction's commit.
        missing: The GTID set that the live cluster had and the archive lacked, just before the replay.
        rpo_seconds: Age of the oldest transaction in `missing` at that time. 0 if there was none, None if unknown.
        problem: The reason why a recovery to the present is not possible with this archive. Empty if it is possible.
        notes: Remarks that do not affect the verdict.
        incomplete: The objects that could not be recovered completely. Empty if there are none.
        comparison: The result of compare=source. None if it was not requested, or the archive is unusable.
        resumed: Whether the replay continued an earlier attempt or stage, so that `seconds` gives no rate.
    """

    transactions: int | None = None
    last_gtid: str = ""
    last_committed: str = ""
    seconds: float = 0.0
    missing: str = ""
    rpo_seconds: float | None = None
    problem: str = ""
    notes: tuple[str, ...] = ()
    incomplete: str = ""
    comparison: Comparison | None = None
    resumed: bool = False


def now() -> str:
    """Return the current UTC time as an ISO timestamp with milliseconds."""
    return datetime.now(UTC).isoformat(timespec="milliseconds")


def seconds_between(start: str, end: str) -> float:
    return round((datetime.fromisoformat(end) - datetime.fromisoformat(start)).total_seconds(), 3)


def dump_record(record: Any) -> bytes:
    document = {"schema": SCHEMA, **dataclasses.asdict(record)}
    return (json.dumps(document, indent=1, default=str, ensure_ascii=False) + "\n").encode()


def parse_record[T](kind: type[T], content: bytes, file: str) -> T:
    """Parse a record from JSON. Raise BadParameters, naming `file`, if it has another type or schema version."""
    try:
        values = json.loads(content)
        if (schema := values.pop("schema", None)) != SCHEMA:
            raise BadParameters(
                f"{file} has schema {schema}, but this version of Tiphys reads schema {SCHEMA}. Use the version "
                "that wrote it."
            )
        record: T = _from_json(kind, values)
        return record
    except (ValueError, TypeError, AttributeError, KeyError) as error:
        raise BadParameters(
            f"{file} is not a valid record of a verification step: {type(error).__name__} {error}"
        ) from error


def load_record[T](kind: type[T], path: Path) -> T:
    """Read a record from a file. See `parse_record`."""
    return parse_record(kind, path.read_bytes(), str(path))


def _from_json(hint: Any, value: Any) -> Any:
    """Convert a JSON value to the type in `hint`, which can be a dataclass, a tuple or an optional type."""
    if dataclasses.is_dataclass(hint) and isinstance(hint, type):
        hints = typing.get_type_hints(hint)
        return hint(**{key: _from_json(hints[key], item) for key, item in value.items()})
    if typing.get_origin(hint) is tuple:
        return tuple(_from_json(typing.get_args(hint)[0], item) for item in value)
    if isinstance(hint, types.UnionType):
        return None if value is None else _from_json(typing.get_args(hint)[0], value)
    return value


@dataclass(frozen=True)
class UserQuery:
    """A user-defined query and its expected result.

    Attributes:
        sql: A single statement.
        expect: See :mod:`steps.orchestration.verification.expectations`.
        written: The value of `expect` as written, if YAML's type conversion changed it. The query passes if its result
            matches either `expect` or `written`.
    """

    name: str
    sql: str
    expect: Any
    written: Any = None


@dataclass(frozen=True)
class QueryResult:
    """The result of running a `UserQuery`.

    Attributes:
        answer: The result, formatted for a report. Empty after an error.
        bad: How the result differs from the expectation. Empty if it matches.
    """

    name: str
    sql: str
    expect: Any
    answer: str
    bad: str
    seconds: float
    written: Any = None
