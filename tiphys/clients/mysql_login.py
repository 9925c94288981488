"""The account with which the command line connects to a cluster's members."""

from dataclasses import replace

from steps.clients.mysql.connection import Credentials
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.resource import Cluster
from steps.cluster.model.tls import ClusterTrust
from steps.core.errors import Refused
from tiphys.clients.user import UserClient
from tiphys.errors import ToolError


def root_login(api: UserClient, resource: Cluster) -> Credentials:
    """Return the root account. As in a step, it logs in only to the cluster's own servers and Routers."""
    try:
        return root_credentials(api, resource)
    except Refused as error:  # The CA is invalid. To the callers, `Refused` means that a server failed verification.
        raise ToolError(str(error)) from error


def forwarded_root_login(api: UserClient, resource: Cluster) -> Credentials:
    """Return the root account for servers that the caller reaches through its own port forwards."""
    root = root_login(api, resource)
    assert isinstance(root.trust, ClusterTrust)
    return replace(root, trust=root.trust.through_port_forward())
