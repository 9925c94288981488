"""Test cases for `undo-transaction`. Each case has SQL that sets up tables and SQL that makes a mistake."""

ITEMS = (
    "CREATE TABLE t (id INT PRIMARY KEY, u INT UNIQUE, v VARCHAR(20))",
    "INSERT INTO t VALUES (1, 1, 'one'), (2, 2, 'two'), (3, 3, 'three'), (4, 4, 'four')",
)


def family(action=""):
    return (
        "CREATE TABLE p (id INT PRIMARY KEY, v INT)",
        f"CREATE TABLE c (id INT PRIMARY KEY, p INT, FOREIGN KEY (p) REFERENCES p (id) {action})",
        "INSERT INTO p VALUES (1, 0), (2, 0), (3, 0)",
        "INSERT INTO c VALUES (1, 1), (2, 1), (3, 2)",
    )


def typed(kind, *values):
    rows = ", ".join(f"({number}, {value})" for number, value in enumerate(values))
    setup = [f"CREATE TABLE t (id INT PRIMARY KEY, v {kind})", f"INSERT INTO t VALUES {rows}"]
    return setup, ["SET time_zone = '+05:30'", "DELETE FROM t WHERE id = 0", "UPDATE t SET v = NULL"]


DOCUMENTS = [
    "CREATE TABLE t (id INT PRIMARY KEY, a JSON, n INT, b JSON)",
    """INSERT INTO t VALUES (1, '{"k": "aaaaaaaaaaaaaaaaaaaa", "l": [1]}', 0, '{"k": "bbbbbbbbbbbbbbb", "m": 1}')""",
]
TREE = [
    "CREATE TABLE t (id INT PRIMARY KEY, up INT, FOREIGN KEY (up) REFERENCES t (id))",
    "INSERT INTO t VALUES (9, NULL), (8, 9), (7, 8), (6, 6), (1, NULL), (2, 1)",
    "UPDATE t SET up = 2 WHERE id = 1",
]
CASES = {
    "json": typed("JSON", """'{"a": null, "b": [], "ü": "漢"}'""", "JSON_ARRAY(1.50, CAST('2020-01-02' AS DATE))"),
    "partial-json": (
        DOCUMENTS,
        [
            "SET binlog_row_value_options = PARTIAL_JSON",
            "UPDATE t SET a = JSON_SET(a, '$.k', 'x'), b = JSON_REMOVE(b, '$.m')",
            "UPDATE t SET b = JSON_REPLACE(b, '$.k', 'y'), n = 1",
        ],
    ),
    "decimal": typed("DECIMAL(65, 30)", f"{'9' * 35}.{'9' * 30}", "-0.000000000000000000000000000001"),
    "double": typed("DOUBLE", "0.1e0 + 0.2e0", "4.9e-324"),
    "bit": typed("BIT(64)", "0xFFFFFFFFFFFFFFFF", "1"),
    "set": typed("SET('a', 'b''c', '')", "7", "2"),
    "unsigned": typed("BIGINT UNSIGNED", "18446744073709551615", "9223372036854775808"),
    "geometry": typed("GEOMETRY", "ST_GeomFromText('POINT(1 2)', 4326)", "POINT(3, 4)"),
    "timestamp": typed("TIMESTAMP(6) NULL", "'2026-03-29 02:30:00.000001'", "'2038-01-18 03:14:07.999999'"),
    "latin1": typed("VARCHAR(9) CHARSET latin1", "X'81E4FF'", "X'00205C20'"),
    "large-blob": typed("LONGBLOB", "REPEAT(X'00FF27', 2000000)", "REPEAT('b', 3000000)"),
    "wide-row": (
        [
            "CREATE TABLE t (id INT PRIMARY KEY, v VARCHAR(16381))",
            "INSERT INTO t VALUES (1, 'a '), (2, REPEAT('é', 9000))",
        ],
        ["DELETE FROM t WHERE id = 1", "UPDATE t SET v = 'b'"],
    ),
    "generated-and-invisible": (
        [
            "CREATE TABLE t (id INT PRIMARY KEY, a INT DEFAULT (id + 1), h INT INVISIBLE, s INT AS (a * 2) STORED,"
            " v TEXT AS (CONCAT(a, 'x')), w INT AS (a + 1),"
            " at TIMESTAMP(6) DEFAULT NOW(6) ON UPDATE NOW(6), UNIQUE (w))",
            "INSERT INTO t (id, a, h) VALUES (1, 10, 1), (2, 20, 2), (3, 30, 3)",
        ],
        ["DELETE FROM t WHERE id = 1", "UPDATE t SET a = a - 10, h = 0 ORDER BY id"],
    ),
    "generated-invisible-key": (
        ["SET sql_generate_invisible_primary_key = ON", "CREATE TABLE t (a INT)", "INSERT INTO t VALUES (1), (1), (1)"],
        ["DELETE FROM t LIMIT 1", "UPDATE t SET a = 2 LIMIT 1", "INSERT INTO t VALUES (1)"],
    ),
    "set-key-with-an-empty-member": (
        ["CREATE TABLE t (k SET('a', '', 'b') PRIMARY KEY, v INT)", "INSERT INTO t VALUES (6, 1), (4, 2), (2, 3)"],
        ["UPDATE t SET v = 0"],
    ),
    "unique-key-only": (
        ["CREATE TABLE t (v INT, a INT NOT NULL UNIQUE)", "INSERT INTO t VALUES (1, 1), (1, 2)"],
        ["DELETE FROM t LIMIT 1", "UPDATE t SET a = 5"],
    ),
    "functional-and-multi-valued-indexes": (
        [
            "CREATE TABLE t (id INT PRIMARY KEY, n VARCHAR(9), j JSON, UNIQUE ((CONCAT(LOWER(n), 'x''y'))),"
            " KEY ((CAST(j->'$.z' AS UNSIGNED ARRAY))))",
            """INSERT INTO t VALUES (1, 'A', '{"z": [1, 2]}'), (2, 'B', '{"z": [3]}'), (3, 'C', '{"z": []}')""",
        ],
        ["DELETE FROM t WHERE id = 1", """UPDATE t SET n = 'a', j = '{"z": [7]}' WHERE id = 2"""],
    ),
    "partitions": (
        [
            "CREATE TABLE t (id INT PRIMARY KEY, v INT) PARTITION BY HASH (id) PARTITIONS 3",
            "INSERT INTO t VALUES (1, 1), (2, 2)",
        ],
        ["UPDATE t SET id = id + 10", "DELETE FROM t LIMIT 1"],
    ),
    "triggers": (
        [
            *ITEMS,
            "CREATE TABLE log (id INT AUTO_INCREMENT PRIMARY KEY)",
            "CREATE TRIGGER d AFTER DELETE ON t FOR EACH ROW INSERT INTO log VALUES ()",
            "CREATE TRIGGER i AFTER INSERT ON t FOR EACH ROW INSERT INTO log VALUES ()",
        ],
        ["DELETE FROM t"],
    ),
    "compressed": (ITEMS, ["SET binlog_transaction_compression = ON", "UPDATE t SET v = REPEAT('x', 20)"]),
    "xa": (ITEMS, ["XA START 'a b'", "DELETE FROM t", "XA END 'a b'", "XA PREPARE 'a b'", "XA COMMIT 'a b'"]),
    "xa-one-phase": (ITEMS, ["XA START 'a'", "DELETE FROM t", "XA END 'a'", "XA COMMIT 'a' ONE PHASE"]),
    "savepoint": (ITEMS, ["BEGIN", "DELETE FROM t LIMIT 1", "SAVEPOINT s", "DELETE FROM t", "ROLLBACK TO s", "COMMIT"]),
    "shifted-keys": (ITEMS, ["UPDATE t SET id = id + 1, u = u + 1 ORDER BY id DESC"]),
    "replace": (ITEMS, ["REPLACE INTO t VALUES (1, 2, 'x')"]),
    "swapped-values": (ITEMS, ["UPDATE t SET u = -u WHERE id < 3", "UPDATE t SET u = 3 + u WHERE id < 3"]),
    "collation": (
        ["CREATE TABLE t (k VARCHAR(9) PRIMARY KEY, v INT)", "INSERT INTO t VALUES ('a', 1), ('e', 2)"],
        ["UPDATE t SET k = 'A' WHERE v = 1", "DELETE FROM t WHERE v = 2", "INSERT INTO t VALUES ('É', 3)"],
    ),
    "odd-names": (
        [
            "CREATE TABLE `a``.%s ü'` (`i d%s` INT PRIMARY KEY, `x``'` INT UNIQUE)",
            "INSERT INTO `a``.%s ü'` VALUES (1, 1), (2, 2)",
        ],
        ["DELETE FROM `a``.%s ü'` LIMIT 1", "UPDATE `a``.%s ü'` SET `x``'` = 1"],
    ),
    "self-references-and-cycles": (TREE, ["SET foreign_key_checks = 0", "DELETE FROM t"]),
    "parent-replaced": (
        family(),
        ["SET foreign_key_checks = 0", "UPDATE p SET id = id + 10", "INSERT INTO p VALUES (1, 9), (2, 9)"],
    ),
    "reference-in-another-case": (
        [
            "CREATE TABLE p (k VARCHAR(9) PRIMARY KEY)",
            "CREATE TABLE c (id INT PRIMARY KEY, k VARCHAR(20), FOREIGN KEY (k) REFERENCES p (k))",
            *("INSERT INTO p VALUES ('a')", "INSERT INTO c VALUES (1, 'A')"),
        ],
        ["DELETE FROM c", "DELETE FROM p"],
    ),
}
