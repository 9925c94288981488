"""Tests of recover-table with a real archive, a second server as the scratch server, and real S3."""

import itertools
import json
import re
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext
from dataclasses import replace as replace_fields
from datetime import UTC, datetime
from types import SimpleNamespace

import pytest

from steps.backups.binlogs.impact.partial import narrowed
from steps.backups.binlogs.summaries import Summary
from steps.backups.catalog.leases import active_leases
from steps.backups.catalog.listing import read_catalog
from steps.backups.dump_format import ddl_writer
from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.metadata import read_plan
from steps.backups.dump_format.source import S3Source
from steps.backups.encryption import VARIABLES
from steps.backups.loading.rows import Target
from steps.backups.restoring.load import restore_from
from steps.backups.scratch.load import load_part
from steps.backups.scratch.recovery import ScratchRecovery
from steps.backups.swap.catalog import read_catalog as read_live_catalog
from steps.backups.swap.displaced_tables import read_displaced
from steps.backups.swap.old_rows import compare_old_tables
from steps.clients.mysql.connection import query, session
from steps.clients.mysql.gtid import GtidSet
from steps.clients.s3.inventory import server_time
from steps.cluster.model.policy import approval, approved_plan
from steps.cluster.model.resource import Cluster
from steps.cluster.state.restores.state import read_restores
from steps.core.errors import BadParameters, Incomplete, Refused, StepError
from steps.core.outputs import UNCHANGED
from steps.runbooks.recover_table import step
from steps.runbooks.recover_table.cleanup import settle
from steps.runbooks.recover_table.losses import approval_scope
from steps.runbooks.recover_table.plan import plan_tables
from steps.runbooks.recover_table.request import Request
from steps.runbooks.recover_table.step import conclude, redacted_errors
from steps.runbooks.recover_table.transfer import TemporaryDump, Transfer
from tests.help.backups.binlogs import sql
from tests.help.backups.recovery import archive_inserts, count_downloads, empty, recover_into
from tests.help.killing import Killed
from tests.help.mysql.group import ROOT
from tests.help.runbooks.replace import at, definitions, die, leftovers
from tests.help.s3.shared_bucket import deny

SHOP = (
    "CREATE TABLE app.customers (id INT PRIMARY KEY)",
    "CREATE TABLE app.audit (id INT PRIMARY KEY)",
    "CREATE TABLE app.orders (id INT AUTO_INCREMENT PRIMARY KEY, customer INT, note VARCHAR(20),"
    " CONSTRAINT buyer FOREIGN KEY (customer) REFERENCES customers (id) ON DELETE CASCADE)",
    "CREATE TABLE app.items (id INT PRIMARY KEY, parent INT,"
    " FOREIGN KEY (parent) REFERENCES orders (id) ON DELETE CASCADE)",
    "CREATE TRIGGER app.noted AFTER INSERT ON app.orders FOR EACH ROW INSERT INTO app.audit VALUES (NEW.id)",
    "INSERT INTO app.customers VALUES (1), (2)",
    "INSERT INTO app.orders VALUES (1, 1, 'a'), (2, 2, 'b')",
    "INSERT INTO app.items VALUES (1, 1)",
)
ITEM_INDEXES = (
    "SELECT i.name, index_id FROM information_schema.innodb_indexes i JOIN information_schema.innodb_tables t"
    " USING (table_id) WHERE t.name = 'app/items' ORDER BY 2"
)


def planned(source, *patterns, **target):
    source.catch_up()
    plan = source.plan(**target)
    files = S3Source(source.bucket, backup_prefix(plan.backup.name))
    backup = read_plan(files)
    request = Request.decode(plan_tables(plan, backup, patterns).encode())
    return request, request.applied_to(plan), files, backup


def prepared(source, copy, *patterns, **target):
    """Run the stages of recover-table up to and including the one that writes the temporary dump."""
    request, plan, files, backup = planned(source, *patterns, **target)
    empty(copy)
    scratch = Target(copy.address, ROOT)
    load_part(scratch, files, narrowed(backup, plan.only), request.backup, "run")
    ScratchRecovery(plan.archive, plan.backup, scratch).replay(plan)
    dump = TemporaryDump(source.bucket, "tiphys", f"run-{request.id}")
    dump.write(scratch, source.name, request)
    return Transfer(request, plan, backup, scratch, dump)


def live(source):
    return Target(source.primary.address, ROOT)


def deliver(source, transfer, replace=False):
    restored = transfer.swap(live(source), lambda: None) if replace else transfer.to_side_schemas(live(source))
    outputs = conclude(live(source), transfer, restored, replace)
    print(outputs.summary)
    return outputs


def state(source):
    with live(source).session() as connection:
        return definitions(connection, "app"), leftovers(connection)


def statement(summary, label):
    return re.search(f"{label}: (.*);", summary)[1]


def side_schemas(source):
    return sql(source.primary, "SHOW SCHEMAS LIKE '%\\_\\_recovered\\_%'")


@pytest.fixture
def shop(source, copy):
    # Install Group Replication so that its variables exist, as they do on the runbook's real scratch server.
    if not sql(copy, "SHOW VARIABLES LIKE 'group_replication_transaction_size_limit'"):
        sql(copy, "INSTALL PLUGIN group_replication SONAME 'group_replication.so'")
    source.commit(*SHOP)
    source.back_up()
    return source


