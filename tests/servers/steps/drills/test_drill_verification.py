"""Tests that verifying a drill's writes on a real server gives the same result when the step is retried."""

from collections.abc import Iterator
from typing import Any, cast

import pytest

from steps.clients.kube.api import Object
from steps.clients.mysql.connection import close, query
from steps.cluster.model.client import Kube
from steps.cluster.model.resource import Cluster
from steps.cluster.state import ledger as ledger_table
from steps.drills import verify as report_step
from steps.drills.workload import verification
from steps.drills.workload.attempts import Attempt, Outcome
from steps.drills.workload.verification import verify
from steps.drills.workload.write_clients import ClientHistory, ClientRecord
from tests.help.backups.physical import s3_environment
from tests.help.mysql.group import MEMBER, ROOT, Server
from tests.help.mysql.tls import any_certificate as any_certificate  # Imported as a pytest fixture.


class Record(ClientHistory):
    """Three acknowledged writes. The last one is missing from the server."""

    run, cluster, namespace = "run-1", "demo", "tiphys"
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


@pytest.fixture
def verify_in_step(own_moto_bucket, tmp_path, monkeypatch):
    """Verify the writes as one attempt of `drill-report` does, and return the file with the result."""
    for name, value in (s3_environment(own_moto_bucket) | {"TIPHYS_ARTIFACT_FOLDER": "runs/run-1"}).items():
        monkeypatch.setenv(name, value)
    monkeypatch.setattr(report_step.client, "connect", lambda _: OneServer())
    monkeypatch.setattr(report_step, "warn_of_unsound_members", lambda _: None)
    return lambda: report_step.write_verification(Record(), tmp_path, keep_ledger=False)


def test_retry_after_the_rows_were_removed_reports_no_lost_write(connection, verify_in_step):
    query(connection, f"INSERT INTO tiphys.ledger VALUES ('{Record.run}', 0, 2)")
    result = verify_in_step()
    first = verification.load(result)
    report_step.remove_verified_rows(Record(), result)
    assert not ledger_table.exists(connection)
    result.unlink()
    assert verification.load(verify_in_step()) == first
    assert (first.acknowledged, first.lost, first.unchecked) == (3, [], [])


def test_result_that_someone_put_into_the_bucket_hides_no_lost_write(connection, verify_in_step, own_moto_bucket):
    own_moto_bucket.put("runs/run-1/verification.json", b'{"lost": []}')
    assert len(verification.load(verify_in_step()).lost) == 1


def test_rows_stay_if_the_result_cannot_be_uploaded(connection, verify_in_step, monkeypatch):
    result = verify_in_step()
    monkeypatch.setenv("S3_BUCKET", "missing")
    report_step.remove_verified_rows(Record(), result)
    assert ledger_table.runs(connection) == [Record.run]
