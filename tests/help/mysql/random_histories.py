"""Runs random statements on a server, and records each transaction that they commit.

Running the recorded statements on another server must have the same effect as replaying their row events, even if some
transactions are skipped. The statements therefore select rows by key, list all columns, and never copy values between
rows. The manual lists the kinds of statement for which SQL and row events can give different results.
"""

from dataclasses import dataclass

import mysql.connector

from steps.clients.mysql.connection import query
from steps.clients.mysql.gtid import GtidSet
from steps.clients.mysql.held_gtids import executed

SCHEMAS = ("app", "staging")
NAMES = ("orders", "users", "items", "web_log", "user_history", "_users_new", "tmp_load")
EXCLUDES = ("staging", "staging.*", "*_log", "*_history", "*._*_new", "app.tmp_*", "app.items")
USERS = ("ann", "bob", "eve")
TYPES = {
    "INT": "{n}",
    "BIGINT UNSIGNED NOT NULL DEFAULT 7": "{n}",
    "VARCHAR(40)": "'text {n}'",
    "VARCHAR(300) CHARACTER SET latin1 DEFAULT 'none'": "'é {n}'",
    "CHAR(100)": "'char {n}'",
    "TEXT": "REPEAT('{n}', 100)",
    "DECIMAL(12,2)": "{n}.25",
    "DOUBLE": "{n}.5",
    "DATETIME(3)": "'2020-01-01' + INTERVAL {n} MINUTE",
    "BIT(20)": "{n}",
    "JSON": "JSON_OBJECT('n', {n}, 'pad', REPEAT('x', 50))",
}
VALUES = {kind.split()[0].partition("(")[0].lower(): value for kind, value in TYPES.items()}
SESSION_SETTINGS = (
    "binlog_row_image = FULL",
    "binlog_row_image = MINIMAL",
    "binlog_row_image = NOBLOB",
    "binlog_transaction_compression = ON",
    "binlog_transaction_compression = OFF",
    "binlog_rows_query_log_events = ON",
    "binlog_row_value_options = PARTIAL_JSON",
    "sql_mode = 'ANSI_QUOTES,STRICT_ALL_TABLES'",
    "sql_mode = DEFAULT",
)


@dataclass
class Committed:
    """The statements of one committed transaction.

    An entry with empty `gtids` is not a transaction, but a change to a session setting.
    """

    statements: list[str]
    gtids: GtidSet
    skippable: bool = True


