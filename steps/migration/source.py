"""The server from which a cluster moves in: its Secret, its privileges and its binary log."""

import re
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from fnmatch import fnmatchcase

from steps.backups.comparison.inventory import read_inventory, read_versions
from steps.backups.dump_format.row_reader import set_up_session
from steps.backups.dump_format.server_schema import Selection
from steps.backups.dumping.snapshot import Snapshot, binlog_status_sql, take_snapshot
from steps.backups.dumping.watchdog import SnapshotLost
from steps.clients.kube.bodies import decode_secret
from steps.clients.kube.metadata import Meta
from steps.clients.mysql.connection import SERVER_PORT, Connection, Credentials, query, session
from steps.clients.mysql.error_numbers import cause_number
from steps.cluster.model.client import Kube
from steps.cluster.model.move_record import Move
from steps.cluster.operations.dead_sessions import end_on_server
from steps.cluster.state.move_channel import Position
from steps.core.errors import BadParameters, Refused, StepError, Temporary
from steps.core.log import log
from steps.migration.source_trust import ChannelTrust, SourceAuthority, SourceFingerprint, source_trust

COUNTER = re.compile(r"^(\).*?) AUTO_INCREMENT=(\d+)", re.MULTILINE)
DDL_ATTEMPTS = 5
PRIVILEGES = ("SELECT", "SHOW VIEW", "TRIGGER", "EVENT", "PROCESS", "REPLICATION SLAVE", "REPLICATION CLIENT")
MAX_PASSWORD_BYTES = 32
"""The limit of a replication channel."""

_REPLICA = """
SELECT 1 FROM performance_schema.replication_applier_status
WHERE service_state = 'ON' AND channel_name NOT LIKE 'group_replication%'
UNION SELECT 1 FROM performance_schema.replication_group_members
WHERE member_role = 'PRIMARY' AND member_id <> @@server_uuid
"""
_DDL_ERRORS = (1049, 1054, 1146, 1305, 1360, 1412, 1539)
_LOGIN_ERRORS = (1045, 1130, 1698, 3118)


class Schemas(Selection):
    """Selects whole schemas and no accounts."""

    @classmethod
    def of(cls, move: Move) -> Schemas:
        return cls(tuple(move.include), tuple(move.exclude))

    def schema(self, schema: str) -> bool:
        is_included, is_excluded = (any(fnmatchcase(schema, p) for p in each) for each in (self.include, self.exclude))
        return (is_included or not self.include) and not is_excluded and schema.lower() not in self.system_schemas

    def table(self, schema: str, table: str) -> bool:
        return self.schema(schema)

    def user(self, name: str) -> bool:
        return False

    def on(self, connection: Connection) -> list[str]:
        return [name for (name,) in query(connection, "SHOW DATABASES") if self.schema(name)]


