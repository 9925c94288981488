"""A random application with definers, events, settings and XA, and statements that show whether it still works."""

import random
from dataclasses import dataclass

import mysql.connector

from steps.clients.mysql.connection import query
from tests.help.mysql.xa import committed, prepare, rolled_back

SCHEMA = "shop"
OTHER_SCHEMA = "lookup"
READ_ONLY = "is read-only"
YEARLY = "ON SCHEDULE EVERY 1 YEAR STARTS '2037-01-01'"

SETTINGS = {
    "time_zone": ("+09:00", "SELECT CAST(FROM_UNIXTIME(86400) AS CHAR)"),
    "sql_mode": ("NO_ENGINE_SUBSTITUTION", f"INSERT INTO {SCHEMA}.items (id, name) VALUES (0, REPEAT('x', 99))"),
    "group_concat_max_len": (5, f"SELECT GROUP_CONCAT(name ORDER BY id) FROM {SCHEMA}.items"),
    "div_precision_increment": (7, "SELECT CAST(1 / 3 AS CHAR)"),
    "default_week_format": (3, "SELECT WEEK('2027-01-01')"),
    "lc_time_names": ("de_DE", "SELECT MONTHNAME('2027-01-01')"),
    "block_encryption_mode": ("aes-256-ecb", "SELECT HEX(AES_ENCRYPT('text', 'key'))"),
    "transaction_isolation": ("READ-COMMITTED", "SELECT @@transaction_isolation"),
    "max_allowed_packet": (2**27, "SELECT LENGTH(REPEAT('x', 100000000))"),
    "collation_server": ("utf8mb4_bin", "SELECT @@collation_server"),
    "cte_max_recursion_depth": (
        5,
        "WITH RECURSIVE c (n) AS (SELECT 1 UNION SELECT n + 1 FROM c WHERE n < 9) SELECT COUNT(*) FROM c",
    ),
}
"""For each variable, a value other than its default, and a statement whose result depends on it."""


@dataclass(frozen=True)
class Probe:
    """A statement of the application. If its result differs on a copy, the run must name one of the `causes`."""

    statement: str
    causes: tuple[str, ...]


class RandomApplication:
    def __init__(self, seed):
        self._random = random.Random(seed)
        self._numbers = iter(range(1, 1000))
        names = self._random.sample(sorted(SETTINGS), 6)
        self._persisted = names[:4]
        self.mycnf = ";".join(f"{name}={SETTINGS[name][0]}" for name in names[4:])
        self.probes = [Probe(SETTINGS[name][1], (name, READ_ONLY) if name == "sql_mode" else (name,)) for name in names]
        self.probes += [
            Probe(f"SELECT * FROM {SCHEMA}.{table} ORDER BY 1", (f"{SCHEMA}.{table}",)) for table in ("items", "log")
        ]

    def installation(self):
        for name in self._persisted:
            yield f"SET PERSIST {name} = {SETTINGS[name][0]!r}"
        for schema in (SCHEMA, OTHER_SCHEMA):
            yield f"CREATE SCHEMA {schema}"
            yield f"CREATE TABLE {schema}.items (id INT PRIMARY KEY, name VARCHAR(20), price INT DEFAULT 1)"
            yield f"INSERT INTO {schema}.items (id, name) VALUES (1000, 'first item')"
        yield f"CREATE TABLE {SCHEMA}.log (id INT PRIMARY KEY)"

    def changes(self):
        """Yield statements that add one object of each kind, and some transactions."""
        kinds = [self._view, self._function, self._trigger, self._event, self._event, *[self._transaction] * 4]
        for add in self._random.sample(kinds, len(kinds)):
            yield from add(next(self._numbers))

    def prepared_transaction(self):
        """Return the statements that prepare a transaction, and the one that ends it."""
        outcome = self._random.choice(["COMMIT", "ROLLBACK"])
        return prepare(_insert(next(self._numbers)), xid="'long'"), f"XA {outcome} 'long'"

    def _definer(self, number):
        """Yield the statements for an account that has its rights directly or through a role, and return its name."""
        user = f"owner_{number:03}"
        grantee = self._random.choice([user, f"role_{number:03}"])
        yield f"CREATE USER {user} IDENTIFIED BY RANDOM PASSWORD {self._random.choice(['', 'ACCOUNT LOCK'])}"
        if grantee != user:
            yield from (f"CREATE ROLE {grantee}", f"GRANT {grantee} TO {user}", f"SET DEFAULT ROLE ALL TO {user}")
        for schema in (SCHEMA, OTHER_SCHEMA):
            yield f"GRANT ALL ON {schema}.* TO {grantee}"
        return user

    def _view(self, number):
        user = yield from self._definer(number)
        view = f"{SCHEMA}.view_{number:03}"
        table = f"{self._random.choice([SCHEMA, SCHEMA, OTHER_SCHEMA])}.items"
        yield f"CREATE DEFINER = {user} VIEW {view} AS SELECT id FROM {table}"
        self.probes.append(Probe(f"SELECT * FROM {view} ORDER BY 1", (view, user)))

    def _function(self, number):
        user = yield from self._definer(number)
        function = f"{SCHEMA}.function_{number:03}"
        body = f"RETURNS INT READS SQL DATA RETURN (SELECT SUM(price) FROM {SCHEMA}.items)"
        yield f"CREATE DEFINER = {user} FUNCTION {function}() {body}"
        self.probes.append(Probe(f"SELECT {function}()", (function, user)))

    def _trigger(self, number):
        user = yield from self._definer(number)
        table = f"{SCHEMA}.table_{number:03}"
        yield f"CREATE TABLE {table} (id INT PRIMARY KEY)"
        body = f"INSERT INTO {SCHEMA}.log VALUES (NEW.id)"
        yield f"CREATE DEFINER = {user} TRIGGER {table}_logs AFTER INSERT ON {table} FOR EACH ROW {body}"
        self.probes.append(Probe(f"INSERT INTO {table} VALUES (1); TABLE {SCHEMA}.log", (table, user, READ_ONLY)))

    def _event(self, number):
        user = yield from self._definer(number)
        name = f"event_{number:03}"
        first, second = self._random.choices(["ENABLE", "DISABLE"], k=2)
        yield f"CREATE DEFINER = {user} EVENT {SCHEMA}.{name} {YEARLY} {first} DO DELETE FROM {SCHEMA}.items"
        if first != second:
            yield f"ALTER DEFINER = {user} EVENT {SCHEMA}.{name} {second}"
        runs = f"SELECT status = 'ENABLED', definer FROM information_schema.events WHERE event_name = '{name}'"
        self.probes.append(Probe(runs, (name, "Its events do not run")))

    def _transaction(self, number):
        changes = _insert(number), f"UPDATE {SCHEMA}.items SET price = price + {number} WHERE id = 1000"
        one_phase = ("XA START 'x'", *changes, "XA END 'x'", "XA COMMIT 'x' ONE PHASE")
        yield from self._random.choice([changes, one_phase, committed(*changes), rolled_back(*changes)])

    def observe(self, connection):
        """Return the rows or the error number of each probe. All changes are rolled back."""
        return {probe: _result_of(connection, probe) for probe in self.probes}


def _insert(number):
    return f"INSERT INTO {SCHEMA}.items (id, name) VALUES ({number}, 'item {number}')"


def _result_of(connection, probe):
    query(connection, "BEGIN")
    try:
        return [query(connection, statement) for statement in probe.statement.split("; ")]
    except mysql.connector.Error as error:
        return error.errno
    finally:
        query(connection, "ROLLBACK")
