"""Tests of finding a mistake with `tiphys binlogs list` and `show`, on real binary logs."""

import base64
import json
import os
import re
import shlex
from dataclasses import replace
from datetime import UTC, datetime
from functools import partial

import pytest
from rich.cells import cell_len

from steps.backups.binlogs.archive.layout import Archive
from tests.help.backups.binlogs import Archived, sql
from tests.help.cluster.group_cluster import make_pod
from tests.help.mysql.group import ROOT
from tests.help.mysql.scanning import same_without_scanner
from tests.help.mysql.tls import forget_certificates
from tests.help.tiphys.binlogs_cli import bucket as bucket  # Imported as a pytest fixture.
from tests.help.tiphys.binlogs_cli import listed, run, secret
from tests.help.tiphys.binlogs_cli import shop as shop  # Imported as a pytest fixture.
from tiphys.binlogs import reading

UUID = "6ccd780c-baba-1026-9564-5b8c656024db"


def shown(cluster, gtid, *arguments, code=0):
    return run(cluster, "binlogs show", gtid, "--json", *arguments, code=code)


def last_command(text):
    assert all(cell_len(line) <= 80 and line.isprintable() for line in text.split("\n")), text
    return shlex.split(text.replace("\\\n", "").splitlines()[-1])


def test_small_wrong_delete_is_found_among_routine_traffic(shop):
    router = "mysql_innodb_cluster_metadata.router_stats"
    shop.commit(
        f"CREATE TABLE IF NOT EXISTS {router} (id INT PRIMARY KEY, n INT)", f"INSERT INTO {router} VALUES (1, 0)"
    )
    shop.commit("INSERT INTO shop.orders (id) VALUES " + ", ".join(f"({number})" for number in range(700)))
    routine = ["DELETE FROM shop.orders ORDER BY id LIMIT 10", f"UPDATE {router} SET n = n + 1"] * 30
    shop.commit(*routine)
    wrong = str(shop.commit("SET binlog_rows_query_log_events = ON", "DELETE FROM shop.orders WHERE id > 696"))
    shop.commit(*routine)
    shop.catch_up()
    text = run(shop, "binlogs list", "--since", "1h")
    assert f"{wrong}\n    delete shop.orders: 3 rows (unusual: 1 of 61)\n    | DELETE FROM shop.orders WHERE" in text
    assert f"update {router}: 1 row" not in text and f"update {router}: 60 transactions" in text
    assert len(listed(shop, "--table", router, "--kind", "Updates")) == 60
    assert list(listed(shop, "--unusual", "--kind", "DELETE", "--around", "1m")) == [wrong]
    assert [item["changes"][0]["kind"] for item in listed(shop, "--kind", "ddl,insert").values()][-1] == "insert"
    undo = ["tiphys", "submit", "undo-transaction", "--namespace", "tiphys", "-p", f"cluster={shop.name}"]
    undo += ["-p", f"gtid={wrong}", "-p", "dry-run=false", "--wait"]
    assert last_command(run(shop, "binlogs list", "--unusual", "--kind", "delete", "-n", "tiphys")) == undo
    text = run(shop, "binlogs show", wrong, "--limit", 2, "-n", "tiphys")
    assert last_command(text) == undo and "Not shown: 1 row." in text and "@1  698\n" in text


@pytest.mark.variation
def test_mistyped_table_matches_nothing_and_latin1_statements_are_found(shop):
    shop.commit("CREATE SCHEMA fmt", "CREATE TABLE fmt.café (id INT PRIMARY KEY, Größe VARCHAR(9) CHARSET latin1)")
    with shop.primary.connect() as connection:
        before = shop.executed()
        connection.cmd_query("SET NAMES latin1, binlog_rows_query_log_events = ON")
        connection.cmd_query("INSERT INTO fmt.café VALUES (1, '€é')".encode("cp1252"))
        connection.cmd_query("TRUNCATE fmt.café".encode("cp1252"))
    insert, truncate = map(str, shop.executed() - before)
    shop.catch_up()
    assert list(listed(shop, "--table", "fmt.café", "--key", 1)) == [insert, truncate]
    assert len(listed(shop, "--table", "fmt.*")) == 4
    text = run(shop, "binlogs list", "--table", "fmt.cafe")
    assert text.startswith("0 transactions") and "Did you mean fmt.café?" in " ".join(text.split())
    found = shown(shop, insert)
    assert found["rows"][0]["after"] == {"id": 1, "Größe": "€é"} and "'€é'" in found["statement"]
    assert last_command(run(shop, "binlogs show", truncate))[2:] == [
        *("recover-table", "--namespace", "tiphys", "-p", f"cluster={shop.name}", "-p", "tables=fmt.café"),
        *("-p", f"before-gtid={truncate}", "--wait"),
    ]
    commands = run(shop, "binlogs list", "--table", "fmt.*", "--kind", "truncate", "--json")["commands"]
    endings = [" -p replace=true -p dry-run=true --wait", " -p replace=true --wait", " --wait"]
    assert [command.partition(f"before-gtid={truncate}")[2] for command in commands] == endings


