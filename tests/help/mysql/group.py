"""Real MySQL servers for tests: a replication group of a few mysqld processes on loopback addresses."""

import os
import shutil
import signal
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from steps.clients.mysql.connection import close, connect, query, quoted
from tests.help.local.platform import free_ports, own_subnet
from tests.help.mysql.login import login_as
from tiphys.local.innodbcluster.metadata import SCHEMA, schema_statements
from tiphys.local.mysql import packages as mysql_packages

ROOT = login_as("root", "only-for-tests")
REPLICATION = login_as("repl", "only-for-tests-too")
GROUP = "8a94f357-aab4-11df-86ab-c80aa9420000"

MEMBER = f"{own_subnet(98)}.1"
"""Address of the fixture `server`. It is unique to this test process."""

THREE = [f"{own_subnet(98)}.{number}" for number in (11, 12, 13)]
"""Addresses of the servers of the fixture `group`. The first one is the primary."""

REDO_LOG = "64M" if "PYTEST_VERSION" in os.environ else "256M"
"""Smaller for tests than for benchmarks, because the files of about twenty servers are in memory at once."""

SETTINGS = f"""
[mysqld]
mysqlx=OFF
skip-name-resolve
gtid_mode=ON
enforce_gtid_consistency=ON
innodb_buffer_pool_size=128M
innodb_redo_log_capacity={REDO_LOG}
innodb_log_buffer_size=8M
# A killed server loses nothing with these settings; only a crash of the machine would.
innodb_flush_log_at_trx_commit=2
sync_binlog=0
innodb_doublewrite=OFF
# These save CPU time at startup and on a busy machine.
innodb_log_writer_threads=OFF
innodb_sync_spin_loops=0
performance_schema_digests_size=0
performance_schema_error_size=0
performance_schema_max_memory_classes=0
performance_schema_events_stages_history_long_size=0
performance_schema_events_statements_history_long_size=0
performance_schema_events_transactions_history_long_size=0
performance_schema_events_waits_history_long_size=0
local_infile=ON
plugin_load_add=group_replication.so
"""


REGISTER = (
    f"REPLACE INTO {SCHEMA}.instances (cluster_id, address, mysql_server_uuid, instance_name, addresses)"
    f" VALUES ('{GROUP}', %s, %s, %s, '{{}}')"
)
"""SQL that registers a member. Its parameters are the address, the server UUID and the name."""
METADATA_LAYOUT = (
    "SELECT table_name, column_name, column_type FROM information_schema.columns"
    f" WHERE table_schema = '{SCHEMA}' ORDER BY 1, 2"
)
"""SQL that shows whether a test has changed the tables and views of the cluster metadata."""
FORGET = f"DELETE FROM {SCHEMA}.instances WHERE mysql_server_uuid = %s"


