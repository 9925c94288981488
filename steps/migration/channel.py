"""Runs the replication channel of a move, and proves the position at which it can continue.

A running group cannot adopt the source's GTID history, so the channel uses a file and an offset, which only the primary
stores. The record therefore has a checkpoint: a position, and the cluster's GTID set at that position. If the source
has GTIDs, a new channel starts there and skips what the group has. If not, a single applier numbers the transactions in
their order, so the number of later GTIDs is the number of transactions to skip.
"""

import re
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from fnmatch import fnmatchcase

import mysql.connector

from steps.backups.binlogs.replay.channel import CONNECT_SECONDS, STATEMENT_SECONDS
from steps.backups.dump_format.server_schema import SYSTEM_SCHEMAS
from steps.backups.dump_format.source_settings import TRANSACTION_LIMIT
from steps.backups.loading.row_values import without_row_values
from steps.backups.loading.rows import Target
from steps.clients.mysql.connection import Connection, query
from steps.clients.mysql.error_numbers import HOOK_FAILED
from steps.clients.mysql.gtid import GtidSet
from steps.clients.mysql.held_gtids import executed
from steps.clients.mysql.stop_replica import stop_replica
from steps.cluster.health.named_locks import take_named_lock
from steps.cluster.locks.cluster_lock import now
from steps.cluster.model.client import Kube
from steps.cluster.model.move_record import Move, update
from steps.cluster.state.move_channel import CHANNEL, FOR_CHANNEL, Position, Status, read_status
from steps.cluster.state.restores.recovery import remove_channel
from steps.core.errors import Refused, StepError, Temporary
from steps.core.log import log
from steps.core.polling import poll
from steps.core.submission import submit
from steps.migration.source import Schemas, SourceServer, read_position

CAUGHT_UP_SECONDS = 1.5
CATCH_UP_SECONDS = 86400
ANONYMOUS_MODES = ("OFF", "OFF_PERMISSIVE")
"""The values of gtid_mode with which a server gives its new transactions no GTID."""

_WORKER_ERRORS = f"""
SELECT last_error_message, applying_transaction FROM performance_schema.replication_applier_status_by_worker
WHERE channel_name = '{CHANNEL}' AND last_error_number ORDER BY last_error_timestamp LIMIT 1
"""
_UNFIT_TABLE = (3098, 3635)
_UNFIT_TABLE_MESSAGE = """
SELECT data FROM performance_schema.error_log WHERE error_code IN ('MY-011542', 'MY-011543')
ORDER BY logged DESC LIMIT 1
"""
"""Only Group Replication's entry in the error log names the table and the rule."""
_UNKNOWN_OBJECT = (1049, 1305, 1539)
_PROGRAM = re.compile(r"(?i)'(/\*!\d+ )?(CREATE|ALTER|DROP)\s+(DEFINER\s*=\s*\S+\s+)?(PROCEDURE|FUNCTION|EVENT)\b")


@contextmanager
def exclusive(connection: Connection) -> Iterator[None]:
    """Keep other steps from changing the move on this server. The lock ends if the step is killed."""
    take_named_lock(connection, "tiphys.move", 30, "Another step is working on the move. Try again.")
    try:
        yield
    finally:
        with suppress(mysql.connector.Error):
            query(connection, "DO RELEASE_LOCK('tiphys.move')")


@contextmanager
def open_channel(primary: Target, move: Move, patience: float = STATEMENT_SECONDS) -> Iterator[Channel]:
    with primary.session(patience) as connection:
        yield Channel(connection, move)


