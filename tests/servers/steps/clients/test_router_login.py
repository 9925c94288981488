"""Tests logins through a real Router that terminates TLS and checks accounts, as a bootstrapped one does."""

from contextlib import contextmanager

import pytest

from steps.clients.mysql.connection import ROUTER_RW_PORT, query, session
from steps.cluster.state.activity.load import OWN_SESSIONS_SQL
from steps.core.errors import StepError
from steps.core.threads import start_daemon
from tests.help.cluster.group_cluster import run
from tests.help.mysql.group import ROOT
from tests.help.mysql.real_router import real_router
from tests.help.mysql.sessions import assert_longest_attributes_arrive, busy_schema
from tests.help.waiting import eventually

pytestmark = pytest.mark.variation


@pytest.fixture
def router(group, tmp_path):
    """Yield the address of a Router in front of the primary."""
    address = group[0].address
    with real_router(tmp_path, address, address, "router", "router_require_enforce=1"):
        yield address


@contextmanager
def pending_switch(group):
    with busy_schema(group[0], group) as sessions:
        sessions.hold(group[0], "BEGIN", "UPDATE stock SET n = 1")
        switch = start_daemon(lambda: run(group[1], "SELECT group_replication_set_as_primary(@@server_uuid, 600)"))
        try:
            yield
        finally:
            sessions.end()
            switch.result(120)
            run(group[0], "SELECT group_replication_set_as_primary(@@server_uuid)")


def login_error(address):
    try:
        with session(address, ROUTER_RW_PORT, ROOT) as connection:
            query(connection, "SELECT 1")
    except StepError as error:
        return error


def test_router_passes_on_the_longest_attributes(router, monkeypatch):
    assert_longest_attributes_arrive(router, ROUTER_RW_PORT, monkeypatch)


def test_router_denies_a_correct_password_during_a_switch(router, group):
    assert not login_error(router)
    with pending_switch(group):
        error = eventually(lambda: login_error(router))
    assert error.__cause__.errno == 1045
    assert "switch of the primary" in str(error)
    assert not login_error(router)


def test_sessions_of_steps_are_recognized_during_a_switch(router, group, monkeypatch):
    monkeypatch.setenv("TIPHYS_WORKFLOW", "run")
    with pending_switch(group):
        eventually(lambda: login_error(router))
        assert "run" in dict(run(group[0], OWN_SESSIONS_SQL)).values()
