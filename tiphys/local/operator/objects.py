"""A cluster's supporting objects: Secrets, ConfigMap, Services, PodDisruptionBudget and ServiceAccount."""

import base64
from collections.abc import Iterable, Mapping
from typing import Any

from steps.clients.kube.api import Object
from tiphys.local.innodbcluster import names
from tiphys.local.innodbcluster.accounts import generated_name, generated_password
from tiphys.local.innodbcluster.spec import ClusterSpec


def owned(
    cluster: ClusterSpec, api_version: str, kind: str, name: str, labels: Mapping[str, str], /, **fields: Any
) -> Object:
    """Return an object that is owned by the InnoDBCluster and is therefore deleted with it."""
    owner = {
        "apiVersion": "mysql.oracle.com/v2",
        "kind": "InnoDBCluster",
        "name": cluster.name,
        "uid": cluster.uid,
        "controller": True,
        "blockOwnerDeletion": True,
    }
    meta = {
        "name": name,
        "namespace": cluster.namespace,
        "labels": {"tier": "mysql", names.LABEL_CLUSTER: cluster.name, **labels},
        "ownerReferences": [owner],
    }
    return {"apiVersion": api_version, "kind": kind, "metadata": meta, **fields}


def app_labels(spec: ClusterSpec, name: str, instance: str, component: str) -> dict[str, str]:
    """Return the recommended app.kubernetes.io labels with the values that Oracle's operator uses."""
    prefix = "app.kubernetes.io/"
    values = {
        "name": name,
        "instance": f"mysql-innodbcluster-{spec.name}{instance}",
        "component": component,
        "managed-by": "mysql-operator",
        "created-by": "mysql-operator",
    }
    return {prefix + key: value for key, value in values.items()}


def server_labels(spec: ClusterSpec) -> dict[str, str]:
    """Return the server pods' labels, which are also the StatefulSet's selector."""
    return {
        "component": "mysqld",
        "tier": "mysql",
        names.LABEL_CLUSTER: spec.name,
        names.LABEL_TYPE: "group-member",
        **app_labels(spec, "mysql-innodbcluster-mysql-server", "-mysql-server", "database"),
    }


def router_labels(spec: ClusterSpec) -> dict[str, str]:
    """Return the Router pods' labels, which are also the Deployment's selector."""
    return {
        "component": "mysqlrouter",
        "tier": "mysql",
        names.LABEL_CLUSTER: spec.name,
        **app_labels(spec, "mysql-router", "-router", "router"),
    }


def secret(spec: ClusterSpec, suffix: str, values: Mapping[str, str]) -> Object:
    """Return a Secret named ``{cluster}-{suffix}``."""
    data = {key: base64.b64encode(value.encode()).decode() for key, value in values.items()}
    return owned(spec, "v1", "Secret", f"{spec.name}-{suffix}", {}, type="Opaque", data=data)


def new_password() -> str:
    return generated_password()


def account_secrets(spec: ClusterSpec) -> list[Object]:
    """Return the Secrets for the operator, Router and backup accounts, with new random passwords.

    They are created only once. An existing Secret is never overwritten.
    """
    users = names.ADMIN_USER, names.ROUTER_USER
    admin, router = users if spec.plain_names else map(generated_name, users)
    private = {
        "clusterAdminUsername": admin,
        "clusterAdminPassword": new_password(),
        # MySQL Shell creates one recovery account per member and stores its password only in the server.
        # The local operator uses one recovery account for all members, so it can configure a member before it joins.
        "recoveryUsername": names.RECOVERY_USER,
        "recoveryPassword": new_password(),
    }
    return [
        secret(spec, "privsecrets", private),
        secret(spec, "router", {"routerUsername": router, "routerPassword": new_password()}),
        secret(spec, "backup", {"backupUsername": names.BACKUP_USER, "backupPassword": new_password()}),
    ]


