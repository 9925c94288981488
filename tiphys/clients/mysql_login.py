"""The account with which the command line connects to a cluster's members."""

from __future__ import annotations

from dataclasses import replace

from steps.clients.mysql.connection import Credentials
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.resource import Cluster as InnoDBCluster
from steps.cluster.model.tls import ClusterTrust
from steps.core.errors import StepError
from tiphys.clients.cluster import Cluster
from tiphys.errors import ToolError


def root_login(api: Cluster, resource: InnoDBCluster) -> Credentials:
    """Return the root account. As in a step, it logs in only to the cluster's own servers and Routers."""
    api.secret(resource.root_secret)  # This client's errors name the user's missing right, and not a service account's.
    try:
        return root_credentials(api.step_client(), resource)
    except StepError as error:
        raise ToolError(str(error)) from error


def forwarded_root_login(api: Cluster, resource: InnoDBCluster) -> Credentials:
    """Return the root account for servers that the caller reaches through its own port forwards."""
    root = root_login(api, resource)
    assert isinstance(root.trust, ClusterTrust)
    return replace(root, trust=root.trust.through_port_forward())
