"""Converters for parameters that had another type in an earlier release."""

from typing import Any

from steps.cluster.model.resource import Cluster


def as_cluster(value: Any) -> Any:
    """Convert the JSON form of an InnoDBCluster, or each one in a list or tuple. Other values are returned as is."""
    if isinstance(value, list | tuple) and any(type(item) is dict for item in value):
        return type(value)(map(as_cluster, value))
    return Cluster(value) if type(value) is dict else value