class RandomHistory:
    def __init__(self, connection, random):
        self.connection, self.random = connection, random
        self.committed: list[Committed] = []
        self._numbers = iter(range(1000, 1_000_000))

    def begin(self):
        """Create schemas, tables with rows, and an account."""
        for schema in SCHEMAS:
            self._run(f"CREATE SCHEMA {schema}")
        for action in [self.create_table] * 5 + [self.insert] * 10 + [self.change_account] * 3:
            action()

    def extend(self, actions):
        weights = {
            self.insert: 16,
            self.update: 16,
            self.delete: 8,
            self.transaction: 4,
            self.change_column: 8,
            self.change_index: 2,
            self.create_table: 3,
            self.drop_tables: 1,
            self.truncate: 2,
            self.rename: 2,
            self.swap: 2,
            self.change_partition: 4,
            self.change_account: 6,
            self.change_view: 1,
            self.change_session: 3,
        }
        for action in self.random.choices(list(weights), list(weights.values()), k=actions):
            action()

    def create_table(self):
        columns = [f"c{next(self._numbers)} {kind}" for kind in self.random.sample(list(TYPES), 3)]
        columns.insert(self.random.randrange(3), f"id INT {self.random.choice(['', 'AUTO_INCREMENT'])} PRIMARY KEY")
        options, shape = "", self.random.choice(["plain", "unique", "partitioned", "child"])
        if shape == "unique":
            columns.append("code INT UNIQUE")
        elif shape == "partitioned":
            limits = ", ".join(f"PARTITION p{limit} VALUES LESS THAN ({limit})" for limit in (5, 10, 30))
            options = f"PARTITION BY RANGE (id) ({limits})"
        elif shape == "child":
            action = self.random.choice(["CASCADE", "SET NULL", "RESTRICT"])
            name = f"fk{next(self._numbers)}"
            columns.append(f"parent INT, CONSTRAINT {name} FOREIGN KEY (parent) REFERENCES {self._table()} (id)")
            columns[-1] += f" ON DELETE {action}"
        self._run(f"CREATE TABLE {self._name()} ({', '.join(columns)}) {options}")

    def insert(self):
        self._run(self._insert(self._table()))

    def update(self):
        self._run(self._update(self._table()))

    def delete(self):
        table = self._table()
        self._run(f"DELETE FROM {table} WHERE {self._some_rows(table)}")

    def transaction(self):
        first, second = self._table(), self._table()
        if first != second:
            self._run("BEGIN", self._insert(first), self._update(second), "COMMIT")

    def change_column(self):
        table, new = self._table(), f"c{next(self._numbers)}"
        columns = [name for name in self._columns(table) if name[1:].isdecimal()] or ["absent"]
        column, kind = self.random.choice(columns), self.random.choice(list(TYPES))
        position = self.random.choice(["", "FIRST", f"AFTER {self.random.choice(columns)}"])
        clause = self.random.choice(
            [
                f"DROP COLUMN {column}",
                f"DROP `{column}`",
                f"ADD {new} {kind} {position}",
                f"DROP {column}, ADD COLUMN {new} {kind} {position}",
                f"MODIFY {column} MEDIUMTEXT {position}",
                f"RENAME COLUMN {column} TO {new}",
            ]
        )
        # Never let a test skip a column rename.
        # If a rename were skipped, later row events would still apply, but their SQL would refer to an unknown column.
        self._run(f"ALTER TABLE {table} {clause}", skippable="RENAME" not in clause)

    def change_index(self):
        table = self._table()
        if not self._run(f"DROP INDEX extra ON {table}"):
            self._run(f"CREATE INDEX extra ON {table} ({self.random.choice(['id', '(id + 1)'])})")

    def drop_tables(self):
        self._run(f"DROP TABLE IF EXISTS {', '.join(dict.fromkeys([self._table(), self._name()]))}")

    def truncate(self):
        self._run(f"TRUNCATE {self._table()}")

    def rename(self):
        self._run(
            self.random.choice(["RENAME TABLE {} TO {}", "ALTER TABLE {} RENAME {}"]).format(
                self._table(), self._name()
            )
        )

    def swap(self):
        """Swap a table for a new one with RENAME TABLE, as online schema change tools and bulk loads do."""
        table = self._table()
        new = self.random.choice(["app._swap_new", "staging.swap"])
        old = self.random.choice(["app._swap_old", "staging.swap_old"])
        self._run(f"CREATE TABLE {new} LIKE {table}")
        self._run(f"ALTER TABLE {new} ADD c{next(self._numbers)} INT FIRST")
        self._run(self._insert(new))
        self._run(f"RENAME TABLE {table} TO {old}, {new} TO {table}")
        self._run(f"DROP TABLE IF EXISTS {old}")

    def change_partition(self):
        sql = "SELECT CONCAT(table_schema, '.', table_name), partition_name FROM information_schema.partitions"
        if not (
            found := query(
                self.connection, f"{sql} WHERE table_schema IN {SCHEMAS} AND partition_name > '' ORDER BY 1, 2"
            )
        ):
            return
        (table, partition), limit = self.random.choice(found), next(self._numbers)
        action = self.random.choice(["TRUNCATE", "DROP", "ADD", "EXCHANGE"])
        if action == "ADD":
            self._run(f"ALTER TABLE {table} ADD PARTITION (PARTITION p{limit} VALUES LESS THAN ({limit}))")
        elif action == "EXCHANGE":
            other = self._name()
            if self._run(f"CREATE TABLE {other} LIKE {table}"):
                self._run(f"ALTER TABLE {other} REMOVE PARTITIONING")
                self._run(f"ALTER TABLE {table} EXCHANGE PARTITION {partition} WITH TABLE {other}")
        else:
            self._run(f"ALTER TABLE {table} {action} PARTITION {partition}")

    def change_account(self):
        user, other = self.random.sample(USERS, 2)
        grant = (
            f"{self.random.choice(['SELECT', 'INSERT', 'CREATE'])} ON {self.random.choice(['app.*', self._table()])}"
        )
        if not self._run(f"CREATE USER {user}"):
            changes = [f"GRANT {grant} TO {user}", f"REVOKE {grant} FROM {user}"] * 3
            changes += [f"DROP USER {user}", f"RENAME USER {user} TO {other}", f"GRANT {other} TO {user}"]
            self._run(self.random.choice([*changes, f"ALTER USER {user} COMMENT '{next(self._numbers)}'"]))

    def change_view(self):
        self._run(
            self.random.choice(
                [f"CREATE OR REPLACE VIEW app.ids AS SELECT id FROM {self._table()}", "DROP VIEW app.ids"]
            )
        )

    def change_session(self):
        statement = f"SET SESSION {self.random.choice(SESSION_SETTINGS)}"
        query(self.connection, statement)
        self.committed.append(Committed([statement], GtidSet(), skippable=False))

    def _insert(self, table):
        columns = self._columns(table)
        free = sorted(set(range(1, 25)) - set(self._ids(table)))
        rows = [
            ", ".join(str(key) if name == "id" else self._value(table, name, kind) for name, kind in columns.items())
            for key in self.random.sample(free[:8], min(len(free), self.random.randint(1, 4)))
        ]
        return f"INSERT INTO {table} ({', '.join(columns)}) VALUES ({'), ('.join(rows)})"

    def _update(self, table):
        name, kind = self.random.choice(list(self._columns(table).items()) or [("id", "int")])
        value = self._value(table, name, kind, nullable=False)
        if name == "id":
            value = "id + 12"
        elif kind == "json" and self.random.random() < 0.5:
            value = f"JSON_SET(COALESCE({name}, '{{}}'), '$.n', {next(self._numbers)})"
        elif kind == "bigint":
            value = f"{name} + {next(self._numbers)}"
        rows = self._some_rows(table)
        # Select only rows that the update changes, because MySQL does not log unchanged rows.
        if name == "parent":
            rows = self._some_rows(table, f"NOT parent <=> {value}")
        return f"UPDATE {table} SET {name} = {value} WHERE {rows}"

    def _value(self, table, column, kind, nullable=True):
        if column == "parent":
            sql = (
                "SELECT CONCAT(unique_constraint_schema, '.', referenced_table_name)"
                " FROM information_schema.referential_constraints WHERE constraint_schema = %s AND table_name = %s"
            )
            parents = query(self.connection, sql, table.split("."))
            return str(self.random.choice((self._ids(parents[0][0]) if parents else []) or ["NULL"]))
        if column == "code" and nullable:
            return str(self.random.randrange(40))
        if nullable and kind != "bigint" and self.random.random() < 0.2:
            return "NULL"
        return VALUES.get(kind, "'other {n}'").format(n=next(self._numbers))

    def _some_rows(self, table, condition="TRUE"):
        ids = self._ids(table, condition) or [0]
        return f"id IN ({', '.join(map(str, self.random.sample(ids, self.random.randint(1, len(ids)))))})"

    def _ids(self, table, condition="TRUE"):
        try:
            return [key for (key,) in query(self.connection, f"SELECT id FROM {table} WHERE {condition} ORDER BY id")]
        except mysql.connector.ProgrammingError:
            return []

    def _columns(self, table):
        sql = (
            "SELECT column_name, data_type FROM information_schema.columns WHERE table_schema = %s AND table_name = %s"
        )
        return dict(query(self.connection, f"{sql} ORDER BY ordinal_position", table.split(".")))

    def _name(self):
        return f"{self.random.choices(SCHEMAS, [4, 1])[0]}.{self.random.choice(NAMES)}"

    def _table(self):
        sql = "SELECT CONCAT(table_schema, '.', table_name) FROM information_schema.tables"
        tables = query(
            self.connection, f"{sql} WHERE table_type = 'BASE TABLE' AND table_schema IN {SCHEMAS} ORDER BY 1"
        )
        return self.random.choice(tables)[0] if tables else self._name()

    def _run(self, *statements, skippable=True):
        """Run a transaction, and return whether it changed anything.

        An error causes a rollback and is otherwise ignored, because many random statements are invalid.
        """
        before = executed(self.connection)
        try:
            for statement in statements:
                query(self.connection, statement)
        except mysql.connector.Error:
            query(self.connection, "ROLLBACK")
        if gtids := executed(self.connection) - before:
            self.committed.append(Committed(list(statements), gtids, skippable))
        return bool(gtids)
