"""Checksums on a real server distinguish rows that a weaker checksum would treat as equal."""

import pytest

from steps.backups.comparison.checksums import UnhashableRow, checksum_snapshot, read_checksum
from steps.backups.comparison.inventory import ObjectName, read_inventory, read_versions
from steps.backups.dump_format.key_ranges import KeyRange
from steps.backups.dump_format.server_schema import Selection
from steps.backups.dumping.snapshot import take_snapshot
from steps.clients.mysql.connection import query, session
from steps.core.rate_limit import RateLimiter
from tests.help.mysql.features import require_feature
from tests.help.mysql.group import MEMBER, ROOT

TABLE = ObjectName("table", "sums", "t")
CASES = {
    "swapped between rows": ("id INT, a INT", "(1, 5), (2, 6)", "(1, 6), (2, 5)"),
    "swapped between columns": ("a INT, b INT", "(1, 2)", "(2, 1)"),
    "shifted between numbers": ("a INT, b INT", "(1, 23)", "(12, 3)"),
    "shifted between texts": ("a VARCHAR(9), b VARCHAR(9)", "('a,', 'b')", "('a', ',b')"),
    "shifted NULL": ("a INT, b INT", "(NULL, 1)", "(1, NULL)"),
    "duplicated rows": ("a INT", "(1), (1), (3)", "(2), (2), (3)"),
    "NULL or empty": ("a VARCHAR(9)", "(NULL)", "('')"),
    "NULL or its marker": ("a VARCHAR(9)", "(NULL)", "('N')"),
    "NULL or an empty BLOB": ("a BLOB", "(NULL)", "('')"),
    "NULL or the zero date": ("a DATE", "(NULL)", "('0000-00-00')"),
    "case and accents": ("a VARCHAR(9) COLLATE utf8mb4_0900_ai_ci", "('e')", "('É')"),
    "trailing spaces": ("a VARCHAR(9) COLLATE utf8mb4_general_ci", "('a')", "('a ')"),
    "bytes without Unicode": ("a TEXT CHARSET sjis, b CHAR(1) CHARSET utf16", "(X'5C', 'ü')", "(X'815F', 'ü')"),
    "seventh digit of a FLOAT": ("a FLOAT", "(1.0000001)", "(1.0000002)"),
    "last bit of a DOUBLE": ("a DOUBLE", "(0.1e0 + 0.2e0)", "(0.3e0)"),
    "microseconds": ("a TIMESTAMP(6)", "('2026-01-01 00:00:00.000001')", "('2026-01-01 00:00:00.000002')"),
    "JSON null": ("a JSON", "(NULL)", "('null')"),
    "JSON number types": ("a JSON", "('[1]')", "('[1.0]')"),
    "ENUM error value": ("a ENUM('', 'b')", "('')", "('unknown')"),
    "SET with an empty label": ("a SET('', 'b')", "(2)", "(3)"),
    "highest BIT": ("a BIT(64)", "(0x8000000000000000)", "(0x8000000000000001)"),
    "SRID": ("a POINT", "(ST_SRID(POINT(1, 1), 0))", "(ST_SRID(POINT(1, 1), 3857))"),
    "VECTOR": ("a VECTOR(2)", "(TO_VECTOR('[1,2]'))", "(TO_VECTOR('[2,1]'))"),
}


@pytest.fixture(scope="module")
def opened(server):
    with session(MEMBER, 3306, ROOT) as connection:
        # Turn off binary logging, because Group Replication rejects logged writes to tables without a primary key.
        for statement in ("SET sql_log_bin = 0", "CREATE SCHEMA sums", "USE sums"):
            query(connection, statement)
        yield connection
        query(connection, "DROP SCHEMA sums")


@pytest.fixture
def connection(opened):
    yield opened
    query(opened, "DROP TABLE IF EXISTS t, other")


def create(connection, columns, options=""):
    query(connection, f"CREATE TABLE t ({columns}) {options}")
    return read_inventory(connection, Selection(include=("sums",), exclude_users=("*",))).rows_of(TABLE)


