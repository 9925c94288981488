"""Tests of masked restores on a real group. The cluster restores its own backup, as a refresh of staging would."""

import json
import random

import pytest
import yaml

from steps.backups.binlogs.statements.definition import create_definition
from steps.backups.binlogs.statements.statement import parse
from steps.backups.loading.statements import MASK_KEY
from steps.backups.masking import empty_cluster
from steps.backups.masking.expressions import mask_of, width_of
from steps.backups.masking.rules import Rule
from steps.clients.mysql.connection import SERVER_PORT, query, session
from steps.clients.s3.bucket import Bucket
from steps.cluster.model.labels import ENVIRONMENT_LABEL, MASKED_ANNOTATION
from steps.core.errors import BadParameters, Refused, StepError
from steps.sql_import.stored_file import upload_file
from tests.help.cluster.group_cluster import kube as kube  # Imported as a pytest fixture.
from tests.help.cluster.group_cluster import place as place  # Imported as a pytest fixture.
from tests.help.cluster.group_steps import backup, login, run
from tests.help.local.apiserver import object_of
from tests.help.mysql.group import ROOT, THREE, as_new
from tests.help.mysql.login import login_as
from tests.help.mysql.login_loop import accepts

pytestmark = pytest.mark.both_versions

SHOP = [
    """CREATE TABLE shop.customers (id INT PRIMARY KEY, mail VARCHAR(100) NOT NULL UNIQUE, name VARCHAR(40),
      notes TEXT, country CHAR(2), phone VARCHAR(20), initial CHAR(1) AS (LEFT(name, 1)) STORED)""",
    """CREATE TABLE shop.orders (id INT PRIMARY KEY, mail VARCHAR(28) NOT NULL,
      FOREIGN KEY (mail) REFERENCES shop.customers (mail))""",
    "CREATE TABLE shop.sessions (token VARCHAR(40) PRIMARY KEY)",
    """INSERT INTO shop.customers (id, mail, name, notes, country, phone) VALUES
      (1, 'planted@a.org', 'Zplanted', 'planted', 'de', '0171planted'), (2, 'planted@b.org', NULL, NULL, 'fr', NULL)""",
    "INSERT INTO shop.orders VALUES (1, 'PLANTED@Ä.org')",
    "INSERT INTO shop.sessions VALUES ('planted')",
    "ANALYZE TABLE shop.customers UPDATE HISTOGRAM ON name",
    "CREATE DEFINER = shop VIEW shop.names AS SELECT name FROM shop.customers",
]
RULES = {
    "shop.customers": {
        "mail": "email",
        "name": "hash",
        "notes": "clear",
        "country": "keep",
        "phone": {"sql": "CONCAT(LEFT(phone, 4), id, LEFT(name, 2))"},
    },
    "*.orders": {"mail": "email"},
    "shop.sessions": "no-rows",
    "keep-types": ["number"],
}


def sql(*statements):
    with session(THREE[0], SERVER_PORT, ROOT) as connection:
        return [query(connection, statement) for statement in statements][-1]


@pytest.fixture(autouse=True)
def cluster(group, kube, bucket, monkeypatch):
    operator = {"clusterAdminUsername": ROOT.user, "clusterAdminPassword": ROOT.password}
    kube.create("secrets", object_of("Secret", "demo-privsecrets", stringData=operator))
    kube.create("configmaps", object_of("ConfigMap", "masks", data={"rules.yaml": ""}))
    kube.annotate("innodbclusters", "demo", {MASKED_ANNOTATION: "masks"})
    monkeypatch.setattr(Bucket, "from_environment", lambda connections=0: bucket)
    monkeypatch.setattr(Bucket, "close", lambda self: None)
    yield
    as_new(group[0])
    kube.label("innodbclusters", "demo", {ENVIRONMENT_LABEL: None})
    kube.delete("configmaps", "masks")
    for secret in kube.all("secrets"):
        if secret["metadata"]["name"] != "demo-secret":
            kube.delete("secrets", secret["metadata"]["name"])


