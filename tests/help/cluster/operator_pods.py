"""Server pods as operator 26.10.0-2.3.2 and kopf 1.43.0 leave them while one of their timers runs."""

import json

from steps.cluster.model.client import CLUSTER_LABEL
from steps.cluster.model.operator.names import CONFIGURED_CONDITION
from steps.cluster.state.operator.handler_record import CREATION_ANNOTATION, DELETION_ANNOTATION

HOOK = "sleep 60 && mysqladmin -ulocalroot shutdown"
PAST = "2020-01-01T00:00:30.052174+00:00"
FUTURE = "2099-01-01T00:00:30.052174+00:00"
STARTED = (CONFIGURED_CONDITION, "ContainersReady", "Ready")


def kopf_record(next_attempt=FUTURE, *, success=False, failure=False):
    record = {"started": PAST, "purpose": "create", "retries": 1, "success": success, "failure": failure}
    return json.dumps(record | ({"delayed": next_attempt} if next_attempt else {}))


def server_pod(name, *, hook=HOOK, conditions=STARTED, address=""):
    container = {"name": "mysql", "image": "localhost/host:1"}
    if hook:
        container["lifecycle"] = {"preStop": {"exec": {"command": ["sh", "-c", hook]}}}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "labels": {CLUSTER_LABEL: "demo", "component": "mysqld"}},
        "spec": {"containers": [container], "nodeName": "node-0"},
        "status": {
            "phase": "Running",
            "podIP": address,
            "conditions": [{"type": kind, "status": "True"} for kind in conditions],
            "containerStatuses": [{"name": "mysql", "state": {"running": {}}}],
        },
    }


def new_pod(name, *, record=None, **options):
    pod = server_pod(name, **options)
    pod["metadata"]["annotations"] = {CREATION_ANNOTATION: kopf_record() if record is None else record}
    return pod


def deleted_pod(name, *, finalizers=(), record=None, **options):
    pod = server_pod(name, **options)
    pod["metadata"] |= {"deletionTimestamp": "2027-01-01T00:02:00Z", "finalizers": list(finalizers)}
    pod["metadata"]["annotations"] = {DELETION_ANNOTATION: record} if record else {}
    return pod
