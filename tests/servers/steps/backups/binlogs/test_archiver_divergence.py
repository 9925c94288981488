"""Tests of the archiver on a real group whose members have different transactions under the same GTIDs."""

import json
from contextlib import closing

import pytest

from steps.backups.binlogs.archive.piece_file import open_file
from tests.help.backups.binlogs import Archived, histories, sql
from tests.help.backups.server import test_address
from tests.help.mysql.group import GROUP, mysql_group
from tests.help.waiting import eventually

pytestmark = pytest.mark.variation


@pytest.fixture
def pair(tmp_path_factory):
    with mysql_group(tmp_path_factory.mktemp("pair"), [test_address(96, 85), test_address(96, 86)]) as servers:
        sql(servers[0], "CREATE SCHEMA shop", "CREATE TABLE shop.t (note VARCHAR(20) PRIMARY KEY)")
        yield servers


def insert(note):
    return f"INSERT INTO shop.t VALUES ('<{note}>')"


def commit_alone(server, *transactions):
    """Commit statements under given GTIDs on a server that has left its group."""
    statements = [sql for gtid, text in transactions for sql in (f"SET gtid_next = '{gtid}'", "BEGIN", text, "COMMIT")]
    sql(server, "SET GLOBAL super_read_only = OFF", *statements)


def archived_notes(archive, *notes):
    """Return the number of times that each of `notes` occurs in the archived binary logs."""
    content = b""
    for piece in archive.pieces(range(1, archive.extent().last.number + 1)):
        with open_file(archive.bucket, piece, None, content=None) as file:
            content += file.read()
    return [content.count(f"<{note}>".encode()) for note in notes]


def avoided(capsys):
    lines = [json.loads(line) for line in capsys.readouterr().err.splitlines() if line.startswith("{")]
    return {line["pod"][-1] for line in lines if line["event"] == "member-avoided"}


def test_diverged_secondary_is_avoided_and_forks_history_only_as_primary(pair, bucket, capsys):
    primary, shifted = pair
    shop = Archived(pair, bucket)
    sql(shifted, "STOP GROUP_REPLICATION")
    first, second = shop.commit(insert("a")), shop.commit(insert("b"))
    commit_alone(shifted, (first, "DO 0"), (second, insert("a")))
    shifted.join()
    with shop.archiving_across_forks():
        pass
    assert avoided(capsys) == {"1"} and archived_notes(shop.archive, "a", "b") == [1, 1]

    with shop.archiving_across_forks():  # The secondary's transactions now conflict with those in the archive.
        pass
    assert avoided(capsys) == {"1"} and len(histories(shop)) == 1

    with shop.archiving_across_forks():
        ((uuid,),) = sql(shifted, "SELECT @@server_uuid")
        sql(primary, f"SELECT group_replication_set_as_primary('{uuid}')")
    assert f"{shop.name}-1 and the archive have different transactions" in histories(shop)[0].history.begun_by.reason


@pytest.mark.soak
def test_errant_write_on_followed_secondary_is_not_archived(pair, bucket, capsys):
    shop = Archived(pair, bucket)
    # With this high `max_lag`, the archiver is slow to notice that the member has left the group.
    with shop.archiving_across_forks(max_lag=60):
        shop.commit(insert("a"))
        eventually(lambda: shop.archive.extent().last.source.startswith(f"{shop.name}-1/"))
        sql(pair[1], "STOP GROUP_REPLICATION")
        commit_alone(pair[1], (f"{GROUP}:{len(shop.executed()) + 1}", insert("errant")))
        shop.commit(insert("b"))
    assert archived_notes(shop.archive, "a", "errant", "b") == [1, 0, 1] and len(histories(shop)) == 1


@pytest.mark.soak
def test_a_lagging_secondary_and_a_new_primary_continue_the_history(pair, bucket, capsys):
    shop = Archived(pair, bucket)
    with closing(pair[1].connect()) as blocker:
        blocker.cmd_query("LOCK TABLES shop.t READ")
        for note in "ab":
            with shop.archiving_across_forks():
                shop.commit(insert(note))
    with shop.archiving_across_forks():
        sql(pair[0], "STOP GROUP_REPLICATION")
        eventually(lambda: sql(pair[1], "SELECT @@super_read_only") == [(0,)])
        sql(pair[1], insert("c"))
    assert archived_notes(shop.archive, *"abc") == [1, 1, 1]
    assert len(histories(shop)) == 1 and not avoided(capsys)


@pytest.mark.soak
def test_group_restarted_from_lagging_member_starts_a_new_history(pair, bucket):
    shop = Archived(pair, bucket)
    with shop.archiving_across_forks():
        sql(pair[1], "STOP GROUP_REPLICATION")
        lost = shop.commit(insert("lost"))
        eventually(lambda: shop.archive.extent().last.known.contains(lost))
        pair[0].kill()
        pair[1].join(bootstrap=True)
        eventually(lambda: len(histories(shop)) == 2)
        sql(pair[1], insert("new"))
    new, old = histories(shop)
    assert f"no longer has the transactions {lost}" in old.history.ended_by.reason
    assert (archived_notes(old, "lost", "new"), archived_notes(new, "lost", "new")) == ([1, 0], [0, 1])
