"""Gives a scratch cluster the value `commonLabels`, which a namespace's admission policy may require."""

import json
import os

from steps.clients.kube.api import Object
from steps.cluster.model.operator.names import SELECTOR_LABELS

VARIABLE = "TIPHYS_COMMON_LABELS"
"""The environment variable in which the installer and the chart pass those labels, as JSON."""


def add_common_labels(resource: Object, secret: Object) -> None:
    """Add the labels to both objects and to the servers' pods. Labels from a profile take precedence."""
    given = json.loads(os.environ.get(VARIABLE) or "{}")
    if labels := {key: value for key, value in given.items() if key not in SELECTOR_LABELS}:
        resource["spec"]["podLabels"] = labels | resource["spec"].get("podLabels", {})
        for metadata in (resource["metadata"], secret["metadata"]):
            metadata["labels"] = labels | metadata["labels"]
