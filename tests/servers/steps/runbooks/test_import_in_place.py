"""An import of many small tables into an empty cluster skips the staging schemas. The `mysql` client is the oracle."""

from contextlib import contextmanager
from dataclasses import replace
from types import SimpleNamespace

import pytest

from steps.backups.loading.rows import Target
from steps.backups.restoring.unfinished import read_unfinished
from steps.clients.mysql.connection import query, session
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.resource import Cluster
from steps.cluster.state.operator.accounts import is_internal
from steps.core.errors import Refused, StepError
from steps.runbooks.restore.abandon import abandon_restores
from steps.sql_import import in_place, staging, statements
from tests.help.killing import Killed
from tests.help.mysql.group import REPLICATION, ROOT
from tests.help.runbooks.import_sql import DUMP_OPTIONS, SHOP, contents, import_text, run_client
from tests.help.runbooks.import_sql import sql as sql  # Imported as a pytest fixture.

TABLES = """
CREATE TABLE t (id INT PRIMARY KEY, n INT);
CREATE TABLE IF NOT EXISTS u (id INT PRIMARY KEY);
INSERT INTO t VALUES (1, 2);
CREATE TRIGGER g BEFORE INSERT ON t FOR EACH ROW SET NEW.n = 9;
CREATE VIEW v AS SELECT n FROM t;
"""
BAD_END = "CREATE TRIGGER h BEFORE INSERT ON u FOR EACH ROW SET NEW.missing = 1;"
RESOURCE = Cluster(metadata={"name": "demo", "namespace": "db"})


@pytest.fixture(autouse=True)
def as_step(monkeypatch):
    """Mark the test's sessions as those of a step, and let two tables count as many."""
    monkeypatch.setenv("TIPHYS_WORKFLOW", "import")
    monkeypatch.setattr(in_place, "MIN_TABLES", 2)
    # The group's recovery account does not have the name that the operator would give it.
    monkeypatch.setattr(in_place, "is_internal", lambda user: user == REPLICATION.user or is_internal(user))


@pytest.fixture
def application(sql):
    """A function that creates the account `app` with a grant."""

    def create(grant):
        sql("CREATE USER app")
        sql(f"GRANT {grant} TO app")

    yield create
    sql("DROP USER IF EXISTS app")


def renames(sql):
    return int(sql("SHOW GLOBAL STATUS LIKE 'Com_rename_table'")[0][1])


def schemas(sql):
    return [name for (name,) in sql("SHOW DATABASES LIKE 'shop%'")]


def unfinished(group):
    with Target(group[0].address, ROOT).session() as connection:
        return read_unfinished(connection, RESOURCE)


def abandon(group):
    cluster = ClusterHandle(SimpleNamespace(cluster=lambda _name: RESOURCE), "demo")
    abandon_restores(cluster, Target(group[0].address, ROOT), "latest", dry_run=False)


@contextmanager
def after_the_rows(monkeypatch, action):
    create_programs = staging._create_programs

    def act_first(*arguments):
        action()
        return create_programs(*arguments)

    with monkeypatch.context() as patch:
        patch.setattr(staging, "_create_programs", act_first)
        yield


def kill_import(group, bucket, monkeypatch):
    def kill(*_arguments):
        raise Killed

    with monkeypatch.context() as patch, pytest.raises(Killed):
        patch.setattr(in_place, "create_events", kill)
        patch.setattr(in_place, "_withdraw_after_failure", kill)
        import_text(bucket, group, TABLES, schema="shop")


@pytest.mark.both_versions
def test_result_equals_that_of_the_mysql_client_without_a_rename(group, bucket, sql):
    host = group[0].address
    run_client("mysql", host, input=SHOP.encode())
    source, dump = contents(host, "shop"), run_client("mysqldump", host, *DUMP_OPTIONS, "-B", "shop")
    sql("DROP DATABASE shop")
    before = renames(sql)

    result = import_text(bucket, group, dump)

    assert (result.missing, result.aside, renames(sql), unfinished(group)) == ([], [], before, [])
    assert [contents(server.address, "shop") for server in group] == [source] * 3
    events = dict(sql("SELECT event_name, status FROM information_schema.events WHERE event_schema = 'shop'"))
    assert events == {"tidy": "ENABLED", "paused": "DISABLED"}


@pytest.mark.variation
@pytest.mark.parametrize("grant", ["SELECT ON `sh%`.*", "INSERT ON *.*", "CREATE ON shop.t"])
def test_schema_that_an_application_could_use_is_staged(group, bucket, sql, application, grant):
    application(grant)
    before = renames(sql)
    import_text(bucket, group, TABLES, schema="shop")
    assert renames(sql) > before


@pytest.mark.variation
@pytest.mark.parametrize("reason", ["root client", "other schema", "large tables", "linked schemas"])
def test_import_is_staged(group, bucket, sql, monkeypatch, reason):
    text = TABLES
    if reason == "other schema":
        sql("CREATE SCHEMA shop2")
    elif reason == "large tables":
        monkeypatch.setattr(in_place, "MAX_BYTES_PER_TABLE", 1)
    elif reason == "linked schemas":
        child = "CREATE TABLE c (id INT PRIMARY KEY, CONSTRAINT k FOREIGN KEY (id) REFERENCES shop2.p (id));"
        text = f"SET foreign_key_checks = 0; {child} {TABLES}"
    with monkeypatch.context() as patch:
        if reason == "root client":
            patch.delenv("TIPHYS_WORKFLOW")
        with session(group[0].address, 3306, ROOT):
            patch.undo()
            before = renames(sql)
            import_text(bucket, group, text, schema="shop")
    assert renames(sql) > before