@pytest.mark.variation
def test_keys_of_each_type_match_before_and_after_images(shop):
    cases = {
        "INT": ("-5", "-5", "7"),
        "BIGINT UNSIGNED": ("18446744073709551615", "18446744073709551615", "7"),
        "VARCHAR(20)": ("'Café, Ltd'", "cafe, ltd", "'x'"),
        "BINARY(16)": (f"UUID_TO_BIN('{UUID}', 1)", UUID, "0x0100"),
        "VARBINARY(16)": (f"UUID_TO_BIN('{UUID}')", UUID.upper(), "'abc'"),
        "DECIMAL(5,2)": ("1.5", "1.5", "-2"),
        "DATETIME(3)": ("'2026-01-02 03:04:00.5'", "2026-01-02T03:04:00.5", "'2026-01-03'"),
    }
    expected = {}
    for number, (kind, (literal, typed, other)) in enumerate(cases.items()):
        table = f"shop.t{number}"
        shop.commit(f"CREATE TABLE {table} (n INT, k {kind}, PRIMARY KEY (k))")
        statements = (f"INSERT INTO {table} VALUES (1, {literal})", f"UPDATE {table} SET k = {other}")
        insert, move, delete = (str(shop.commit(item)) for item in (*statements, f"DELETE FROM {table}"))
        expected |= {(table, typed): [insert, move], (table, other): [move, delete]}
    shop.commit("CREATE TABLE shop.pair (a INT, b CHAR(2), n INT, PRIMARY KEY (b, a))")
    insert = str(shop.commit("INSERT INTO shop.pair VALUES (7, 'eu', 0), (7, 'us', 0)"))
    update = str(shop.commit("SET binlog_row_image = MINIMAL", "UPDATE shop.pair SET n = 1 WHERE b = 'eu'"))
    expected |= {("shop.pair", key): [insert, update] for key in ("eu,7", "('eu', 7)", "a=7", "@2=eu")}
    expected["shop.pair", "us,7"] = [insert]
    shop.catch_up()
    assert {(table, key): list(listed(shop, "--table", table, "--key", key)) for table, key in expected} == expected
    assert [row["after"]["b"] for row in shown(shop, insert, "--key", "us,7")["rows"]] == ["us"]
    text = run(shop, "binlogs show", update)
    assert "  * n  (not logged) -> 1\n" in text and last_command(text)[2] == "recover-table"
    for arguments, code, message in (
        ("list --table shop.pair --key 7", 1, "its primary key is (b, a)"),
        ("list --table shop.t0 --key abc", 1, "is not a number"),
        ("list --key 7", 2, "needs a table"),
        ("list --kind delte", 2, "Did you mean delete?"),
        (f"show {update}-999999", 2, "exactly one"),
        (f"show {update}99", 1, "is not in the archive"),
        (f"show {update.split(':')[0]}:1", 1, "older than the archive"),
        (f"show {update} --mysql a:b", 2, "HOST:PORT"),
    ):
        assert message in " ".join(run(shop, f"binlogs {arguments}", code=code).split())


@pytest.mark.variation
def test_names_are_those_at_the_time_of_each_transaction(shop, kube, monkeypatch):
    monkeypatch.setenv("TIPHYS_BACKUP_KEY", key := base64.b64encode(os.urandom(32)).decode())
    early = shop.commit("INSERT INTO shop.orders VALUES (1, 'a')")
    shop.commit("CREATE TABLE shop.t (id INT PRIMARY KEY, a INT, b INT, s ENUM('x', 'y'), KEY ((a + b)))")
    backup, expected = shop.back_up(), {}
    for ddl, table, columns in (
        ("CREATE TABLE IF NOT EXISTS t (no INT PRIMARY KEY, c INT, d INT, e ENUM('z'))", "t", "id a b s=x"),
        ("ALTER TABLE t MODIFY b INT AFTER id, MODIFY s ENUM('y', 'x')", "t", "id b a s=y"),
        ("CREATE TABLE new LIKE t", "new", "id b a s=y"),
        ("ALTER TABLE new RENAME COLUMN id TO Nr", "new", "Nr b a s=y"),
        ("RENAME TABLE t TO old, new TO t", "t", "Nr b a s=y"),
        ("ALTER TABLE old ADD z INT FIRST, DROP COLUMN id, ADD PRIMARY KEY (z), RENAME u", "u", "z b a s=y"),
    ):
        shop.commit("USE shop", f"TRUNCATE {table if table != 'u' else 'old'}" if table != "new" else "DO 1", ddl)
        expected[str(shop.commit(f"REPLACE INTO shop.{table} VALUES ({len(expected)}, 2, 3, 1)"))] = columns
        shop.commit(f"DELETE FROM shop.{table}")
    shop.commit("DROP TABLE shop.t, shop.u")
    shop.catch_up()
    monkeypatch.delenv("TIPHYS_BACKUP_KEY")
    kube.create("secrets", secret("tiphys-backup-key", key=key))
    for gtid, columns in expected.items():
        found = shown(shop, gtid)
        row = found["rows"][0]["after"]
        assert (f"{' '.join(row)}={row.get('s')}", found["tables"][0]["namesFrom"]) == (columns, f"backup {backup}")
    # For a row that was written before the backup, the column names also come from that backup.
    assert shown(shop, early)["rows"][0]["after"] == {"id": 1, "note": "0x61"}
    kube.delete("secrets", "tiphys-backup-key")


