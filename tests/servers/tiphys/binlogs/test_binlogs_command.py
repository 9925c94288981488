"""Tests of `tiphys binlogs` on real binary logs. There is no InnoDBCluster, as if it had been deleted."""

import base64
import json
import os
import re
import subprocess
import tracemalloc
from collections import Counter
from dataclasses import replace
from datetime import UTC, datetime, timedelta, timezone

import pytest

from steps.backups.binlogs.archive.documents import Gap, Piece, iso
from steps.backups.binlogs.archive.layout import Archive
from steps.clients.mysql.connection import session
from steps.clients.mysql.gtid import GtidSet
from tests.help.mysql.group import ROOT
from tests.help.tiphys.binlogs_cli import bucket as bucket  # Imported as a pytest fixture.
from tests.help.tiphys.binlogs_cli import listed, run, secret
from tests.help.tiphys.binlogs_cli import shop as shop  # Imported as a pytest fixture.
from tiphys.local.mysql import packages

VALUES = {
    **dict.fromkeys(["TINYINT", "SMALLINT", "MEDIUMINT", "INT", "BIGINT", "FLOAT", "DOUBLE", "YEAR"], "7"),
    **dict.fromkeys(["BIT(1)", "BIT(8)", "BIT(13)", "BIT(64)", "DECIMAL(65,30)", "ENUM('a')", "SET('a')"], "1"),
    **{f"DECIMAL({digits + 3},{digits})": "1.5" for digits in range(1, 10)},
    **{f"{kind}({digits})": "NOW(6)" for kind in ("TIME", "DATETIME", "TIMESTAMP") for digits in (0, 1, 4, 5)},
    **dict.fromkeys(["CHAR(3)", "CHAR(64)", "CHAR(255)", "BINARY(255)", "VARBINARY(255)", "VARBINARY(256)"], "'abc'"),
    **dict.fromkeys(["VARCHAR(999)", "TINYBLOB", "TEXT", "MEDIUMTEXT", "LONGBLOB"], "REPEAT('x', 200)"),
    f"ENUM{tuple(f'v{number}' for number in range(300))}": "299",
    f"SET{tuple(f'v{number}' for number in range(40))}": "5",
    "DATE": "CURDATE()",
}


def row_counts(transactions):
    changes = ((gtid, change) for gtid, transaction in transactions.items() for change in transaction["changes"])
    return {(gtid, change["kind"]): change["rows"] for gtid, change in changes if change["rows"]}


def mysqlbinlog_counts(folder):
    files = sorted(map(str, folder.iterdir()))
    command = packages.find().command("mysqlbinlog", "--verify-binlog-checksum", "-v", *files)
    text = subprocess.run(command, capture_output=True, check=True).stdout.decode(errors="replace")
    return Counter(
        (part.partition("'")[0], kind.lower())
        for part in text.split("GTID_NEXT= '")
        for kind in re.findall(r"^### (INSERT|UPDATE|DELETE) ", part, re.MULTILINE)
    )


