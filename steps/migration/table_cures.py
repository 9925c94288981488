"""Builds the statement that gives a table of the source InnoDB and a primary key, which Group Replication requires."""

from steps.backups.dump_format.server_schema import TableInfo
from steps.clients.mysql.connection import Connection, query, quoted
from steps.clients.mysql.tokens import tokenize
from steps.core.blocker import Blocker
from steps.migration.blockers import cured_on_source

_ACCEPT_OLD_DATES = "SET SESSION sql_mode = 'STRICT_ALL_TABLES,ALLOW_INVALID_DATES'"
_HAS_INVISIBLE_COLUMNS = (8, 0, 23)
_OF_TABLE = "WHERE table_schema = %s AND table_name = %s"
_ROW_FORMAT = f"SELECT row_format FROM information_schema.tables {_OF_TABLE}"
_COUNTER = f"SELECT column_name FROM information_schema.columns {_OF_TABLE} AND extra LIKE 'auto_increment%'"
_LEADING = f"SELECT column_name FROM information_schema.statistics {_OF_TABLE} AND seq_in_index = 1"
_PARTITIONING = f"""
SELECT CONCAT_WS(',', partition_expression, subpartition_expression) FROM information_schema.partitions {_OF_TABLE}
"""


def unfit_table(source: Connection, table: TableInfo) -> Blocker | None:
    if table.has_masking_policy:
        seen = f"table {quoted(table.schema)}.{quoted(table.name)} has a masking policy, so its copy could be masked"
        return Blocker.of(seen, "remove the policy from its columns for the move, or exclude the schema")
    if table.has_key and table.engine == "InnoDB":
        return None
    name = [table.schema, table.name]
    counter = next((column for (column,) in query(source, _COUNTER, name)), "")
    changes = []
    if table.engine != "InnoDB":
        changes.append("ENGINE = InnoDB")
        if query(source, _ROW_FORMAT, name) == [("Fixed",)]:
            changes.append("ROW_FORMAT = DYNAMIC")
        if counter and (counter,) not in query(source, _LEADING, name):  # InnoDB cannot count within groups.
            changes.append(f"ADD KEY ({quoted(counter)})")
    if not table.has_key:
        changes += _new_key(source, table, counter)
    full_name = f"{quoted(table.schema)}.{quoted(table.name)}"
    seen = f"table {full_name} needs InnoDB and a primary key"
    return cured_on_source(seen, _ACCEPT_OLD_DATES, f"ALTER TABLE {full_name} {', '.join(changes)}")


def _new_key(source: Connection, table: TableInfo, counter: str) -> list[str]:
    """Return the clauses that add a key. It must contain the columns by which the table is partitioned."""
    changes = []
    if not counter:
        counter = "my_row_id"
        visibility = " INVISIBLE" if (source.server_version or ()) >= _HAS_INVISIBLE_COLUMNS else ""
        changes.append(f"ADD {counter} BIGINT UNSIGNED AUTO_INCREMENT{visibility}")
    expression = query(source, f"{_PARTITIONING} LIMIT 1", [table.schema, table.name])[0][0]
    used = {token.value.lower() for token in tokenize(expression)}
    columns = dict.fromkeys([counter, *(each.name for each in table.columns if each.name.lower() in used)])
    return [*changes, f"ADD PRIMARY KEY ({', '.join(map(quoted, columns))})"]