@pytest.fixture
def shop(kube, bucket):
    run("create-database", database="shop")
    sql(*SHOP)
    return backup(kube, bucket)


def restore(kube, name, rules=RULES, **parameters):
    text = rules if isinstance(rules, str) else yaml.safe_dump(rules)
    kube.patch("configmaps", "masks", {"data": {"rules.yaml": text}})
    return run("restore", **{"backup": name, "mask": "masks", "replace": True} | parameters)[0]


def with_rule(column, rule):
    return RULES | {"shop.customers": RULES["shop.customers"] | {column: rule}}


def test_refresh_masks_the_rows_keeps_the_accounts_and_leaves_no_old_tables(group, kube, shop):
    sql("FLUSH BINARY LOGS")
    [(binlog, *_)] = sql("SHOW BINARY LOG STATUS")
    plan = restore(kube, shop, dry_run=True).plan
    assert "keep-types: shop.customers.id, shop.orders.id" in plan and "no-rows: shop.sessions" in plan
    assert not kube.find("secrets", "tiphys-mask-masks") and not kube.find("secrets", "tiphys-columns-masks")
    outputs = restore(kube, shop)
    assert "keep-types: shop.customers.id, shop.orders.id" in outputs.summary
    first, second = rows = sql("SELECT mail, name, notes, country, phone, initial FROM shop.customers ORDER BY id")
    assert (outputs.verdict, outputs.rows, outputs.aside) == ("complete", 3, "")
    assert first[0].endswith("@example.com") and len(first[0]) == 28 and first[0] != second[0]
    assert first[2:] == (None, "de", f"01711{first[1][:2]}", first[1][0])
    assert second[1:] == (None, None, "fr", None, None)
    assert sql("SELECT c.id FROM shop.orders JOIN shop.customers c USING (mail)") == [(1,)]
    assert not sql("TABLE shop.sessions") and not sql("SELECT 1 FROM information_schema.column_statistics")
    assert sql("SHOW DATABASES LIKE 'shop%'") == [("shop",)] and accepts(THREE[0], login(kube))
    [(folder,)] = sql("SELECT @@log_bin_basename")
    with open(f"{folder.rpartition('/')[0]}/{binlog}", "rb") as file:
        logged = file.read()
    assert first[1].encode() in logged and b"planted" not in logged.lower()
    assert kube.secret("tiphys-mask-masks")["key"].encode() not in logged

    restore(kube, shop)
    assert sql("SELECT mail FROM shop.customers ORDER BY id") == [(row[0],) for row in rows]
    kube.delete("secrets", "tiphys-mask-masks")
    restore(kube, shop)
    assert sql("SELECT mail FROM shop.customers WHERE id = 1") != [(first[0],)]


@pytest.mark.slow
def test_definer_has_no_password_until_create_database_gives_it_one(kube, shop):
    earlier = login(kube)
    sql("DROP SCHEMA shop", "DROP USER shop")
    kube.delete("secrets", "demo-shop-db")
    restore(kube, shop, replace=False)
    assert not accepts(THREE[0], earlier) and len(sql("TABLE shop.names")) == 2
    run("create-database", database="shop")
    assert accepts(THREE[0], login(kube)) and not accepts(THREE[0], login_as("shop", earlier.password))
    assert "Nothing was changed" in run("create-database", database="shop")[0].summary


