"""Connections to the current primary of a cluster."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from steps.clients.mysql.connection import SERVER_PORT, Credentials, session
from steps.cluster.client import Kube
from steps.cluster.topology import read_topology
from steps.core.errors import Temporary


@contextmanager
def primary_session(kube: Kube, cluster: str, credentials: Credentials) -> Iterator[Any]:
    """Connect directly to a cluster's primary. Raise Temporary if there is none or it does not respond."""
    topology = read_topology(kube, cluster, credentials=credentials)
    if topology.primary is None:
        raise Temporary(f"Cluster {cluster} currently has no primary: {topology.summary()}")
    with session(topology.primary.address, SERVER_PORT, credentials, what=topology.primary.pod) as connection:
        yield connection
