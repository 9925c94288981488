"""The Secrets that hold the accounts' passwords.

A new password is stored under a second key of the same Secret before MySQL is changed. One patch later moves it to the
account's key, so the Secret always contains every password that an interrupted run needs.
"""

import base64
import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from urllib.parse import quote

from steps.clients.kube.api import Object
from steps.clients.kube.metadata import Meta
from steps.cluster.health.secret_advice import secret_name
from steps.cluster.model.application_account import is_secret_of
from steps.cluster.model.client import Kube
from steps.cluster.model.resource import KIND, Cluster
from steps.cluster.model.spec.gitops import ARGO_CD, manager_of
from steps.cluster.state.operator.accounts import ADMIN_KEYS, ROUTER_KEYS
from steps.core.errors import Refused

ROOT, OPERATOR, ROUTER = "root", "operator", "router"
ACCOUNTS = (OPERATOR, ROUTER, ROOT)
"""The accounts in the order of their rotation. Root is last, because a later run refuses to rotate it again."""

PENDING_KEY = "pendingPassword"
ROTATED_BY = "tiphys.dev/rotated-by"

_KEYS = {ROOT: ("rootUser", "rootPassword"), OPERATOR: ADMIN_KEYS, ROUTER: ROUTER_KEYS}
_APPLICATION_KEYS = ("user", "password")
_OWNER_ANNOTATIONS = {
    "reconcile.external-secrets.io/data-hash": "External Secrets",
    "sealedsecrets.bitnami.com/managed": "Sealed Secrets",
    "sealedsecrets.bitnami.com/patch": "Sealed Secrets",
}


@dataclass(frozen=True)
class AccountSecret:
    """The Secret of one account, at the time when it was read.

    Attributes:
        account: One of `ACCOUNTS`, or `secret/NAME` for an application's account.
        pending: The new password of an unfinished rotation, or an empty string.
        rotated_by: The workflow that last rotated the account.
        owner: The tool that writes the Secret and would revert a change, or an empty string.
    """

    account: str
    name: str
    user: str
    password: str = field(repr=False)
    pending: str = field(default="", repr=False)
    host: str = "%"
    rotated_by: str = ""
    owner: str = ""
    immutable: bool = False
    resource_version: str = ""
    uri: str = field(default="", repr=False)

    @property
    def has_unknown_clients(self) -> bool:
        """Whether applications may use the account, so that a rotation cannot move all its clients."""
        return self.account not in (OPERATOR, ROUTER)

    @property
    def is_writable(self) -> bool:
        return not self.owner and not self.immutable


def read_secret(kube: Kube, cluster: Cluster, account: str) -> AccountSecret:
    """Read the Secret of one of a cluster's accounts. Raise Refused if it has no user name or password."""
    name = secret_name(cluster, account)
    secret = kube.get("secrets", name)
    data = secret.get("data") or {}

    def value(key: str) -> str:
        return base64.b64decode(data.get(key) or "").decode()

    user_key, password_key = _KEYS.get(account, _APPLICATION_KEYS)
    user = value(user_key) or (ROOT if account == ROOT else "")
    if account not in ACCOUNTS and not is_secret_of(secret, cluster.name, user):
        raise Refused(f"create-database did not create Secret {name} for {cluster.name}. Check both names.")
    if not user or not value(password_key):
        raise Refused(f"Secret {name} must contain {user_key} and {password_key}. Add the missing value.")
    # The operator's own Secrets inherit the labels of the InnoDBCluster, but no other tool writes them.
    owner = "" if account in (OPERATOR, ROUTER) else owner_of(secret)
    return AccountSecret(
        account=account,
        name=name,
        user=user,
        password=value(password_key),
        pending="" if owner else value(PENDING_KEY),
        host=value("rootHost") or "%",
        rotated_by=Meta(secret).annotations.get(ROTATED_BY, ""),
        owner=owner,
        immutable=bool(secret.get("immutable")),
        resource_version=Meta(secret).resource_version,
        uri="" if account in ACCOUNTS else value("uri"),
    )


def owner_of(secret: Object) -> str:
    """Return the tool or object that manages a Secret, or an empty string."""
    metadata = secret["metadata"]
    for owner in metadata.get("ownerReferences") or []:
        if owner["kind"] != KIND:
            return f"{owner['kind']} {owner['name']}"
    annotations = metadata.get("annotations") or {}
    application, _, tracked = annotations.get("argocd.argoproj.io/tracking-id", "").partition(":")
    if tracked == f"/Secret:{metadata.get('namespace')}/{metadata['name']}":
        return f"{ARGO_CD} (Application {application})"
    marked = (tool for annotation, tool in _OWNER_ANNOTATIONS.items() if annotation in annotations)
    return next(marked, "") or str(manager_of(Cluster(secret)) or "")


def store_pending(kube: Kube, secret: AccountSecret, password: str) -> None:
    """Store the new password beside the current one. Raise Conflict if the Secret has changed since it was read."""
    kube.patch(
        "secrets", secret.name, {"data": _encoded({PENDING_KEY: password})}, resource_version=secret.resource_version
    )


def publish(kube: Kube, secret: AccountSecret, password: str, workflow: str) -> None:
    """Replace the current password, remove the pending one, and record the workflow, all in one patch."""
    values = {_KEYS.get(secret.account, _APPLICATION_KEYS)[1]: password}
    if secret.uri:
        values["uri"] = re.sub(r"(://[^:]*:)[^@]*@", rf"\g<1>{quote(password, safe='')}@", secret.uri, count=1)
    data = {**_encoded(values), PENDING_KEY: None}
    patch = {"metadata": {"annotations": {ROTATED_BY: workflow}}, "data": data}
    kube.patch("secrets", secret.name, patch, resource_version=secret.resource_version)


def _encoded(values: Mapping[str, str]) -> dict[str, str]:
    return {key: base64.b64encode(value.encode()).decode() for key, value in values.items()}