def test_rules_that_are_missing_or_unsafe_are_refused(kube, shop, capfd):
    with pytest.raises(Refused, match="no rule for 9 columns") as caught:
        restore(kube, shop, "", dry_run=True)
    suggested = caught.value.advice[0].manual.partition("\n")[2]
    assert yaml.safe_load(suggested)["shop.customers"] == {"id": "keep", "mail": "email"} | dict.fromkeys(
        ("name", "notes", "country", "phone"), "hash"
    )
    assert "Mask 7 columns" in restore(kube, shop, suggested, dry_run=True).plan
    for rules, message in [
        (with_rule("mail", "keep"), "has the rule email instead of keep"),
        (with_rule("mial", "hash"), "has no column mial"),
        (with_rule("id", "clear"), "is in a unique key"),
        (with_rule("country", "email"), "does not fit"),
        (with_rule("initial", "clear"), "is generated"),
        (with_rule("name", {"sql": "phone"}), "cannot use phone"),
        (with_rule("name", {"sql": MASK_KEY}), "without variables"),
        (with_rule("name", {"sql": "1)), notes = ((name"}), "one complete expression"),
        (RULES | {"shop.customers": "no-rows"}, "whose table has no-rows"),
        (RULES | {"*": "keep", "shop.sesions": "no-rows"}, "has no table shop.sesions"),
        (RULES | {"keep-types": ["text"]}, "a list of number"),
        ("*.currencies: keep", "needs quotes"),
    ]:
        with pytest.raises((Refused, BadParameters), match=message):
            restore(kube, shop, rules)
    with pytest.raises(BadParameters, match="cannot be masked"):
        restore(kube, shop, replace=False, until="latest")
    with pytest.raises(Refused, match="accepts no unmasked rows: run restore with mask=masks"):
        run("restore", backup=shop, replace=True)
    with pytest.raises(Refused, match="only a new cluster can be made temporary"):
        restore(kube, shop, ttl="1h")
    causes_warning = RULES | {"shop.orders": {"id": {"sql": "CONCAT('plan', 'ted')"}}}
    for rules in (with_rule("notes", {"sql": "UUID_TO_BIN(notes)"}), causes_warning):
        with pytest.raises(StepError, match="withheld.*Nothing was replaced") as caught:
            restore(kube, shop, rules)
        assert "planted" not in json.dumps([str(caught.value), sql("SELECT reason FROM tiphys.restore_missing")])
    assert "planted" not in capfd.readouterr().err
    kube.annotate("innodbclusters", "demo", {MASKED_ANNOTATION: None})
    with pytest.raises(Refused, match="may have had originals: demo-. has shop.customers"):
        restore(kube, shop)
    assert sql("TABLE shop.sessions") == [("planted",)]


@pytest.mark.slow
@pytest.mark.parametrize("selection", [{}, {"schemas": "s"}])
def test_misspelled_table_does_not_leave_its_numbers_to_keep_types(kube, bucket, selection):
    sql("CREATE SCHEMA s", "CREATE TABLE s.salaries (id INT PRIMARY KEY, amount INT)")
    rules = {"s.salarys": {"amount": "hash"}, "keep-types": ["number"]}
    with pytest.raises(Refused, match="has no table s.salarys"):
        restore(kube, backup(kube, bucket), rules, **selection)


@pytest.mark.variation
@pytest.mark.parametrize("selection", [{"schemas": "s"}, {"tables": "s.Customers"}])
def test_selection_does_not_hide_a_mask_that_matches_nothing(kube, bucket, selection):
    sql("CREATE SCHEMA s", "CREATE TABLE s.Customers (id INT PRIMARY KEY, mail VARCHAR(80))")
    sql("CREATE SCHEMA crm", "CREATE TABLE crm.leads (id INT PRIMARY KEY, phone VARCHAR(80))")
    sql("INSERT INTO s.Customers VALUES (1, 'planted')")
    name = backup(kube, bucket)
    with pytest.raises(Refused, match=r"has no table \*.customers"):
        restore(kube, name, {"*": "keep", "*.customers": {"mail": "email"}}, **selection)
    rules = {"*": "keep", "*.Customers": {"mail": "email"}, "crm.leads": {"phone": "hash"}}
    assert restore(kube, name, rules, **selection).verdict == "complete"
    assert sql("SELECT mail LIKE '%@example.com' FROM s.Customers") == [(1,)]