@pytest.fixture
def set_global(server):
    """A function that sets a variable of the live server until the test ends."""
    before = {}

    def change(name, value):
        before[name] = sql(server, f"SELECT @@global.{name}")[0][0]
        sql(server, f"SET GLOBAL {name} = {value}")

    yield change
    for name, value in before.items():
        sql(server, f"SET GLOBAL {name} = {value}")


@pytest.fixture
def preflight(shop, monkeypatch):
    """A function that runs the preflight step against the live server."""
    kube = SimpleNamespace(
        namespace="tiphys",
        all=lambda *_: [],
        get=lambda *_: {"metadata": {}},
        find=lambda *_: None,
        find_cluster=lambda _: None,
        cluster=lambda name: Cluster(metadata={"name": name}),
    )
    monkeypatch.setattr(step.client, "connect", lambda _: kube)
    monkeypatch.setattr(step, "find_primary", lambda *_: live(shop))
    monkeypatch.setattr(step.Bucket, "from_environment", lambda **_: shop.bucket)

    def run(tables, mistake, replace=True, dry_run=True):
        shop.catch_up()
        target = {"tables": tables, "before_gtid": str(mistake), "backup": "latest"}
        return step.recover_preflight.call(
            namespace="tiphys", cluster=shop.name, workflow="run", replace=replace, dry_run=dry_run, **target
        )

    return run


@pytest.mark.variation
def test_preflight_holds_the_backup_unless_it_is_a_dry_run(shop, preflight):
    (mistake,) = shop.commit("DELETE FROM app.orders")
    for dry_run, readers in ((True, []), (False, ["run"])):
        outputs = preflight("app.orders", mistake, False, dry_run)
        leases, _ = active_leases(shop.bucket, server_time(shop.bucket))
        assert leases.get(Request.decode(outputs.request).backup, []) == readers


@pytest.mark.variation
@pytest.mark.usefixtures("preflight")
def test_time_after_a_future_commit_is_refused_and_the_advised_runs_are_accepted(shop):
    def replayed(parameters):
        options = {name.replace("-", "_"): value for name, value in parameters.items()} | {"dry_run": True}
        return Request.decode(step.recover_preflight.call(namespace="tiphys", workflow="run", **options).request).gtids

    wanted = shop.commit(f"SET original_commit_timestamp = {4 * 10**15}", "UPDATE app.orders SET note = 'c'")
    wanted |= shop.commit("UPDATE app.orders SET note = 'd'")
    until = datetime.now(UTC).isoformat()
    shop.commit("DELETE FROM app.orders")
    shop.catch_up()
    with pytest.raises(Refused, match="out of order") as refusal:
        replayed({"cluster": shop.name, "tables": "app.orders", "until": until})
    assert [replayed(each.parameters) for each in refusal.value.advice] == ["", str(wanted)]


@pytest.fixture
def approve(shop, preflight, monkeypatch, tmp_path):
    """A function that approves the replacement of app.orders, and returns a function that starts the recovery."""
    monkeypatch.setenv("STEP_OUTPUTS", str(tmp_path))
    monkeypatch.setenv("TIPHYS_WORKFLOW", "run")
    monkeypatch.setattr(approval, "is_production", lambda _: True)
    monkeypatch.setattr(step, "_record", lambda *_: die())

    def run(statement):
        mistake = list(shop.commit("SET foreign_key_checks = 0", statement, "SET foreign_key_checks = 1"))[-1]
        outputs = preflight("app.orders", mistake, dry_run=False)
        assert outputs.needs_approval and "later changes to the rows may grow" in outputs.plan
        monkeypatch.setenv(approved_plan.VARIABLE, (tmp_path / approved_plan.REQUESTED).read_text())
        values = {"before_gtid": str(mistake), "replace": True, "request": outputs.request}
        return lambda: step.recover_table.call(namespace="tiphys", cluster=shop.name, workflow="run", **values)

    return run


@pytest.mark.variation
@pytest.mark.parametrize(
    ("mistake", "later", "named"),
    [
        ("DELETE FROM app.orders", "ALTER TABLE app.orders ADD paid INT", "column paid"),
        ("DELETE FROM app.orders", "CREATE TRIGGER app.g AFTER DELETE ON app.orders FOR EACH ROW DO 1", "trigger g"),
        ("DROP TABLE app.orders", "CREATE TABLE app.orders (id INT PRIMARY KEY)", "column id"),
    ],
)
def test_approval_does_not_cover_a_new_loss(shop, approve, tmp_path, mistake, later, named):
    recover = approve(mistake)
    shop.commit(later)
    with pytest.raises(Refused, match=f"does not cover this: replace {named} of app.orders"):
        recover()
    assert (tmp_path / UNCHANGED).read_text() == "true"


@pytest.mark.variation
def test_approval_covers_more_rows(shop, approve):
    recover = approve("DELETE FROM app.orders")
    shop.commit("INSERT INTO app.orders VALUES (3, 2, 'c')")
    with pytest.raises(Killed):
        recover()


