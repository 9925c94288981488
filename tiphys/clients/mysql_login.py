"""The account with which the command line connects to a cluster's members."""

from dataclasses import replace

from steps.clients.mysql.connection import Credentials
from steps.clients.mysql.tls import AnyCertificate
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.resource import Cluster
from tiphys.clients.user import UserClient


def forwarded_root_login(api: UserClient, resource: Cluster) -> Credentials:
    """Return the root account for the caller's own port forwards, whose other end Kubernetes vouches for."""
    return replace(root_credentials(api, resource), trust=AnyCertificate())