@pytest.mark.variation
def test_names_are_withheld_if_ddl_may_be_missing(shop):
    shop.commit("CREATE TABLE shop.t (id INT PRIMARY KEY, a INT, b INT)", "CREATE TABLE shop.u LIKE shop.t")
    shop.commit("SET sql_log_bin = 0", "ALTER TABLE shop.u MODIFY a BIGINT")
    unlogged = shop.commit("INSERT INTO shop.u VALUES (1, 2, 3)")
    shop.catch_up()
    shop.commit("ALTER TABLE shop.t MODIFY b INT AFTER id")
    shop.catch_up()
    damaged = shop.archive.extent().last
    gtid = shop.commit("INSERT INTO shop.t VALUES (1, 2, 3)")
    shop.catch_up()
    assert shown(shop, gtid)["rows"][0]["after"] == {"id": 1, "b": 2, "a": 3}
    shop.bucket.put(damaged.file, b"damaged")
    for each, reason in ((gtid, "damaged part"), (unlogged, "does not match")):
        found = shown(shop, each)
        assert found["rows"][0]["after"] == {"@1": 1, "@2": 2, "@3": 3} and reason in found["tables"][0]["namesUnknown"]
    twin = Archive(shop.bucket, replace(shop.archive.history, id="twin"))
    for piece in shop.archive.pieces(range(shop.archive.extent().last.number + 1)):
        twin.append(piece)
    twin.save_history()
    assert "--history" in run(shop, "binlogs show", gtid, code=1)
    assert shown(shop, gtid, "--history", "twin")["history"] == "twin"


@pytest.mark.variation
def test_live_server_names_the_columns_only_of_an_unchanged_table(shop, kube):
    sql(shop.primary, "CREATE TABLE shop.t (id INT PRIMARY KEY, a INT)")
    shop = Archived([shop.primary], shop.bucket)
    same, altered = shop.commit("INSERT INTO shop.orders VALUES (1, NULL)", "INSERT INTO shop.t VALUES (1, 2)")
    shop.commit("ALTER TABLE shop.t RENAME COLUMN a TO b")
    shop.catch_up()
    kube.create("secrets", secret(shop.name, rootUser=ROOT.user, rootPassword=ROOT.password))
    resource = {"apiVersion": "mysql.oracle.com/v2", "kind": "InnoDBCluster", "metadata": {"name": shop.name}}
    kube.create("innodbclusters", resource | {"spec": {"secretName": shop.name}})
    assert "there is no backup" in shown(shop, same)["tables"][0]["namesUnknown"]
    assert "--key @1=4711" in " ".join(run(shop, "binlogs list --table shop.t --key 1", code=1).split())
    live = ("--mysql", shop.primary.address)
    assert f"no pod of {shop.name} has it" in shown(shop, same, *live)["tables"][0]["namesUnknown"]
    make_pod(kube, f"{shop.name}-0", shop.primary.address, "mysqld", "mysql", "node-0")
    # The command would take the definitions from a member's own binlogs, so this pod is a read replica.
    labels = {"mysql.oracle.com/cluster": shop.name, "mysql.oracle.com/instance-type": "read-replica"}
    kube.label("pods", f"{shop.name}-0", labels)
    forget_certificates()
    assert shown(shop, same, *live)["rows"][0]["after"] == {"id": 1, "note": None}
    assert shown(shop, altered, *live)["rows"][0]["after"] == {"@1": 1, "@2": 2}


