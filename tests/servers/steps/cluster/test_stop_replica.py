"""Tests the removal of a replication channel while a backup holds the instance lock."""

import pytest

from steps.backups.dumping.primary_lock import block_ddl
from steps.clients.mysql.connection import SERVER_PORT, query, session
from steps.clients.mysql.held_gtids import executed
from steps.cluster.state.restores.recovery import CHANNEL, has_channel, remove_channel
from steps.cluster.state.topology import Member
from steps.core.errors import Temporary
from tests.help.mysql.group import ROOT

pytestmark = pytest.mark.both_versions


@pytest.fixture
def step_session(server, monkeypatch):
    monkeypatch.setenv("TIPHYS_WORKFLOW", "promote-standby-abcde")
    with session(server.address, SERVER_PORT, ROOT, read_timeout=60) as connection:
        query(connection, f"CHANGE REPLICATION SOURCE TO SOURCE_HOST = '{server.address}' FOR CHANNEL '{CHANNEL}'")
        query(connection, f"START REPLICA SQL_THREAD FOR CHANNEL '{CHANNEL}'")
        yield connection
        remove_channel(connection)


def test_own_backup_releases_its_lock(server, step_session):
    primary = Member("id", server.address, SERVER_PORT, "ONLINE", "PRIMARY", "", "demo-0", server.address)
    before = executed(step_session)
    with block_ddl(primary, [], ROOT, 30):
        remove_channel(step_session)
    assert not has_channel(step_session)
    assert executed(step_session) == before


def test_lock_of_another_program_is_a_temporary_error(server, step_session):
    query(step_session, "SET SESSION lock_wait_timeout = 1")
    with session(server.address, SERVER_PORT, ROOT) as backup:
        query(backup, "LOCK INSTANCE FOR BACKUP")
        with pytest.raises(Temporary, match="Wait for that backup"):
            remove_channel(step_session)
    assert has_channel(step_session)
