"""Reads the tiphys-clusters ConfigMap for the CLI."""

from __future__ import annotations

from steps.cluster.model.policy.declared import CONFIG_MAP, Declarations
from steps.cluster.model.resource import Cluster as InnoDBCluster
from tiphys.clients.cluster import Cluster
from tiphys.errors import NotFound, ToolError


def declarations_of(cluster: Cluster) -> Declarations:
    """Return the clusters that the tiphys-clusters ConfigMap declares. Errors are stored in the result, not raised."""
    try:
        return Declarations.of(cluster.get("configmaps", CONFIG_MAP))
    except NotFound:
        return Declarations()
    except ToolError as error:
        return Declarations(error=error.message)


def clusters_with_declared(cluster: Cluster) -> list[InnoDBCluster]:
    """Return the namespace's InnoDBClusters, with the labels and annotations from tiphys-clusters added."""
    declarations = declarations_of(cluster)
    return [declarations.apply(InnoDBCluster(item)) for item in cluster.list("innodbclusters")]
