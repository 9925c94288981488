"""The metadata schema from which MySQL Router learns a cluster's servers and Routers.

Router 9.x queries a few views of version 2.2.0 of MySQL Shell's metadata schema. This module defines a much smaller
schema that provides those views and the ones that describe a ClusterSet. It is written on the primary and replicated to
every member.
"""

import zlib
from dataclasses import dataclass

SCHEMA = "mysql_innodb_cluster_metadata"


@dataclass(frozen=True)
class Instance:
    """A server's entry in the cluster metadata, with its server UUID, pod IP address and pod name (`label`)."""

    uuid: str
    address: str
    label: str


@dataclass(frozen=True)
class RouterInstance:
    """A Router's entry in the cluster metadata, with its router_id (`number`), pod name and pod IP address."""

    number: int
    name: str
    address: str


@dataclass(frozen=True)
class ClusterMetadata:
    """The contents of the cluster metadata.

    `cluster` is the group name. It is written last, so it is empty until the schema and the accounts exist.
    """

    cluster: str = ""
    instances: frozenset[Instance] = frozenset()
    routers: frozenset[RouterInstance] = frozenset()


_TABLES = (
    """CREATE TABLE IF NOT EXISTS {s}.clusters (
        cluster_id CHAR(36) CHARACTER SET ascii NOT NULL PRIMARY KEY,
        cluster_name VARCHAR(63) NOT NULL,
        description TEXT,
        options JSON,
        attributes JSON,
        cluster_type ENUM('gr', 'ar') NOT NULL DEFAULT 'gr',
        primary_mode ENUM('pm', 'mm') NOT NULL DEFAULT 'pm',
        router_options JSON,
        clusterset_id CHAR(36) CHARACTER SET ascii DEFAULT NULL)""",
    """CREATE TABLE IF NOT EXISTS {s}.clustersets (
        clusterset_id CHAR(36) CHARACTER SET ascii NOT NULL PRIMARY KEY,
        domain_name VARCHAR(63) NOT NULL,
        options JSON,
        attributes JSON,
        router_options JSON)""",
    """CREATE TABLE IF NOT EXISTS {s}.clusterset_views (
        clusterset_id CHAR(36) CHARACTER SET ascii NOT NULL,
        view_id BIGINT UNSIGNED NOT NULL,
        topology_type VARCHAR(32),
        view_change_reason VARCHAR(32),
        PRIMARY KEY (clusterset_id, view_id))""",
    """CREATE TABLE IF NOT EXISTS {s}.clusterset_members (
        clusterset_id CHAR(36) CHARACTER SET ascii NOT NULL,
        view_id BIGINT UNSIGNED NOT NULL,
        cluster_id CHAR(36) CHARACTER SET ascii NOT NULL,
        master_cluster_id CHAR(36) CHARACTER SET ascii DEFAULT NULL,
        primary_cluster BOOL NOT NULL,
        PRIMARY KEY (clusterset_id, view_id, cluster_id))""",
    """CREATE TABLE IF NOT EXISTS {s}.instances (
        instance_id INT UNSIGNED AUTO_INCREMENT PRIMARY KEY,
        cluster_id CHAR(36) CHARACTER SET ascii NOT NULL,
        address VARCHAR(265) CHARACTER SET ascii NOT NULL,
        mysql_server_uuid CHAR(36) CHARACTER SET ascii NOT NULL UNIQUE,
        instance_name VARCHAR(265) NOT NULL,
        addresses JSON NOT NULL,
        attributes JSON,
        description TEXT)""",
    """CREATE TABLE IF NOT EXISTS {s}.routers (
        router_id INT UNSIGNED NOT NULL PRIMARY KEY,
        router_name VARCHAR(265) NOT NULL,
        product_name VARCHAR(128) NOT NULL,
        address VARCHAR(256) CHARACTER SET ascii NOT NULL,
        version VARCHAR(12) DEFAULT NULL,
        last_check_in TIMESTAMP NULL DEFAULT NULL,
        attributes JSON,
        cluster_id CHAR(36) CHARACTER SET ascii DEFAULT NULL,
        options JSON,
        clusterset_id CHAR(36) CHARACTER SET ascii DEFAULT NULL)""",
)

_VIEWS = (
    "schema_version (`major`, `minor`, `patch`) AS SELECT 2, 2, 0",
    """v2_gr_clusters AS SELECT 'gr' AS cluster_type, primary_mode, cluster_id, cluster_name,
        attributes->>'$.group_replication_group_name' AS group_name, attributes, options, router_options,
        description, clusterset_id FROM {s}.clusters""",
    """v2_clusters AS SELECT cluster_type, primary_mode, cluster_id, cluster_name, router_options
        FROM {s}.clusters""",
    """v2_instances AS SELECT i.instance_id, i.cluster_id, i.instance_name AS label, i.mysql_server_uuid,
        i.address, i.addresses->>'$.mysqlClassic' AS endpoint, i.addresses->>'$.mysqlX' AS xendpoint,
        i.attributes, 'group-member' AS instance_type FROM {s}.instances i""",
    """v2_this_instance AS SELECT i.cluster_id, i.instance_id, c.cluster_name, c.cluster_type
        FROM {s}.instances i JOIN {s}.clusters c ON i.cluster_id = c.cluster_id
        WHERE i.mysql_server_uuid = (SELECT variable_value FROM performance_schema.global_variables
        WHERE variable_name = 'server_uuid')""",
    """v2_routers AS SELECT router_id, cluster_id, router_name, product_name, address, version, last_check_in,
        attributes, clusterset_id, options FROM {s}.routers""",
    """v2_router_options AS SELECT r.router_id, concat(r.address, '::', r.router_name) AS router_label,
        r.clusterset_id, JSON_MERGE_PATCH(COALESCE(c.router_options, '{{}}'), COALESCE(r.options, '{{}}'))
        AS router_options FROM {s}.routers r LEFT JOIN {s}.clusters c ON c.cluster_id = r.cluster_id""",
    # A local ClusterSet never changes, so it has only one view_id and no invalidated members.
    """v2_cs_clustersets AS SELECT view_id, topology_type AS async_topology_type, clusterset_id, domain_name,
        attributes, options, router_options FROM {s}.clustersets JOIN {s}.clusterset_views USING (clusterset_id)""",
    """v2_cs_members AS SELECT view_id, clusterset_id, cluster_id, cluster_name,
        IF(primary_cluster, 'PRIMARY', 'REPLICA') AS member_role, master_cluster_id, 0 AS invalidated
        FROM {s}.clusterset_members JOIN {s}.clusters USING (clusterset_id, cluster_id)""",
)


def schema_statements() -> list[str]:
    """Return the statements that create the metadata schema if it does not exist."""
    tables = [table.format(s=SCHEMA) for table in _TABLES]
    views = ["CREATE OR REPLACE SQL SECURITY INVOKER VIEW " + f"{SCHEMA}." + view.format(s=SCHEMA) for view in _VIEWS]
    return [f"CREATE DATABASE IF NOT EXISTS {SCHEMA} DEFAULT CHARACTER SET utf8mb4", *tables, *views]


def router_id(pod_uid: str) -> int:
    """Return the router_id that identifies a Router pod in the metadata."""
    return zlib.crc32(pod_uid.encode()) or 1