@pytest.mark.slow
def test_new_column_that_only_keep_types_covers_needs_a_rule(kube, bucket):
    sql("CREATE SCHEMA s", "CREATE TABLE s.person (id INT PRIMARY KEY, mail VARCHAR(80))")
    rules = {"s.person": {"mail": "email"}, "keep-types": ["number"]}
    restore(kube, backup(kube, bucket), rules)
    sql("ALTER TABLE s.person ADD tax_id BIGINT", "INSERT INTO s.person VALUES (1, 'a', 770000001)")
    name = backup(kube, bucket)
    with pytest.raises(Refused, match="1 column for the first time: s.person.tax_id"):
        run("restore", cluster="new", create=True, dry_run=True, backup=name, mask="masks")
    with pytest.raises(Refused, match="1 column for the first time: s.person.tax_id") as caught:
        restore(kube, name, rules)
    restore(kube, name, rules | yaml.safe_load(caught.value.advice[0].manual.partition("\n")[2]))
    assert sql("SELECT id, tax_id = 770000001 FROM s.person") == [(1, 0)]


@pytest.mark.variation
@pytest.mark.parametrize(
    ("statements", "trace"),
    [
        (["CREATE SCHEMA s__before_0123abcd", "CREATE TABLE s__before_0123abcd.t (id INT KEY)"], "has s__before_"),
        (["CREATE SCHEMA s", "CREATE PROCEDURE s.p() DO 1"], "has s.p"),
        (["CREATE USER app IDENTIFIED BY 'Of-production-1'"], "did not create here: app@%"),
    ],
)
def test_unmasked_cluster_with_a_past_gets_no_masked_rows(kube, bucket, statements, trace):
    sql("CREATE SCHEMA other", "CREATE TABLE other.t (id INT PRIMARY KEY)")
    name = backup(kube, bucket)
    sql("DROP SCHEMA other", *statements)
    kube.annotate("innodbclusters", "demo", {MASKED_ANNOTATION: None})
    for dry_run in (True, False):
        with pytest.raises(Refused, match=f"may have had originals: demo-. .*{trace}"):
            restore(kube, name, {"other.t": "keep"}, dry_run=dry_run)
    assert not sql("SHOW DATABASES LIKE 'other'") and MASKED_ANNOTATION not in kube.cluster("demo").annotations


@pytest.mark.variation
@pytest.mark.parametrize("compression", ["OFF", "ON"])
def test_rows_are_found_after_many_other_events_of_a_binlog(monkeypatch, compression):
    monkeypatch.setattr(empty_cluster, "_EVENTS_PER_QUERY", 12)
    for schema in ("tiphys", "s"):
        sql(f"CREATE SCHEMA IF NOT EXISTS {schema}", f"CREATE TABLE {schema}.t (id INT PRIMARY KEY, text TEXT)")
    [(binlog, *_)] = sql("FLUSH BINARY LOGS", "SHOW BINARY LOG STATUS")
    with session(THREE[0], SERVER_PORT, ROOT) as connection:
        query(connection, f"SET binlog_transaction_compression = {compression}")
        for number in range(20):
            query(connection, "INSERT INTO tiphys.t VALUES (%s, REPEAT('a', 999))", [number])
        assert empty_cluster.first_user_table(connection, binlog) == ""
        query(connection, "INSERT INTO s.t VALUES (1, REPEAT('a', 999))")
        assert empty_cluster.first_user_table(connection, binlog) == "s.t"


@pytest.mark.slow
def test_masked_cluster_that_has_become_production_keeps_its_rows(kube, shop):
    kube.label("innodbclusters", "demo", {ENVIRONMENT_LABEL: "production"})
    with pytest.raises(Refused, match="is a production or protected cluster"):
        restore(kube, shop)
    assert sql("TABLE shop.sessions") == [("planted",)]


@pytest.mark.slow
def test_other_runbooks_load_no_unmasked_rows(kube, bucket):
    upload = upload_file(bucket, [b"CREATE SCHEMA leaked; CREATE TABLE leaked.t (id INT PRIMARY KEY);"], None)
    for step, parameters in {
        "import-sql": {"file": upload},
        "migrate-in": {"source": "production"},
        "recover-preflight": {"tables": "shop.customers", "until": "latest"},
    }.items():
        with pytest.raises(Refused, match="accepts no unmasked rows"):
            run(step, **parameters)
    assert not sql("SHOW DATABASES LIKE 'leaked'") and not bucket.keys(upload)


