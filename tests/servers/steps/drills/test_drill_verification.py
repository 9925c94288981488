"""Tests that verifying a drill's writes on a real server gives the same result when the step is retried."""

from collections.abc import Iterator
from typing import Any, cast

import pytest

from steps.clients.kube.api import Object
from steps.clients.mysql.connection import close, query
from steps.cluster.model.client import Kube
from steps.cluster.model.resource import Cluster
from steps.cluster.state import ledger as ledger_table
from steps.drills.workload.attempts import Attempt, Outcome
from steps.drills.workload.verification import verify
from steps.drills.workload.write_clients import ClientHistory, ClientRecord
from tests.help.mysql.group import MEMBER, ROOT, Server
from tests.help.mysql.tls import any_certificate as any_certificate  # Imported as a pytest fixture.


class Record(ClientHistory):
    """Three acknowledged writes. The last one is missing from the server."""

    run, cluster = "run-1", "demo"
    clients = [ClientRecord(0, "write", [Attempt(n, 0.0, 0.1, Outcome.ACKNOWLEDGED, 0, "s") for n in (0, 1, 2)])]


pytestmark = pytest.mark.usefixtures("any_certificate")


class OneServer:
    """A fake API server with a single-member cluster."""

    def cluster(self, name: str) -> Object:
        return Cluster({"metadata": {"name": name}, "spec": {"instances": 1, "secretName": "root"}})

    def secret(self, name: str) -> dict[str, str]:
        return {"rootPassword": ROOT.password}

    def servers(self, cluster: str) -> list[Object]:
        return [{"metadata": {"name": "demo-0"}, "status": {"podIP": MEMBER}}]


@pytest.fixture
def connection(server: Server) -> Iterator[Any]:
    opened = server.connect()
    ledger_table.prepare(opened, Record.run)
    for number in (0, 1):
        query(opened, f"INSERT INTO tiphys.ledger VALUES ('{Record.run}', 0, {number})")
    yield opened
    ledger_table.clear_all(opened, {Record.run})
    close(opened)


@pytest.mark.parametrize("keep", [False, True])
def test_repeated_verification_finds_the_same_lost_writes(connection: Any, keep: bool) -> None:
    kube, record = cast(Kube, OneServer()), Record()
    found = [verify(kube, record, keep_ledger=keep) for _ in range(2)]
    for each in found:
        assert [(item.client, item.sequence) for item in each.lost] == [(0, 2)] and each.unchecked == []
    assert ledger_table.runs(connection) == ([] if keep else [Record.run])