class Server:
    """A mysqld process that a test can start, stop and kill."""

    def __init__(self, folder: Path, address: str, server_id: int, ports: list[int], port: int, mysql=None) -> None:
        self.mysql = mysql
        self.folder, self.address, self.server_id = folder, address, server_id
        self.seeds = ",".join(f"127.0.0.1:{each}" for each in ports)
        self.group_port = port
        self.process: subprocess.Popen[bytes] | None = None
        self.metadata_layout: list[tuple[Any, ...]] | None = None
        mysql_packages.copy_data(folder / "data", mysql, settings=())
        (folder / "my.cnf").write_text(SETTINGS)

    def start(self) -> None:
        mysql = self.mysql or mysql_packages.find()
        config = self.folder / "my.cnf"
        config.write_text(mysql.option_defaults + config.read_text().removeprefix(mysql.option_defaults))
        options = [
            f"--defaults-file={config}",
            *mysql.server_options,
            f"--datadir={self.folder / 'data'}",
            f"--socket={self.folder / 's'}",
            f"--pid-file={self.folder / 'pid'}",
            f"--log-error={self.folder / 'error.log'}",
            f"--bind-address={self.address}",
            f"--server-id={self.server_id}",
            f"--report-host={self.address}",
            f"--loose-group_replication_group_name={GROUP}",
            # Group communication accepts only an address that is assigned to an interface, so use 127.0.0.1.
            f"--loose-group_replication_local_address=127.0.0.1:{self.group_port}",
            f"--loose-group_replication_group_seeds={self.seeds}",
            "--loose-group_replication_start_on_boot=OFF",
            "--loose-group_replication_recovery_use_ssl=ON",
        ]
        environment = {**os.environ, **mysql.environment}
        self.process = subprocess.Popen(mysql.command("mysqld", *options), env=environment, cwd=self.folder)

    def wait(self) -> None:
        """Wait until the server accepts connections on its socket."""
        import mysql.connector

        for _ in range(1200):
            assert self.process is not None and self.process.poll() is None, self.errors()
            try:
                with mysql.connector.connect(unix_socket=str(self.folder / "s"), user="root", use_pure=True):
                    return
            except mysql.connector.Error:
                time.sleep(0.1)
        raise AssertionError(f"mysqld at {self.address} never answered: {self.errors()}")

    def prepare(self) -> None:
        """Create the accounts without binary logging, because each member creates its own."""
        import mysql.connector

        with mysql.connector.connect(unix_socket=str(self.folder / "s"), user="root", use_pure=True) as connection:
            query(connection, "SET sql_log_bin=0")
            for user in (ROOT, REPLICATION):
                query(connection, f"CREATE USER '{user.user}'@'%' IDENTIFIED BY '{user.password}'")
                query(connection, f"GRANT ALL ON *.* TO '{user.user}'@'%' WITH GRANT OPTION")
            query(connection, "SET sql_log_bin=1")

    def join(self, *, bootstrap: bool = False) -> None:
        connection = self.connect()
        if bootstrap:
            query(connection, "SET GLOBAL group_replication_bootstrap_group=ON")
        query(
            connection,
            f"CHANGE REPLICATION SOURCE TO SOURCE_USER='{REPLICATION.user}', SOURCE_PASSWORD='{REPLICATION.password}'"
            " FOR CHANNEL 'group_replication_recovery'",
        )
        query(connection, "START GROUP_REPLICATION")
        query(connection, "SET GLOBAL group_replication_bootstrap_group=OFF")
        for _ in range(1200):
            states = dict(
                query(connection, "SELECT member_id, member_state FROM performance_schema.replication_group_members")
            )
            if states.get(query(connection, "SELECT @@server_uuid")[0][0]) == "ONLINE":
                close(connection)
                return
            time.sleep(0.1)
        raise AssertionError(f"{self.address} never came ONLINE: {self.errors()}")

    def connect(self, **options: Any) -> Any:
        return connect(self.address, 3306, ROOT, **options)

    def errors(self) -> str:
        path = self.folder / "error.log"
        return "\n".join(path.read_text().splitlines()[-15:]) if path.exists() else "no log yet"

    def kill(self) -> None:
        """Kill the server after stopping it. SIGKILL alone can tear a page, because the doublewrite buffer is off."""
        if self.process is not None and self.process.poll() is None:
            os.kill(self.process.pid, signal.SIGSTOP)
            os.waitid(os.P_PID, self.process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
            self.process.kill()
            self.process.wait(60)

    def discard(self) -> None:
        """Kill the server and delete its data. This avoids a clean shutdown, which takes six seconds."""
        self.kill()
        shutil.rmtree(self.folder / "data", ignore_errors=True)

    def stop(self) -> None:
        if self.process is not None and self.process.poll() is None:
            self.process.terminate()
            try:
                self.process.wait(60)
            except subprocess.TimeoutExpired:
                self.process.kill()
                self.process.wait()


@contextmanager
def mysql_group(folder: Path, addresses: list[str]) -> Iterator[list[Server]]:
    """Run one server at each address, joined into one group whose first member is the primary."""
    mysql_packages.ensure()
    servers: list[Server] = []
    ports = free_ports(len(addresses))
    try:
        for number, address in enumerate(addresses):
            place = folder / f"m{number}"
            place.mkdir(parents=True)
            servers.append(Server(place, address, 100 + number, ports, ports[number]))
            servers[-1].start()
        for number, server in enumerate(servers):
            server.wait()
            server.prepare()
            server.join(bootstrap=number == 0)
        register(servers)
        yield servers
    finally:
        for server in servers:
            server.discard()


def register(servers: list[Server]) -> None:
    """Register all members in the cluster metadata through the first server, as the operator does."""
    connection = servers[0].connect()
    if query(connection, METADATA_LAYOUT) != servers[0].metadata_layout:
        for statement in schema_statements():
            query(connection, statement)
        servers[0].metadata_layout = query(connection, METADATA_LAYOUT)
    members = "SELECT member_host, member_id FROM performance_schema.replication_group_members"
    for host, uuid in query(connection, members):
        query(connection, REGISTER, [host, uuid, host])
    close(connection)


def group_as_new(servers: list[Server]) -> None:
    """Make the first server the primary again, and remove the data and settings that tests left."""
    for server in servers:
        connection = server.connect()
        query(connection, "RESET PERSIST")
        close(connection)
        (server.folder / "my.cnf").write_text(SETTINGS)
    connection = servers[0].connect()
    query(connection, "SELECT group_replication_switch_to_single_primary_mode(@@server_uuid)")
    query(connection, "SELECT group_replication_set_as_primary(@@server_uuid)")
    close(connection)
    as_new(servers[0])
    register(servers)


def as_new(server: Server) -> None:
    """Reset a primary: drop the schemas and accounts that tests created, and reset the cluster metadata."""
    connection = server.connect()
    query(connection, "SET GLOBAL read_only = OFF")  # This also turns off super_read_only, but not the reverse.
    query(connection, "SET GLOBAL local_infile = ON")
    query(connection, "SET foreign_key_checks = 0")
    has_read_only_schemas = connection.server_version >= (8, 0, 22)
    read_only = "SELECT schema_name FROM information_schema.schemata_extensions WHERE options > ''"
    for (schema,) in query(connection, read_only) if has_read_only_schemas else ():
        query(connection, f"ALTER SCHEMA {quoted(schema)} READ ONLY = 0")
    for (schema,) in query(connection, "SHOW DATABASES"):
        if schema == SCHEMA and query(connection, METADATA_LAYOUT) == server.metadata_layout:
            # Deleting the rows is much cheaper than creating the tables and views again.
            for table, _ in query(connection, f"SHOW FULL TABLES FROM {SCHEMA} WHERE table_type = 'BASE TABLE'"):
                query(connection, f"DELETE FROM {SCHEMA}.{table}")
        elif schema not in ("mysql", "sys", "information_schema", "performance_schema"):
            query(connection, f"DROP SCHEMA `{schema.replace('`', '``')}`")
    for user, host in query(connection, "SELECT user, host FROM mysql.user"):
        if user not in ("root", ROOT.user, REPLICATION.user) and not user.startswith("mysql."):
            query(connection, "DROP USER %s@%s", [user, host])
    close(connection)
    register([server])
