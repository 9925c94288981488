"""The seed, the fixed regression cases and the cleanup for tests with random schemas."""

import os
import random
from typing import Any

from steps.clients.mysql.connection import query
from tests.help.mysql.server_state import SYSTEM_SCHEMAS, SYSTEM_USERS, quote

SEED = int(os.environ.get("TIPHYS_SEED") or random.randrange(10**9))
TARGET_SETTINGS = (
    "sql_safe_updates = ON",
    "max_execution_time = 1",
    "sql_select_limit = 1",
    "max_join_size = 1",
    "time_zone = '-03:00'",
    "sql_mode = 'ANSI,TRADITIONAL,NO_BACKSLASH_ESCAPES'",
    "autocommit = OFF",
    "sql_require_primary_key = ON",
    "sql_generate_invisible_primary_key = ON",
    "explicit_defaults_for_timestamp = OFF",
    "sql_quote_show_create = OFF",
    "lc_messages = 'de_DE'",
)


def clear(admin: Any) -> None:
    query(admin, "SET foreign_key_checks = OFF")
    schemas = f"SELECT schema_name FROM information_schema.schemata WHERE schema_name NOT IN ({SYSTEM_SCHEMAS})"
    for (schema,) in [*query(admin, schemas), ("tiphys",)]:
        query(admin, f"DROP SCHEMA IF EXISTS {quote(schema)}")
    for user, host in query(admin, f"SELECT user, host FROM mysql.user WHERE user NOT REGEXP {SYSTEM_USERS}"):
        query(admin, f"DROP USER {quote(user)}@{quote(host)}")
    for (space,) in query(admin, "SELECT name FROM information_schema.innodb_tablespaces WHERE name LIKE 'space %'"):
        query(admin, f"DROP TABLESPACE {quote(space)}")
    query(admin, "RESET PERSIST")
    for setting in (*TARGET_SETTINGS, "partial_revokes", "log_bin_trust_function_creators"):
        query(admin, f"SET GLOBAL {setting.split()[0]} = DEFAULT")


REGRESSIONS = (
    "CREATE SCHEMA my_shop COLLATE latin1_swedish_ci",
    "USE my_shop",
    "SET sql_mode = ''",
    # These expressions either raise warnings or give results that depend on `ALLOW_INVALID_DATES`.
    "CREATE TABLE t (id INT PRIMARY KEY, v CHAR(10), y INT AS (YEAR(v)) STORED, ip BIGINT AS (INET_ATON(v)))",
    "INSERT INTO t (id, v) VALUES (1, '2026-02-31')",
    "CREATE TABLE checked (v CHAR(1) PRIMARY KEY, CHECK (CAST(v AS DECIMAL) >= 0))",
    "INSERT INTO checked VALUES ('x')",
    "CREATE TABLE keyed (id INT PRIMARY KEY, at TIMESTAMP NOT NULL, dropped INT, KEY (id, (LN(id))))",
    "INSERT INTO keyed VALUES (0, '2026-03-02', 1)",
    "SET sql_mode = 'ALLOW_INVALID_DATES,NO_BACKSLASH_ESCAPES'",
    "CREATE TABLE invalid (day DATE PRIMARY KEY, y INT AS (YEAR(day)) STORED)",
    "INSERT INTO invalid (day) VALUES ('2026-02-31')",
    "CREATE PROCEDURE p(v TEXT) COMMENT 'a\\b\nc' BEGIN -- ;;\n DO 1; END",
    "CREATE FUNCTION undeclared() RETURNS INT RETURN 1",
    "CREATE FUNCTION writes() RETURNS INT MODIFIES SQL DATA BEGIN DELETE FROM t; RETURN ROW_COUNT(); END",
    "CREATE TRIGGER commented BEFORE INSERT ON t FOR EACH ROW SET @a = 1 -- last",
    "CREATE EVENT commented ON SCHEDULE AT '2037-01-01' DO SET @a = 1 # last",
    "ALTER SCHEMA my_shop COLLATE utf8mb4_bin",
    "SET sql_mode = DEFAULT",
    "CREATE TABLE texts (id INT PRIMARY KEY, a TEXT DEFAULT (CONCAT('ü漢', 'it''s')) CHECK (a <> 'ü'),"
    " b TEXT AS (CONCAT('ü漢😀', id)) STORED)",
    "INSERT INTO texts (id) VALUES (1)",
    "CREATE VIEW below AS SELECT id, CONCAT(id, 'x') AS label FROM texts",
    "CREATE VIEW above AS SELECT id FROM below WITH CHECK OPTION",
    "SET collation_connection = latin1_swedish_ci",
    "CREATE TABLE latin (id INT PRIMARY KEY, b TEXT AS (CONCAT('ü''s', id)) STORED)",
    "INSERT INTO latin (id) VALUES (1)",
    "CREATE USER app",
    "GRANT INSERT ON my_shop.* TO app",
    "GRANT DELETE, SELECT (id, dropped) ON keyed TO app WITH GRANT OPTION",
    "ALTER TABLE keyed DROP dropped",
)
