"""Names, labels and ports used by Oracle's operator, plus a few that are specific to the local operator."""

import ipaddress

COMPONENT = "mysql-operator"
"""The component name that the operator reports as the source of its Events."""

LABEL_CLUSTER = "mysql.oracle.com/cluster"
LABEL_ROLE = "mysql.oracle.com/cluster-role"
LABEL_TYPE = "mysql.oracle.com/instance-type"
LABEL_BACKUP = "tiphys.dev/mysqlbackup"
"""Key of the backup pod label whose value is the name of the pod's MySQLBackup."""
ANNOTATION_MEMBERSHIP = "mysql.oracle.com/membership-info"
ANNOTATION_CREATION = "kopf.zalando.org/on_pod_create"
"""Pod annotation that is present while a server is being set up. In Oracle's operator, kopf writes it."""
ANNOTATION_BOOTSTRAP = "tiphys.dev/bootstrap"
"""InnoDBCluster annotation that records which server is about to bootstrap the group. See `reboot`."""
ANNOTATION_REBOOT = "tiphys.dev/rebooted-at"
"""InnoDBCluster annotation with the Unix time at which the group was last bootstrapped."""
ANNOTATION_SPEC = "tiphys.dev/created-with"
"""InnoDBCluster annotation that records the MySQL and Router versions last applied to the pod templates."""
ANNOTATION_OPERATOR = "local.tiphys.dev/operator-version"
"""InnoDBCluster annotation that selects the version of Oracle's operator to imitate when the cluster is created."""
FINALIZER_MEMBER = "mysql.oracle.com/membership"
FINALIZER_CLUSTER = "mysql.oracle.com/cluster"
FINALIZER_KOPF = "kopf.zalando.org/KopfFinalizerMarker"
"""The finalizer that kopf adds to every object it handles. It blocks deletion while the operator is down."""
GATE_CONFIGURED = "mysql.oracle.com/configured"
GATE_READY = "mysql.oracle.com/ready"

ADMIN_USER = "mysqladmin"
ROUTER_USER = "mysqlrouter"
BACKUP_USER = "mysqlbackup"
RECOVERY_USER = "mysql_innodb_cluster_recovery"
CLUSTERSET_USER_PREFIX = "mysql_innodb_cs_"
LOCAL_ROOT = "localroot"
HEALTH_USER = "mysqlhealthchecker"

SERVER_IMAGE = "container-registry.oracle.com/mysql/community-server"
ROUTER_IMAGE = "container-registry.oracle.com/mysql/community-router"
OPERATOR_IMAGE = "container-registry.oracle.com/mysql/community-operator"

SIDECAR_ROLE = "mysql-local-sidecar"
"""ClusterRole for the server pods' ServiceAccount. On a real cluster, manifests/mysql-local creates it."""

BASE_SERVER_ID = "TIPHYS_BASE_SERVER_ID"
"""Environment variable in the server container that holds the server_id of the pod with ordinal 0."""

SERVER_PORT = 3306
ROUTER_RW_PORT = 6446
ROUTER_RO_PORT = 6447
ROUTER_SPLIT_PORT = 6450

AWS_FOLDER = "/mysqlsh/.aws"
"""Path of the ``~/.aws`` directory in Oracle's image. S3 clients read their configuration and credentials there."""

POD = {
    "POD_NAME": "metadata.name",
    "POD_NAMESPACE": "metadata.namespace",
    "POD_UID": "metadata.uid",
    "POD_IP": "status.podIP",
}
"""Environment variables that identify a container's pod, mapped to their downward API fields."""

ROUTER_CONFIG = "tmp/mysqlrouter/mysqlrouter.conf"
"""Path of Router's configuration file, relative to the pod's root. Oracle's image uses the same path."""


def group_address(address: str) -> str:
    """Return the group communication ``host:port`` of the member with the given pod address.

    On a real cluster this is the server's regular port, as the MySQL communication stack requires.

    Raises:
        ValueError: `address` is not an IPv4 address.
    """
    if ipaddress.IPv4Address(address).is_loopback:
        return f"127.0.0.1:{group_port(address)}"
    return f"{address}:{SERVER_PORT}"


_GROUP_PORTS = range(13000, 32768)
"""Port range for group communication. It avoids common server ports and Linux's ephemeral range (32768 and up)."""


def group_port(address: str) -> int:
    """Return the group communication port on 127.0.0.1 for the member with the given pod address.

    Group Replication accepts only a local address that is assigned to an interface. In the loopback range that is only
    127.0.0.1 (MySQL 9.7 reports "There is no local IP address matching"), and adding addresses requires root. Members
    therefore use mysqld's admin port on 127.0.0.1 for group communication. Clients, Routers and
    ``replication_group_members`` still see the pod's own address.

    Raises:
        ValueError: `address` is not an IPv4 loopback address.
    """
    parsed = ipaddress.IPv4Address(address)
    if not parsed.is_loopback:
        raise ValueError(f"{address} is not in 127.0.0.0/8, the local platform's pod address range")
    _, network, node, host = parsed.packed
    return _GROUP_PORTS[(network * 1024 + (node - 1) * 254 + host) % len(_GROUP_PORTS)]
