"""Queries for the servers and Routers that are registered in the cluster metadata."""

from steps.cluster.model.operator.names import METADATA

INSTANCES_SQL = f"SELECT mysql_server_uuid, instance_name, address FROM {METADATA}.instances"
ROUTER_VERSIONS_SQL = (
    f"SELECT address, version FROM {METADATA}.v2_routers"
    " WHERE last_check_in > NOW() - INTERVAL 1 DAY OR last_check_in IS NULL"
)