@pytest.mark.variation
@pytest.mark.parametrize("busy", ["app.audit", "app.customers"])
def test_changes_to_other_tables_are_downloaded_once_and_not_replayed(shop, copy, monkeypatch, busy):
    shop.commit("UPDATE app.orders SET note = 'c'")
    middle = archive_inserts(shop, busy, 8)
    last = shop.commit("UPDATE app.orders SET note = 'd' WHERE id = 2")
    downloads = count_downloads(monkeypatch)

    plan = prepared(shop, copy, "app.orders").plan

    assert downloads[middle] == 1
    assert sql(copy, "SELECT note FROM app.orders") == [("c",), ("d",)]
    executed = GtidSet.parse(sql(copy, "SELECT @@gtid_executed")[0][0])
    assert len(plan.gtids - executed) == 8 and executed.contains(last)


@pytest.mark.variation
def test_resumed_replay_of_some_tables_keeps_xa_and_shared_transactions(shop, copy):
    shop.commit("XA START 'x'", "UPDATE app.orders SET note = 'x'", "XA END 'x'", "XA PREPARE 'x'", "XA COMMIT 'x'")
    emptied = shop.commit("BEGIN", "INSERT INTO app.audit VALUES (8)", "SAVEPOINT s", "DELETE FROM app.audit", "COMMIT")
    (first,) = shop.commit("INSERT INTO app.orders VALUES (3, 1, 'c')")
    emptied |= shop.commit("SET binlog_transaction_compression = ON", "INSERT INTO app.audit VALUES (9)")
    shop.commit("UPDATE app.orders SET note = 'd' WHERE id = 3")
    scratch = prepared(shop, copy, "app.orders", until_gtid=first).scratch
    _, plan, _, _ = planned(shop, "app.orders")

    assert ScratchRecovery(plan.archive, plan.backup, scratch).replay(plan).verdict == "complete"

    assert sql(copy, "TABLE app.orders") == sql(shop.primary, "TABLE app.orders")
    assert plan.gtids - GtidSet.parse(sql(copy, "SELECT @@gtid_executed")[0][0]) == emptied
    assert sql(copy, "XA RECOVER") == []


def xa(change, *ending):
    return "XA START 'x'", change, "XA END 'x'", *ending


@pytest.mark.variation
@pytest.mark.parametrize("sends_empty", [False, True], ids=["left out", "sent empty"])
def test_xa_transactions_of_other_tables_do_not_stop_the_replay(shop, copy, monkeypatch, sends_empty):
    if sends_empty:
        monkeypatch.setattr(Summary, "worth_leaving_out", lambda *_: GtidSet())
    prepare, commit = "XA PREPARE 'x'", "XA COMMIT 'x'"
    others = shop.commit(*xa("INSERT INTO app.audit VALUES (7)", prepare, "XA ROLLBACK 'x'"))
    others |= shop.commit(*xa("INSERT INTO app.audit VALUES (8)", "XA COMMIT 'x' ONE PHASE"))
    shop.commit(*xa("UPDATE app.orders SET note = 'x' WHERE id = 1", prepare, commit))
    compressed = "SET binlog_transaction_compression = ON"
    interrupted = shop.commit(compressed, *xa("INSERT INTO app.audit VALUES (9)", prepare, commit))
    shop.commit(*xa("UPDATE app.orders SET note = 'y' WHERE id = 2", prepare, commit))
    # The first replay ends between a prepare and its commit. The second one reuses the summary of its analysis.
    first = prepared(shop, copy, "app.orders", until_gtid=list(interrupted)[0])
    _, plan, _, _ = planned(shop, "app.orders")
    plan.summaries.update(first.plan.summaries)

    assert ScratchRecovery(plan.archive, plan.backup, first.scratch).replay(plan).verdict == "complete"

    assert sql(copy, "SELECT note FROM app.orders") == [("x",), ("y",)]
    assert sql(copy, "XA RECOVER") == []
    not_executed = plan.gtids - GtidSet.parse(sql(copy, "SELECT @@gtid_executed")[0][0])
    assert not_executed == (GtidSet() if sends_empty else others | interrupted)


def test_approval_for_a_physical_backup_covers_the_patterns():
    request = Request("id", "backup", "", "noon", tables=(), patterns=("app.o*",))
    assert approval_scope(None, request, replace=True) == ["swap in app.o* as of noon"]


@pytest.mark.variation
def test_side_schema_has_the_rows_and_does_not_affect_live_tables(shop, copy):
    shop.commit("CREATE USER clerk", "GRANT SELECT (id) ON app.audit TO clerk", "CREATE VIEW app.v AS TABLE app.audit")
    shop.commit("INSERT INTO app.orders VALUES (3, 2, 'c')")
    (mistake,) = shop.commit("DELETE FROM app.orders WHERE id > 1")
    before = state(shop)
    transfer = prepared(shop, copy, "app.orders", before_gtid=mistake)
    assert sql(copy, "SHOW TABLES IN app") == [("orders",)]
    done = deliver(shop, transfer)
    rows = [(1, 1, "a"), (2, 2, "b"), (3, 2, "c")]
    assert done.verdict == "complete" and sql(shop.primary, f"TABLE {done.schema}.orders") == rows
    assert state(shop) == before and not sql(shop.primary, f"SHOW TRIGGERS IN {done.schema}")
    assert "REFERENCES" not in sql(shop.primary, f"SHOW CREATE TABLE {done.schema}.orders")[0][1]
    assert sql(shop.primary, statement(done.summary, "compare")) == rows[1:]
    shop.commit("DELETE FROM app.audit", statement(done.summary, "merge missing rows"))
    assert sql(shop.primary, "TABLE app.orders") == rows
    assert len(read_catalog(shop.bucket).of(shop.name, "tiphys")) == 1
    settle(live(shop), transfer.dump)
    transfer.dump.delete()
    assert not shop.bucket.keys(f"runs/{transfer.dump.workflow}/")
    shop.commit(statement(done.summary, "drop when done"))


