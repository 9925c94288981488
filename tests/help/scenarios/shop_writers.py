"""Clients that write to a schema and record when each row was acknowledged."""

import itertools
import json
import threading
import uuid
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from datetime import UTC, datetime

import pytest

from steps.clients.mysql.binlog.files import LIVE_HISTORY
from steps.clients.mysql.connection import ROUTER_RW_PORT, SERVER_PORT, query, session
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.labels import BINLOGS_LABEL
from steps.cluster.state.divergence import compare_members
from steps.cluster.state.restores.recovery import has_channel
from steps.core.errors import StepError
from tests.help.scenarios.cluster_health import topology, wait_until_healthy
from tests.help.waiting import eventually

TABLES = ("orders", "payments")


def connect(platform, cluster, address=""):
    credentials = root_credentials(platform.kube, platform.kube.cluster(cluster))
    return session(address or topology(platform, cluster).primary.address, SERVER_PORT, credentials, read_timeout=120)


def commit_with_tag(platform, cluster, statement):
    """Run a statement, and return its GTID. A tag distinguishes it from the transactions of Routers and steps."""
    tag = f"t{uuid.uuid4().hex[:8]}"
    with connect(platform, cluster) as connection:
        query(connection, f"SET gtid_next = 'AUTOMATIC:{tag}'")
        query(connection, statement)
        [(group,)] = query(connection, "SELECT @@group_replication_group_name")
    return f"{group}:{tag}:1"


class Shop:
    """A schema with one writer per table. The writers record when each row was sent and acknowledged."""

    def __init__(self, platform, cluster):
        self.platform, self.cluster, self.schema = platform, cluster, f"shop_{uuid.uuid4().hex[:6]}"
        self.sent, self.acknowledged = {}, {}
        self._numbers = itertools.count()
        self.commit(f"CREATE SCHEMA {self.schema}")
        for table in TABLES:
            self.commit(f"CREATE TABLE {self.schema}.{table} (id INT PRIMARY KEY)")

    def commit(self, statement):
        with connect(self.platform, self.cluster) as connection:
            query(connection, statement)

    @contextmanager
    def writing(self):
        ended = threading.Event()
        with ThreadPoolExecutor() as pool:
            clients = [pool.submit(self._write, table, ended) for table in TABLES]
            try:
                yield
            finally:
                ended.set()
            for client in clients:
                client.result()

    def _write(self, table, ended):
        kube = self.platform.kube
        router, credentials = kube.service_address(self.cluster), root_credentials(kube, kube.cluster(self.cluster))
        while not ended.wait(0.2):
            with suppress(StepError), session(router, ROUTER_RW_PORT, credentials) as connection:
                while not ended.wait(0.05):
                    row = (table, next(self._numbers))
                    self.sent[row] = datetime.now(UTC)
                    query(connection, f"INSERT INTO {self.schema}.{table} VALUES ({row[1]})")
                    self.acknowledged[row] = datetime.now(UTC)

    def wait_for_writes(self):
        wanted = len(self.acknowledged) + 50
        eventually(lambda: len(self.acknowledged) >= wanted)

    def archive(self, state):
        self.platform.kube.patch("innodbclusters", self.cluster, {"metadata": {"labels": {BINLOGS_LABEL: state}}})
        if state == "on":
            self.platform.run_schedule("schedule-binlogs")
        eventually(lambda: bool(self._archivers()) == (state == "on"), f"the archiver to be {state}", interval=0.5)

    def _archivers(self):
        runs = self.platform.kube.all("workflows")
        ours = [run for run in runs if run["spec"].get("workflowTemplateRef", {}).get("name") == "archive-binlogs"]
        cluster = {"name": "cluster", "value": self.cluster}
        ours = [run for run in ours if cluster in run["spec"]["arguments"]["parameters"]]
        return [run for run in ours if run.get("status", {}).get("phase") == "Running"]

    def drop_orders(self):
        """Drop the orders table, and look up the statement's GTID and time with `tiphys binlogs list`."""
        self.wait_for_writes()
        self.commit(f"DROP TABLE {self.schema}.orders")
        drop = self.find_statement("orders", "DROP")
        self.wait_for_writes()
        return drop["gtid"], datetime.fromisoformat(drop["time"])

    def find_statement(self, table, verb):
        options = (f"--around={datetime.now(UTC).isoformat()}", f"--table={self.schema}.{table}", "--json")

        def found():
            listed = self.platform.tiphys("binlogs", "list", "-c", self.cluster, *options)
            transactions = json.loads(listed.stdout)["transactions"] if listed.returncode == 0 else []
            # The command reads the members' own binlogs until the archiver has written its first piece.
            archived = [item for item in transactions if item["history"] != LIVE_HISTORY]
            return [item for item in archived if (item["statement"] or "").startswith(verb)]

        return eventually(found, f"{verb} to be archived", interval=1)[-1]

    def wait_until_archived(self):
        self.commit(f"ALTER TABLE {self.schema}.payments COMMENT 'closed'")
        self.find_statement("payments", "ALTER")

    def check_recovery(self, tables, cutoff=None, servers=1, **target):
        """Recover into a new cluster, and check every member's rows.

        Each member must have all rows that were acknowledged by `cutoff`, and no rows that were sent later.
        """
        cutoff, name = cutoff or datetime.now(UTC), f"copy-{uuid.uuid4().hex[:6]}"
        new = {"cluster": name, "create": "true", "servers": servers, "routers": 0}
        try:
            done = self.platform.succeeds("restore", backup="latest", from_cluster=self.cluster, **new, **target)
            required = {row for row, at in self.acknowledged.items() if at <= cutoff and row[0] in tables}
            members = topology(self.platform, name).members
            assert len(members) == servers == int(done.outputs["members-online"])
            assert int(done.outputs["transactions"]) > 0
            assert ("binlog-skipped" in self.platform.logs(done)) == ("clone" in target)
            for member in members:
                rows = self._rows(name, member.address)
                assert {table for table, _ in rows} == set(tables)
                assert required <= rows <= {row for row, at in self.sent.items() if at <= cutoff}
                if target.get("clone") and member.role == "SECONDARY":
                    with connect(self.platform, name, member.address) as connection:
                        assert query(connection, "SELECT state FROM performance_schema.clone_status") == [
                            ("Completed",)
                        ]
            credentials = root_credentials(self.platform.kube, self.platform.kube.cluster(name))
            assert not compare_members(topology(self.platform, name), credentials).differences
            print(f"{target}: {len(required)} rows required, {len(rows)} found; {done.outputs}")
            return done.outputs
        finally:
            if self.platform.kube.find("innodbclusters", name):
                self.platform.kube.delete("innodbclusters", name)

    def _rows(self, cluster, address):
        with connect(self.platform, cluster, address) as connection:
            assert not has_channel(connection)
            tables = [table for (table,) in query(connection, f"SHOW TABLES IN {self.schema}")]
            return {
                (table, number) for table in tables for (number,) in query(connection, f"TABLE {self.schema}.{table}")
            }


@pytest.fixture
def shop(platform, demo):
    wait_until_healthy(platform, demo)
    shop = Shop(platform, demo)
    platform.succeeds("backup", cluster=demo)
    shop.archive("on")
    yield shop
    shop.archive("off")
    shop.commit(f"DROP SCHEMA {shop.schema}")
