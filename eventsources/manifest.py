"""The parts that all EventSource and Sensor manifests share."""

from typing import Any

_API_VERSION = "argoproj.io/v1alpha1"


def manifest(kind: str, name: str, **spec: Any) -> dict[str, Any]:
    """Return an EventSource or Sensor that belongs to the optional part `events`."""
    labels = {"app.kubernetes.io/part-of": "tiphys", "tiphys.dev/part": "events"}
    return {"apiVersion": _API_VERSION, "kind": kind, "metadata": {"name": name, "labels": labels}, "spec": spec}


def source_patch(name: str, **spec: Any) -> dict[str, Any]:
    """Return an overlay's patch for an EventSource."""
    return {"apiVersion": _API_VERSION, "kind": "EventSource", "metadata": {"name": name}, "spec": spec}