@pytest.mark.variation
def test_row_counts_are_those_of_the_server_and_of_mysqlbinlog(shop, tmp_path):
    columns = ", ".join(f"c{number} {kind}" for number, kind in enumerate(VALUES))
    documents = ", ".join(f"j{number} JSON" for number in range(9))
    shop.commit(f"CREATE TABLE shop.wide (id INT PRIMARY KEY, {columns}, {documents})")
    shop.commit("CREATE TABLE shop.parts (id INT PRIMARY KEY) PARTITION BY HASH (id) PARTITIONS 3")
    values = ", ".join([*VALUES.values(), *["JSON_OBJECT('a', 1, 'b', REPEAT('y', 99))"] * 9])
    expected = {}
    for setting in (
        "binlog_row_image = FULL",
        "binlog_row_image = MINIMAL",
        "binlog_row_image = NOBLOB, binlog_rows_query_log_events = ON",
        "binlog_row_value_options = PARTIAL_JSON",
        "binlog_row_value_options = PARTIAL_JSON, binlog_row_image = MINIMAL",
        "binlog_transaction_compression = ON, gtid_next = 'AUTOMATIC:tagged'",
    ):
        for statement in (
            "INSERT INTO shop.wide VALUES " + ", ".join(f"({number}, {values})" for number in range(11)),
            "INSERT INTO shop.wide (id, c3) VALUES (20, NULL), (21, 1)",
            "UPDATE shop.wide SET j8 = JSON_SET(j8, '$.a', 2), j1 = JSON_REMOVE(j1, '$.a'), c0 = 1 WHERE id > 3",
            "DELETE FROM shop.wide",
            "INSERT INTO shop.parts VALUES (1), (2), (4)",
            "UPDATE shop.parts SET id = id + 10",
            "DELETE FROM shop.parts",
        ):
            before = shop.executed()
            with session(shop.primary.address, 3306, ROOT) as connection, connection.cursor() as cursor:
                cursor.execute(f"SET {setting}")
                cursor.execute(statement)
                expected[str(shop.executed() - before), statement.split()[0].lower()] = cursor.rowcount
    shop.catch_up()
    run(shop, "binlogs export", "--to", tmp_path)
    assert row_counts(listed(shop)) == expected == mysqlbinlog_counts(tmp_path)


def test_rows_that_mysqlbinlog_cannot_print_are_counted(shop):
    kinds = ("CHAR(9)", "UNSIGNED", "DECIMAL(5,2)", "DATETIME", "DATE", "TIME")
    keys = ", ".join(f"KEY ((CAST(j->'$.k{number}' AS {kind} ARRAY)))" for number, kind in enumerate(kinds))
    shop.commit(f"CREATE TABLE shop.t (id INT PRIMARY KEY DEFAULT 9, j JSON, v INT AS (id + 1), {keys})")
    shop.commit("""INSERT INTO shop.t (id, j) VALUES (1, '{"k0": ["a"], "k1": [1, 2]}'), (2, '{"k2": [1.5]}')""")
    shop.commit("SET binlog_row_value_options = PARTIAL_JSON", "UPDATE shop.t SET j = JSON_REMOVE(j, '$.k0', '$.k2')")
    shop.commit("DELETE FROM shop.t", "CREATE TABLE shop.u (id INT PRIMARY KEY DEFAULT 9)")
    shop.commit("SET binlog_row_image = MINIMAL", "INSERT INTO shop.u VALUES ()")
    shop.commit("CREATE TABLE shop.v (g GEOMETRY, /*!90000 v VECTOR(2), */ id CHAR(1) PRIMARY KEY)")
    shop.commit("INSERT INTO shop.v SELECT POINT(1, 2), /*!90000 TO_VECTOR('[1,2]'), */ id FROM shop.u")
    shop.catch_up()
    assert list(row_counts(listed(shop)).values()) == [2, 2, 2, 1, 1]


@pytest.mark.soak
def test_large_rows_are_counted_in_bounded_memory(shop):
    shop.commit("INSERT INTO shop.orders VALUES (1, REPEAT(RANDOM_BYTES(1000), 15000)), (2, 'x')")
    shop.commit("UPDATE shop.orders SET id = id + 2")
    shop.commit("SET binlog_transaction_compression = ON", "UPDATE shop.orders SET id = id + 2")
    # These rows are large enough to span several zstd chunks.
    noise = ", ".join(f"({number}, HEX(RANDOM_BYTES(1024)))" for number in range(10, 3010))
    shop.commit("SET binlog_transaction_compression = ON", f"INSERT INTO shop.orders VALUES {noise}")
    shop.catch_up()

    def peak(action):
        tracemalloc.start()
        try:
            return action(), tracemalloc.get_traced_memory()[1]
        finally:
            tracemalloc.stop()

    run(shop, "binlogs status")  # Run a command once to import its modules before measuring memory.
    _, baseline = peak(lambda: run(shop, "binlogs status"))
    found, used = peak(lambda: listed(shop))
    assert list(row_counts(found).values()) == [2, 2, 2, 3000]
    assert used - baseline < 12_000_000