@pytest.mark.variation
def test_show_hides_credentials_and_control_characters_and_fits_80_columns(shop):
    name = "shop.`it's\x1b`"
    shop.commit(f"CREATE TABLE {name} (id INT PRIMARY KEY, `a\x07` TEXT, password CHAR(9), j JSON, big LONGTEXT)")
    shop.commit(f"""INSERT INTO {name} VALUES (1, 'a', 'sesame', '{{"a": 1, "b": "{"x" * 40}"}}', '')""")
    settings = "binlog_rows_query_log_events = ON, binlog_row_value_options = PARTIAL_JSON"
    update = shop.commit(
        f"SET {settings}, binlog_transaction_compression = ON",
        f"UPDATE {name} SET `a\x07` = '\x1b[2J\u202e\x9b{'漢' * 90}', j = JSON_REMOVE(JSON_SET(j, '$.a', 2), '$.b')",
    )
    large = shop.commit(f"UPDATE {name} SET big = REPEAT('y', 1200000)")
    secrets = shop.commit(
        "CREATE USER app IDENTIFIED BY 'sesame'",
        f"UPDATE {name} SET big = (SELECT authentication_string FROM mysql.user WHERE user = 'app')",
        "SET binlog_rows_query_log_events = ON",
        "UPDATE mysql.user SET authentication_string = 'sesame' WHERE user = 'app'",
    )
    drop = shop.commit(f"DROP TABLE {name}")
    shop.catch_up()
    text = run(shop, "binlogs show", update)
    assert last_command(text) and r"-> '\x1b[2J\u202e\x9b漢" in text and "replace $.a 2; remove $.b" in text
    assert shown(shop, update)["rows"][0]["changed"] == ["a\x07", "j"]
    assert shown(shop, large)["rows"][0]["after"]["big"] == "y" * 1200000
    assert "1,200,000" in run(shop, "binlogs show", large)
    for gtid in (update, *secrets):
        assert not re.search(r"sesame|\$[AB]\$|0x24", run(shop, "binlogs show", gtid) + json.dumps(shown(shop, gtid)))
    assert r"-p $'tables=shop.`it\x27s\x1b`'" in run(shop, "binlogs show", drop)


@pytest.mark.soak
def test_show_reads_only_the_piece_of_the_transaction_if_names_are_logged(shop):
    sql(shop.primary, "SET GLOBAL binlog_row_metadata = FULL")
    try:
        gtids = [
            shop.commit(f"INSERT INTO shop.orders (id) VALUES ({number})", "FLUSH BINARY LOGS") for number in range(9)
        ]
    finally:
        sql(shop.primary, "SET GLOBAL binlog_row_metadata = DEFAULT")
    shop.catch_up()
    others = [piece for piece in shop.archive.pieces(range(1, shop.archive.extent().last.number + 1))]
    for piece in others:
        if not piece.gtids & gtids[4]:
            shop.bucket.delete(piece.file)
    assert len(others) > 4 and shown(shop, gtids[4])["rows"][0]["after"] == {"id": 4, "note": None}


@pytest.mark.variation
def test_filtered_search_summarizes_only_what_can_change_its_result(shop):
    shop.commit("CREATE TABLE shop.busy (n INT PRIMARY KEY)", "INSERT INTO shop.busy VALUES (0)")
    shop.commit("CREATE TABLE shop.t (id INT PRIMARY KEY, price INT)", "INSERT INTO shop.t VALUES (1, 5), (2, 5)")
    traffic = ["UPDATE shop.busy SET n = n + 1"] * 30
    shop.commit(*traffic)
    since = datetime.now(UTC).isoformat()
    first = shop.commit("UPDATE shop.t SET price = 0 WHERE id = 1")
    shop.commit(*traffic[:2])
    until = datetime.now(UTC).isoformat()
    shop.commit(*traffic, "INSERT INTO shop.orders (id) VALUES (1)")
    rename = shop.commit("ALTER TABLE shop.t RENAME COLUMN price TO cost")
    shop.commit(*traffic)
    compressed = shop.commit("SET binlog_transaction_compression = ON", "UPDATE shop.t SET cost = 1 WHERE id = 2")
    shop.commit(*traffic)
    shop.catch_up()

    def search(*arguments):
        action = partial(run, shop, "binlogs list", *arguments)
        result, calls, all_calls = same_without_scanner(action, reading, "summarize")
        assert calls * 8 < all_calls
        return result

    table = ("--json", "--table", "shop.t")
    assert search(*table, "--kind", "update")["gtids"] == str(first | compressed)
    assert search(*table, "--column", "price")["gtids"] == str(first)
    assert search(*table, "--column", "cost")["gtids"] == str(compressed)
    assert str(rename) in search("--kind", "ddl")
    assert "Did you mean shop.orders?" in search("--table", "shp.orders")
    assert len(listed(shop, "--since", since, "--until", until)) == 3