@pytest.mark.variation
def test_unknown_tables_and_conflicts_are_refused_by_the_plan(shop):
    mistake = shop.commit("DELETE FROM app.items")
    shop.commit("INSERT INTO app.items VALUES (1, 2)", "CREATE VIEW app.v AS SELECT 1", "DROP TABLE app.audit")
    for pattern, advice in {
        "app.order": "Did you mean app.orders?",
        "orders": "Did you mean app.orders?",
        "app.audit": "dropped or renamed earlier",
        "app.v": "is a view",
    }.items():
        with pytest.raises(BadParameters, match=re.escape(advice)):
            planned(shop, "app.items", pattern)
    with pytest.raises(Refused, match=r"cannot be recovered exactly. table app\.items"):
        planned(shop, "app.items", skip=mistake)
    assert [name.table for name in planned(shop, "app.c*", skip=mistake)[0].tables] == ["customers"]


@pytest.mark.variation
def test_names_that_a_renamed_table_still_uses_are_refused_by_the_plan(shop):
    shop.commit("DROP TRIGGER app.noted", "CREATE TRIGGER app.Newer AFTER DELETE ON app.orders FOR EACH ROW DO 0")
    shop.commit("CREATE TRIGGER app.noted AFTER DELETE ON app.audit FOR EACH ROW DO 0")
    (mistake,) = shop.commit("RENAME TABLE app.orders TO app.old")
    _, plan, _, backup = planned(shop, "app.orders", before_gtid=mistake)
    with live(shop).session() as connection:
        in_use = read_live_catalog(connection, ["app"]).attached
    with pytest.raises(Refused, match=r"in use: foreign key buyer of app.old, trigger Newer of app.old\. Rename"):
        plan_tables(replace_fields(plan, only=frozenset()), backup, ["app.orders"], in_use)


@pytest.mark.parametrize("drop_key", [True, pytest.param(False, marks=pytest.mark.soak)])
def test_dropped_table_returns_with_triggers_keys_and_unused_ids(shop, copy, drop_key):
    before = state(shop)
    (target,) = shop.commit("INSERT INTO app.orders VALUES (3, 2, 'c')")
    shop.commit("INSERT INTO app.orders VALUES (40, 2, 'later'), (-1, 2, 'negative')")
    first = "ALTER TABLE app.items DROP FOREIGN KEY items_ibfk_1" if drop_key else "SET foreign_key_checks = 0"
    shop.commit(first, "DROP TABLE app.orders")
    indexes = sql(shop.primary, ITEM_INDEXES)
    done = deliver(shop, prepared(shop, copy, "app.orders", until_gtid=target), replace=True)
    assert (done.verdict, done.schema) == ("complete", "")
    assert state(shop) == before and sql(shop.primary, ITEM_INDEXES) == indexes
    shop.commit("INSERT INTO app.orders (customer) VALUES (1)")
    assert sql(shop.primary, "SELECT MAX(id) FROM app.audit")[0][0] > 40


@pytest.mark.slow
def test_replace_keeps_child_keys_reports_differences_and_can_be_replayed(shop, copy):
    before = state(shop)
    (mistake,) = shop.commit("DELETE FROM app.orders WHERE id = 2")
    shop.commit("UPDATE app.orders SET note = 'A'", "INSERT INTO app.orders VALUES (4711, 1, 'new')")
    shop.commit("INSERT INTO app.items VALUES (2, 4711)", "DELETE FROM app.customers WHERE id = 2")
    indexes = sql(shop.primary, ITEM_INDEXES)
    with pytest.raises(
        Incomplete, match="buyer of app.orders has 1 row .*items_ibfk_1 of app.items has 1 row"
    ) as error:
        deliver(shop, prepared(shop, copy, "app.orders", before_gtid=mistake), replace=True)
    done = error.value.outputs
    assert done.verdict == "incomplete" and "lacks 1 recovered row, has 1 more, and 1 with other values" in done.summary
    assert not re.search(r"\b4711\b", done.summary.partition("\n")[2])
    assert sql(shop.primary, statement(done.summary, "list those rows")) == [(1, 1, "A"), (4711, 1, "new")]
    assert state(shop) == before and sql(shop.primary, ITEM_INDEXES) == indexes
    shop.commit("INSERT INTO app.orders (customer) VALUES (1)", "DELETE FROM app.orders WHERE id = 1")
    assert sql(shop.primary, "TABLE app.items") == [(2, 4711)]
    rows = sql(shop.primary, "TABLE app.orders")
    assert rows[-1][0] > 4711
    empty(copy)
    assert recover_into(copy, shop).verdict == "complete"
    with Target(copy.address, ROOT).session() as connection:
        assert definitions(connection, "app") == before[0]
    assert sql(copy, "TABLE app.orders") == rows
    prepared(shop, copy, "app.orders", "app.items")
    assert sql(copy, "TABLE app.orders") == rows and sql(copy, "TABLE app.items") == [(2, 4711)]


