"""Generate a server's my.cnf from the platform defaults, the cluster's settings and the pod's identity."""

import ipaddress
from dataclasses import dataclass
from pathlib import Path

from tiphys.local.innodbcluster.names import SERVER_PORT, group_address, group_port

# These settings reduce the resident memory of an idle MySQL 9.7.4 from 548 MB to 280 MB, to suit laptops.
# The Performance Schema stays enabled, because monitoring and drills read its tables.
# Monitoring and drills need the tables for replication, threads, data locks and statement digests.
# To save memory, the Performance Schema history tables are kept small and memory instrumentation is turned off.
# The InnoDBCluster's `spec.mycnf` is included later in my.cnf, so it overrides the defaults in `_SIZES`.
_SIZES = """\
innodb_buffer_pool_size=128M
innodb_buffer_pool_chunk_size=32M
innodb_log_buffer_size=8M
innodb_redo_log_capacity=128M
key_buffer_size=1M
table_open_cache=400
table_definition_cache=400
temptable_max_ram=64M
performance_schema_digests_size=1000
performance_schema_max_digest_length=512
performance_schema_max_sql_text_length=512
performance_schema_events_statements_history_long_size=100
performance_schema_events_waits_history_long_size=10
performance_schema_events_stages_history_long_size=10
performance_schema_events_transactions_history_long_size=10
performance_schema_accounts_size=20
performance_schema_hosts_size=20
performance_schema_users_size=20
performance_schema_max_memory_classes=0
performance_schema_max_table_instances=800
performance_schema_max_table_handles=1000
loose_group_replication_message_cache_size=134217728
"""

_BEHAVIOUR = """\
mysqlx=OFF
skip_name_resolve=ON
local_infile=ON
plugin_load_add=group_replication.so;mysql_clone.so
# Block writes until a restarted server has rejoined its group, because they would be errant transactions.
super_read_only=ON
loose_group_replication_start_on_boot=OFF
loose_group_replication_single_primary_mode=ON
loose_group_replication_exit_state_action=ABORT_SERVER
loose_group_replication_communication_stack=MYSQL
loose_group_replication_recovery_use_ssl=ON
loose_group_replication_recovery_get_public_key=ON
"""


@dataclass(frozen=True)
class Identity:
    """The settings that differ between the servers of a cluster.

    Attributes:
        address: The pod's IP address.
        server_id: The base server ID plus the pod's ordinal.
        run: Directory for runtime files.
        socket: Path of the Unix socket. Linux limits it to 107 characters.
    """

    address: str
    server_id: int
    data: Path
    run: Path
    socket: Path
    pid_file: Path


def compose(identity: Identity, include: Path | None) -> str:
    """Return the contents of my.cnf, which includes the cluster's own ``*.cnf`` files from the directory `include`.

    The server-specific settings are written last so that they cannot be overridden.
    """
    server_settings = {
        "server_id": identity.server_id,
        "bind_address": identity.address,
        "port": SERVER_PORT,
        "report_host": identity.address,
        "report_port": SERVER_PORT,
        **_group_settings(identity.address),
        "datadir": identity.data,
        "socket": identity.socket,
        "pid_file": identity.pid_file,
        "tmpdir": identity.run,
        "secure_file_priv": "",
    }
    lines = ["[mysqld]", _SIZES + _BEHAVIOUR]
    if include is not None:
        lines.append(f"!includedir {include}\n")
    lines += ["[mysqld]", *(f"{key}={value}" for key, value in server_settings.items())]
    return "\n".join(lines) + "\n"


def _group_settings(address: str) -> dict[str, object]:
    """Return the group communication settings. The local platform uses mysqld's admin port (see `group_port`)."""
    local_address = {"loose_group_replication_local_address": group_address(address)}
    if ipaddress.IPv4Address(address).is_loopback:
        admin_settings = {"admin_address": "127.0.0.1", "admin_port": group_port(address)}
        return {**admin_settings, **local_address, "loose_group_replication_ip_allowlist": "127.0.0.0/8"}
    # Allow group connections from all addresses, because pod IPs on a real cluster are unpredictable.
    # Although the allowlist is open, a server must authenticate with a MySQL account to join the group.
    return {**local_address, "loose_group_replication_ip_allowlist": "0.0.0.0/0"}
