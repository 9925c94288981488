"""Access to a server that has the data of an earlier cluster, through the passwordless `localroot` account."""

from collections.abc import Sequence
from dataclasses import dataclass

lazy import mysql.connector

from steps.clients.kube.errors import Invalid, NotFound
from steps.clients.mysql.connection import SERVER_PORT, Credentials, close, connect, literal
from steps.clients.mysql.gtid import GtidSet
from steps.cluster.model.client import Kube
from steps.cluster.model.operator.names import METADATA
from steps.cluster.model.spec.innodbcluster import new_password
from steps.cluster.state.operator.accounts import create_admin_statements
from steps.core.errors import Temporary

USER = "localroot"
"""The socket-only superuser account that the operator creates on each server (9.1.0-2.2.2, sidecar_main.py)."""
DENIED = (1045, 1130, 1698)
"""MySQL errors for a denied login: wrong password, no account for this host, and denied without a password."""

CHANNEL = "tiphys_old_volumes"
"""Name of the replication channel that copies missing transactions, and of the account that the channel uses."""

COPIER_LENGTH = 32
"""Maximum password length that CHANGE REPLICATION SOURCE TO accepts. The administrator's password may exceed it."""

COPY_SECONDS = 30
"""Duration of one attempt to copy missing transactions. The next attempt resumes where the previous one stopped."""

SCRIPT_SECONDS = 60.0
"""Total timeout for the statements of one `OldServer.run` call."""

_STATE = (
    "SELECT @@GLOBAL.gtid_executed, (SELECT COUNT(*) FROM"
    " performance_schema.replication_group_members WHERE member_id = @@server_uuid AND member_state <> 'OFFLINE')"
)
_SETUP_STATE = (
    "SELECT @@super_read_only, @@GLOBAL.gtid_executed <> '', COUNT(*) FROM information_schema.tables"
    f" WHERE table_schema = '{METADATA}' AND table_name = 'schema_version'"
)
_ERRORS = " UNION ALL ".join(
    f"SELECT last_error_message FROM performance_schema.{table}"
    f" WHERE channel_name = '{CHANNEL}' AND last_error_number <> 0"
    for table in ("replication_connection_status", "replication_applier_status_by_worker")
)
_FOR_CHANNEL = f"FOR CHANNEL '{CHANNEL}'"
# Disable binary logging for changes that are made on each server separately, to avoid errant transactions.
_UNLOGGED = ("SET sql_log_bin = 0", "SET GLOBAL super_read_only = OFF")


def _drop_account(user: str) -> str:
    return f"DROP USER IF EXISTS {literal(user)}@'%'"