@pytest.mark.soak
def test_tables_created_or_renamed_after_the_backup_go_to_one_side_schema_each(shop, copy):
    shop.commit(
        "CREATE SCHEMA crm CHARACTER SET latin1", "RENAME TABLE app.audit TO app.x", "RENAME TABLE app.x TO crm.log"
    )
    shop.commit("CREATE TABLE app.draft LIKE app.customers", "INSERT INTO app.draft VALUES (7)")
    shop.commit("RENAME TABLE app.draft TO app.`new.one`", "INSERT INTO crm.log VALUES (9)")
    done = deliver(shop, prepared(shop, copy, "crm", "app.`new.one`"))
    app, crm = done.schema.split(",")
    assert sql(shop.primary, f"TABLE {app}.`new.one`") == [(7,)]
    assert sql(shop.primary, f"TABLE {crm}.log") == [(1,), (2,), (9,)]
    assert ("orders",) not in sql(copy, "SHOW TABLES IN app")


@pytest.mark.soak
def test_ancestors_are_loaded_only_if_cascades_are_not_logged(shop, copy):
    shop.commit("INSERT INTO app.items VALUES (2, 2)", "DELETE FROM app.customers WHERE id = 1")
    transfer = prepared(shop, copy, "app.items")
    assert sql(copy, "TABLE app.items") == [(2, 2)]
    logged = tuple(map(int, re.findall(r"\d+", sql(copy, "SELECT VERSION()")[0][0])[:2])) >= (9, 6)
    assert [name.table for name in transfer.request.needed] == ([] if logged else ["customers", "orders"])


@pytest.mark.soak
def test_update_that_cascades_through_a_parent_reaches_the_table(shop, copy):
    shop.commit(
        "CREATE TABLE app.a (id INT PRIMARY KEY)",
        "CREATE TABLE app.b (id INT PRIMARY KEY, FOREIGN KEY (id) REFERENCES a (id) ON UPDATE CASCADE)",
        "CREATE TABLE app.c (id INT PRIMARY KEY, b INT, FOREIGN KEY (b) REFERENCES b (id) ON UPDATE CASCADE)",
        *("INSERT INTO app.a VALUES (1)", "INSERT INTO app.b VALUES (1)", "INSERT INTO app.c VALUES (1, 1)"),
        "UPDATE app.a SET id = 2",
    )
    prepared(shop, copy, "app.c")
    assert sql(copy, "TABLE app.c") == [(1, 2)]


@pytest.mark.slow
def test_copy_that_differs_from_the_scratch_server_is_dropped(shop, copy):
    transfer = prepared(shop, copy, "app.orders")
    before = state(shop)
    sql(copy, "SET foreign_key_checks = 0", "UPDATE app.orders SET note = 'A' WHERE id = 1")
    for replace in (False, True):
        with pytest.raises(StepError, match="does not have the checksums"):
            deliver(shop, transfer, replace)
        settle(live(shop), transfer.dump)
        assert state(shop) == before and not side_schemas(shop)


@pytest.mark.soak
def test_child_key_that_does_not_fit_refuses_the_swap(shop, copy):
    (target,) = shop.commit("ALTER TABLE app.orders ADD code INT UNIQUE")
    shop.commit("CREATE TABLE app.tags (id INT PRIMARY KEY, FOREIGN KEY (id) REFERENCES orders (code))")
    before = state(shop)
    with pytest.raises(Refused, match="tags_ibfk_1 of app.tags does not fit.*Nothing was replaced"):
        deliver(shop, prepared(shop, copy, "app.orders", before_gtid=target), replace=True)
    assert state(shop) == before


@pytest.mark.soak
@pytest.mark.parametrize("retried", [False, True])
@pytest.mark.parametrize(
    ("killed_at", "swapped"),
    [
        ("^LOAD DATA", False),
        ("^RENAME TABLE.*_pending", False),
        ("^ALTER TABLE `app`.`items` DROP FOREIGN KEY", True),
        ("^ALTER TABLE `app`.`items` ADD CONSTRAINT", True),
        ("^DROP SCHEMA", True),
    ],
)
def test_killed_swap_is_resumed_by_a_retry_or_settled_by_the_cleanup(
    shop, copy, killed_at, swapped, retried, set_global
):
    set_global("local_infile", 0)
    before = state(shop)
    (mistake,) = shop.commit("DELETE FROM app.orders WHERE id = 2")
    transfer = prepared(shop, copy, "app.orders", before_gtid=mistake)
    with pytest.raises(Killed), at(killed_at, die):
        deliver(shop, transfer, replace=True)
    if retried:
        assert deliver(shop, transfer, replace=True) == deliver(shop, transfer, replace=True)
    settle(live(shop), transfer.dump)
    assert state(shop) == before and sql(shop.primary, "SELECT @@local_infile") == [(0,)]
    assert len(sql(shop.primary, "TABLE app.orders")) == (2 if swapped or retried else 1)


