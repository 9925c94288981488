"""Checks the sizes that `deploy-cluster memory=...` derives. It needs sysbench, and starts its own local platform.

Usage: ``python bench/sizing.py 1Gi 2Gi 8Gi``. Prints JSON lines.
"""

import json
import re
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import click

sys.path.insert(0, str(Path(__file__).parents[1]))

from steps.backups.loading.settings_plan import as_parameter
from steps.backups.restoring.primary import wait_for_primary
from steps.clients.kube.quantities import amount
from steps.clients.mysql.connection import SERVER_PORT, Connection, query, session
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.spec.amounts import MIB
from steps.cluster.model.spec.sizing import server_size
from tests.help.cluster.profiles import set_profiles
from tests.help.scenarios.platform_run import Platform, start, stop
from tests.scenarios.conformance.conformance_cluster import Subject

PATIENCE = 3600
TABLES = 4
ROWS_PER_MEGABYTE = 4200
LARGE_ROW_BYTES = 512_000
"""Group Replication compresses only messages above 1 MB, so these rows fill its cache."""
MYSQL_DEFAULTS = """\
innodb_buffer_pool_chunk_size=128M
innodb_log_buffer_size=64M
innodb_redo_log_capacity=100M
key_buffer_size=8M
table_open_cache=4000
table_definition_cache=2000
temptable_max_ram=1G
loose_group_replication_message_cache_size=1G
performance_schema_digests_size=10000
performance_schema_max_digest_length=1024
performance_schema_max_sql_text_length=1024
performance_schema_events_statements_history_long_size=10000
performance_schema_events_waits_history_long_size=10000
performance_schema_events_stages_history_long_size=10000
performance_schema_events_transactions_history_long_size=10000
performance_schema_accounts_size=-1
performance_schema_hosts_size=-1
performance_schema_users_size=-1
performance_schema_error_size=6000
performance_schema_max_memory_classes=470
performance_schema_max_table_instances=-1
performance_schema_max_table_handles=-1
"""
"""These settings undo the local platform's savings, which a server of Oracle's operator does not have."""


class LoadedCluster(Subject):
    """A cluster of one server with sysbench's tables."""

    def __init__(self, platform: Platform, megabytes: int, **size: str) -> None:
        super().__init__(platform, bucket=None, prefix="sizing")
        self.rows = megabytes * ROWS_PER_MEGABYTE // TABLES
        self.size = self.run("deploy-cluster", servers=1, routers=0, **size)["size"]
        self.login = root_credentials(self.kube, self.kube.cluster(self.name))
        self.host = wait_for_primary(ClusterHandle(self.kube, self.name, self.login))
        with self.connect() as connection:
            query(connection, "CREATE DATABASE sbtest")
            query(connection, "CREATE USER sbtest")
            query(connection, "GRANT ALL ON sbtest.* TO sbtest")
        subprocess.run(self.sysbench("prepare", "--threads=2"), check=True, stdout=subprocess.DEVNULL)

    def run(self, runbook: str, **parameters: object) -> dict[str, str]:
        return self.platform.succeeds(runbook, PATIENCE, cluster=self.name, **parameters).outputs

    @contextmanager
    def connect(self) -> Iterator[Connection]:
        with session(self.host, SERVER_PORT, self.login, read_timeout=PATIENCE) as connection:
            yield connection

    def sysbench(self, *words: str) -> list[str]:
        tables = [f"--tables={TABLES}", f"--table-size={self.rows}", "--rand-type=uniform"]
        return ["sysbench", "oltp_read_write", f"--mysql-host={self.host}", *tables, *words]

    def fill_buffers(self) -> None:
        """Write until the buffer pool and the message cache are full, and make the next member clone."""
        with self.connect() as connection:
            sizes = query(connection, "SELECT @@innodb_buffer_pool_size, @@group_replication_message_cache_size")[0]
            query(connection, "CREATE TABLE sbtest.files (id SERIAL PRIMARY KEY, content LONGBLOB)")
            for _ in range(max(sizes) * 11 // 10 // LARGE_ROW_BYTES):
                content = f"REPEAT(RANDOM_BYTES(1000), {LARGE_ROW_BYTES // 1000})"
                query(connection, f"INSERT INTO sbtest.files (content) VALUES ({content})")
            query(connection, "FLUSH BINARY LOGS")
            query(connection, "PURGE BINARY LOGS TO %s", [query(connection, "SHOW BINARY LOG STATUS")[0][0]])

    def peak_mebibytes(self) -> list[int]:
        pids = [Path(rows[0][0]).read_text().strip() for rows in self.everywhere("SELECT @@pid_file")]
        return [int(re.findall(r"VmHWM:\s*(\d+)", Path(f"/proc/{pid}/status").read_text())[0]) // 1024 for pid in pids]


@click.command()
@click.argument("limits", nargs=-1, required=True)
def main(limits: tuple[str, ...]) -> None:
    """Measure the peak memory of servers with full buffers and 100 connections, during a backup and a clone."""
    platform = start()
    click.get_current_context().call_on_close(lambda: stop(platform))
    set_profiles(platform.kube, default={"mycnf": MYSQL_DEFAULTS})
    for limit in limits:
        derived = server_size(int(amount(limit)), {})
        is_refused = not derived.fits
        # A refused size runs with its settings but without its limit, at which the server would be killed.
        parameters = {"mycnf": as_parameter(derived.settings)} if is_refused else {"memory": limit}
        cluster = LoadedCluster(platform, 50, storage="20Gi", **parameters)
        cluster.fill_buffers()
        command = cluster.sysbench("run", "--threads=100", "--rate=30", "--time=0")
        with subprocess.Popen(command, stdout=subprocess.DEVNULL) as clients:
            try:
                with cluster.connect() as connection:
                    query(connection, "SET SESSION tmp_table_size = @@temptable_max_ram")
                    pairs = "SELECT DISTINCT a.c, b.pad FROM sbtest.sbtest1 a, sbtest.sbtest2 b LIMIT %s"
                    [(size,)] = query(connection, "SELECT @@temptable_max_ram")
                    query(connection, f"SELECT COUNT(*) FROM ({pairs}) pairs", [size // 800])
                cluster.run("backup")
                cluster.run("deploy-cluster", servers=2, routers=0, timeout_seconds=PATIENCE)
                assert cluster.everywhere("SELECT state FROM performance_schema.clone_status")[1] == [("Completed",)]
                assert clients.poll() is None, "sysbench has failed"
                peaks = cluster.peak_mebibytes()
            finally:
                clients.terminate()
        ratio = round(max(peaks) * MIB / float(amount(limit)), 2)
        result = {"limit": limit, "size": cluster.size, "refused": is_refused, "peak_mib": peaks, "ratio": ratio}
        print(json.dumps({"bench": "sizing-memory", **result}), flush=True)
        cluster.delete()


if __name__ == "__main__":
    main()
