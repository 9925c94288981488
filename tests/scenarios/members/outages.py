"""A cluster in which tests cause outages, with clients that write to every server that lets them."""

import itertools
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from typing import Any, NamedTuple

from steps.clients.mysql.connection import SERVER_PORT, query, session
from steps.cluster.model.credentials import root_credentials
from steps.cluster.state.topology import server_addresses
from steps.core.errors import StepError, Temporary
from steps.drills.faults.partition import POD_LABEL, is_reachable
from tests.help.local.apiserver import object_of
from tests.help.scenarios.cluster_health import wait_until_healthy
from tests.help.scenarios.platform_run import Platform, wait_for

NAME = "outage"
PODS = [f"{NAME}-{ordinal}" for ordinal in range(3)]


class Write(NamedTuple):
    """An acknowledged write. `group` is the first part of the view ID, which changes with each bootstrap."""

    id: int
    pod: str
    group: str
    began: float
    ended: float


class Outages:
    def __init__(self, platform: Platform) -> None:
        self.platform, self.kube = platform, platform.kube
        platform.succeeds(
            "deploy-cluster", cluster=NAME, routers=1, mycnf="sync_binlog=0;innodb_flush_log_at_trx_commit=2"
        )
        self.credentials = root_credentials(self.kube, self.kube.cluster(NAME))
        self._ids = itertools.count(time.time_ns())
        table = "CREATE TABLE IF NOT EXISTS outage.writes (id BIGINT PRIMARY KEY)"
        self.sql(self.roles()[0], "CREATE SCHEMA IF NOT EXISTS outage", table)

    def address(self, pod: str) -> str:
        if address := server_addresses(self.kube.servers(NAME)).get(pod):
            return address
        raise Temporary(f"{pod} has no address")

    def sql(self, pod: str, *statements: str) -> list[tuple[Any, ...]]:
        with session(self.address(pod), SERVER_PORT, self.credentials, read_timeout=120) as connection:
            return [query(connection, statement) for statement in statements][-1]

    def roles(self) -> list[str]:
        """Wait until the cluster is healthy, and return its pods, starting with the primary."""
        group = wait_until_healthy(self.platform, NAME, 400)
        return [group.primary.pod, *(member.pod for member in group.secondaries)]

    def rows(self, pod: str) -> set[int]:
        return {row[0] for row in self.sql(pod, "SELECT id FROM outage.writes")}

    def wait_until_responding(self, *pods: str) -> None:
        def responds(pod: str) -> bool:
            with suppress(StepError):
                return bool(self.sql(pod, "SELECT 1"))
            return False

        wait_for(lambda: all(map(responds, pods)), f"{pods} to respond", 400)

    def isolate(self, pod: str) -> None:
        spec = {"podSelector": {"matchLabels": {POD_LABEL: pod}}, "policyTypes": ["Ingress", "Egress"]}
        self.kube.create("networkpolicies", object_of("NetworkPolicy", pod, "networking.k8s.io/v1", spec=spec))
        wait_for(lambda: not is_reachable(self.address(pod)), f"{pod} to be isolated")

    def reconnect(self, pod: str) -> None:
        self.kube.delete("networkpolicies", pod)

    @contextmanager
    def writing(self) -> Iterator[list[Write]]:
        """Write to all servers directly, so that a second primary would get writes too. Yield those acknowledged."""
        acknowledged: list[Write] = []
        ended = threading.Event()
        group = "SELECT SUBSTRING_INDEX(MAX(view_id), ':', 1) FROM performance_schema.replication_group_member_stats"

        def write(pod: str) -> None:
            while not ended.wait(0.3):
                timeouts = {"timeout": 2, "read_timeout": 5}
                with (
                    suppress(StepError),
                    session(self.address(pod), SERVER_PORT, self.credentials, **timeouts) as server,
                ):
                    while not ended.wait(0.1):
                        if query(server, "SELECT @@super_read_only")[0][0]:
                            continue
                        row, began, view = next(self._ids), time.monotonic(), query(server, group)[0][0]
                        query(server, "INSERT INTO outage.writes VALUES (%s)", [row])
                        acknowledged.append(Write(row, pod, view, began, time.monotonic()))

        with ThreadPoolExecutor(len(PODS)) as pool:
            clients = [pool.submit(write, pod) for pod in PODS]
            try:
                wait_for(lambda: len(acknowledged) > 5, "the first writes")
                yield acknowledged
            finally:
                ended.set()
        for client in clients:
            client.result()


def assert_one_primary(writes: list[Write]) -> None:
    """Assert that the periods in which different servers or groups accepted writes do not overlap."""
    ordered = sorted(writes, key=lambda write: write.began)
    periods = [writer for writer, _ in itertools.groupby(ordered, lambda write: (write.pod, write.group))]
    assert len(periods) == len(set(periods)), f"writes alternated between primaries: {periods[:10]}"
