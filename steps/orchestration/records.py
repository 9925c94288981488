"""The state of each cluster's backup schedule and automatic repairs, which must outlive their runs."""

import json
from contextlib import suppress
from typing import Any

from steps.cluster.model.client import Kube
from steps.cluster.model.resource import Cluster

RECORDS = "tiphys-automation"
"""Name of the ConfigMap. Its keys are SUBJECT.CLUSTER."""


def read_record(kube: Kube, subject: str, cluster: Cluster) -> dict[str, Any]:
    """Return a record. It is empty if it is missing or damaged, or belongs to an earlier cluster of that name."""
    data = kube.get("configmaps", RECORDS).get("data") or {}
    with suppress(KeyError, ValueError, TypeError):
        return dict(json.loads(data[f"{subject}.{cluster.name}"])[cluster.uid])
    return {}


def write_record(kube: Kube, subject: str, cluster: Cluster, record: dict[str, Any]) -> None:
    """Replace a record, and remove those of deleted clusters."""
    names = {each.name for each in kube.clusters()}
    data = kube.get("configmaps", RECORDS).get("data") or {}
    gone = dict.fromkeys(key for key in data if key.partition(".")[2] not in names)
    kube.patch("configmaps", RECORDS, {"data": gone | {f"{subject}.{cluster.name}": json.dumps({cluster.uid: record})}})