@pytest.mark.both_versions
def test_failure_leaves_nothing_behind(group, bucket, sql):
    with pytest.raises(StepError, match="Unknown column 'missing'"):
        import_text(bucket, group, TABLES + BAD_END, schema="shop")
    assert (schemas(sql), unfinished(group)) == ([], [])


@pytest.mark.parametrize("client", ["root", "prepared statement", "procedure", "application"])
def test_failure_keeps_the_rows_of_a_client(group, bucket, sql, monkeypatch, application, client):
    insert = "INSERT INTO shop.u VALUES (7)"

    def write():
        if client == "application":
            application("INSERT ON shop.*")
            with session(group[0].address, 3306, replace(ROOT, user="app", password="")) as connection:
                query(connection, insert)
            sql("DROP USER app")
        elif client == "prepared statement":
            with session(group[0].address, 3306, ROOT) as connection:
                connection.cursor(prepared=True).execute(insert)
        elif client == "procedure":
            sql(f"CREATE PROCEDURE shop.p() BEGIN {insert}; DO 1; END")
            sql("CALL shop.p()")
            sql("DROP PROCEDURE shop.p")
        else:
            sql(insert)

    with after_the_rows(monkeypatch, write), pytest.raises(StepError, match="are now in shop__before_"):
        import_text(bucket, group, TABLES + BAD_END, schema="shop")
    (aside,) = schemas(sql)
    assert (sql(f"TABLE {aside}.u"), unfinished(group)) == ([(7,)], [])


@pytest.mark.parametrize(
    "addition", ["RENAME TABLE shop__before_00000000.mine TO shop.mine", "CREATE VIEW shop.mine AS SELECT 7"]
)
def test_failure_keeps_schemas_to_which_someone_has_added(group, bucket, sql, monkeypatch, addition):
    sql("CREATE SCHEMA shop__before_00000000")
    sql("CREATE TABLE shop__before_00000000.mine (id INT PRIMARY KEY)")
    sql("INSERT INTO shop__before_00000000.mine VALUES (7)")
    with after_the_rows(monkeypatch, lambda: sql(addition)), pytest.raises(StepError, match=r"added shop\.mine"):
        import_text(bucket, group, TABLES + BAD_END, schema="shop")
    assert [each.partial_data for each in unfinished(group)] == [True]
    abandon(group)
    assert sql("TABLE shop.mine") == [(7,)] and not sql("SHOW TABLES IN shop LIKE 'tiphys%'")


def test_schema_that_has_replaced_that_of_a_killed_import_is_not_touched(group, bucket, sql, monkeypatch):
    kill_import(group, bucket, monkeypatch)
    for statement in ("DROP SCHEMA shop", "CREATE SCHEMA shop", "CREATE TABLE shop.t (id INT PRIMARY KEY)"):
        sql(statement)
    assert [each.partial_data for each in unfinished(group)] == [False]
    with pytest.raises(Refused, match=r"already has shop\.t"):
        import_text(bucket, group, TABLES.replace(" IF NOT EXISTS", ""), schema="shop")
    assert (schemas(sql), sql("SHOW TABLES IN shop"), unfinished(group)) == (["shop"], [("t",)], [])


@pytest.mark.variation
def test_statement_cannot_change_a_schema_that_the_name_would_match_as_a_pattern(group, bucket, sql, monkeypatch):
    create_table = staging._Stager._define_table

    def create_neighbour_first(*arguments):
        sql("CREATE SCHEMA IF NOT EXISTS shopXa")
        sql("CREATE TABLE IF NOT EXISTS shopXa.t (id INT PRIMARY KEY, n INT)")
        create_table(*arguments)

    monkeypatch.setattr(staging._Stager, "_define_table", create_neighbour_first)
    monkeypatch.setattr(statements, "redirected", lambda action, *_: action.sql.replace(b"INTO t", b"INTO shopXa.t"))
    with pytest.raises(StepError, match="denied.*are now in shop_a__before_"):
        import_text(bucket, group, TABLES, schema="shop_a")
    assert sql("TABLE shopXa.t") == []


def test_killed_import_is_repeated_and_its_tables_are_kept(group, bucket, sql, monkeypatch):
    kill_import(group, bucket, monkeypatch)
    assert [each.partial_data for each in unfinished(group)] == [True]
    sql("INSERT INTO shop.u VALUES (7)")

    result = import_text(bucket, group, TABLES, schema="shop")

    (aside,) = result.aside
    assert (sql("TABLE shop.v"), sql("TABLE shop.u"), sql(f"TABLE {aside}.u")) == ([(2,)], [], [(7,)])
    assert sql("SHOW TABLES IN shop") == [("t",), ("u",), ("v",)]
    assert aside in result.notes[0] and not unfinished(group)


@pytest.mark.variation
@pytest.mark.parametrize("reason", ["another file", "application", "added object"])
def test_killed_import_that_may_be_in_use_must_be_abandoned(group, bucket, sql, monkeypatch, application, reason):
    kill_import(group, bucket, monkeypatch)
    text = TABLES.replace(" IF NOT EXISTS", "") if reason == "another file" else TABLES
    if reason == "application":
        application("SELECT ON shop.*")
    elif reason == "added object":
        sql("CREATE PROCEDURE shop.mine() DO 1")
    for is_dry_run in (True, False):
        with pytest.raises(Refused, match="is not finished.*abandon=true.*replace=true"):
            import_text(bucket, group, text, schema="shop", dry_run=is_dry_run)
    assert (schemas(sql), sql("TABLE shop.t")) == (["shop"], [(1, 2)])

    abandon(group)
    result = import_text(bucket, group, TABLES.replace(" IF NOT EXISTS", ""), schema="shop", replace=True)
    assert len(result.aside) == 1 and sql("TABLE shop.v") == [(2,)]