def initconf(spec: ClusterSpec) -> Object:
    """Return the ConfigMap with mysqld's ``*.cnf`` files. It is rewritten only when the cluster's version changes."""
    group = (
        "# Group replication\n[mysqld]\n"
        f"log_bin={spec.name}\n"
        "enforce_gtid_consistency=ON\ngtid_mode=ON\nskip_replica_start=ON\n"
        f"loose_group_replication_group_name={spec.group_name}\n"
    )
    data = {
        "00-basic.cnf": "# Basic configuration\n[mysqld]\nplugin_load_add=auth_socket.so\n",
        "01-group_replication.cnf": group,
        "99-extra.cnf": f"# From spec.mycnf when the cluster was created\n{spec.mycnf}\n",
    }
    return owned(spec, "v1", "ConfigMap", f"{spec.name}-initconf", {}, data=data)


def _ports(ports: Iterable[tuple[str, int, int]]) -> list[Object]:
    return [{"name": name, "port": port, "protocol": "TCP", "targetPort": target} for name, port, target in ports]


def services(spec: ClusterSpec) -> list[Object]:
    """Return the headless Service for the servers and the Service for the Routers."""
    instances = owned(
        spec,
        "v1",
        "Service",
        f"{spec.name}-instances",
        {names.LABEL_TYPE: "group-member"},
        spec={
            "type": "ClusterIP",
            "clusterIP": "None",
            "publishNotReadyAddresses": True,
            "ports": _ports([("mysql", 3306, 3306), ("mysqlx", 33060, 33060), ("gr-xcom", 33061, 33061)]),
            "selector": {
                "component": "mysqld",
                "tier": "mysql",
                names.LABEL_CLUSTER: spec.name,
                names.LABEL_TYPE: "group-member",
            },
        },
    )
    router_ports = [
        ("mysql", 3306, names.ROUTER_RW_PORT),
        ("mysqlx", 33060, 6448),
        ("mysql-alternate", names.ROUTER_RW_PORT, names.ROUTER_RW_PORT),
        ("mysqlx-alternate", 6448, 6448),
        ("mysql-ro", names.ROUTER_RO_PORT, names.ROUTER_RO_PORT),
        ("mysqlx-ro", 6449, 6449),
        ("mysql-rw-split", names.ROUTER_SPLIT_PORT, names.ROUTER_SPLIT_PORT),
        ("router-rest", 8443, 8443),
    ]
    routers = owned(
        spec,
        "v1",
        "Service",
        spec.name,
        {},
        spec={
            "type": "ClusterIP",
            "ports": _ports(router_ports),
            "selector": {"component": "mysqlrouter", "tier": "mysql", names.LABEL_CLUSTER: spec.name},
        },
    )
    return [instances, routers]


def disruption_budget(spec: ClusterSpec) -> Object:
    """Return a PodDisruptionBudget that allows one unavailable server at a time."""
    selector = {"component": "mysqld", "tier": "mysql", names.LABEL_CLUSTER: spec.name}
    return owned(
        spec,
        "policy/v1",
        "PodDisruptionBudget",
        f"{spec.name}-pdb",
        {},
        spec={"maxUnavailable": 1, "selector": {"matchLabels": selector}},
    )


def role_binding(spec: ClusterSpec) -> Object:
    """Return the RoleBinding for the server pods' ServiceAccount, with the name that Oracle's operator uses."""
    account = {"kind": "ServiceAccount", "name": f"{spec.name}-sidecar-sa", "namespace": spec.namespace}
    role = {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": names.SIDECAR_ROLE}
    api = "rbac.authorization.k8s.io/v1"
    return owned(spec, api, "RoleBinding", f"{spec.name}-sidecar-rb", {}, subjects=[account], roleRef=role)


def service_account(spec: ClusterSpec) -> Object:
    return owned(spec, "v1", "ServiceAccount", f"{spec.name}-sidecar-sa", {})
