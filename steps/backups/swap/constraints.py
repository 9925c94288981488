"""Handles constraints and auto-increment counters during a table swap.

All functions except `planned_constraints` require the tables to be locked.

Constraint names are unique per schema, so they can collide while an old and a new table are in the same schema. A
foreign key can be renamed instantly, so it gets a temporary name on the new table. Renaming a CHECK constraint copies
the table, so the old table's constraint is dropped instead, and triggers enforce it until the swap.
"""

import json
import re
from collections.abc import Mapping, Sequence
from dataclasses import replace

from steps.backups.dump_format.ddl_reader import blank_quoted, create_table
from steps.backups.dump_format.metadata import RestorePlan
from steps.backups.dump_format.table_definition import read_exact_definition
from steps.backups.swap.catalog import CHECK, FOREIGN_KEY, Attached
from steps.backups.swap.displaced_tables import Move
from steps.backups.swap.staging import ForeignKey, Name, TemporaryNames, foreign_keys, live_name, qualified
from steps.clients.mysql.connection import QUOTED_NAME, Connection, query, quoted, unquoted
from steps.core.errors import Refused

_CHECK = re.compile(rf"^\s*CONSTRAINT ({QUOTED_NAME}) CHECK (\(.*\))( /\*!\d+ NOT ENFORCED \*/)?,?$", re.MULTILINE)
_COUNTER = re.compile(r"\bENGINE=\w+ AUTO_INCREMENT=(\d+)")
_BITS = {"tinyint": 8, "smallint": 16, "mediumint": 24, "int": 32, "bigint": 64}


def planned_constraints(plan: RestorePlan) -> tuple[set[Attached], dict[Name, list[ForeignKey]]]:
    """Return the constraints of all tables in the plan, and a map from each table to its outgoing foreign keys.

    The map contains only foreign keys whose parent table is outside the plan.
    """
    loaded = {live_name(table) for table in plan.tables}
    named = set()
    outward = {}
    for table in plan.tables:
        name = live_name(table)
        definition = create_table(table.ddl) or ""
        keys = foreign_keys(name[0], definition)
        named |= {Attached(name, FOREIGN_KEY, key.name) for key in keys}
        named |= {Attached(name, CHECK, unquoted(found[1])) for found in _CHECK.finditer(definition)}
        outward[name] = [key for key in keys if key.parent not in loaded]
    return named, outward


def add_foreign_keys(connection: Connection, table: Name, keys: Sequence[ForeignKey]) -> None:
    """Add foreign keys without checking rows, which changes only metadata."""
    if keys:
        added = ", ".join(f"ADD {key}" for key in keys)
        query(connection, f"ALTER TABLE {qualified(table)} {added}, ALGORITHM=INPLACE")


def rename_foreign_keys(connection: Connection, table: Name, new_names: Mapping[str, str]) -> None:
    """Rename the table's foreign keys that appear in `new_names`, in one atomic statement."""
    changes = [
        f"DROP FOREIGN KEY {quoted(key.name)}, ADD {replace(key, name=new_names[key.name])}"
        for key in foreign_keys(table[0], read_exact_definition(connection, *table))
        if key.name in new_names
    ]
    if changes:
        query(connection, f"ALTER TABLE {qualified(table)} {', '.join(changes)}, ALGORITHM=INPLACE")


def check_move(connection: Connection, check: Attached) -> Move:
    """Return the statements that drop a CHECK constraint and add it again."""
    found = _read_check(connection, check)
    alter = f"ALTER TABLE {qualified(check.table)}"
    away = f"{alter} DROP CHECK {quoted(check.name)}"
    back = f"{alter} ADD {found.group().strip().rstrip(',')}"
    return Move("check", check.table[0], json.dumps([check.table[1], check.name]), away, back)


def enforce_with_triggers(connection: Connection, check: Attached, names: TemporaryNames) -> None:
    """Create triggers that reject the same rows as a CHECK constraint."""
    _, condition, not_enforced = _read_check(connection, check).groups()
    if not_enforced:
        return
    sql = "SELECT column_name FROM information_schema.columns WHERE table_schema = %s AND table_name = %s"
    columns = [quoted(str(row[0])) for row in query(connection, sql, check.table)]
    row = ", ".join(f"NEW.{column} AS {column}" for column in columns if column.lower() in condition.lower()) or "1"
    message = f"Check constraint '{check.name}' is violated.".encode().hex()
    for event in ("INSERT", "UPDATE"):
        trigger = qualified((check.table[0], names.of("check", f"{event} {check.name}")))
        query(
            connection,
            f"CREATE TRIGGER IF NOT EXISTS {trigger} AFTER {event} ON {qualified(check.table)} FOR EACH ROW"
            f" IF (SELECT NOT {condition} FROM (SELECT {row}) AS written) THEN"
            f" SIGNAL SQLSTATE 'HY000' SET MYSQL_ERRNO = 3819, MESSAGE_TEXT = _utf8mb4 X'{message}'; END IF",
        )


def _read_check(connection: Connection, check: Attached) -> re.Match[str]:
    definition = read_exact_definition(connection, *check.table)
    return next(found for found in _CHECK.finditer(definition) if unquoted(found[1]) == check.name)


def carry_over_counter(connection: Connection, old: Name, new: Name) -> None:
    """Copy the old table's auto-increment counter to the new table, so that no value is generated twice.

    Raises:
        Refused: The old table has generated values that the new column cannot hold.
    """
    raise_counter(connection, old, new, _counter(connection, old))


def raise_counter(connection: Connection, old: Name, new: Name, counter: int) -> None:
    """Raise the auto-increment counter of table `new` to `counter`. `old` is used only in the error message."""
    if counter == 1 or counter <= _counter(connection, new):
        return
    columns = query(
        connection,
        "SELECT data_type, column_type FROM information_schema.columns"
        " WHERE table_schema = %s AND table_name = %s AND extra LIKE '%auto_increment%'",
        new,
    )
    for data_type, column_type in columns:
        bits = _BITS.get(str(data_type), 64) - ("unsigned" not in str(column_type))
        # Refuse a counter beyond the column's range, because MySQL would then generate the maximum value repeatedly.
        if counter >= 2**bits:
            raise Refused(
                f"The next auto-increment value of {'.'.join(old)} is {counter}, but the backup's column is "
                f"{column_type} and cannot hold it. Restore the table into another cluster and copy the rows you need."
            )
        query(connection, f"ALTER TABLE {qualified(new)} AUTO_INCREMENT = {counter}, ALGORITHM=INPLACE")


def _counter(connection: Connection, table: Name) -> int:
    # Read AUTO_INCREMENT from SHOW CREATE TABLE, because `information_schema.tables` returns a cached value.
    found = _COUNTER.search(blank_quoted(str(query(connection, f"SHOW CREATE TABLE {qualified(table)}")[0][1])))
    return int(found[1]) if found else 1
