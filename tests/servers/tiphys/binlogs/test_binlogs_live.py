"""Tests of `tiphys binlogs list` and `show` on a cluster's own binlogs, which they read through the API server."""

import shlex
from datetime import UTC, datetime, timedelta
from functools import partial
from types import SimpleNamespace
from unittest.mock import Mock

import pytest
from rich.cells import cell_len

from steps.clients.mysql.gtid import GtidSet
from steps.clients.mysql.held_gtids import executed
from steps.cluster.state.join_guard import STATEMENT
from tests.help.backups.binlogs import Archived, plain_session, purge, sql
from tests.help.cluster.group_cluster import make_cluster
from tests.help.mysql.features import has_feature
from tests.help.mysql.group import as_new
from tests.help.mysql.scanning import same_without_scanner
from tests.help.mysql.tls import issued
from tests.help.mysql.xa import committed, prepare, rolled_back
from tests.help.tiphys.binlogs_cli import listed, run, secret
from tiphys.binlogs import cascades, members, sources
from tiphys.errors import ToolError
from tiphys.local.api.errors import ApiError
from tiphys.local.apiserver import server as api_server

DEMO = SimpleNamespace(name="demo")
ITEMS = ("--table", "shop.items")


@pytest.fixture(scope="module", autouse=True)
def objects(kube, group):
    make_cluster(kube)


@pytest.fixture
def commit(group):
    """A function that runs statements and returns their GTIDs. The binlogs no longer have the CREATE TABLE."""

    def commit(*statements):
        with plain_session(group[0]) as observer:
            before = executed(observer)
            sql(group[0], *statements)
            return executed(observer) - before

    as_new(group[0])
    commit("CREATE SCHEMA shop", "CREATE TABLE shop.items (id INT PRIMARY KEY, price INT, views INT)")
    last = commit("INSERT INTO shop.items VALUES " + ", ".join(f"({number}, 5, 0)" for number in range(40)))
    for member in group:
        sql(member, f"SELECT WAIT_FOR_EXECUTED_GTID_SET('{last}')")
        purge(member)
    return commit


def words(text):
    return " ".join(text.split())


@pytest.mark.variation
def test_updates_of_a_column_become_one_undo_command_after_harmless_ddl(commit):
    update = "UPDATE shop.items SET {} WHERE id = {}".format
    wrong = GtidSet()
    for number in range(25):
        wrong |= commit(update("price = 0", number))
        commit(update("views = views + 1", number))
    right, cleared = commit(update("price = 6", 30)), commit(update("price = NULL", 31))
    commit("ALTER TABLE shop.items ADD INDEX (price), ADD COLUMN note INT AFTER id")
    text = run(DEMO, "binlogs list", *ITEMS, "--column", "Price=0")
    assert all(cell_len(line) <= 80 for line in text.splitlines()), text
    (undo,) = (shlex.split(line) for line in text.replace("\\\n", "").splitlines() if "tiphys submit" in line)
    assert undo[2:5] == ["undo-transaction", "--namespace", "tiphys"]
    assert undo[5:] == ["-p", "cluster=demo", "-p", "level=column", "--wait", "-p", f"gtid={wrong}"]
    for column, expected in (("price", wrong | right | cleared), ("@2=NULL", cleared)):
        assert run(DEMO, "binlogs list", *ITEMS, "--column", column, "--json")["gtids"] == str(expected)
    assert "Did you mean price?" in run(DEMO, "binlogs list", *ITEMS, "--column", "prize", code=2)
    assert "  * price  5 -> 6\n" in run(DEMO, "binlogs show", right)


@pytest.mark.variation
def test_xa_transaction_is_listed_once_and_not_if_it_was_rolled_back(commit):
    never = commit(*rolled_back("DELETE FROM shop.items"))
    first, second = commit(*committed("DELETE FROM shop.items WHERE id = 1"))
    (undecided,) = commit(*prepare("DELETE FROM shop.items WHERE id = 2"))
    try:
        found = run(DEMO, "binlogs list", *ITEMS, "--kind", "delete", "--json")
        by_key = run(DEMO, "binlogs list", *ITEMS, "--key", "1", "--kind", "delete", "--json")
        text = words(run(DEMO, "binlogs list"))
    finally:
        commit("XA ROLLBACK 'x'")
    listed_parts = {each["gtid"]: each["xaCommit"] for each in found["transactions"]}
    assert listed_parts == {str(first): str(second), str(undecided): None}
    assert found["gtids"] == str(GtidSet.of([first, undecided])) and by_key["gtids"] == str(first)
    assert f"XA COMMIT: {second}" in text and "only if it was committed" in text
    assert not any(f"{gtid} " in text for gtid in never)


