"""The identity of the pod in which a step runs."""

import os
from dataclasses import dataclass

UID_VARIABLE = "TIPHYS_POD_UID"
VARIABLES = {"namespace": "TIPHYS_POD_NAMESPACE", "name": "TIPHYS_POD_NAME", "uid": UID_VARIABLE}
"""The environment variable in which the templates pass each field of the pod's metadata."""


@dataclass(frozen=True, kw_only=True)
class OwnPod:
    """A step's pod. Only `uid` identifies it, because Argo can create another pod with the same name."""

    namespace: str
    name: str
    uid: str


def own_pod() -> OwnPod | None:
    """Return this step's pod, or None if the step runs by hand or from a template of an earlier release."""
    values = {field: os.environ.get(variable, "") for field, variable in VARIABLES.items()}
    return OwnPod(**values) if all(values.values()) else None
