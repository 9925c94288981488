"""Finds the names of Secrets that depend on the values of an installation."""

from eventsources.scopes import recorded_scopes
from steps.clients.kube.errors import Forbidden, NotFound
from steps.clients.kube.metadata import Meta
from steps.clients.s3.settings import CONFIG_MAP
from tiphys.clients.user import UserClient

PREFIX = "secrets.tiphys.dev/"
"""Prefix of the annotations that record renamed Secrets on the `tiphys-settings` ConfigMap.

The rest of each annotation key is the Secret's default name.
"""


def secret_name(cluster: UserClient, default: str) -> str:
    """Return the actual name of the Secret whose default name is `default`. Helm values may have renamed it."""
    return _annotations(cluster).get(PREFIX + default, default)


def token_scopes(cluster: UserClient) -> list[str]:
    """Return the scopes of the webhook whose tokens have their own Secrets."""
    return recorded_scopes(_annotations(cluster))


def _annotations(cluster: UserClient) -> dict[str, str]:
    try:
        settings = cluster.get("configmaps", CONFIG_MAP)
    except NotFound, Forbidden:
        return {}
    return Meta(settings).annotations
