"""The ClusterSet that Oracle's operator creates for every new cluster, from version 9.3 on.

The cluster is the ClusterSet's primary cluster and its only member. Replica clusters are not supported locally.
"""

import uuid

from tiphys.local.innodbcluster import names
from tiphys.local.innodbcluster.accounts import Account, Statement, generated_password
from tiphys.local.innodbcluster.metadata import SCHEMA

TAG_TRANSACTIONS = "/*!80300 SET gtid_next = 'AUTOMATIC:mysqlsh' */"
"""Statement that gives a session's transactions the GTID tag of MySQL Shell. Tags need MySQL 8.3 or later."""

PERSISTED_SETTINGS = ("SET PERSIST_ONLY skip_replica_start = ON", "SET PERSIST_ONLY super_read_only = ON")
"""Statements that MySQL Shell runs on every server that founds, joins or rejoins a cluster in a ClusterSet."""


def replication_account(server_id: int) -> Account:
    """Return the account for replication between clusters, named after the server that creates the ClusterSet."""
    return Account(f"{names.CLUSTERSET_USER_PREFIX}{server_id:x}", generated_password())


def account_statements(account: Account) -> list[Statement]:
    """Return the statements that create the replication account. They replace one that came with cloned or old data."""
    grantee = (account.user, account.host)
    return [
        ("DROP USER IF EXISTS %s@%s", grantee),
        ("CREATE USER %s@%s IDENTIFIED BY %s", (*grantee, account.password)),
        ("GRANT REPLICATION SLAVE, BACKUP_ADMIN, CONNECTION_ADMIN ON *.* TO %s@%s", grantee),
        ("GRANT SELECT ON performance_schema.* TO %s@%s", grantee),
    ]


def metadata_statements(cluster_id: str, cluster_name: str, account: Account) -> list[Statement]:
    """Return the statements that record a registered cluster as the primary cluster of a new ClusterSet."""
    clusterset_id = str(uuid.uuid4())
    # Oracle's operator gives the cluster and its ClusterSet the same name, with underscores for hyphens.
    name = cluster_name.replace("-", "_")
    return [
        (f"INSERT INTO {SCHEMA}.clustersets (clusterset_id, domain_name) VALUES (%s, %s)", (clusterset_id, name)),
        (
            f"INSERT INTO {SCHEMA}.clusterset_views (clusterset_id, view_id, topology_type, view_change_reason)"
            " VALUES (%s, 1, 'SINGLE-PRIMARY-TREE', 'CREATE')",
            (clusterset_id,),
        ),
        (
            f"INSERT INTO {SCHEMA}.clusterset_members (clusterset_id, view_id, cluster_id, primary_cluster)"
            " VALUES (%s, 1, %s, TRUE)",
            (clusterset_id, cluster_id),
        ),
        (
            f"UPDATE {SCHEMA}.clusters SET clusterset_id = %s, cluster_name = %s, attributes = JSON_SET(attributes,"
            " '$.replicationAccountUser', %s, '$.replicationAccountHost', %s) WHERE cluster_id = %s",
            (clusterset_id, name, account.user, account.host, cluster_id),
        ),
    ]