@dataclass(frozen=True)
class OldServer:
    """A server on which statements are run with the mysql client inside its container."""

    kube: Kube
    pod: str
    address: str

    def run(self, *statements: str, secrets: Sequence[str] = ()) -> list[list[str]]:
        """Run statements in one session, and return the rows of all of them as strings.

        The statements are sent on standard input, because arguments are visible in process lists and in the API
        server's audit log.

        Args:
            statements: SQL without trailing semicolons. Execution stops at the first error.
            secrets: Strings to mask in error messages, which may quote a statement.

        Raises:
            Temporary: The server does not respond, or a statement failed.
        """
        # Clear `sql_mode`, so that string literals are parsed the same way on every server.
        # The client's standard input is never closed, so the script must end with \q to make the client exit.
        # The 9.7 client needs `--commands` to accept \q. The `loose-` prefix makes older clients ignore that option.
        script = "".join(f"{statement};\n" for statement in ("SET SESSION sql_mode = ''", *statements)) + "\\q\n"
        command = ["mysql", f"--user={USER}", "--batch", "--skip-column-names", "--loose-commands"]
        try:
            result = self.kube.execute(self.pod, "mysql", command, timeout=SCRIPT_SECONDS, stdin=script)
        except (NotFound, Invalid) as error:  # The pod does not exist, or its container is not running.
            raise Temporary(str(error)) from error
        if result.exit_code:
            message = result.stderr.strip() or f"exit code {result.exit_code}"
            for secret in secrets:
                message = message.replace(secret, "***")
            raise Temporary(f"SQL as {USER} in pod {self.pod} failed: {message}")
        return [line.split("\t") for line in result.stdout.splitlines()]

    def _change(self, *statements: str, secrets: Sequence[str] = ()) -> None:
        """Run unlogged statements. Scheduled events must not write meanwhile or later, or the servers would diverge."""
        ((read_only, scheduler),) = self.run("SELECT @@super_read_only, @@event_scheduler")
        before = list(_UNLOGGED)
        after = ["SET GLOBAL super_read_only = ON"] if read_only == "1" else []
        if scheduler == "ON":
            before.insert(0, "SET GLOBAL event_scheduler = OFF")
            after.append("SET GLOBAL event_scheduler = ON")
        try:
            self.run(*before, *statements, *after, secrets=secrets)
        except Temporary:
            self.run(*after)
            raise

    def accepts_login(self, credentials: Credentials) -> bool | None:
        """Return whether an account can log in over the network, or None if the server does not respond."""
        if not self.address:
            return None
        try:
            close(connect(self.address, SERVER_PORT, credentials, timeout=3.0))
        except (mysql.connector.Error, OSError) as error:
            return False if getattr(error, "errno", None) in DENIED else None
        return True

    def state(self) -> tuple[GtidSet, bool]:
        """Return the server's executed GTID set, and whether the server is in a group."""
        ((gtids, in_group),) = self.run(_STATE)
        return GtidSet.parse(gtids), in_group != "0"

    def set_password(self, credentials: Credentials) -> None:
        """Set an account's password to the one in `credentials`."""
        statement = f"ALTER USER {literal(credentials.user)}@'%' IDENTIFIED BY {literal(credentials.password)}"
        self._change(statement, secrets=[credentials.password, literal(credentials.password)])

    def blocks_sidecar(self) -> bool:
        """Return whether the server is read-only and has no metadata, as the deletion of a cluster leaves it."""
        ((read_only, has_data, has_metadata),) = self.run(_SETUP_STATE)
        return read_only == "1" and has_data == "1" and has_metadata == "0"

    def has_metadata(self) -> bool:
        ((_, _, has_metadata),) = self.run(_SETUP_STATE)
        return has_metadata != "0"

    def lock_operator_out(self, operator: Credentials) -> None:
        self._change(_drop_account(operator.user))

    def skip_sidecar_setup(self, operator: Credentials) -> None:
        """Create the view from which the sidecar concludes that the server needs no setup.

        The operator must not find that view, so it loses its account until `let_operator_in`.
        """
        self._change(
            _drop_account(operator.user),
            f"CREATE SCHEMA IF NOT EXISTS {METADATA}",
            f"CREATE VIEW {METADATA}.schema_version (major, minor, patch) AS SELECT 1, 0, 0",
        )

    def let_operator_in(self, operator: Credentials, *, starts_group: bool) -> None:
        """Prepare the server so that the operator can add it to a new cluster.

        The operator's password is set last, because the operator starts to configure the server as soon as it can log
        in.

        Args:
            operator: Credentials of the operator's account.
            starts_group: Whether the operator bootstraps the group on this server.
        """
        self._stop_copying()  # A killed run may have left the replication channel behind.
        self._change(_drop_account(CHANNEL))
        # A member with an empty volume replays the whole binary log, which recreates the old cluster's metadata schema.
        # On the server that bootstraps the group, write DROP SCHEMA to the binary log, so that new members replay it.
        logged = f"SET sql_log_bin = {int(starts_group)}"
        self._change(logged, f"DROP SCHEMA IF EXISTS {METADATA}")
        # Operator 9.3 and later give the account a new name in each cluster, so the old data may lack it.
        self._change(*create_admin_statements(operator.user))
        if starts_group:
            self.run("SET GLOBAL super_read_only = OFF")  # From here on, its writes reach all members.
        self.set_password(operator)

    def copy(self, source: OldServer, gtids: str) -> str:
        """Replicate from `source` for up to COPY_SECONDS. Return the replication error, or an empty string."""
        password = new_password()[:COPIER_LENGTH]
        start_copying = (
            f"CHANGE REPLICATION SOURCE TO SOURCE_HOST = {literal(source.address)}, SOURCE_PORT = {SERVER_PORT},"
            f" SOURCE_AUTO_POSITION = 1, SOURCE_SSL = 1, SOURCE_CONNECT_RETRY = 1 {_FOR_CHANNEL}",
            f"START REPLICA USER = '{CHANNEL}' PASSWORD = {literal(password)} {_FOR_CHANNEL}",
            f"DO WAIT_FOR_EXECUTED_GTID_SET({literal(gtids)}, {COPY_SECONDS})",
            _ERRORS,
        )
        create_copier = (
            _drop_account(CHANNEL),
            f"CREATE USER '{CHANNEL}'@'%' IDENTIFIED BY {literal(password)} REQUIRE SSL",
            f"GRANT REPLICATION SLAVE ON *.* TO '{CHANNEL}'@'%'",
        )
        self._stop_copying()
        try:
            source._change(*create_copier, secrets=[password])
            return "; ".join(row[0] for row in self.run(*start_copying, secrets=[password]))
        finally:
            self._stop_copying()
            source._change(_drop_account(CHANNEL))

    def _stop_copying(self) -> None:
        """Remove the replication channel. MySQL Shell refuses to create a cluster on a server that is a replica."""
        if self.run(f"SELECT 1 FROM performance_schema.replication_connection_status WHERE channel_name = '{CHANNEL}'"):
            self.run(f"STOP REPLICA {_FOR_CHANNEL}", f"RESET REPLICA ALL {_FOR_CHANNEL}")
