"""The values that `tiphys binlogs show` decodes equal those that the server returns.

``TIPHYS_EXAMPLES=2000 pytest -m soak tests/servers/tiphys/binlogs/test_binlogs_values.py`` tests more tables.
"""

import json
import os
import struct
from dataclasses import replace
from decimal import Decimal

import mysql.connector
import pytest
from hypothesis import HealthCheck, Phase, given, settings

from steps.clients.mysql.connection import query, session
from tests.help.backups.binlogs import sql
from tests.help.mysql.group import ROOT
from tests.help.mysql.random_table_setup import LAX
from tests.help.mysql.random_tables import JSON, SHAPES, Column, Table, quoted, table
from tests.help.tiphys.binlogs_cli import bucket as bucket  # Imported as a pytest fixture.
from tests.help.tiphys.binlogs_cli import shop as shop  # Imported as a pytest fixture.
from tiphys.binlogs.charsets import decode_text
from tiphys.binlogs.filters import ChangeFilter
from tiphys.binlogs.reading import ArchiveReader
from tiphys.binlogs.row_search import RowSearch
from tiphys.clients.user import UserClient, address

pytestmark = pytest.mark.variation

EXAMPLES = int(os.environ.get("TIPHYS_EXAMPLES", "300"))
COLLATIONS = "SELECT character_set_name, collation_name, id FROM information_schema.collations WHERE id <> 63"
SCALARS = ("-1.50", "CAST('-01:02:03.4' AS TIME(1))", "DATE'2026-01-02'", "TIMESTAMP'2026-01-02 03:04:05.6'", "x'00ff'")
DOCUMENTS = [
    f"JSON_ARRAY({', '.join(SCALARS)})",
    "JSON_OBJECT('a', REPEAT('x', 70000), 'b', 70000, 'c', -1, 'd', TRUE)",
]


def float32(text):
    return struct.pack("<f", float(text))


def comparison(column):
    """Return an SQL expression that selects a column, and a function that checks a decoded value of that column.

    The function takes the decoded value, the text that the server returned, and the stored bytes.
    """
    name, kind = quoted(column.name), column.kind.sql.split("(")[0].split()[0]
    if kind in ("GEOMETRY", *SHAPES):
        return f"HEX({name})", None
    if kind == "VECTOR":
        return f"HEX({name})", lambda ours, text, _: b"".join(map(float32, json.loads(ours))) == bytes.fromhex(text)
    if kind in ("FLOAT", "DOUBLE"):
        exact = float if kind == "DOUBLE" or "(53)" in column.kind.sql else float32
        return f"CAST({name} AS DOUBLE)", lambda ours, text, _: exact(ours) == exact(text)
    if kind == "BIT":
        return f"BIN({name})", lambda ours, text, _: int(ours[2:-1], 2) == int(text, 2)
    if "INT" in kind or kind in ("YEAR", "DECIMAL"):
        return name, lambda ours, text, _: Decimal(ours) == Decimal(text)
    if kind == "JSON":
        return name, lambda ours, text, _: json.loads(ours, parse_float=float) == json.loads(text, parse_float=float)
    if "BINARY" in kind or "BLOB" in kind:
        return f"HEX({name})", lambda ours, text, _: ours == (f"0x{text}" if text else "x''")
    if kind == "TIMESTAMP":
        return name, lambda ours, text, _: ours == text + "+00:00" * (not text.startswith("0000"))
    return name, lambda ours, text, stored: ours == text or ours.endswith(f" 0x{stored}")


def as_text(expression):
    """Convert an SQL expression to text. A DOUBLE is left as is, because CONVERT would cut it to 22 characters."""
    return expression if expression.endswith("AS DOUBLE)") else f"CONVERT({expression} USING utf8mb4)"


def assert_same_row(connection, each, ours, theirs):
    assert list(ours) == [column.name for column in each.columns]
    for column, text, stored in zip(each.columns, theirs[::2], theirs[1::2], strict=True):
        value, check = ours[column.name], comparison(column)[1]
        if value is None or text is None:
            assert value is text
        elif check:
            assert check(value, text, stored), (column.sql, value, text, stored)
        else:
            srid, _, wkt = value.removeprefix("SRID=").rpartition(";")
            geometry = "SELECT HEX(ST_GeomFromText(%s, %s, 'axis-order=long-lat'))"
            assert query(connection, geometry, [wkt, int(srid or 0)]) == [(text,)]


