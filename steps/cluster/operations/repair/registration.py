"""Adds a member of the group to the cluster metadata.

The row has the values that MySQL Shell writes (`MetadataStorage::insert_instance`). Running `rescan()` in the sidecar
instead would need the permission to run commands in every pod of the namespace.
"""

from __future__ import annotations

import json

from steps.clients.mysql.connection import Connection, query
from steps.cluster.model.operator.names import METADATA
from steps.core.errors import StepError

_IDENTITY = (
    "SELECT @@server_uuid, @@server_id, COALESCE(@@report_host, @@hostname), IF(@@report_port, @@report_port, @@port),"
    " @@group_replication_local_address, @@group_replication_group_name,"
    " (SELECT variable_value FROM performance_schema.global_variables WHERE variable_name = 'mysqlx_port'),"
    " (SELECT user_name FROM mysql.slave_master_info WHERE channel_name = 'group_replication_recovery')"
)
_CLUSTER = f"SELECT cluster_id FROM {METADATA}.clusters WHERE attributes->>'$.group_replication_group_name' = %s"
_SUBJECT = f"SELECT MAX(attributes->>'$.opt_certSubject') FROM {METADATA}.instances WHERE cluster_id = %s"
_HAS_TYPE = f"SHOW COLUMNS FROM {METADATA}.instances LIKE 'instance_type'"


def register(primary: Connection, member: Connection) -> None:
    """Write a member's entry on the primary. It replaces the entry of an earlier server at the same address."""
    uuid, server_id, host, port, local_address, group, x_port, recovery_user = query(member, _IDENTITY)[0]
    clusters = query(primary, _CLUSTER, [group])
    if not clusters:
        raise StepError(f"The cluster metadata has no cluster for group {group}. Run rescan() in MySQL Shell.")
    cluster_id = clusters[0][0]
    address = f"{host}:{port}"
    addresses = {"mysqlClassic": address, "grLocal": local_address}
    if x_port:
        addresses["mysqlX"] = f"{host}:{x_port}"
    attributes = {"server_id": server_id}
    if recovery_user:
        attributes |= {"recoveryAccountUser": recovery_user, "recoveryAccountHost": "%"}
    # The operator gives all servers of a cluster the same certificate.
    if subject := query(primary, _SUBJECT, [cluster_id])[0][0]:
        attributes["opt_certSubject"] = subject
    row = {
        "cluster_id": cluster_id,
        "address": address,
        "mysql_server_uuid": uuid,
        "instance_name": address,
        "addresses": json.dumps(addresses),
        "attributes": json.dumps(attributes),
    }
    if query(primary, _HAS_TYPE):
        row["instance_type"] = "group-member"
    query(primary, "START TRANSACTION")
    query(primary, f"DELETE FROM {METADATA}.instances WHERE address = %s OR mysql_server_uuid = %s", [address, uuid])
    placeholders = ", ".join(["%s"] * len(row))
    query(primary, f"INSERT INTO {METADATA}.instances ({', '.join(row)}) VALUES ({placeholders})", list(row.values()))
    query(primary, "COMMIT")