def checksum_of(connection, table, rows, reader=None):
    query(connection, "DELETE FROM t")
    query(connection, f"INSERT INTO t VALUES {rows}")
    return read_checksum(reader or connection, table, KeyRange())


@pytest.mark.parametrize(("columns", "rows", "similar"), CASES.values(), ids=CASES)
def test_similar_rows_have_different_checksums(connection, columns, rows, similar):
    if "VECTOR" in columns:
        require_feature("VECTOR")
    table = create(connection, columns)
    first, other, again = (checksum_of(connection, table, each).total for each in (rows, similar, rows))
    assert first == again != other


@pytest.fixture
def small_packets(connection):
    query(connection, "SET GLOBAL max_allowed_packet = 16384")
    try:
        with session(MEMBER, 3306, ROOT) as reader:
            yield reader
    finally:
        query(connection, "SET GLOBAL max_allowed_packet = DEFAULT")


@pytest.mark.parametrize("kind", ["LONGBLOB", "LONGTEXT"])
def test_checksum_covers_end_of_value_above_max_allowed_packet(connection, small_packets, kind):
    table = create(connection, f"a {kind}")
    rows = [f"(CONCAT(REPEAT('x', 100000), '{end}'))" for end in "ab"]
    first, other = (checksum_of(connection, table, each, small_packets) for each in rows)
    assert first.total != other.total and first.size > 100_000


def test_json_above_max_allowed_packet_is_an_error(connection, small_packets):
    table = create(connection, "a JSON")
    with pytest.raises(UnhashableRow, match="max_allowed_packet"):
        checksum_of(connection, table, "(JSON_ARRAY(REPEAT('x', 100000)))", small_packets)


@pytest.mark.parametrize(
    ("columns", "row"),
    [
        ("a INT, b INT, PRIMARY KEY (a DESC, b DESC)", "n % 3, n"),
        ("a VARCHAR(9), b DECIMAL(9, 2), PRIMARY KEY (a, b)", "ELT(n % 4 + 1, 'a', 'A', 'ü', ''), n / 4"),
        ("a VARCHAR(9), b DOUBLE, PRIMARY KEY (a, b)", "CONCAT(IF(n % 3, 'a', 'A'), n DIV 100), n"),
    ],
)
def test_key_ranges_cover_each_row_once(connection, columns, row):
    table = create(connection, columns)
    numbers = "WITH RECURSIVE r AS (SELECT 1 n UNION ALL SELECT n + 1 FROM r WHERE n < 300)"
    query(connection, f"INSERT INTO t {numbers} SELECT {row} FROM r")
    limiter = RateLimiter(800)
    limiter.acquire = lambda amount: None
    with take_snapshot(MEMBER, 3306, ROOT, 2, what="the server") as snapshot:
        (found,) = checksum_snapshot(snapshot.readers, [table], limiter, 300)
    assert len(found.ranges) > 2 and found.rows == 300
    assert sum(each.total for each in found.ranges) == read_checksum(connection, table, KeyRange()).total


@pytest.mark.parametrize(
    ("options", "ddl"),
    [
        ("", "ALTER TABLE t DROP b, ADD b INT, ALGORITHM=INSTANT"),
        ("", "ALTER TABLE t RENAME COLUMN a TO b, RENAME COLUMN b TO a"),
        ("", "RENAME TABLE t TO swap, other TO t, swap TO other"),
        ("PARTITION BY HASH (id) PARTITIONS 2", "ALTER TABLE t TRUNCATE PARTITION p1"),
        ("PARTITION BY HASH (id) PARTITIONS 2", "ALTER TABLE t EXCHANGE PARTITION p1 WITH TABLE other"),
    ],
)
def test_ddl_changes_the_version_of_a_table_and_writes_do_not(connection, options, ddl):
    query(connection, "CREATE TABLE other (id INT PRIMARY KEY, a INT, b INT)")
    create(connection, "id INT PRIMARY KEY, a INT, b INT", options)
    before = read_versions(connection, [TABLE])
    query(connection, "INSERT INTO t VALUES (1, 2, 3)")
    assert read_versions(connection, [TABLE]) == before
    query(connection, ddl)
    assert read_versions(connection, [TABLE]) != before
