"""Generates random, valid DDL for database objects that are hard to recreate from a dump.

Random column types and values are in `random_tables`.
"""

import random
from collections.abc import Iterator

from tests.help.mysql.features import if_feature
from tests.help.mysql.server_state import quote

NAMES = (
    "plain",
    "db.dot",
    "with space",
    "it's",
    "back`tick",
    "ü漢",
    "a;;b",
    "$x$",
    "*/",
    "-- a",
    "%s",
    "a\\b",
    "x), y",
)
TEXTS = ("", "it''s", "a;;b", "*/", "/* x", "-- x", "$$", "ü漢", "a\nDELIMITER ;\n", "TABLESPACE `x`", "\n) x", '"')
MODES = ("DEFAULT", "''", "'ANSI'", "'NO_BACKSLASH_ESCAPES'", "'TRADITIONAL'", "'PIPES_AS_CONCAT,IGNORE_SPACE'")
ZONES = ("+00:00", "+02:00", "-08:00", "+05:30", "+12:45")
COLLATIONS = ("utf8mb4_0900_ai_ci", "utf8mb4_unicode_ci", "utf8mb4_bin", "utf8mb3_general_ci", "latin1_swedish_ci")
COMMENTS = ("", "", "# don't\n", "-- it's ;;\n", "--\n", "/* ;; ' */", "/* a */ /* b */", "/*!99999 it's */", "# */\n")
VALUES = ("'12 cm'", "''", "'7'", "'0'", "'-1'", "NULL", "'2026-02-31'", "'2026-03-02'", "'1e99'", "'x'")
WARNING_EXPRESSIONS = (
    ("BIGINT", "CAST(v AS UNSIGNED)"),
    ("TINYINT", "v + 0"),
    ("CHAR(1)", "LOWER(v)"),
    ("DECIMAL(4,1)", "CAST(v AS DECIMAL(4,1))"),
    ("DATE", "CAST(v AS DATE)"),
    ("DATE", "STR_TO_DATE(v, '%Y-%m-%d')"),
    ("INT", "YEAR(v)"),
    ("DOUBLE", "LN(id - 2)"),
    ("INT", "10 DIV (id - 1)"),
    ("INT UNSIGNED", "INET_ATON(v)"),
    ("VARBINARY(20)", "UNHEX(v)"),
)
ZONED_EXPRESSIONS = ("DATE AS (DATE(at))", "INT AS (HOUR(at))", "DATETIME AS (at)", "CHAR(13) AS (LEFT(at, 13))")
PARTITIONS = (
    "",
    "PARTITION BY HASH (id) PARTITIONS 2",
    "PARTITION BY KEY () PARTITIONS 2",
    "PARTITION BY RANGE COLUMNS (id) (PARTITION a VALUES LESS THAN (2), PARTITION `b c` VALUES LESS THAN (MAXVALUE))",
    "PARTITION BY LIST (id) (PARTITION a VALUES IN (1, 2) TABLESPACE innodb_file_per_table COMMENT 'it''s')",
)