@pytest.mark.variation
def test_unlogged_cascades_cause_a_warning(commit, group, monkeypatch):
    child = "CREATE TABLE shop.{} (id INT PRIMARY KEY, up INT, FOREIGN KEY (up) REFERENCES {} (id) ON DELETE {})".format
    commit(child("offers", "items", "CASCADE"), child("clicks", "offers", "SET NULL"))
    delete = commit("DELETE FROM shop.items WHERE id = 1")
    update = commit("UPDATE shop.items SET price = 0")
    sql(group[1], f"SELECT WAIT_FOR_EXECUTED_GTID_SET('{update}')")
    is_unlogged = not has_feature("logged cascades")

    def warns(command, *arguments):
        return "in shop.items may have cascaded" in words(run(DEMO, f"binlogs {command}", *arguments))

    assert "binlogs of demo-0 were" in words(run(DEMO, "binlogs list"))
    assert warns("show", delete) == is_unlogged
    assert warns("list", "--table", "shop.clicks") == is_unlogged
    assert warns("list", *ITEMS) == is_unlogged and str(delete) in listed(DEMO, *ITEMS)
    assert not warns("list", "--table", "shop.clicks", "--kind", "delete")
    assert not warns("show", update)
    monkeypatch.setattr(cascades, "_read_effects", Mock(side_effect=ToolError("no answer")))
    assert warns("show", update) == is_unlogged


@pytest.mark.soak
def test_renamed_column_is_not_guessed_and_gives_no_gtid_set(commit):
    commit("UPDATE shop.items SET price = 0 WHERE id = 1", "UPDATE shop.items SET price = 0 WHERE id = 2")
    commit("ALTER TABLE shop.items RENAME COLUMN price TO views, RENAME COLUMN views TO price")
    found = run(DEMO, "binlogs list", *ITEMS, "--column", "views", "--json", code=1)
    assert found["gtids"] is None and "changed the table" in found["unchecked"][0]["reason"]


@pytest.mark.soak
def test_dropped_table_has_the_names_of_its_logged_ddl_and_no_command_that_needs_an_archive(commit):
    commit("CREATE TABLE shop.t (a INT PRIMARY KEY)", "ALTER TABLE shop.t ADD b INT")
    insert = commit("INSERT INTO shop.t VALUES (1, 2)")
    commit("ALTER TABLE shop.t RENAME COLUMN b TO c", "DROP TABLE shop.t")
    assert run(DEMO, "binlogs show", insert, "--json")["rows"][0]["after"] == {"a": 1, "b": 2}
    text = words(run(DEMO, "binlogs list", "--kind", "drop"))
    assert "drop shop.t" in text and "tiphys submit" not in text and "from a backup" in text


def test_join_guard_is_not_listed_as_a_mistake(commit):
    guard, delete = commit(STATEMENT), commit("DELETE FROM shop.items")
    assert str(delete) in (found := listed(DEMO)) and str(guard) not in found


@pytest.mark.soak
def test_primary_is_read_unless_only_a_secondary_has_the_binlogs(commit, group):
    first = commit("DELETE FROM shop.items WHERE id = 1")
    assert "binlogs of demo-0 were" in words(run(DEMO, "binlogs list"))
    for member in group:
        sql(member, f"SELECT WAIT_FOR_EXECUTED_GTID_SET('{first}')")
    purge(group[0])
    text = words(run(DEMO, "binlogs list"))
    assert "those of demo-1, and could not be confirmed" in text and str(first) in text
    for member in group[1:]:
        purge(member)
    assert "has purged" in run(DEMO, "binlogs show", first, code=1)
    assert "older ones are purged" in words(run(DEMO, "binlogs list"))
    assert "has not executed" in run(DEMO, "binlogs show", f"{first}999", code=1)


