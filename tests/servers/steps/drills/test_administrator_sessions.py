"""Tests that a drill does not delete the primary's pod while an administrator could lose writes."""

import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest

from steps.clients.mysql.connection import query, session
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.state.activity import administrators
from steps.drills.faults.fault import FaultContext
from steps.drills.faults.registry import FAULTS
from tests.help.backups.binlogs import sql
from tests.help.cluster.group_cluster import kube as kube  # Imported as a pytest fixture.
from tests.help.cluster.group_cluster import place as place  # Imported as a pytest fixture.
from tests.help.mysql.group import ROOT
from tests.help.mysql.login import login_as

pytestmark = pytest.mark.timeout(900)
APP = login_as("app", "app-password")


@pytest.fixture(autouse=True)
def account(group, monkeypatch):
    monkeypatch.setattr(administrators, "WATCH_SECONDS", 0.2)
    sql(group[0], "CREATE USER app IDENTIFIED BY 'app-password'", "CREATE ROLE admins")
    sql(group[0], "GRANT CONNECTION_ADMIN ON *.* TO admins")
    yield
    sql(group[0], "SET GLOBAL mandatory_roles = ''", "DROP USER app, admins")


def refusals(kube, fault="delete-pod"):
    return FAULTS[fault].cluster_preconditions(FaultContext(ClusterHandle(kube, "demo", ROOT)), None)


@contextmanager
def connected(group, credentials):
    with session(group[0].address, 3306, credentials) as connection:
        yield connection


def test_idle_root_session_is_named_unless_it_is_a_step(kube, group, monkeypatch):
    with connected(group, ROOT) as connection:
        [refusal] = refusals(kube)
        assert f"session {connection.connection_id} of root@" in refusal
        assert refusals(kube, "crash") == []
    monkeypatch.setenv("TIPHYS_WORKFLOW", "backup-1")
    with connected(group, ROOT), connected(group, APP):
        assert refusals(kube) == []


@pytest.mark.variation
@pytest.mark.parametrize(
    "grant", ["GRANT SUPER ON *.* TO app", "GRANT admins TO app", "SET GLOBAL mandatory_roles = 'admins'"]
)
def test_each_way_to_become_an_administrator_counts(kube, group, grant):
    sql(group[0], grant)
    with connected(group, APP):
        assert "of app@" in refusals(kube)[0]


@pytest.mark.variation
def test_client_that_connects_for_each_request_is_found(kube, group, monkeypatch):
    monkeypatch.setattr(administrators, "WATCH_SECONDS", 5)
    done = threading.Event()

    def serve_requests():
        while not done.is_set():
            with connected(group, ROOT) as connection:
                query(connection, "USE mysql")
                done.wait(0.2)

    with ThreadPoolExecutor(1) as pool:
        pool.submit(serve_requests)
        try:
            assert "of root@" in refusals(kube)[0]
        finally:
            done.set()