class RandomSchema:
    """Generates the statements that create one schema and its accounts. Run them in one session."""

    def __init__(self, chance: random.Random, number: int) -> None:
        self.chance, self.pick = chance, chance.choice
        self.number, self.count = number, 0
        self.schema = self.name()
        self.base = self.name()

    def name(self) -> str:
        self.count += 1
        return quote(f"{self.pick(NAMES)}{self.number}_{self.count}")

    def text(self) -> str:
        return f"'{self.pick(TEXTS)}'"

    def statements(self) -> Iterator[str]:
        yield f"CREATE SCHEMA {self.schema} COLLATE {self.pick(COLLATIONS)}"
        yield f"USE {self.schema}"
        yield f"CREATE TABLE {self.base} (id INT PRIMARY KEY, a INT, v VARCHAR(20)) {self.pick(PARTITIONS)}"
        yield f"INSERT INTO {self.base} VALUES (1, 1, 'x'), (2, 5, NULL)"
        kinds = [self.warning_expression, self.zoned_column, self.foreign_key, self.wide_table, self.keyless_table]
        kinds += [
            self.tablespace,
            self.histogram,
            *if_feature("libraries", self.library),
            self.views,
            self.new_collation,
            self.partitions_by_date,
        ]
        kinds += [self.warning_expression, self.account, self.account, *[self.program] * 6]
        kinds += [self.renamed_table, *[self.literals] * 3]
        for kind in self.chance.sample(kinds, 14):
            yield f"SET sql_mode = '', time_zone = '{self.pick(ZONES)}', innodb_strict_mode = OFF"
            yield from kind()

    def warning_expression(self) -> Iterator[str]:
        table, (kind, expression) = self.name(), self.pick(WARNING_EXPRESSIONS)
        part = self.pick(
            [
                f"{self.name()} {kind} AS ({expression}) VIRTUAL",
                f"{self.name()} {kind} AS ({expression}) STORED COMMENT {self.text()}",
                f"KEY {self.name()} ({self.pick(['', 'id, '])}({expression}))",
                f"CHECK ({expression} IS NULL OR id > 0)",
            ]
        )
        yield f"CREATE TABLE {table} (id INT PRIMARY KEY, v VARCHAR(20), {part})"
        rows = ", ".join(f"({row}, {self.pick(VALUES)})" for row in range(1, 6))
        yield f"INSERT IGNORE INTO {table} (id, v) VALUES {rows}"

    def zoned_column(self) -> Iterator[str]:
        table, column = self.name(), f"{self.name()} {self.pick(ZONED_EXPRESSIONS)} STORED"
        null = self.pick(["NULL", "NOT NULL"])
        yield f"CREATE TABLE {table} (id INT PRIMARY KEY, at TIMESTAMP({self.pick('036')}) {null}, {column})"
        rows = ", ".join(f"({row}, '2026-03-02 {self.chance.randrange(24)}:20:00.25')" for row in range(1, 6))
        yield f"INSERT INTO {table} (id, at) VALUES (0, NULL), {rows}"

    def partitions_by_date(self) -> Iterator[str]:
        table, function = self.name(), self.pick(["TO_DAYS", "YEAR", "TO_SECONDS"])
        yield f"CREATE TABLE {table} (day DATE PRIMARY KEY) PARTITION BY HASH ({function}(day)) PARTITIONS 2"
        yield f"INSERT INTO {table} VALUES ('0000-00-00'), ('2026-00-01'), ('2026-03-02')"

    def foreign_key(self) -> Iterator[str]:
        parent, child = self.name(), self.name()
        yield "SET restrict_fk_on_non_standard_key = OFF"
        key = self.pick(["PRIMARY KEY (a, b)", "PRIMARY KEY (b), KEY (a)", "PRIMARY KEY (b), UNIQUE (a, b)"])
        yield f"CREATE TABLE {parent} (a INT, b INT, {key})"
        action = self.pick(["", "ON DELETE CASCADE", "ON UPDATE SET NULL", "ON DELETE RESTRICT"])
        yield f"CREATE TABLE {child} (id INT PRIMARY KEY, a INT, FOREIGN KEY (a) REFERENCES {parent} (a) {action})"
        yield f"INSERT INTO {parent} VALUES (1, 1), (1, 2)"
        yield f"INSERT INTO {child} VALUES (1, 1), (2, NULL)"

    def wide_table(self) -> Iterator[str]:
        table, kind = self.name(), self.pick(["VARCHAR(60)", "TEXT"])
        columns = ", ".join(f"c{number} {kind}" for number in range(self.chance.randint(40, 210)))
        row_format = self.pick(["DYNAMIC", "COMPACT", "REDUNDANT"])
        yield f"CREATE TABLE {table} (id INT PRIMARY KEY, {columns}) ROW_FORMAT={row_format}"
        yield f"INSERT INTO {table} (id, c7) VALUES (1, {self.text()})"

    def keyless_table(self) -> Iterator[str]:
        key = self.pick(["KEY (id)", "KEY (id, v)", "UNIQUE (id, v)"])
        yield f"CREATE TABLE {self.name()} (id INT AUTO_INCREMENT, v INT, {key}) COMMENT {self.text()}"

    def tablespace(self) -> Iterator[str]:
        table = self.name()
        space = self.pick(["innodb_system", "innodb_file_per_table", f"`space {self.number}`"])
        if not space.startswith("innodb"):
            yield f"CREATE TABLESPACE {space}"
        storage = self.pick(["", "STORAGE DISK"])
        yield f"CREATE TABLE {table} (id INT PRIMARY KEY) TABLESPACE {space} {storage} COMMENT {self.text()}"
        yield f"INSERT INTO {table} VALUES (1)"

    def histogram(self) -> Iterator[str]:
        options = f"WITH {self.chance.randint(1, 1024)} BUCKETS {self.pick(['', 'AUTO UPDATE'])}"
        yield f"ANALYZE TABLE {self.base} UPDATE HISTOGRAM ON {self.pick(['a', 'v', 'a, v'])} {options}"

    def library(self) -> Iterator[str]:
        code = self.pick(["1", "'a;;'", '"$$"', "`\\\\`", "1 // it's\n"])
        yield f"SET sql_mode = {self.pick(MODES)}"
        yield (
            f"CREATE LIBRARY {self.name()} COMMENT {self.text()} LANGUAGE JAVASCRIPT"
            f" AS $js$ export function f() {{ return {code} }} $js$"
        )

    def views(self) -> Iterator[str]:
        below = self.base
        yield "SET sql_mode = DEFAULT"
        for _ in range(self.chance.randint(1, 3)):
            view, options = self.name(), self.pick(["", "ALGORITHM=MERGE", "SQL SECURITY INVOKER"])
            column = self.pick([self.text(), "CONCAT(id, 'x')", "v->>'$.a'", "CONVERT(v USING binary)"])
            select = f"SELECT id, v, {column} AS {self.name()} FROM {below}"
            yield f"CREATE {options} VIEW {view} AS {select} {self.pick(['', 'WITH CHECK OPTION'])}"
            below = view

    def literals(self) -> Iterator[str]:
        table, text = self.name(), self.text()
        column = self.pick(
            [
                f"VARCHAR(50) DEFAULT {text}",
                f"VARCHAR(50) DEFAULT (CONCAT({text}, 'x'))",
                f"VARCHAR(50) AS (CONCAT({text}, id)) STORED",
                f"VARCHAR(50) CHECK (v <> {text})",
                f"ENUM('x', {text}) DEFAULT {text}",
                "BINARY(3) DEFAULT 0xFF0027",
            ]
        )
        yield f"CREATE TABLE {table} (id INT PRIMARY KEY, v {column}) CHARACTER SET utf8mb4"
        yield f"INSERT INTO {table} (id) VALUES (1)"

    def renamed_table(self) -> Iterator[str]:
        table, first, second = self.name(), self.name(), self.name()
        yield f"CREATE TABLE {table} (id INT PRIMARY KEY CHECK (id > 0))"
        when = f"BEFORE INSERT ON {table} FOR EACH ROW"
        yield f"CREATE TRIGGER {first} {when} SET @a = 1"
        yield f"CREATE TRIGGER {second} {when} {self.pick(['FOLLOWS', 'PRECEDES'])} {first} SET @a = 2"
        yield f"RENAME TABLE {table} TO {self.name()}"

    def new_collation(self) -> Iterator[str]:
        """Change the schema's collation, to test that existing stored programs keep the previous one."""
        yield f"ALTER SCHEMA {self.schema} COLLATE {self.pick(COLLATIONS)}"

    def program(self) -> Iterator[str]:
        name, comment = self.name(), f"COMMENT {self.text()}"
        when = f"{self.pick(['BEFORE', 'AFTER'])} {self.pick(['INSERT', 'DELETE'])}"
        head = self.pick(
            [
                f"PROCEDURE {name}(p VARCHAR(9) {self.pick(COMMENTS)}) {comment}",
                f"FUNCTION {name}(p TEXT) RETURNS TEXT {self.pick(['', 'DETERMINISTIC', 'MODIFIES SQL DATA'])}",
                f"TRIGGER {name} {when} ON {self.base} FOR EACH ROW",
                f"EVENT {name} ON SCHEDULE EVERY 1 DAY STARTS '2037-01-01' {self.pick(['', 'DISABLE'])} {comment} DO",
            ]
        )
        body = f"{'RETURN' if head.startswith('FUNCTION') else 'SET @a ='} {self.pick(COMMENTS)} {self.text()}"
        body = self.pick([body, f"BEGIN {self.pick(COMMENTS)} {body}; {self.pick(COMMENTS)} END"])
        end = self.pick([";", f" {self.pick(COMMENTS)}", f" {self.pick(COMMENTS)}"])
        yield f"SET sql_mode = {self.pick(MODES)}"
        yield f"CREATE {self.pick(['', 'DEFINER = gone@localhost'])} {head} {body}{end}"

    def account(self) -> Iterator[str]:
        user, role, table, routine = f"{self.name()}@'{self.pick(['%', '10.%'])}'", *(self.name() for _ in range(3))
        option = self.pick(["", "REQUIRE SSL", "ACCOUNT LOCK", "WITH MAX_USER_CONNECTIONS 3", f"COMMENT {self.text()}"])
        yield f"CREATE USER {user} IDENTIFIED BY {self.text()} {option}"
        grants = [
            [f"GRANT INSERT ON {self.schema}.* TO {user} {self.pick(['', 'WITH GRANT OPTION'])}"],
            [f"GRANT PROCESS, BACKUP_ADMIN ON *.* TO {user}"],
            [f"GRANT DELETE, UPDATE (a, v) ON {self.base} TO {user}"],
            [f"GRANT SELECT ON *.* TO {user}", f"REVOKE SELECT ON {self.schema}.* FROM {user}"],
            [f"CREATE PROCEDURE {routine}() DO 1", f"GRANT EXECUTE ON PROCEDURE {routine} TO {user}"],
            [
                f"CREATE ROLE {role}",
                f"GRANT SELECT ON {self.base} TO {role}",
                f"GRANT {role} TO {user} {self.pick(['', 'WITH ADMIN OPTION'])}",
                f"SET DEFAULT ROLE {role} TO {user}",
            ],
            ["CREATE TABLE dropped (id INT PRIMARY KEY)", f"GRANT SELECT ON dropped TO {user}", "DROP TABLE dropped"],
            [
                f"CREATE TABLE {table} (id INT PRIMARY KEY, `a, b)` INT, dropped INT)",
                f"GRANT DELETE, SELECT (id, dropped), UPDATE (`a, b)`) ON {table} TO {user}",
                f"ALTER TABLE {table} DROP dropped",
            ],
        ]
        for statements in self.chance.sample(grants, 3):
            yield from statements
