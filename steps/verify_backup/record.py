"""What the steps of a verification tell each other and the report: one JSON file for each step."""

from __future__ import annotations

import dataclasses
import json
import types
import typing
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, TypeVar

from steps.errors import BadParameters
from steps.verify_backup.queries import QueryResult, UserQuery

SCHEMA = 1
"""Version of these files."""

ORDER, OBJECTS, SCRATCH = "order.json", "objects.json", "scratch.json"
RESTORATION, CHECKS, REPLAY = "restoration.json", "checks.json", "replay.json"

T = TypeVar("T")


@dataclass(frozen=True)
class VerificationRequest:
    """What is to be verified, and how: made once at the start.

    Attributes:
        run: name of the workflow.
        namespace: of the cluster and of the scratch cluster.
        cluster: whose backup it is.
        backup: its name.
        place: ``s3://bucket/prefix``.
        mode: objects or full.
        started_at: ISO time.
        program: version of this program.
        problem: why tiphys.json cannot be read; empty where it can. What follows is empty then.
        moment: ISO time that the backup holds.
        age_seconds: from the moment to the start.
        rows: in the backup, None where its maker did not count them.
        tables: number of tables.
        bytes: of all its objects.
        files: number of its objects, tiphys.json not counted.
        server_version: of the source.
        method: what made it: tiphys or operator.
        encrypted: whether its files are encrypted.
        keyless: tables without a primary key.
        scratch: name of the scratch cluster.
        servers: of the scratch cluster.
        parallel: connections, and objects read at the same time.
        timeout_seconds: how long the scratch cluster may take to come up.
        query_seconds: how long each question may take.
        max_rto: budget in seconds, None for none.
        max_age: likewise for the age.
        queries_from: ConfigMap of the questions, empty where there is none.
        questions: the user's.
        binlogs: whether the binlog archive is replayed after the checks.
        compare: backup, or source to also compare the recovered data with the live cluster.
        compare_server: the server to compare with, as the parameter names it; empty for the default.
        rate_limit: MB of rows per second that are read on that server; 0 for no limit.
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


@dataclass(frozen=True)
class Damage:
    """A file or a table that is not as it should be, and why."""

    what: str
    why: str

    def __str__(self) -> str:
        return (self.why if self.why.startswith(f"{self.what} ") else f"{self.what} {self.why}").rstrip(".")


@dataclass(frozen=True)
class ObjectsResult:
    """The objects in S3, compared with tiphys.json.

    Attributes:
        files: that were looked at.
        bytes: that were read.
        seconds: that it took.
        damaged: what is missing or not as written.
        strangers: objects of the folder that tiphys.json does not name.
    """

    files: int
    bytes: int
    seconds: float
    damaged: tuple[Damage, ...] = ()
    strangers: tuple[str, ...] = ()


@dataclass(frozen=True)
class ScratchTimes:
    """The scratch cluster: ISO times of when it was asked for and when it was ready."""

    name: str
    requested_at: str
    ready_at: str
    server_version: str
    servers: int


@dataclass(frozen=True)
class RestoreResult:
    """The restore.

    Attributes:
        started_at: ISO time of its last attempt.
        ended_at: likewise.
        rows: that it brought.
        error: why it failed, empty where it did not.
        refused: whether it refused to begin: then that is no fault of the backup's.
    """

    started_at: str
    ended_at: str
    rows: int = 0
    error: str = ""
    refused: bool = False


@dataclass(frozen=True)
class TableResult:
    """One restored table.

    Attributes:
        name: schema and table.
        rows: that are there.
        expected: that the backup says, None where it does not.
        chunks: of the backup.
        same: chunks whose bytes came out of the table again, to the last one.
        uncompared: chunks that could not be compared, because the backup does not say which rows they held.
        check: what CHECK TABLE said.
        bad: what is wrong; empty where nothing is.
        seconds: that comparing, counting and checking took, connections added up.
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
    """Objects of one kind: number in the dump, number found again, and what is wrong."""

    kind: str
    expected: int
    found: int
    bad: tuple[str, ...] = ()


