"""The resource EventSource, which publishes every change of a MySQL server's pod.

An EventSource filter cannot compare a pod's old and new state, so the Sensor `alerts` decides which changes are
failures. The step `dispatch-failure` then checks whether the cluster has opted in with the label
`tiphys.dev/incidents`, because that label is not on the pods.
"""

from typing import Any

from eventsources.manifest import manifest
from steps.orchestration.inspection import triggers
from workflows.building.security import events_pod

NAME = "watch"
EVENT = "servers"


def build() -> dict[str, Any]:
    servers = {
        # Set a namespace explicitly, because an empty value would watch all namespaces.
        # Each installer replaces "tiphys" with the namespace of the installation.
        "namespace": "tiphys",
        "group": "",
        "version": "v1",
        "resource": "pods",
        "eventTypes": ["UPDATE", "DELETE"],
        "filter": {
            "labels": [
                {"key": "component", "operation": "==", "value": "mysqld"},
                {"key": "mysql.oracle.com/cluster", "operation": "exists", "value": ""},
                {"key": "mysql.oracle.com/instance-type", "operation": "!=", "value": "read-replica"},
            ]
        },
    }
    # The hourly check sends a test event by labelling its own pod.
    labelled = [{"key": triggers.LABEL, "operation": "exists", "value": ""}]
    probe = servers | {"eventTypes": ["ADD", "UPDATE"], "filter": {"labels": labelled}}
    return manifest(
        "EventSource", NAME, template=events_pod("tiphys-watch"), resource={EVENT: servers, triggers.EVENT: probe}
    )
