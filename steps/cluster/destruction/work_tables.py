"""Drops the tables that steps create for their own work in the schema `tiphys`, which is reserved for them."""

from steps.clients.mysql.connection import Connection
from steps.cluster.destruction.gate import Tables, destroy
from steps.cluster.destruction.proofs import OwnTables

SCHEMA = "tiphys"
IN_OWN_SCHEMA = OwnTables(lambda table: table.schema == SCHEMA)


def drop_work_tables(connection: Connection, *tables: str) -> None:
    destroy(Tables(connection, [(SCHEMA, table) for table in tables]), IN_OWN_SCHEMA)
