"""Draws random tables and creates them on a server."""

import os
from collections import Counter
from contextlib import suppress
from typing import Any

import mysql.connector
from hypothesis import HealthCheck, Phase, given, settings

from steps.clients.mysql.connection import query
from tests.help.mysql.random_tables import Table, quoted, table

EXAMPLES = int(os.environ.get("TIPHYS_EXAMPLES", "100"))
SCHEMAS = ["plain", "odd `n@me`.%s ü漢'\"", "x" * 64, "tab\tback\\slash%20@1.tsv"]
LAX = "SET SESSION sql_mode = 'NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES', time_zone = '+00:00', foreign_key_checks = 0"
SETTINGS = settings(
    max_examples=EXAMPLES,
    deadline=None,
    suppress_health_check=list(HealthCheck),
    derandomize=False,
    # Disable Hypothesis's shrinking, because the tables are compared only after all of them have been generated.
    phases=[Phase.explicit, Phase.generate],
    database=None,
)


def create_tables(connection: Any, schema: str, wanted: list[Table]) -> list[Table]:
    """Create a schema with the tables that the server accepts, and return those tables."""
    query(connection, f"CREATE SCHEMA {quoted(schema)}")
    query(connection, f"USE {quoted(schema)}")
    created = []
    for each in wanted:
        try:
            query(connection, each.create)
            if each.rows:
                query(connection, each.insert)
        except mysql.connector.Error as error:
            REJECTED[f"{error.errno} {error.msg[:70]}"] += 1
            query(connection, f"DROP TABLE IF EXISTS {quoted(each.name)}")
        else:
            created.append(each)
    add_foreign_keys(connection, created)
    ACCEPTED.update(kind.split("(")[0].split()[0] for each in created for kind in (c.kind.sql for c in each.columns))
    return created


def add_foreign_keys(connection: Any, tables: list[Table]) -> None:
    """Add a cycle of foreign keys between tables that have the same primary key type. Existing rows are not checked."""
    alike: dict[str, list[tuple[str, str]]] = {}
    for each in tables:
        for column in each.columns:
            if "PARTITION" not in each.options and each.keys[:1] == [f"PRIMARY KEY ({quoted(column.name)})"]:
                alike.setdefault(column.kind.sql, []).append((quoted(each.name), quoted(column.name)))
    for found in alike.values():
        for (child, key), (parent, other) in zip(found, [*found[1:], found[0]], strict=True):
            action = ACTIONS[len(child) % len(ACTIONS)]
            # Some column types cannot have foreign keys, so ignore errors.
            with suppress(mysql.connector.Error):
                query(connection, f"ALTER TABLE {child} ADD FOREIGN KEY ({key}) REFERENCES {parent} ({other}) {action}")
                ACCEPTED["FOREIGN"] += 1


ACTIONS = ("", "ON DELETE CASCADE", "ON DELETE RESTRICT ON UPDATE NO ACTION")
REJECTED: Counter[str] = Counter()
ACCEPTED: Counter[str] = Counter()


def random_tables(collations: tuple[tuple[str, str], ...]) -> list[Table]:
    """Collect random tables from Hypothesis, so that one backup can cover a batch of them."""
    found: list[Table] = []

    @SETTINGS
    @given(table(collations))
    def collect(example: Table) -> None:
        found.append(example)

    collect()
    return found