@pytest.mark.variation
def test_search_starts_at_the_file_that_covers_its_period(commit, group, monkeypatch):
    old = commit(*(f"DELETE FROM shop.items WHERE id = {number}" for number in range(10)))
    for member in group:
        sql(member, f"SELECT WAIT_FOR_EXECUTED_GTID_SET('{old}')", "FLUSH LOCAL BINARY LOGS")
    commit("DELETE FROM shop.items WHERE id = 20")
    since, new = datetime.now(UTC).isoformat(), commit("DELETE FROM shop.items")
    read, seen = members.BinlogServer.select, []

    def recording(*arguments):
        for item in read(*arguments):
            seen.append(item[0].gtid)
            yield item

    monkeypatch.setattr(members.BinlogServer, "select", recording)
    monkeypatch.setattr(sources, "DISORDER", timedelta())
    assert list(listed(DEMO, "--since", since)) == [str(new)]
    assert len(GtidSet.of(seen) & old) <= 1


def test_refused_port_forward_names_the_permission(monkeypatch):
    async def refuse(*_):
        raise ApiError(403, "Forbidden", "forbidden")

    monkeypatch.setattr(api_server, "handle_port_forward", refuse)
    assert "get and create on pods/portforward in namespace tiphys" in run(DEMO, "binlogs list", code=1)


@pytest.mark.variation
def test_port_forward_needs_no_certificate_from_the_clusters_ca(kube):
    kube.create("secrets", secret("demo-ca", **{"ca.pem": issued()["ca.pem"]}))
    try:
        run(DEMO, "binlogs list")
    finally:
        kube.delete("secrets", "demo-ca")


@pytest.mark.soak
def test_transactions_before_in_and_after_a_stopped_archive_are_listed_once(commit, group, bucket, kube):
    update = "UPDATE shop.items SET price = 0 WHERE id = {}".format
    before = commit(update(1))
    archived = Archived(group, bucket, "demo")
    within = commit(update(2))
    archived.catch_up()
    after = commit(update(3))
    location = {"endpoint": bucket.client.meta.endpoint_url, "region": "us-east-1", "bucket": bucket.name}
    kube.create("secrets", secret("tiphys-s3", **location, accessKey="key", secretKey="secret-of-tests"))
    try:
        found = run(DEMO, "binlogs list", *ITEMS, "--column", "price", "--json")
        assert [item["gtid"] for item in found["transactions"]] == [str(before), str(within), str(after)]
        assert [item["history"] for item in found["transactions"]] == ["live", archived.archive.history.id, "live"]
        assert run(DEMO, "binlogs show", after, "--json")["history"] == "live"
    finally:
        kube.delete("secrets", "tiphys-s3")


@pytest.mark.variation
def test_filtered_search_summarizes_only_what_can_change_its_result(commit):
    key = "FOREIGN KEY (up) REFERENCES items (id) ON DELETE CASCADE"
    commit(f"CREATE TABLE shop.offers (id INT PRIMARY KEY, up INT, {key})")
    traffic = ["UPDATE shop.items SET views = views + 1 WHERE id = 0"] * 30
    commit("INSERT INTO shop.offers VALUES (1, 5)", *traffic)
    since = datetime.now(UTC).isoformat()
    commit(*traffic)
    update = commit("UPDATE shop.offers SET up = 6")
    commit(*traffic, "DELETE FROM shop.items WHERE id = 1", *traffic)
    until = datetime.now(UTC).isoformat()
    commit("UPDATE shop.offers SET up = 7", "ALTER TABLE shop.offers ADD note INT FIRST", *traffic)
    search = partial(run, DEMO, "binlogs list", "--json", "--since", since, "--until", until, "--table", "shop.offers")
    for options in ((), ("--column", "up=6")):
        found, calls, all_calls = same_without_scanner(partial(search, *options), sources, "summarize")
        assert found["gtids"] == str(update)
        assert ("may have cascaded into" in str(found["warnings"])) != has_feature("logged cascades")
        assert calls * 4 < all_calls
