"""Restarts a whole platform, while a client writes at the worst time for MySQL's bug in joins.

`TIPHYS_RESTARTS` (default 2) is the number of restarts of the default cluster. Only the events guard it.
"""

import itertools
import os
import threading
import time
from contextlib import ExitStack, contextmanager, suppress

import pytest

from steps.clients.mysql.connection import SERVER_PORT, query, session
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.policy.declaration import JOIN_GUARD
from steps.cluster.operations.join_guard_event import reconcile_guard_events
from steps.cluster.state.topology import executed_gtids, read_topology, server_addresses
from steps.cluster.state.waiting import read_cluster
from steps.core.errors import StepError
from tests.help.scenarios.platform_run import UNSYNCED, start, stop, wait_for
from tests.help.scenarios.schedules import postponed
from tiphys.clients.user import UserClient, address
from tiphys.install.join_guards import guarded_clusters, remove_guard_events

RESTARTS = int(os.environ.get("TIPHYS_RESTARTS", "2"))
pytestmark = [pytest.mark.soak, pytest.mark.timeout(900 + 300 * RESTARTS)]
NAME = "restarted"
MEMBERS = "SELECT COUNT(*) FROM performance_schema.replication_group_members"
WRITE = "UPDATE app.counter SET n = n + 1"


class Site:
    def __init__(self, platform, postponements):
        self.platform, self.kube, self.postponements = platform, platform.kube, postponements
        postponements.enter_context(postponed(self.kube))
        platform.succeeds("deploy-cluster", cluster=NAME, routers=1, mycnf=UNSYNCED)
        self.root = root_credentials(self.kube, self.kube.cluster(NAME))
        table = "CREATE TABLE app.counter (id INT PRIMARY KEY, n INT)"
        self.sql(self.whole().primary, "CREATE SCHEMA app", table, "INSERT INTO app.counter VALUES (1, 0)")

    def sql(self, member, *statements):
        with session(member.address, SERVER_PORT, self.root) as connection:
            return [query(connection, statement) for statement in statements][-1]

    def whole(self):
        def read():
            with suppress(StepError):
                topology = read_topology(ClusterHandle(self.kube, NAME))
                return topology if topology.is_whole else None

        return wait_for(read, "three ONLINE members", 300)

    def write_after_each_join(self, pod, stopped):
        while not stopped.wait(0.1):
            with suppress(StepError):
                if host := server_addresses(self.kube.servers(NAME)).get(pod):
                    self._write_on(host, stopped)

    def _write_on(self, host, stopped):
        with session(host, SERVER_PORT, self.root) as connection:
            seen = 1
            while not stopped.wait(0.02):
                members = query(connection, MEMBERS)[0][0]
                for _ in range(3 if members > seen else 0):
                    query(connection, WRITE)
                seen = max(members, 1)

    @contextmanager
    def clients(self):
        stopped = threading.Event()
        pods = [f"{NAME}-{ordinal}" for ordinal in range(3)]
        threads = [threading.Thread(target=self.write_after_each_join, args=(pod, stopped)) for pod in pods]
        for thread in threads:
            thread.start()
        try:
            yield
        finally:
            stopped.set()
            for thread in threads:
                thread.join()

    def restart(self, ahead):
        """Restart everything, with one member ahead of the others. Return the new primary and whether all agree."""
        members = self.whole().members
        # The operator cannot restart a group from a member that it has not yet added to the metadata.
        wait_for(
            lambda: not read_cluster(ClusterHandle(self.kube, NAME, self.root)).pending.reasons(),
            "the operator to finish",
        )
        survivor = next(each for each in members if each.pod == f"{NAME}-{ahead}")
        for member in members:
            if member != survivor:
                self.sql(member, "SHUTDOWN")
        wait_for(lambda: self._is_written(survivor), "a write that only one member has")
        for run in self.kube.all("workflows", "tiphys.dev/template=guard-joins"):
            self.kube.delete("workflows", run["metadata"]["name"])
        assert self.platform.tiphys("down").returncode == 0
        assert self.platform.tiphys("up").returncode == 0  # This also restores the schedules.
        self.postponements.enter_context(postponed(self.kube))
        with self.clients():
            topology = self.whole()
        for _ in range(20):
            sets = {executed_gtids(each.address, each.pod, self.root, 10) for each in topology.members}
            if len(sets) == 1:
                break
            time.sleep(0.5)
        return topology.primary.pod, len(sets) == 1

    def _is_written(self, member):
        with suppress(StepError):
            return self.sql(member, MEMBERS) == [(1,)] and self.sql(member, WRITE) == []

    def events(self):
        return [self.sql(each, "SELECT event_name FROM information_schema.events") for each in self.whole().members]


def test_default_cluster_survives_full_restarts_that_an_unguarded_one_does_not():
    platform = start()
    try:
        with ExitStack() as postponements:
            site = Site(platform, postponements)
            for ahead in itertools.islice(itertools.cycle((1, 2, 0)), RESTARTS):
                assert site.restart(ahead) == (f"{NAME}-{ahead}", True)
                print("restarted with the primary", ahead, flush=True)
            assert site.events() == [[("tiphys_join_guard",)]] * 3
            api = UserClient(address(str(platform.home / "kubeconfig"), None))
            assert remove_guard_events(api, guarded_clusters(api), 120) == []  # As `tiphys uninstall` does.
            assert site.events() == [[]] * 3
            assert reconcile_guard_events(ClusterHandle(platform.kube, NAME)) == []
            platform.kube.label("innodbclusters", NAME, {JOIN_GUARD: None})
            platform.run_schedule("reap")
            assert site.events() == [[]] * 3
            assert not all(site.restart(ahead % 3)[1] for ahead in range(6)), "MySQL may have fixed the bug"
    finally:
        stop(platform)
