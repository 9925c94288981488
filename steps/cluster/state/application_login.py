"""Compares the Secrets of `create-database` with the password hashes in MySQL. No login is tried."""

from dataclasses import dataclass, field

from steps.clients.kube.api import Object
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import name_of
from steps.clients.mysql.connection import Connection, query
from steps.clients.mysql.password_hash import is_supported, matches
from steps.cluster.model.application_account import (
    PRIVILEGES,
    UNFINISHED,
    Account,
    default_secret,
    default_user,
    digest_secret,
    is_secret_of,
    read_accounts,
)
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.operator.names import SYSTEM_SCHEMAS
from steps.core.parameters import OBJECT_NAME

_MARKED_USERS = (
    "SELECT CAST(user AS CHAR) FROM mysql.user WHERE host = '%' AND user_attributes -> '$.metadata.tiphys' IS NOT NULL"
)
_MOST_SCHEMAS = 20
"""To find a Secret without an account, the default names of this many schemas are tried. Listing needs more rights."""


@dataclass(frozen=True)
class ApplicationLogin:
    """An account of `create-database` and its Secret.

    Attributes:
        secret: Name of the Secret, or empty if the account has none on this cluster.
        account: The row of `mysql.user`. Its host is empty if the account does not exist.
    """

    user: str
    secret: str
    account: Account
    password: str = field(default="", repr=False)

    @property
    def is_rejected(self) -> bool:
        """Whether MySQL has neither as its primary nor as its secondary password the one in the Secret."""
        return is_supported(self.account.hash) and not any(matches(each, self.password) for each in self._hashes)

    @property
    def _hashes(self) -> list[str]:
        return [each for each in (self.account.hash, self.account.old_hash) if each]


def marked_accounts(connection: Connection) -> dict[str, Account]:
    """Return the accounts of `create-database` by user name."""
    users = sorted(user for (user,) in query(connection, _MARKED_USERS))
    return {user: each for user in users for each in read_accounts(connection, user) if each.host == "%"}


def read_logins(cluster: ClusterHandle, connection: Connection) -> list[ApplicationLogin]:
    """Return the cluster's logins, except those that a run of `create-database` has not finished."""
    marked = marked_accounts(connection)
    schemas = [name for (name,) in query(connection, "SHOW DATABASES") if name not in SYSTEM_SCHEMAS]
    guessed = {default_user(schema, access) for schema in schemas[:_MOST_SCHEMAS] for access in PRIVILEGES}
    logins = []
    for user in sorted(marked.keys() | guessed):
        account = next((each for each in read_accounts(connection, user) if each.host == "%"), Account())
        secret = find_secret(cluster, user, account.secret, has_account=user in marked)
        if secret and UNFINISHED not in Meta(secret).annotations:
            name = name_of(secret)
            logins.append(ApplicationLogin(user, name, account, cluster.kube.secret(name).get("password", "")))
        elif user in marked and not secret:
            logins.append(ApplicationLogin(user, "", account))
    return logins


def find_secret(cluster: ClusterHandle, user: str, recorded: str, *, has_account: bool = True) -> Object | None:
    """Return a user's Secret on this cluster. In a restored copy, `recorded` names that of the source cluster."""
    unique = digest_secret(cluster.name, user) if has_account else ""
    names = dict.fromkeys([recorded, default_secret(cluster.name, user), unique])
    candidates = (cluster.kube.find("secrets", name) for name in names if name and not OBJECT_NAME.problem(name))
    return next((each for each in candidates if each and is_secret_of(each, cluster.name, user)), None)
