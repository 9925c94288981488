"""Finds an account with which a broken cluster can be diagnosed and repaired."""

from contextlib import suppress
from dataclasses import dataclass, replace

from steps.clients.mysql.connection import SERVER_PORT, Credentials, session
from steps.clients.mysql.error_numbers import LOGIN_DENIED, cause_number
from steps.cluster.model.client import Kube
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.operator.names import router_secret
from steps.cluster.model.resource import Cluster
from steps.cluster.state.operator.accounts import ROUTER_KEYS, operator_login
from steps.cluster.state.topology import server_addresses
from steps.core.errors import StepError
from steps.core.threads import map_in_threads

CONNECT_SECONDS = 3.0
_REJECTED = (LOGIN_DENIED, 1820, 1862, 3118, 3955)
"""The errors for a wrong or expired password, and for a locked account."""


@dataclass(frozen=True)
class Login:
    """The result of :func:`find_login`.

    Attributes:
        root_error: The error number with which most servers reject the root Secret, or 0.
        is_operator: Whether `credentials` are the operator's.
    """

    credentials: Credentials
    root_error: int = 0
    is_operator: bool = False


def find_login(kube: Kube, cluster: Cluster) -> Login:
    """Return root, or the operator's account if more servers accept that. Its sessions never wait for the group."""
    root = replace(root_credentials(kube, cluster), eventual=True, waits_if_full=True)
    addresses = [address for address in server_addresses(kube.servers(cluster.name)).values() if address]
    errors = map_in_threads(lambda address: _login_error(address, root), addresses)
    rejections = [each for each in errors if each in _REJECTED]
    if not rejections:
        return Login(root)
    # A single server rejects the Secret while it is being initialized, or if it has missed a change of the password.
    root_error = rejections[0] if len(rejections) > errors.count(0) else 0
    with suppress(StepError, KeyError):
        operator = replace(operator_login(ClusterHandle(kube, cluster.name), root), eventual=True, waits_if_full=True)
        if map_in_threads(lambda address: _login_error(address, operator), addresses).count(0) > errors.count(0):
            return Login(operator, root_error, is_operator=True)
    return Login(root, root_error)


def router_login(cluster: ClusterHandle, root: Credentials) -> Credentials | None:
    """Return the Routers' account, or None if its Secret cannot be read."""
    try:
        secret = cluster.kube.secret(router_secret(cluster.name))
        return replace(root, user=secret[ROUTER_KEYS[0]], password=secret[ROUTER_KEYS[1]], waits_if_full=False)
    except StepError, KeyError:
        return None


def _login_error(address: str, credentials: Credentials) -> int:
    try:
        with session(address, SERVER_PORT, credentials, timeout=CONNECT_SECONDS, read_timeout=CONNECT_SECONDS):
            return 0
    except StepError as error:
        return cause_number(error) or -1