@pytest.mark.parametrize("examples", [15, pytest.param(EXAMPLES, marks=pytest.mark.soak)])
def test_random_rows_are_decoded_as_the_server_returns_them(shop, examples):
    tables = [Table("t", [Column("j", JSON, "", True)], [], "", [[document] for document in DOCUMENTS])]
    with_empty_member = replace(JSON, sql="SET('', 'a', 'b')")
    tables.append(Table("s", [Column("s", with_empty_member, "", True)], [], "", [["7"], ["1"], ["6"]]))

    @settings(max_examples=examples, deadline=None, suppress_health_check=list(HealthCheck), phases=[Phase.generate])
    @given(table(tuple(row[:2] for row in sql(shop.primary, COLLATIONS))))
    def collect(each):
        tables.append(each)

    collect()
    cases, checked = [], 0
    with session(shop.primary.address, 3306, ROOT, read_timeout=200) as connection:
        for statement in (LAX, "SET time_zone = '+00:00', sql_generate_invisible_primary_key = ON", "USE shop"):
            query(connection, statement)
        for number, each in enumerate(filter(lambda each: each.rows, tables)):
            query(connection, f"SET GLOBAL binlog_row_metadata = {'FULL' if number % 2 else 'MINIMAL'}")
            query(connection, f"SET binlog_transaction_compression = {number % 3 == 0}")
            parts = (f"{as_text(comparison(c)[0])}, HEX({quoted(c.name)})" for c in each.columns)
            select = f"SELECT {', '.join(parts)} FROM {quoted(each.name)}"
            try:
                query(connection, each.create)
                query(connection, each.insert)
                # Delete one row at a time, so that each logged transaction can be matched to its row.
                for _ in each.rows[:3]:
                    rows, before = query(connection, select), shop.executed()
                    query(connection, f"DELETE FROM {quoted(each.name)} LIMIT 1")
                    for row in query(connection, select):
                        rows.remove(row)
                    cases += [(each, next(iter(shop.executed() - before)), row) for row in rows]
            except mysql.connector.Error:
                pass  # Skip random tables that the server rejects, such as VECTOR tables on MySQL 8.4.
            finally:
                query(connection, "SET GLOBAL binlog_row_metadata = DEFAULT")
            query(connection, f"DROP TABLE IF EXISTS {quoted(tables[0].name)}")
            if cases and cases[-1][0] is each:
                query(connection, f"DROP TABLE IF EXISTS {quoted(each.name)}")
        shop.catch_up()
        reader = ArchiveReader(UserClient(address(None, None)), shop.bucket, shop.name)
        for each, gtid, theirs in cases:
            reader.transaction(gtid, rows := RowSearch(ChangeFilter(), limit=1, columns=()))
            assert rows.rows[0].layout.source, (each.create, rows.rows[0].layout.problem)
            ours = {name: value for name, value in rows.rows[0].before.items() if name != "my_row_id"}
            assert_same_row(connection, each, ours, theirs)
            checked += len(ours)
    assert checked > examples


@pytest.mark.soak
def test_every_character_of_one_or_two_bytes_is_converted_as_by_the_server_or_not_at_all(server):
    numbers = "WITH RECURSIVE b (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM b WHERE n < 255)"
    wrong = {}
    for charset, collation, size in sql(
        server,
        "SELECT s.character_set_name, id, maxlen FROM information_schema.character_sets s"
        " JOIN information_schema.collations ON collation_name = default_collate_name WHERE id <> 63",
    ):
        strings = "SELECT CHAR(n) AS s FROM b" + " UNION ALL SELECT CHAR(x.n, y.n) FROM b x, b y WHERE x.n > 127" * (
            size > 1
        )
        converted = f"HEX(CONVERT(CONVERT(s USING {charset}) USING utf8mb4))"
        for stored, theirs in sql(server, f"{numbers} SELECT HEX(s), {converted} FROM ({strings}) t"):
            ours = decode_text(bytes.fromhex(stored), collation)
            text = theirs and bytes.fromhex(theirs).decode(errors="replace")
            # The server returns "?" for bytes that it cannot convert to Unicode.
            if ours is not None and text and "?" not in text and ours != text:
                wrong.setdefault(charset, set()).update(set(ours) - set(text))
    assert not wrong, ascii({charset: "".join(sorted(chars))[:150] for charset, chars in wrong.items()})
