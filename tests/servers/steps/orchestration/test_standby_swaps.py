"""A standby's view of table swaps and changed accounts, in a real archive."""

from contextlib import closing
from types import SimpleNamespace

import pytest

from steps.backups.binlogs.archive.prefetch import open_pieces
from steps.backups.dump_format.source import S3Source
from steps.backups.loading.rows import Target
from steps.backups.restoring.load import restore_from
from steps.clients.mysql.binlog.events import CHUNK_BYTES
from steps.orchestration.standby.changes import Unappliable, changed_data
from steps.orchestration.standby.replay import Replay
from steps.orchestration.standby.source import Source
from tests.help.backups.binlogs import plain_session, sql
from tests.help.backups.sample_dump import restore
from tests.help.mysql.group import ROOT
from tests.help.mysql.server_state import differences, read_state
from tests.help.mysql.xa import committed, prepare, rolled_back
from tests.help.waiting import eventually

pytestmark = pytest.mark.both_versions

ORDERS = ("CREATE TABLE app.orders (id INT PRIMARY KEY)", "INSERT INTO app.orders VALUES (1), (2), (3)")
MARKER = ("CREATE SCHEMA tiphys", "CREATE TABLE tiphys.pending (id INT PRIMARY KEY)")


def follow(source, copy):
    """Apply the whole archive. The copy is not in a group, so it always counts as the primary."""
    source.catch_up()
    archive = Source(source.bucket, source.archive.history.name)
    with plain_session(copy) as connection:
        primary = SimpleNamespace(connection=connection, credentials=ROOT, has_role=lambda: True)
        with closing(Replay(primary, archive, archive.extent.first.known)) as replay:
            eventually(lambda: replay.advance(archive.goal(replay.position())))


def assert_equal(source, copy):
    wanted, found = (read_state(each.address, ROOT.user, ROOT.password) for each in (source.primary, copy))
    for key, attributes in wanted.items():
        if key[0] == "events":
            attributes["status"] = "REPLICA_SIDE_DISABLED"
    assert not differences(wanted, found)
    assert not sql(copy, "SHOW SCHEMAS LIKE 'tiphys%'")


def test_replaced_table(source, copy):
    source.commit(*ORDERS)
    name = source.back_up()
    source.commit("DELETE FROM app.orders")
    backup = S3Source(source.bucket, f"backups/{name}/")
    restore_from(backup, Target(source.primary.address, ROOT), name=name, only=["app"], replace=True, parallel=1)
    follow(source, copy)
    assert sql(copy, "TABLE app.orders") == [(1,), (2,), (3,)]
    assert_equal(source, copy)


@pytest.mark.variation
def test_replaced_schema_with_triggers_keys_and_programs(source, copy):
    restore()
    source.commit("DELETE FROM shop.orders WHERE no < 3", "CREATE TABLE shop.extra (id INT PRIMARY KEY)")
    restore(only=["shop"], replace=True)
    follow(source, copy)
    assert_equal(source, copy)


@pytest.mark.variation
@pytest.mark.parametrize("padding", [1, CHUNK_BYTES], ids=["short", "as long as for thousands of tables"])
def test_rename_with_unusual_names(source, copy, padding):
    renames = f"orders TO `to`, `to` TO `größe, ``x`` TO y`,{' ' * padding}tiphys.pending TO tiphys.swapped"
    source.commit(*ORDERS, *MARKER, "USE app", f"RENAME TABLE {renames}")
    follow(source, copy)
    assert_equal(source, copy)


@pytest.mark.variation
@pytest.mark.parametrize("move", ["tiphys.pending TO app.orders", "app.old TO tiphys.old"])
def test_move_between_the_application_and_an_own_schema_stops_the_replay(source, copy, move):
    source.commit(*ORDERS, *MARKER)
    gtid = source.commit(f"RENAME TABLE app.orders TO app.old, {move}")
    with pytest.raises(Unappliable) as stopped:
        follow(source, copy)
    assert stopped.value.gtid == str(gtid)
    assert sql(copy, "SHOW TABLES IN app") == [("orders",)]


@pytest.mark.slow
def test_changes_to_application_accounts_are_writes(source):
    expected = {
        "CREATE USER leaver IDENTIFIED BY 'x'": "the account leaver",
        "SET PASSWORD FOR leaver = 'y'": "the account leaver",
        "GRANT PROCESS ON *.* TO leaver": "the account leaver",
        "REVOKE PROCESS ON *.* FROM leaver": "the account leaver",
        "UPDATE mysql.user SET max_questions = 5 WHERE user = 'leaver'": "mysql.user",
        "CREATE USER boss, mysql_innodb_cluster_7": "",
        "GRANT SELECT ON app.* TO boss": "",
        "DROP USER boss, mysql_innodb_cluster_7, leaver": "the account leaver",
    }
    statements = {str(source.commit(each)): each for each in expected}
    source.catch_up()
    archive = Source(source.bucket, source.archive.history.name)
    last = archive.extent.last
    found = {
        statements[str(each.gtid)]: changed_data(each, reader.checksum_bytes, administrator="boss")
        for _, reader in open_pieces(source.archive, range(last.number + 1), last.known, archive.keyring)
        for each in reader.transactions()
        if str(each.gtid) in statements
    }
    assert found == expected


@pytest.mark.variation
def test_rollback_is_applied_only_if_the_standby_has_prepared_the_transaction(source, copy):
    source.commit(*ORDERS, *prepare("DELETE FROM app.orders WHERE id = 1", xid="'applied'"))
    follow(source, copy)
    # A dump has the GTID of a prepared transaction, but not its rows.
    in_dump = source.commit(*prepare("DELETE FROM app.orders WHERE id = 2", xid="'dumped'"))
    sql(copy, f"SET GLOBAL gtid_purged = '+{in_dump}'")
    source.commit("XA ROLLBACK 'dumped'", "XA ROLLBACK 'applied'", *rolled_back("DELETE FROM app.orders"))
    follow(source, copy)
    assert sql(copy, "TABLE app.orders") == [(1,), (2,), (3,)] and sql(copy, "XA RECOVER") == []


@pytest.mark.variation
def test_commit_brings_the_rows_that_the_standbys_dump_lacks(source, copy):
    source.commit(*ORDERS)
    follow(source, copy)
    in_dump = source.commit(*prepare("DELETE FROM app.orders WHERE id = 2"))
    sql(copy, f"SET GLOBAL gtid_purged = '+{in_dump}'")
    source.commit("XA COMMIT 'x'", *committed("DELETE FROM app.orders WHERE id = 1"))
    follow(source, copy)
    assert sql(copy, "TABLE app.orders") == [(3,)] and sql(copy, "XA RECOVER") == []