@pytest.mark.variation
def test_table_filter_matches_every_statement_that_changes_the_table(shop):
    shop.commit("CREATE TABLE shop.other (orders INT PRIMARY KEY)", "INSERT INTO shop.other VALUES (1)")
    hits = [
        str(shop.commit("USE shop", statement))
        for statement in (
            "INSERT INTO orders (id) VALUES (1)",
            "/* cleanup */ truncate orders",
            "ALTER TABLE `shop` . `orders` ADD x INT",
            "CREATE INDEX i ON orders (x)",
            "RENAME TABLE other TO spare, orders TO old",
            "ALTER TABLE spare RENAME TO orders",
            "DROP TABLE IF EXISTS old, orders",
            "DROP DATABASE shop",
        )
    ]
    shop.catch_up()
    found = listed(shop, "--table", "shop.orders")
    assert list(found) == hits
    timestamp = datetime.fromisoformat(found[hits[1]]["time"]).astimezone(timezone(timedelta(hours=9))).isoformat()
    text = run(shop, "binlogs list", "--around", timestamp, "--window", "0s")
    assert f"{timestamp} {hits[1]}\n    truncate shop.orders\n" in text
    assert f"-p before-gtid={hits[1]}\n" in text and text.endswith(f"-p before-gtid={hits[1]} --wait\n")
    text = run(shop, "binlogs list", "--limit", 4)
    assert "Not shown: 6 transactions" in text and max(map(len, text.splitlines())) <= 80
    assert "Did you mean shop.orders?" in run(shop, "binlogs list", "--table", "shp.orders")


def test_password_hashes_are_hidden_and_control_characters_are_escaped(shop):
    shop.commit("CREATE USER app IDENTIFIED BY 'sesame', two IDENTIFIED BY 'sesame'", "SET PASSWORD FOR app = 'sesame'")
    shop.commit("CREATE TABLE shop.`a\x1b[2J` (id INT PRIMARY KEY) COMMENT '\x07\u202e'")
    shop.catch_up()
    text = run(shop, "binlogs list")
    assert "CREATE USER 'app'@'%' IDENTIFIED <redacted>" in text and r"a\x1b[2J" in text
    assert all(map(str.isprintable, text.split("\n")))
    assert not re.search(r"sesame|\$[AB]\$|0x24", text + json.dumps(listed(shop)))


@pytest.mark.variation
def test_encrypted_archive_is_read_with_key_from_environment_or_secret(shop, kube, monkeypatch, tmp_path):
    monkeypatch.setenv("TIPHYS_BACKUP_KEY", key := base64.b64encode(os.urandom(32)).decode())
    gtid = str(shop.commit("INSERT INTO shop.orders (id) VALUES (1)"))
    shop.catch_up()
    assert list(listed(shop)) == [gtid]
    monkeypatch.delenv("TIPHYS_BACKUP_KEY")
    assert "TIPHYS_BACKUP_KEY" in run(shop, "binlogs export", "--to", tmp_path, code=1)
    kube.create("secrets", secret("tiphys-backup-key", key=key))
    run(shop, "binlogs export", "--to", tmp_path)
    assert mysqlbinlog_counts(tmp_path) == {(gtid, "insert"): 1}
    assert {path.stat().st_mode & 0o777 for path in tmp_path.iterdir()} == {0o600}
    assert "is not empty" in run(shop, "binlogs export", "--to", tmp_path, code=1)
    kube.delete("secrets", "tiphys-backup-key")


