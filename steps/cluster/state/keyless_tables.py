"""Finds the tables to which Group Replication refuses writes, because they have no key."""

from steps.clients.mysql.connection import Connection, query
from steps.cluster.model.operator.names import SYSTEM_SCHEMAS

_KEYLESS = f"""
SELECT CONCAT(t.table_schema, '.', t.table_name) FROM information_schema.tables t
WHERE t.table_type = 'BASE TABLE' AND t.table_schema NOT IN {SYSTEM_SCHEMAS} AND NOT EXISTS (
  SELECT 1 FROM information_schema.columns c
  WHERE c.table_schema = t.table_schema AND c.table_name = t.table_name AND c.column_key = 'PRI')
ORDER BY 1 LIMIT 1000
"""
"""MySQL also reports `PRI` for the unique key on NOT NULL columns that it uses instead of a primary key."""


def read_keyless_tables(connection: Connection) -> list[str]:
    """Return up to 1,000 such tables, as schema.table."""
    return [str(name) for (name,) in query(connection, _KEYLESS)]