@dataclass(frozen=True)
class DataResult:
    """Everything that was asked of the restored data; `notes` tells what could not be compared, and why."""

    started_at: str
    ended_at: str
    tables: tuple[TableResult, ...] = ()
    kinds: tuple[ObjectCounts, ...] = ()
    answers: tuple[QueryResult, ...] = ()
    notes: tuple[str, ...] = ()


@dataclass(frozen=True)
class Difference:
    """One way in which the recovered copy differs from the source.

    Attributes:
        kind: the object's kind, such as table, view or account.
        name: the object's name, quoted as in SQL.
        detail: the rest of a sentence that begins with kind and name.
    """

    kind: str
    name: str
    detail: str

    def __str__(self) -> str:
        return f"{self.kind} {self.name} {self.detail}"


@dataclass(frozen=True, kw_only=True)
class Comparison:
    """The recovered copy, compared with a snapshot of the source.

    Attributes:
        server: the pod that was read.
        snapshots: the GTID set of each snapshot that was compared; empty if the comparison did not run. Tables that
            DDL changed while they were read are compared in a later snapshot.
        tables: number of tables whose rows were compared.
        rows: the source's rows in those tables.
        bytes: approximate size of all rows that were read on the source.
        definitions: number of definitions that were compared.
        accounts: number of accounts that were compared.
        seconds: total duration, including the replay.
        lock_seconds: the longest time for which the source's instance lock was held.
        differences: all differences that were found.
        uncompared: tables whose rows could not be compared.
        reason: why the comparison did not run, or left tables uncompared.
        expected: the documented exceptions that apply to this cluster, as sentences.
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
    """The binlog archive, replayed on top of the backup and compared with the live cluster.

    Attributes:
        transactions: that were replayed; None if there was no replay, or it failed.
        last_gtid: the last of them.
        last_committed: its ISO time.
        seconds: that the replay took.
        missing: the GTID set that the live cluster had and the archive had not, just before the replay.
        rpo_seconds: the age of the oldest of those then, 0 if there was none; None if that is not known.
        problem: why the archive does not lead to the present; empty if it does.
        notes: what changes no verdict but should be known.
        incomplete: the objects that the recovery named if it ended incomplete; empty if it was complete.
        comparison: the result of compare=source; None if it was not requested, or the archive is unusable.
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


def now() -> str:
    """Return the time as it is written here."""
    return datetime.now(UTC).isoformat(timespec="milliseconds")


def seconds_between(start: str, end: str) -> float:
    """Return the seconds from one ISO time to another."""
    return round((datetime.fromisoformat(end) - datetime.fromisoformat(start)).total_seconds(), 3)


def dump_record(record: Any) -> bytes:
    """Return a record as JSON."""
    document = {"schema": SCHEMA, **dataclasses.asdict(record)}
    return (json.dumps(document, indent=1, default=str, ensure_ascii=False) + "\n").encode()


def parse_record(kind: type[T], content: bytes, file: str) -> T:
    """Read a record.

    Raises:
        BadParameters: it is none of this kind and version.
    """
    try:
        values = json.loads(content)
        if (schema := values.pop("schema", None)) != SCHEMA:
            raise BadParameters(f"{file} has schema {schema}, this program reads {SCHEMA}: use its own version.")
        made: T = _from_json(kind, values)
        return made
    except (ValueError, TypeError, AttributeError, KeyError) as error:
        raise BadParameters(f"{file} is not what the step before writes: {type(error).__name__} {error}") from error


def load_record(kind: type[T], path: Path) -> T:
    """Read a record from a file; see `parse`."""
    return parse_record(kind, path.read_bytes(), str(path))


def _from_json(hint: Any, value: Any) -> Any:
    """Return a value of JSON as what a type hint says: dataclasses, tuples of them, optional ones."""
    if dataclasses.is_dataclass(hint) and isinstance(hint, type):
        hints = typing.get_type_hints(hint)
        return hint(**{key: _from_json(hints[key], item) for key, item in value.items()})
    if typing.get_origin(hint) is tuple:
        return tuple(_from_json(typing.get_args(hint)[0], item) for item in value)
    if isinstance(hint, types.UnionType):
        return None if value is None else _from_json(typing.get_args(hint)[0], value)
    return value