@dataclass(frozen=True)
class SourceServer:
    """A source.

    Attributes:
        server: If it is set, only the server with that UUID is accepted at the address.
        cluster: The source's InnoDBCluster, if `credentials` are those of its administrator instead of the Secret's.
    """

    secret: str
    host: str
    port: int
    credentials: Credentials
    server: str = ""
    cluster: str = ""

    @classmethod
    def read(cls, kube: Kube, secret: str, server: str = "") -> SourceServer:
        stored = kube.find("secrets", secret) or {}
        values = decode_secret(stored)
        host, port, user = (values.get(key, "").strip() for key in ("host", "port", "user"))
        port = port or str(SERVER_PORT)
        if not (host and user and values.get("password") and port.isdecimal() and 0 < int(port) < 65536):
            found = f"has the keys {', '.join(sorted(values))}" if values else "does not exist or is empty"
            raise BadParameters(f"Secret {secret} {found}. It needs host, port (a number), user and password.")
        trust = source_trust(kube.namespace, secret, values)
        password = values["password"].rstrip("\r\n")
        credentials = Credentials(user, password, trust, cluster_uid=Meta(stored).uid)
        return cls(secret, host, int(port), credentials, server)

    def channel_trust(self) -> ChannelTrust:
        """Return the channel's requirements for the source. Raise Refused if it could not verify it."""
        trust = self.credentials.trust
        assert isinstance(trust, SourceAuthority | SourceFingerprint)
        with self.session():  # This converts the driver's errors.
            return trust.for_channel(self.host, self.port)

    def end_dead_sessions(self, kube: Kube) -> None:
        """End the sessions that dead steps have opened with the same Secret. They can hold the move's lock."""
        end_on_server(kube, "the source", (self.host, self.port), self.credentials, self.credentials.cluster_uid)

    def __str__(self) -> str:
        return f"{self.host}:{self.port}"

    @contextmanager
    def session(self, patience: float = 60) -> Iterator[Connection]:
        connection = None
        try:
            with session(
                self.host, self.port, self.credentials, what="the source", read_timeout=patience
            ) as connection:
                set_up_session(connection)
                if self.server and query(connection, "SELECT @@server_uuid") != [(self.server,)]:
                    raise Refused(f"{self} is no longer the server that was copied. Correct Secret {self.secret}.")
                yield connection
        except StepError as error:
            if connection is None and cause_number(error) in _LOGIN_ERRORS:
                raise Refused(f"{self} rejects the login: {error.__cause__}. Correct Secret {self.secret}.") from error
            raise

    @contextmanager
    def snapshot(self, schemas: Schemas, readers: int) -> Iterator[Snapshot]:
        """Take a snapshot without any lock. Its `unlock` raises SnapshotLost if DDL has changed one of the schemas."""

        def definitions(connection: Connection) -> object:
            found = read_inventory(connection, schemas)
            texts = {name: [COUNTER.sub(r"\1", each.sql) for each in sql] for name, sql in found.definitions.items()}
            return texts, read_versions(connection, found.tables)

        with take_snapshot(
            self.host, self.port, self.credentials, readers, what="the source", watch=True, definitions=definitions
        ) as snapshot:
            try:
                yield snapshot
            except StepError as error:
                if not isinstance(error, Temporary):
                    snapshot.unlock()  # DDL may have caused the error.
                raise

    def events(self, start: Position) -> Iterator[tuple[Position, str, str]]:
        """Yield the position, type and text of each event from `start` on. The last item is the end of the log."""
        with self.session() as connection:
            end = read_position(connection)
            for file, *_ in query(connection, "SHOW BINARY LOGS"):
                if not Position(file, start.offset).has_reached(start):
                    continue
                cursor = connection.cursor(raw=True)  # A statement need not be valid UTF-8.
                cursor.execute("SHOW BINLOG EVENTS IN %s FROM %s", (file, start.offset if file == start.file else 4))
                for _, offset, kind, _, _, text in cursor:
                    if not (position := Position(file, int(offset))).has_reached(end):
                        yield position, kind.decode(), text.decode(errors="replace")
            yield end, "End", ""


def read_position(connection: Connection) -> Position:
    return Position(*query(connection, binlog_status_sql(connection))[0][:2])


def is_replica(connection: Connection) -> bool:
    """Return whether the server applies the writes of another, which read_only does not stop."""
    return bool(query(connection, _REPLICA))


def repeat_after_ddl[T](work: Callable[[], T]) -> T:
    """Call a function that reads a snapshot, and repeat it if the source's DDL has disturbed it."""
    for _ in range(DDL_ATTEMPTS - 1):
        try:
            return work()
        except StepError as error:
            if not isinstance(error, SnapshotLost) and cause_number(error) not in _DDL_ERRORS:
                raise
            log("warning-given", message=f"Reading the source again. {error}")
    return work()


def read_privileges(connection: Connection) -> set[str]:
    """Return the global privileges of a session, including those of its active roles."""
    grants = (re.match(r"GRANT ([\w, ]+) ON \*\.\* TO ", grant) for (grant,) in query(connection, "SHOW GRANTS"))
    return {name.strip() for found in grants if found for name in found[1].split(",")}
