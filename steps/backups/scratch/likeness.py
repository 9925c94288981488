"""Gives a server the settings and the named time zones of another one."""

from steps.backups.dump_format.source_settings import LIMITS, RESULTS, read_variables
from steps.backups.loading.temporary_settings import typed
from steps.clients.mysql.connection import Connection, query

SESSION_DEFAULTS = (
    "sql_mode",
    "collation_server",
    "time_zone",
    "explicit_defaults_for_timestamp",
    "group_concat_max_len",
    "lc_time_names",
    "block_encryption_mode",
    "cte_max_recursion_depth",
    "max_sp_recursion_depth",
)
"""Variables that change what a statement does, and that each session takes from the server."""

_ZONE_NAMES = "SELECT name, time_zone_id FROM mysql.time_zone_name"
_ROWS_PER_INSERT = 10_000


def copy_settings(live: Connection, scratch: Connection) -> None:
    """Give a scratch server the live values of the settings that decide whether a statement works, and what it does."""
    copy_time_zones(live, scratch)
    for name, value in read_variables(live, (*SESSION_DEFAULTS, *RESULTS, *LIMITS)).items():
        query(scratch, f"SET GLOBAL {name} = %s", [typed(value)])


def missing_time_zones(source: Connection, target: Connection) -> dict[str, int]:
    """Return the source's ID of each named time zone that the target lacks."""
    present = {name.lower() for name, _ in query(target, _ZONE_NAMES)}
    return {name: number for name, number in query(source, _ZONE_NAMES) if name.lower() not in present}


def copy_time_zones(source: Connection, target: Connection) -> None:
    """Add the named time zones that the target lacks, in one transaction."""
    if not (missing := missing_time_zones(source, target)):
        return
    [(offset,)] = query(target, "SELECT COALESCE(MAX(time_zone_id), 0) FROM mysql.time_zone")
    numbers = ", ".join(map(str, set(missing.values())))
    tables = {"time_zone_name": [(name, number + offset) for name, number in missing.items()]}
    for table in ("time_zone", "time_zone_transition", "time_zone_transition_type"):
        rows = query(source, f"SELECT * FROM mysql.{table} WHERE time_zone_id IN ({numbers})")
        tables[table] = [(number + offset, *rest) for number, *rest in rows]
    query(target, "BEGIN")
    for table, rows in tables.items():
        for start in range(0, len(rows), _ROWS_PER_INSERT):
            insert = f"INSERT INTO mysql.{table} VALUES ({', '.join(['%s'] * len(rows[0]))})"
            target.cursor().executemany(insert, rows[start : start + _ROWS_PER_INSERT])
    query(target, "COMMIT")
