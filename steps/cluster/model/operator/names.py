"""The names that Oracle's operator and MySQL Shell give to a cluster's objects."""

import re

METADATA = "mysql_innodb_cluster_metadata"
"""The schema in which MySQL Shell describes a cluster's members and Routers."""

SYSTEM_SCHEMAS = ("mysql", "sys", "information_schema", "performance_schema", METADATA)
"""The schemas that hold no user data. Formatted with `str`, this is also an SQL list."""

CONFIGURED_CONDITION = "mysql.oracle.com/configured"
"""Pod condition that the sidecar sets after it has created the operator's account."""

KOPF_FINALIZER = "kopf.zalando.org/KopfFinalizerMarker"
"""Finalizer that stays on a deleted object until the operator's handler for the deletion has succeeded."""
POD_FINALIZERS = ("mysql.oracle.com/membership", KOPF_FINALIZER)

MEMBERSHIP_ANNOTATION = "mysql.oracle.com/membership-info"
"""Pod annotation with the member's ID, role and state, as JSON."""

ROUTER_POD = re.compile(r"(.+)-router-[a-z0-9]{1,10}-[a-z0-9]{5}")
"""Matches the name of a Router's pod. The group is the name of its cluster."""

SELECTOR_LABELS = frozenset(
    ["component", "tier"]
    + [f"app.kubernetes.io/{name}" for name in ("name", "instance", "component", "managed-by", "created-by")]
)
"""The generic labels by which the servers' StatefulSet selects its pods. `podLabels` must not change them."""


def data_claim(pod: str) -> str:
    """Return the name of a server pod's PersistentVolumeClaim."""
    return f"datadir-{pod}"


def servers_service(cluster: str) -> str:
    return f"{cluster}-instances"


def config_map(cluster: str) -> str:
    """Return the name of the ConfigMap with the servers' option files."""
    return f"{cluster}-initconf"


def router_deployment(cluster: str) -> str:
    return f"{cluster}-router"


def admin_secret(cluster: str) -> str:
    """Return the name of the Secret with the operator's own account."""
    return f"{cluster}-privsecrets"


def router_secret(cluster: str) -> str:
    return f"{cluster}-router"


def router_tls_secret(cluster: str) -> str:
    """Return the name of the Secret in which the operator looks for the Routers' certificate by default."""
    return f"{cluster}-router-tls"


def backup_secret(cluster: str) -> str:
    return f"{cluster}-backup"