@pytest.mark.variation
@pytest.mark.parametrize("retried", [False, True])
def test_swap_with_read_only_keys_is_finished_after_its_local_dump_is_lost(shop, copy, retried, request):
    before = state(shop)
    (mistake,) = shop.commit("DELETE FROM app.orders WHERE id = 2")
    shop.catch_up()
    request.addfinalizer(deny(shop.bucket.client, lambda action, key: "runs/" in key and action != "ListObjectsV2"))
    transfer = prepared(shop, copy, "app.orders", before_gtid=mistake)
    assert transfer.dump.is_local
    with pytest.raises(Killed), at("^ALTER TABLE `app`.`items` DROP FOREIGN KEY", die):
        deliver(shop, transfer, replace=True)
    dump = TemporaryDump(shop.bucket, "tiphys", transfer.dump.workflow)
    if retried:
        dump.write(transfer.scratch, shop.name, transfer.request)
        assert deliver(shop, replace_fields(transfer, dump=dump), replace=True).verdict == "complete"
    else:
        settle(live(shop), dump, lambda: transfer.scratch)
    dump.delete()
    assert state(shop) == before and len(sql(shop.primary, "TABLE app.orders")) == 2


@pytest.mark.variation
@pytest.mark.parametrize(("pruned_at", "rows"), [("^CREATE DATABASE.*tiphys_", 1), ("^RENAME TABLE.*_pending", 2)])
def test_deleting_the_dump_during_a_replacement_loses_no_live_table(shop, copy, pruned_at, rows):
    """This is why a restore may run without a lease."""
    (mistake,) = shop.commit("DELETE FROM app.orders WHERE id = 2")
    dump = prepared(shop, copy, "app.orders", before_gtid=mistake).dump
    outcome = pytest.raises(StepError, match="Nothing was replaced") if rows == 1 else nullcontext()
    shop.commit("DROP TABLE app.items")
    before = state(shop)
    with outcome, at(pruned_at, lambda *_: dump.delete()):
        restore_from(dump.source, live(shop), name="dump", only=[], tables=[("app", "orders")], replace=True)
    assert not dump.is_complete()
    assert state(shop) == before and len(sql(shop.primary, "TABLE app.orders")) == rows


@pytest.mark.soak
def test_table_above_the_transaction_limit_is_swapped_while_a_client_writes_child_rows(shop, copy, set_global):
    shop.commit("DROP TRIGGER app.noted", *["INSERT INTO app.orders (customer) SELECT 1 FROM app.orders"] * 14)
    transfer = prepared(shop, copy, "app.orders")
    set_global("group_replication_transaction_size_limit", 200_000)
    ended = threading.Event()

    def write():
        with session(shop.primary.address, 3306, ROOT) as connection:
            for number in itertools.count(2):
                query(connection, f"INSERT INTO app.items VALUES ({number}, 2)")
                if ended.wait(0.01):
                    return number

    with ThreadPoolExecutor(1) as pool:
        client = pool.submit(write)
        try:
            assert deliver(shop, transfer, replace=True).verdict == "complete"
        finally:
            ended.set()
    assert sql(shop.primary, "SELECT COUNT(*) FROM app.items") == [(client.result(),)]
    assert sql(shop.primary, "SELECT COUNT(*) FROM app.orders") == [(2**15,)]


@pytest.mark.soak
def test_temporary_dump_is_encrypted_like_a_backup(shop, copy, monkeypatch):
    monkeypatch.setenv(next(iter(VARIABLES)), "a" * 43 + "=")
    shop.commit("INSERT INTO app.audit VALUES (9)")
    shop.back_up()
    transfer = prepared(shop, copy, "app.orders")
    files = shop.bucket.keys(transfer.dump.prefix)
    assert "`note` varchar" in transfer.read_plan().tables[0].ddl
    assert files and not any(b"`note` varchar" in shop.bucket.get(key) for key in files)
    assert deliver(shop, transfer).verdict == "complete"


@pytest.mark.soak
def test_replay_error_does_not_quote_row_values(shop, copy):
    mistake = shop.commit("TRUNCATE app.audit")
    shop.commit("INSERT INTO app.audit VALUES (2)")
    with pytest.raises(StepError, match=r"rejected transaction \S+ \(error 1062\)") as error, redacted_errors():
        prepared(shop, copy, "app.audit", skip=mistake)
    assert "'2'" not in str(error.value)


def statements(summary, label):
    return re.findall(f"{label}: (.*);", summary)


@pytest.mark.soak
def test_non_ascii_table_returns_and_a_wildcard_does_not_replace_its_neighbor(shop, copy, preflight):
    for name in ("订单", "用户", "a b#"):
        shop.commit(f"CREATE TABLE app.`{name}` (id INT PRIMARY KEY)", f"INSERT INTO app.`{name}` VALUES (1)")
    shop.back_up()
    (mistake,) = shop.commit("DROP TABLE app.`订单`, app.`a b#`")
    shop.commit("INSERT INTO app.`用户` VALUES (2)")
    with pytest.raises(Refused, match="so app.用户 would be replaced"):
        preflight("app.??", mistake)
    assert "no live table is changed" in preflight("app.??", mistake, replace=False).plan
    assert "app.* replaces 5 live tables, even if intact" in preflight("app.*", mistake).plan
    deliver(shop, prepared(shop, copy, "app.订单", "app.`a b#`", before_gtid=mistake), replace=True)
    assert sql(shop.primary, "TABLE app.`订单`") == sql(shop.primary, "TABLE app.`a b#`") == [(1,)]
    assert sql(shop.primary, "TABLE app.`用户`") == [(1,), (2,)]