TYPES = {
    "TINYINT": "-7",
    "INT UNSIGNED": "7",
    "BIGINT": "7",
    "DECIMAL(5, 2)": "7.5",
    "DECIMAL(3, 3)": "0.5",
    "DECIMAL(40, 0)": "7",
    "FLOAT": "7.5",
    "DOUBLE(6, 2)": "7.5",
    "DATE": "'2020-02-03'",
    "DATETIME(3)": "'2020-02-03 04:05:06.789'",
    "TIMESTAMP": "'2020-02-03 04:05:06'",
    "TIME": "'104:05:06'",
    "YEAR": "2020",
    "CHAR(1)": "'é'",
    "CHAR(14) CHARSET latin1": "'é'",
    "VARCHAR(300) CHARSET utf16": "'é'",
    "VARCHAR(9) CHARSET sjis": "'ア'",
    "TINYTEXT CHARSET utf32": "'é'",
    "LONGTEXT": "REPEAT('é', 3000000)",
    "BINARY(16)": "'x'",
    "VARBINARY(3)": "'x'",
    "BLOB": "'x'",
    "JSON": "JSON_OBJECT('born', DATE '2020-02-03')",
}
ONLY_CLEARED = {"ENUM('a', 'b')": "'b'", "SET('a', 'b')": "'b'", "BIT(3)": "5"}


@pytest.mark.slow
@pytest.mark.parametrize("rule", ["hash", "clear"])
def test_mask_fits_each_type(kube, bucket, rule):
    types = TYPES | (ONLY_CLEARED if rule == "clear" else {})
    names = [f"c{number}" for number in range(len(types))]
    columns = ", ".join(f"{name} {kind} NOT NULL" for name, kind in zip(names, types, strict=True))
    sql("CREATE SCHEMA s", f"CREATE TABLE s.t (id INT PRIMARY KEY, {columns})")
    [original] = sql(f"INSERT INTO s.t VALUES (1, {', '.join(types.values())})", "TABLE s.t")
    outputs = restore(kube, backup(kube, bucket), {"s.t": {"id": "keep"} | dict.fromkeys(names, rule)})
    [masked] = sql("TABLE s.t")
    assert outputs.verdict == "complete" and None not in masked
    assert [kind for kind, before, after in zip(types, original[1:], masked[1:], strict=True) if before == after] == []


@pytest.mark.variation
def test_hashes_are_equal_exactly_if_the_collation_finds_the_values_equal():
    generator = random.Random(131)
    pieces = ["a", "A", "ä", "ae", "ß", "ss", "ch", "c", "i", "İ", "ア", "ｱ", " ", " ", "\u00a0", "é", "e\u0301"]
    values = {"".join(generator.choices(pieces, k=generator.randint(1, 3))) for _ in range(90)}
    rows = " UNION ALL ".join(f"SELECT '{value}' AS v" for value in sorted(values))
    wrong = []
    with session(THREE[0], SERVER_PORT, ROOT) as connection:
        query(connection, f"SET {MASK_KEY} = _binary 'key', sql_mode = ''")
        query(connection, "CREATE SCHEMA s")
        for collation, charset, *_ in query(connection, "SHOW COLLATION WHERE charset <> 'binary'"):
            definition = f"CREATE TABLE t (v VARCHAR(30) COLLATE {collation})"
            [column] = create_definition(parse(definition)).columns
            mask = mask_of(column, Rule("hash"), width_of(column)).sql
            source = f"SELECT CONVERT(v USING {charset}) COLLATE {collation} AS v FROM ({rows}) AS r"
            masked = f"SELECT DISTINCT HEX(v), v, {mask} AS mask FROM ({source}) AS s"
            pairs = f"WITH m AS ({masked}) SELECT a.v, b.v FROM m a, m b"
            if found := query(connection, f"{pairs} WHERE (a.v = b.v) <> (a.mask = b.mask) LIMIT 1"):
                wrong.append((collation, *found))
    assert wrong == []
