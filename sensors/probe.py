"""The part of each Sensor that answers the hourly check's test event (:mod:`steps.orchestration.inspection`)."""

from typing import Any

from eventsources import watch
from steps.orchestration.inspection.triggers import CONFIG_MAP, EVENT, LABEL


def with_probe(sensor: dict[str, Any]) -> dict[str, Any]:
    """Add a trigger that records each test event under the Sensor's name. The check resends, so it has no retries."""
    source = {"dependencyName": EVENT, "dataKey": "body.metadata.labels." + LABEL.replace(".", r"\.")}
    action = {
        "operation": "patch",
        "source": {"resource": {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": CONFIG_MAP}}},
        "parameters": [{"src": source, "dest": f"data.{sensor['metadata']['name']}"}],
    }
    sensor["spec"]["dependencies"].append({"name": EVENT, "eventSourceName": watch.NAME, "eventName": EVENT})
    sensor["spec"]["triggers"].append({"template": {"name": EVENT, "conditions": EVENT, "k8s": action}})
    return sensor