@pytest.mark.variation
def test_skip_is_refused_if_another_table_takes_the_name(shop, copy):
    fill = ("CREATE TABLE app.new LIKE app.{0}", "INSERT INTO app.new TABLE app.{0}")
    swap = ("RENAME TABLE app.{0} TO app.old, app.new TO app.{0}", "DROP TABLE app.old")
    histories = {
        "swapped": ("DELETE FROM app.{0} WHERE id = 1", *fill, *swap),
        "emptied": ("TRUNCATE app.{0}", *fill, *swap),
        "dropped": ("DELETE FROM app.{0}", *fill, "DROP TABLE app.{0}", "ALTER TABLE app.new RENAME app.{0}"),
        "moved": ("UPDATE app.{0} SET v = 0", *fill, "DELETE FROM app.{0}", *swap),
        "reloaded": ("DELETE FROM app.{0}", "DROP TABLE app.{0}", "CREATE TABLE app.{0} (id INT PRIMARY KEY)"),
        "unaffected": ("DELETE FROM app.items", *fill, *swap),
        "narrowed": ("ALTER TABLE app.{0} DROP v", *fill, *swap),
    }
    for name in histories:
        shop.commit(
            f"CREATE TABLE app.{name} (id INT PRIMARY KEY, v INT)", f"INSERT INTO app.{name} VALUES (1,1),(2,2)"
        )
    shop.back_up()
    skip = GtidSet()
    for name, (mistake, *later) in histories.items():
        skip |= shop.commit(mistake.format(name))
        shop.commit(*(each.format(name) for each in later))
    affected = [name for name in histories if name != "unaffected"]
    with pytest.raises(Refused) as error:
        planned(shop, *(f"app.{name}" for name in histories), skip=skip)
    assert re.findall(r"replaces app\.(\w+), which a skipped", str(error.value)) == affected
    assert planned(shop, "app.unaffected", "app.items", skip=skip)
    with pytest.raises(Refused, match="replaces app.swapped, which a skipped"):
        recover_into(copy, shop, skip=skip)


@pytest.mark.variation
def test_plan_names_the_later_changes_to_the_definition(shop, preflight):
    (mistake,) = shop.commit("DELETE FROM app.items")
    shop.commit("CREATE TABLE app.new LIKE app.audit", "ALTER TABLE app.new ADD c INT")
    swap, index, trigger, alter = shop.commit(
        "RENAME TABLE app.audit TO app.old, app.new TO app.audit",
        "CREATE INDEX note ON app.orders (note)",
        "DROP TRIGGER app.noted",
        "ALTER TABLE app.orders ALTER note SET DEFAULT 'x'",
    )
    assert preflight("app.audit,app.orders,app.items", mistake).plan.split("\n  ")[-3:] == [
        "app.audit loses these columns: `c`",
        f"app.audit loses the effect of RENAME TABLE ({swap})",
        f"app.orders loses the effect of CREATE INDEX ({index}), DROP TRIGGER ({trigger}), ALTER TABLE ({alter})",
    ]


@pytest.mark.soak
def test_printed_statements_compare_and_merge_exactly(shop, copy):
    shop.commit(
        "CREATE TABLE app.cust (id INT PRIMARY KEY, name VARCHAR(30), tier INT INVISIBLE, f FLOAT)",
        "INSERT INTO app.cust (id, name, tier, f) VALUES (1,'Zoë',1,0), (2,'Ann',1,0), (3,'x',1,0), (4,'y',1,16777216)",
        "CREATE TABLE app.tru (id INT AUTO_INCREMENT PRIMARY KEY, v VARCHAR(9))",
        "INSERT INTO app.tru VALUES (1, 'old1'), (2, 'old2')",
        "CREATE TABLE app.z (id INT AUTO_INCREMENT PRIMARY KEY, v INT, g INT AS (v + 1), j JSON, p POINT)",
        "INSERT INTO app.z (id, v) VALUES (1, 0), (2, 2)",
        "UPDATE app.z SET id = v, j = '[1]', p = POINT(1, 2)",
        "CREATE TABLE app.ord (id VARCHAR(9) PRIMARY KEY, note VARCHAR(9), n INT) COLLATE utf8mb4_unicode_ci",
        "INSERT INTO app.ord VALUES ('a', 'é', 1), ('b', 'é', 2)",
        "CREATE TABLE app.req (id INT PRIMARY KEY, gone INT)",
    )
    (mistake,) = shop.commit("UPDATE app.cust SET name = ELT(id, 'Zoe', 'ANN', name, name), tier = id <> 3")
    shop.commit(
        "UPDATE app.cust SET f = 16777218 WHERE id = 4",
        "TRUNCATE app.tru",
        "INSERT INTO app.tru VALUES (1, 'new1')",
        "DELETE FROM app.z WHERE id = 0",
        "DELETE FROM app.ord WHERE id = 'a'",
        "ALTER TABLE app.ord CHANGE note remark VARCHAR(9) CHARSET latin1, ADD c INT FIRST, MODIFY n DECIMAL(5, 2),"
        " MODIFY id VARCHAR(9) COLLATE utf8mb4_0900_ai_ci",
        "ALTER TABLE app.req DROP gone, ADD must INT NOT NULL",
        "DELETE FROM app.customers",
        "DELETE FROM app.audit",
    )
    names = ("cust", "tru", "z", "ord", "req", "items", "orders", "customers")
    summary = deliver(shop, prepared(shop, copy, *(f"app.{name}" for name in names), before_gtid=mistake)).summary
    shop.commit(*statements(summary, "merge missing rows"))
    left = [row for each in statements(summary, "compare") for row in sql(shop.primary, each)]
    assert [row[:3] for row in left] == [(1, "Zoë", 1), (2, "Ann", 1), (3, "x", 1), (4, "y", 1), (1, "old1")]
    assert sql(shop.primary, "SELECT id FROM app.z") == [(0,), (2,)]
    assert sql(shop.primary, "TABLE app.ord") == [(None, "a", "é", 1), (None, "b", "é", 2)]
    assert sql(shop.primary, "TABLE app.items") == [(1, 1)]
    assert "cannot bring back 1 row" in summary and "no default: `must`" in summary and "column: `gone`" in summary
    assert "DROP SCHEMA" not in summary


