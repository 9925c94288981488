"""Reads the tiphys-clusters ConfigMap for the CLI."""

from steps.clients.kube.errors import NotFound
from steps.cluster.model.policy.declared import CONFIG_MAP, Declarations
from steps.cluster.model.resource import Cluster
from steps.core.errors import StepError
from tiphys.clients.user import UserClient


def declarations_of(cluster: UserClient) -> Declarations:
    """Return the clusters that the tiphys-clusters ConfigMap declares. Errors are stored in the result, not raised."""
    try:
        return Declarations.of(cluster.get("configmaps", CONFIG_MAP))
    except NotFound:
        return Declarations()
    except StepError as error:
        return Declarations(error=str(error))


def clusters_with_declared(cluster: UserClient) -> list[Cluster]:
    """Return the namespace's InnoDBClusters, with the labels and annotations from tiphys-clusters added."""
    declarations = declarations_of(cluster)
    return [declarations.apply(item) for item in cluster.clusters()]