@pytest.mark.variation
def test_damage_is_named_and_the_rest_is_still_read(shop, tmp_path):
    shop.commit("TRUNCATE shop.orders", "FLUSH BINARY LOGS")
    gtid = str(shop.commit("INSERT INTO shop.orders (id) VALUES (1)"))
    shop.catch_up()
    shop.bucket.put(file := shop.archive.piece(1).file, b"damaged")
    assert list(listed(shop, code=1)) == [gtid]
    assert file in run(shop, "binlogs export", "--to", tmp_path, code=1)
    assert mysqlbinlog_counts(tmp_path) == {(gtid, "insert"): 1}


@pytest.mark.variation
def test_status_and_the_list_of_backups_show_spans_gaps_and_histories(shop):
    backup = shop.back_up()
    shop.commit("TRUNCATE shop.orders")
    shop.catch_up()
    extent, lost = shop.archive.extent(), shop.commit("DROP TABLE shop.orders")
    gap = Gap(lost, datetime.now(UTC) + timedelta(seconds=2), datetime.now(UTC) + timedelta(seconds=3))
    last = extent.last
    shop.archive.append(Piece(number=last.number + 1, known=last.known | lost, newest=gap.after, gaps=(gap,)))
    shop.archive.save_status(replace(extent.status, problem="no member is ONLINE", max_lag_seconds=600))
    then = gap.after - timedelta(days=9)
    older = Archive(shop.bucket, replace(shop.archive.history, id="old", group="gone", created=then, parent="a/b/c"))
    older.append(Piece(number=0, known=GtidSet(), newest=then))
    older.save_history()

    new, old = run(shop, "binlogs status", "--json")["histories"]
    assert (new["state"], old["state"], old["parent"], old["recoverable"]) == ("interrupted", "ended", "a/b/c", [])
    (span,) = new["recoverable"]
    assert (span["end"], span["gap"]["gtids"], new["gaps"]) == (iso(gap.after), str(lost), [span["gap"]])
    assert run(shop, "backups list", "-o", "json")["backups"][0]["recoverable"] == span
    for command in ("binlogs status", "backups list"):
        text = run(shop, command)
        begin, end = re.search(r"(\S+) to (\S+) \(gap\)", text).groups()
        assert max(map(len, text.splitlines())) <= 80
        assert {shop.plan(until=datetime.fromisoformat(time)).backup.name for time in (begin, end)} == {backup}
    assert f"has a gap: {lost}" in run(shop, "binlogs list")
    shop.bucket.put(shop.archive.manifest_key(0), b"{")
    assert backup in run(shop, "backups list")
    assert shop.archive.manifest_key(0) in run(shop, "binlogs status", code=1)


@pytest.mark.variation
def test_bad_input_is_explained(shop):
    for arguments, code, message in (
        ("--around 2026-01-01T10:00", 2, "has no time zone"),
        ("--around 0001-01-01T00:00Z", 2, "Check the year"),
        ("--around 2020-01-01T10:00Z", 1, "The archive covers 20"),
        ("--window 5", 2, "30s, 10m"),
        ("--since 2020-01-02T10:00Z --until 2020-01-01T10:00Z", 2, "Swap the two values"),
        ("--table orders", 2, "SCHEMA.TABLE"),
        ("-c nobody", 1, shop.name),
    ):
        assert message in run(shop, "binlogs list", *arguments.split(), code=code)


@pytest.mark.variation
@pytest.mark.parametrize("long_search", [0, 1000])
def test_commits_after_a_future_one_are_listed(shop, monkeypatch, long_search):
    monkeypatch.setattr("tiphys.binlogs.reading._LONG_SEARCH_PIECES", long_search)
    shop.catch_up()
    for number in (1, 2):
        shop.commit(f"SET original_commit_timestamp = {4 * 10**15 + number}", f"INSERT shop.orders SET id = {number}")
        shop.catch_up()
    later = shop.commit("DELETE FROM shop.orders")
    shop.catch_up()
    assert list(listed(shop)) == [str(later)]
    assert "out of order" in " ".join(run(shop, "binlogs list").split())
    assert "a commit is dated 2096" in run(shop, "binlogs status")
