"""The StatefulSet for the servers and the Deployment for the Routers."""

from typing import Any

from steps.clients.kube.api import Object
from tiphys.local.innodbcluster import names
from tiphys.local.innodbcluster.spec import ClusterSpec, merged
from tiphys.local.operator.objects import app_labels, owned, router_labels, server_labels
from tiphys.local.operator.pod_overrides import override_images

GRACE_SECONDS = 120
"""Termination grace period of a server pod, the same as in Oracle's operator."""


def _pod_env() -> list[Object]:
    fields = {"POD_NAME": "metadata.name", "POD_NAMESPACE": "metadata.namespace", "POD_IP": "status.podIP"}
    return [{"name": name, "valueFrom": {"fieldRef": {"fieldPath": path}}} for name, path in fields.items()]


def _volume_mounts(*pairs: tuple[str, str]) -> list[Object]:
    return [{"name": name, "mountPath": path} for name, path in pairs]


def _server_containers(spec: ClusterSpec, pre_stop_seconds: int) -> list[Object]:
    ping = ["mysqladmin", f"-u{names.HEALTH_USER}", "ping"]
    port = {"tcpSocket": {"port": names.SERVER_PORT}}
    sidecar = {
        "name": "sidecar",
        "image": f"{names.OPERATOR_IMAGE}:{spec.version}",
        "command": ["sidecar"],
        "env": _pod_env(),
        "volumeMounts": [
            *_volume_mounts(("rundir", "/var/run/mysqld"), ("datadir", "/var/lib/mysql")),
            # The sidecar reads this Secret through the API. It is mounted only so that it must exist at startup.
            {"name": "rootcreds", "mountPath": "/rootcreds", "readOnly": True},
        ],
    }
    # The sleep gives the operator time to remove the member from the group before mysqld shuts down.
    stop = f"sleep {pre_stop_seconds} && mysqladmin -u{names.LOCAL_ROOT} shutdown"
    mysql = {
        "name": "mysql",
        "image": f"{names.SERVER_IMAGE}:{spec.version}",
        "args": ["mysqld"],
        "env": [*_pod_env(), {"name": names.BASE_SERVER_ID, "value": str(spec.base_server_id)}],
        "ports": [
            {"name": "mysql", "containerPort": names.SERVER_PORT},
            {"name": "mysqlx", "containerPort": 33060},
            {"name": "gr-xcom", "containerPort": 33061},
        ],
        "lifecycle": {"preStop": {"exec": {"command": ["sh", "-c", stop]}}},
        # The liveness probe runs `mysqladmin ping`, because a frozen server would still pass a cheaper TCP probe.
        "startupProbe": {**port, "periodSeconds": 1, "failureThreshold": 10000},
        "readinessProbe": {**port, "periodSeconds": 2, "failureThreshold": 3},
        "livenessProbe": {
            "exec": {"command": ping},
            "initialDelaySeconds": 15,
            "periodSeconds": 15,
            "timeoutSeconds": 5,
            "failureThreshold": 10,
        },
        "volumeMounts": _volume_mounts(
            ("datadir", "/var/lib/mysql"), ("rundir", "/var/run/mysqld"), ("initconfdir", "/etc/my.cnf.d")
        ),
    }
    return [sidecar, mysql]


def stateful_set(spec: ClusterSpec, pre_stop_seconds: int) -> Object:
    """Return the servers' initial StatefulSet. A server shuts down `pre_stop_seconds` after its pod is deleted."""
    init = {
        "name": "initmysql",
        "image": f"{names.SERVER_IMAGE}:{spec.version}",
        "args": ["mysqld"],
        "env": [{"name": "MYSQL_INITIALIZE_ONLY", "value": "1"}],
        "volumeMounts": _volume_mounts(("datadir", "/var/lib/mysql"), ("initconfdir", "/etc/my.cnf.d")),
    }
    pod: dict[str, Any] = {
        "metadata": {"labels": server_labels(spec)},
        "spec": {
            "subdomain": f"{spec.name}-instances",
            "readinessGates": [{"conditionType": names.GATE_CONFIGURED}, {"conditionType": names.GATE_READY}],
            "serviceAccountName": f"{spec.name}-sidecar-sa",
            "terminationGracePeriodSeconds": GRACE_SECONDS,
            "initContainers": [init],
            "containers": _server_containers(spec, pre_stop_seconds),
            "volumes": [
                {"name": "rundir", "emptyDir": {}},
                {"name": "initconfdir", "configMap": {"name": f"{spec.name}-initconf"}},
                {"name": "rootcreds", "secret": {"secretName": spec.secret_name}},
            ],
        },
    }
    claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "2Gi"}}}
    return owned(
        spec,
        "apps/v1",
        "StatefulSet",
        spec.name,
        {names.LABEL_TYPE: "group-member", **app_labels(spec, "mysql-innodbcluster", "", "database")},
        spec={
            "serviceName": f"{spec.name}-instances",
            "replicas": spec.instances,
            "podManagementPolicy": "Parallel",
            "selector": {"matchLabels": server_labels(spec)},
            "template": merged({**pod, "spec": override_images(pod["spec"])}, spec.pod),
            "volumeClaimTemplates": [{"metadata": {"name": "datadir"}, "spec": merged(claim, spec.claim)}],
        },
    )


def router_deployment(spec: ClusterSpec, replicas: int) -> Object:
    """Return the Deployment for the Routers. It has 0 replicas until all servers have joined."""
    container = {
        "name": "router",
        "image": f"{names.ROUTER_IMAGE}:{spec.version}",
        "args": ["mysqlrouter"],
        "env": _pod_env(),
        "ports": [
            {"name": "mysqlrw", "containerPort": names.ROUTER_RW_PORT},
            {"name": "mysqlro", "containerPort": names.ROUTER_RO_PORT},
        ],
        # As with Oracle's operator, a Router is ready once it is configured.
        # A readiness probe on the read-write port would remove every Router from the Service during a failover.
        "startupProbe": {
            "exec": {"command": ["test", "-s", names.ROUTER_CONFIG]},
            "periodSeconds": 1,
            "failureThreshold": 600,
        },
    }
    pod: dict[str, Any] = {
        "metadata": {"labels": router_labels(spec)},
        "spec": {
            "serviceAccountName": f"{spec.name}-sidecar-sa",
            "terminationGracePeriodSeconds": 10,
            "containers": [container],
        },
    }
    return owned(
        spec,
        "apps/v1",
        "Deployment",
        f"{spec.name}-router",
        app_labels(spec, "mysql-innodbcluster", "-router", "router"),
        spec={
            "replicas": replicas,
            "selector": {"matchLabels": router_labels(spec)},
            "template": merged({**pod, "spec": override_images(pod["spec"])}, spec.router_pod),
        },
    )
