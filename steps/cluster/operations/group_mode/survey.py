"""Inspection of a group's settings, tables and running actions before its mode is changed."""

from steps.clients.mysql.connection import SERVER_PORT, Connection, Credentials, query, session
from steps.cluster.model.operator import names
from steps.cluster.operations.group_mode.plan import GroupInventory, Server
from steps.cluster.state.keyless_tables import read_keyless_tables
from steps.cluster.state.topology import Topology
from steps.core.errors import StepError

SYSTEM_SCHEMAS = str(names.SYSTEM_SCHEMAS)
SETTINGS_SQL = (
    "SELECT @@global.group_replication_single_primary_mode, @@global.transaction_isolation,"
    " @@global.auto_increment_increment, @@global.auto_increment_offset, @@global.server_id"
)
SERIALIZABLE_SQL = (
    "SELECT COUNT(*) FROM performance_schema.variables_by_thread v JOIN performance_schema.threads t USING (thread_id)"
    " WHERE v.variable_name = 'transaction_isolation' AND v.variable_value = 'SERIALIZABLE'"
    " AND t.type = 'FOREGROUND' AND t.processlist_id <> CONNECTION_ID()"
)
# Count only client transactions. Router and applier transactions do not affect the mode switch.
OPEN_SQL = (
    "SELECT TIMESTAMPDIFF(SECOND, x.trx_started, NOW()) FROM information_schema.innodb_trx x"
    " JOIN performance_schema.threads t ON t.processlist_id = x.trx_mysql_thread_id"
    " WHERE t.type = 'FOREGROUND' AND t.processlist_id <> CONNECTION_ID() AND t.name = 'thread/sql/one_connection'"
)
# Match only group actions that a user started, such as a mode switch, and not member joins or routine work.
STAGES_SQL = (
    "SELECT DISTINCT event_name FROM performance_schema.events_stages_current"
    " WHERE event_name LIKE 'stage/group_rpl/%' AND (event_name LIKE '%Primary Election%'"
    " OR event_name LIKE '%Primary Switch%' OR event_name LIKE '%Multi-primary Switch%'"
    " OR event_name LIKE '%Single-primary Switch%' OR event_name LIKE '%Communication Protocol%')"
)
ENGINES_SQL = (
    "SELECT CONCAT(table_schema, '.', table_name, ' (', engine, ')') FROM information_schema.tables"
    f" WHERE table_type = 'BASE TABLE' AND engine <> 'InnoDB' AND table_schema NOT IN {SYSTEM_SCHEMAS}"
    " ORDER BY 1 LIMIT 1000"
)
CASCADES_SQL = (
    "SELECT CONCAT(constraint_schema, '.', table_name, ' (', constraint_name, ')')"
    " FROM information_schema.referential_constraints"
    " WHERE delete_rule IN ('CASCADE', 'SET NULL', 'SET DEFAULT')"
    " OR update_rule IN ('CASCADE', 'SET NULL', 'SET DEFAULT') ORDER BY 1 LIMIT 1000"
)


def inspect_group(topology: Topology, credentials: Credentials) -> GroupInventory:
    """Read the state of every ONLINE member, and the table definitions from one of them."""
    servers: dict[str, Server] = {}
    silent: dict[str, str] = {}
    tables: tuple[list[str], list[str], list[str]] | None = None
    online = topology.online_members
    for member in sorted(online, key=lambda peer: peer.role != "PRIMARY"):
        pod = member.name
        if not member.address:
            silent[pod] = "it matches no pod of the cluster"
            continue
        try:
            with session(member.address, SERVER_PORT, credentials, what=pod) as connection:
                servers[pod] = server_of(connection)
                if tables is None:
                    tables = (
                        read_keyless_tables(connection),
                        _column(connection, ENGINES_SQL),
                        _column(connection, CASCADES_SQL),
                    )
        except StepError as error:
            silent[pod] = str(error)
    keyless, engines, cascades = tables or ([], [], [])
    return GroupInventory(
        topology=topology, servers=servers, silent=silent, keyless=keyless, engines=engines, cascades=cascades
    )


def server_of(connection: Connection) -> Server:
    single, isolation, increment, offset, server_id = query(connection, SETTINGS_SQL)[0]
    return Server(
        single=bool(single),
        isolation=str(isolation),
        serializable=int(query(connection, SERIALIZABLE_SQL)[0][0]),
        increment=int(increment),
        offset=int(offset),
        server_id=int(server_id),
        open_seconds=tuple(int(age[0] or 0) for age in query(connection, OPEN_SQL)),
        stages=tuple(_column(connection, STAGES_SQL)),
    )


def _column(connection: Connection, sql: str) -> list[str]:
    return [str(row[0]) for row in query(connection, sql)]
