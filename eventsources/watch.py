"""The resource EventSource, which publishes every change of a MySQL server's pod.

Pods do not carry their cluster's opt-in label `tiphys.dev/incidents`, and an EventSource filter cannot compare the old
and the new pod. The Sensor `alerts` therefore selects the failures, and the step `dispatch-failure` checks the label.
"""

from __future__ import annotations

from typing import Any

from workflows.security import events_pod

NAME = "watch"
EVENT = "servers"


def build() -> dict[str, Any]:
    servers = {
        # An empty namespace means all namespaces. Each installer replaces this value with the installation's namespace.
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
    return {
        "apiVersion": "argoproj.io/v1alpha1",
        "kind": "EventSource",
        "metadata": {"name": NAME, "labels": {"app.kubernetes.io/part-of": "tiphys", "tiphys.dev/part": "events"}},
        "spec": {"template": events_pod("tiphys-watch"), "resource": {EVENT: servers}},
    }
