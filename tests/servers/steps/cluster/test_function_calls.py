"""Tests of the search for calls that a server cannot resolve. The server decides, by running each program."""

import mysql.connector
import pytest

from steps.clients.mysql.connection import query
from steps.cluster.state.function_calls import missing_call_warnings, missing_calls, read_programs

BODIES = [
    "DO gone(1)",
    "DO 1 + `gone` (1)",
    "DO mysql.gone()",
    "CALL gone",
    "IF (gone()) THEN DO 1; END IF",
    "INSERT INTO t (id, name) VALUES (gone(), 'a')",
    "UPDATE t SET id = 2 WHERE id IN (1, gone())",
    "DO here(), calls.HERE(), SHA2('gone()', 0) /* gone() */",
    "DO IF(1, NOW(), CURRENT_DATE()), CAST(1 AS DECIMAL(4, 1)), CONVERT('a', CHAR(3)), LEFT('a', 1), DATABASE()",
    "DO DATE_ADD(NOW(), INTERVAL (1) DAY), TRIM(BOTH 'a' FROM 'b'), ROW(1, 2) = ROW(1, 2), EXISTS (SELECT 1)",
    "DO (WITH a (n) AS (SELECT 1), b (n) AS (SELECT 1) SELECT COUNT(*) + ROW_NUMBER() OVER () FROM a, b)",
    "DO (SELECT n FROM t, JSON_TABLE('[]', '$[*]' COLUMNS (m CHAR(2) PATH '$', n DECIMAL(2) PATH '$')) j)",
    "INSERT INTO t (id) VALUES (1) ON DUPLICATE KEY UPDATE id = VALUES(id)",
    "CREATE TEMPORARY TABLE u (a CHAR(9), b CHAR(9), KEY (a(3), b(3)))",
    "DECLARE a, b VARCHAR(3) DEFAULT (LOWER('A')); DO (SELECT 1 FROM t FORCE INDEX (PRIMARY) LIMIT 1)",
    "DO (SELECT COUNT(*) FROM t, LATERAL (SELECT 1) AS l (n) WHERE t.id = ANY (SELECT 1) AND NOT (n > ALL (SELECT 1)))",
]


@pytest.fixture
def connection(server):
    with server.connect() as opened:
        for statement in ("CREATE SCHEMA calls", "USE calls", "CREATE TABLE t (id INT KEY, name CHAR(9))"):
            query(opened, statement)
        query(opened, "CREATE FUNCTION here() RETURNS INT DETERMINISTIC RETURN 1")
        yield opened
        query(opened, "DROP SCHEMA calls")


def test_exactly_the_programs_that_fail_are_reported(connection):
    failing = set()
    for number, body in enumerate(BODIES):
        query(connection, f"CREATE PROCEDURE p{number}() BEGIN {body}; END")
        try:
            query(connection, f"CALL p{number}()")
        except mysql.connector.Error as error:
            assert error.errno == 1305, body
            failing.add(f"procedure calls.p{number}")
    missing = missing_calls(connection, read_programs(connection))
    assert len(failing) == 7 and {label for labels in missing.values() for label in labels} == failing
    assert (
        "lacks mysql.gone(), so these fail when they run: procedure calls.p2." in missing_call_warnings(connection)[-1]
    )