@dataclass
class Channel:
    """The channel, as seen through a connection to the primary."""

    connection: Connection
    move: Move

    def prove_position(self, source: SourceServer) -> Move:
        """Return the move with a checkpoint from which a new channel neither misses nor repeats a transaction."""
        move, applied = self.move, executed(self.connection)
        before = GtidSet.parse(move.executed)
        with source.session() as connection:
            sizes = {name: size for name, size, *_ in query(connection, "SHOW BINARY LOGS")}
            mode = query(connection, "SELECT @@gtid_mode")[0][0]
        if sizes.get(move.file, -1) < move.offset:
            why = f"the source no longer has {move.file}"
        elif mode not in (("ON",) if move.has_gtids else ANONYMOUS_MODES):
            why = "the source's gtid_mode has changed"
        elif not applied.contains(before) or len(applied.parts.get(move.id, ())) > 1:
            why = "the cluster has lost transactions"
        elif move.has_gtids:
            return move
        else:
            why = "the cluster has transactions that the source's binary log lacks"
            remaining = len(GtidSet({move.id: applied.parts.get(move.id, ())}) - before)
            for position, kind, _ in source.events(Position(move.file, move.offset)):
                if kind in ("Anonymous_Gtid", "End"):
                    if not remaining:
                        return replace(move, file=position.file, offset=position.offset, executed=str(applied))
                    remaining -= 1
        raise Refused(f"The position of {move.cluster} cannot be proved, because {why}.", None, [move.start_over()])

    def create(self, source: SourceServer, ca_file: str, *, checks_name: bool) -> None:
        """Replace the channel with one that starts at the proved position."""
        connection, login = self.connection, source.credentials
        with source.session() as other:
            filters = _filters(Schemas.of(self.move), other)
        with exclusive(connection):
            remove_channel(connection, CHANNEL)
            move = self.move = self.prove_position(source)
            # Otherwise a restarted server would apply its relay log outside the group, and without the filters.
            query(connection, "SET PERSIST_ONLY skip_replica_start = ON")
            options = {
                "SOURCE_HOST": source.host,
                "SOURCE_PORT": source.port,
                "SOURCE_LOG_FILE": move.file,
                "SOURCE_LOG_POS": move.offset,
                "SOURCE_CONNECT_RETRY": 5,
                "SOURCE_RETRY_COUNT": 0,  # Unlimited.
                "SOURCE_SSL": 1,
                "SOURCE_SSL_CA": ca_file,
                "SOURCE_SSL_VERIFY_SERVER_CERT": int(checks_name),
                **({} if move.has_gtids else {"ASSIGN_GTIDS_TO_ANONYMOUS_TRANSACTIONS": move.id}),
            }
            assignments = ", ".join(f"{name} = %s" for name in options)
            query(connection, f"CHANGE REPLICATION SOURCE TO {assignments} {FOR_CHANNEL}", list(options.values()))
            for kind, patterns in filters.items():
                rule = f"REPLICATE_WILD_{kind}_TABLE = ({', '.join(['%s'] * len(patterns))})"
                query(connection, f"CHANGE REPLICATION FILTER {rule} {FOR_CHANNEL}", patterns)
            # MySQL keeps these credentials only in memory.
            start = f"START REPLICA IO_THREAD USER = %s PASSWORD = %s {FOR_CHANNEL}"
            query(connection, start, [login.user, login.password])
            self.start_applier()
        log("channel-started", source=str(source), position=f"{move.file}:{move.offset}")

    def start_applier(self, until: Position | None = None) -> None:
        limit = "UNTIL SOURCE_LOG_FILE = %s, SOURCE_LOG_POS = %s" if until else ""
        [(workers, has_left)] = query(self.connection, "SELECT @@replica_parallel_workers, @@super_read_only")
        if has_left:  # An applier ignores that variable, so it would write outside the group.
            raise Temporary(f"The server is no longer the writable primary of {self.move.cluster}.")
        try:
            if not self.move.has_gtids:  # A channel reads this variable only when it starts.
                query(self.connection, "SET GLOBAL replica_parallel_workers = 1")
            query(self.connection, f"START REPLICA SQL_THREAD {limit} {FOR_CHANNEL}", until or ())
        finally:
            if not self.move.has_gtids:
                query(self.connection, "SET GLOBAL replica_parallel_workers = %s", [workers])

    @contextmanager
    def applier_stopped(self) -> Iterator[None]:
        applier = f"SQL_THREAD {FOR_CHANNEL}"
        with exclusive(self.connection):
            try:
                stop_replica(self.connection, applier)
                yield
            finally:
                stop_replica(self.connection, applier)
                self.start_applier()

    def status(self) -> Status:
        """Return the channel's state, after starting an applier that a killed step has left stopped."""
        status = read_status(self.connection)
        if status.receiver == "Yes" and not status.is_applying and not status.error:
            with exclusive(self.connection):
                self.start_applier()
                return read_status(self.connection)
        return status

    def record(self, kube: Kube, *, checkpoint: bool = False) -> Move:
        """Record the lag. Also take a checkpoint if requested, or if the channel has reached another file."""
        status, position = self.status(), {}
        if status.is_applying and (checkpoint or status.applied.file != self.move.file):
            with self.applier_stopped():
                if not (stopped := read_status(self.connection)).is_applying and not stopped.error:
                    position = {**stopped.applied._asdict(), "executed": str(executed(self.connection))}
        self.move = update(kube, self.move, status=str(status), status_at=now(), lag=status.lag, **position)
        return self.move

    def wait_for(self, position: Position, seconds: float) -> bool:
        """Return whether the channel applies everything up to a position in time. Raise StepError if it stops."""
        connected_at = logged_at = 0.0
        for elapsed in poll(seconds, interval=0.05):
            status = read_status(self.connection)
            if status.receiver == "Yes":
                connected_at = elapsed
                if status.applied.has_reached(position):
                    return True
            status = status if status.is_applying else self.status()
            if not status.is_applying or status.receiver == "No" or elapsed - connected_at > CONNECT_SECONDS:
                raise self.failure(status)
            if elapsed > logged_at + 15:
                logged_at = elapsed
                log("condition-unmet", goal=f"apply {position}", missing=f"{self.move.cluster} {status}")
        return False

    def catch_up(self, source: SourceServer, seconds: float = CATCH_UP_SECONDS) -> None:
        """Wait until the source's newest transaction is applied almost at once.

        Seconds_Behind_Source is not used, because it is 0 while the receiver lags.
        """
        for started in (rounds := poll(seconds, interval=0)):
            with source.session() as connection:
                position = read_position(connection)
            asked = rounds.elapsed
            if self.wait_for(position, seconds - started) and rounds.elapsed - asked <= CAUGHT_UP_SECONDS:
                return
        wait = self.move.advice("Wait until the cluster has caught up. If it cannot, reduce the source's writes.")
        seen = f"{self.move.cluster} did not catch up in {seconds:g} s. It {read_status(self.connection)}"
        raise Refused(f"The lag is too large: {seen}.", None, [wait])

    def skip_missing_program(self) -> bool:
        """Skip DDL on a routine or event of a schema that was left out, if that has stopped the channel.

        The filters apply only to tables. The caller must create the channel again if the result is true.
        """
        status = read_status(self.connection)
        if status.is_applying or status.error not in _UNKNOWN_OBJECT:
            return False
        for message, gtid in query(self.connection, _WORKER_ERRORS):
            reason, _, statement = message.partition(" Query: ")
            if _PROGRAM.match(statement):
                query(self.connection, "SET gtid_next = %s", [gtid])
                for sql in ("BEGIN", "COMMIT", "SET gtid_next = AUTOMATIC"):
                    query(self.connection, sql)
                log("warning-given", message=f"Skipped DDL on a routine or event that the copy lacks: {reason}")
                return True
        return False

    def failure(self, status: Status) -> StepError:
        """Return the error for a channel that does not run."""
        [(message, _)] = query(self.connection, _WORKER_ERRORS) or [(status.message, "")]
        message = without_row_values(message.partition(" Query: ")[0])
        if status.error in _UNFIT_TABLE:
            logged = [text for (text,) in query(self.connection, _UNFIT_TABLE_MESSAGE)]
            rule = "The source has written to a table without InnoDB or a primary key, which the group cannot apply."
            text = " ".join([f"{self.move.cluster} {status}.", rule, *logged])
            return StepError(text, None, [self.move.start_over()])
        advice = [
            self.move.advice("Remove the cause of any error, and then continue the move."),
            self.move.start_over(),
        ]
        if status.error == HOOK_FAILED:
            why = "The transaction may exceed the group's size limit. Lift it, and continue the move."
            advice.insert(0, submit("set-config", why, cluster=self.move.cluster, settings=f"{TRANSACTION_LIMIT}=0"))
        return StepError(f"{self.move.cluster} {status}. {message}".strip(), None, advice)


def _filters(schemas: Schemas, source: Connection) -> dict[str, list[str]]:
    """Return the channel's patterns of tables. Ignoring the tables in `mysql` also drops the account statements."""
    names, include = [*SYSTEM_SCHEMAS, *Schemas().on(source)], []
    for pattern in () if "*" in schemas.include else schemas.include:
        # A DO rule overrides the IGNORE rules, so use names instead of a pattern that matches too much.
        matches = [name for name in names if fnmatchcase(name, pattern)]
        include += [pattern] if all(map(schemas.schema, matches)) else list(filter(schemas.schema, matches))
    return {
        kind: [re.sub(r"[_%\\]", r"\\\g<0>", name).replace("*", "%").replace("?", "_") + ".%" for name in names]
        for kind, names in {"DO": include, "IGNORE": [*SYSTEM_SCHEMAS, *schemas.exclude]}.items()
    }