@pytest.mark.soak
@pytest.mark.parametrize("replace", [False, True])
def test_printed_drop_removes_schemas_that_refer_to_each_other(shop, copy, replace):
    shop.commit("CREATE SCHEMA crm", "CREATE TABLE crm.t (id INT PRIMARY KEY REFERENCES app.customers (id))")
    before = sql(shop.primary, "SHOW SCHEMAS LIKE '%\\_\\_%'")
    summary = deliver(shop, prepared(shop, copy, "app", "crm"), replace).summary
    shop.commit(*statement(summary, "when done").split("; "))
    assert sql(shop.primary, "SHOW SCHEMAS LIKE '%\\_\\_%'") == before


@pytest.mark.soak
def test_queries_of_a_swap_return_the_old_values_and_the_orphans(shop, copy, capsys):
    (mistake,) = shop.commit("ALTER TABLE app.orders ADD hidden INT DEFAULT 7 INVISIBLE")
    shop.commit("INSERT INTO app.orders VALUES (3, 1, 'c')", "INSERT INTO app.items VALUES (2, 3)")
    with pytest.raises(Incomplete) as error:
        deliver(shop, prepared(shop, copy, "app.orders", before_gtid=mistake), replace=True)
    summary = error.value.outputs.summary
    assert sql(shop.primary, statement(summary, "list those rows")) == [(3, 1, "c", 7)]
    assert sql(shop.primary, statement(summary, "without a parent")) == [(2, 3)]
    assert "DROP SCHEMA" not in summary
    # `restore replace=true` logs the same event for orphans, and compares the old tables with this function.
    with live(shop).session() as connection:
        compare_old_tables(connection, read_displaced(connection, read_restores(connection)[0]))
    lines = [json.loads(line) for line in "".join(capsys.readouterr()).splitlines() if '"query"' in line]
    assert {line["event"]: sql(shop.primary, line["query"]) for line in lines} == {
        "rows-only-in-old-table": [(1, 1, "a", 7), (2, 2, "b", 7), (3, 1, "c", 7)],
        "rows-without-parent": [(2, 3)],
    }


@pytest.mark.soak
def test_enum_with_emoji_is_reported_by_the_plan(shop, copy, preflight):
    shop.commit("CREATE TABLE app.older (id INT PRIMARY KEY, mood ENUM('ok', '😀'))")
    shop.back_up()
    shop.commit("CREATE TABLE app.newer (id INT PRIMARY KEY, mood ENUM('ok', '😀'))")
    shop.commit("INSERT INTO app.newer VALUES (1, '😀')")
    (mistake,) = shop.commit("DELETE FROM app.items")
    with pytest.raises(Refused, match=r"ENUM or SET app\.newer\.mood\. Use restore"):
        preflight("app.newer", mistake)
    assert "check the values of app.older.mood" in preflight("app.older", mistake).plan
    # With a physical backup, the value is found only when the table is dumped.
    with pytest.raises(StepError, match=r"restored\. Use restore"), redacted_errors(), live(shop).session() as reader:
        ddl_writer.table(reader, ddl_writer.Header("", ""), "app", "newer")
    assert recover_into(copy, shop, before_gtid=mistake).verdict == "complete"
    assert sql(copy, "TABLE app.newer") == [(1, "😀")]


@pytest.mark.variation
@pytest.mark.usefixtures("preflight")
def test_recovery_to_the_end_of_the_archive_is_refused_if_a_damaged_backup_is_newer(shop):
    def plan(**values):
        options = {"tables": "app.orders", "backup": "latest", "until": "latest", "replace": False, "dry_run": True}
        return step.recover_preflight.call(namespace="tiphys", cluster=shop.name, workflow="run", **options | values)

    shop.catch_up()
    shop.commit("INSERT INTO app.orders VALUES (3, 1, 'c')")
    damaged = shop.back_up()
    shop.bucket.put(f"backups/{damaged}/tiphys.json", b"{")
    with pytest.raises(Refused, match=damaged) as refusal:
        plan()
    older = refusal.value.advice[-1].parameters["backup"]
    assert Request.decode(plan(backup=older).request).backup == older
    shop.catch_up()
    assert Request.decode(plan().request).backup == older
