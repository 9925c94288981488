"""Recognizes the accounts of MySQL, Oracle's operator, MySQL Shell, Router and Tiphys.

Every cluster has its own set of these accounts. They must not reach a copy, which would then accept the passwords of
the source's operator and Routers.
"""

import hmac
import re
import shlex
from collections.abc import Collection
from contextlib import suppress
from dataclasses import replace

from steps.clients.kube.api import Object
from steps.clients.kube.errors import NotFound
from steps.clients.mysql.connection import SERVER_PORT, Connection, Credentials, query, quoted, session
from steps.clients.mysql.error_numbers import LOGIN_DENIED, cause_number
from steps.cluster.model.client import CLUSTER_LABEL
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.operator.names import METADATA, admin_secret, backup_secret, router_secret
from steps.cluster.state.cluster_set import query_metadata, read_cluster_set
from steps.core.errors import StepError
from steps.core.log import log

ARCHIVER = "tiphys_binlogs"
LOCAL_ROOT = "localroot"
ADMIN_KEYS = ("clusterAdminUsername", "clusterAdminPassword")
ROUTER_KEYS = ("routerUsername", "routerPassword")
"""The keys of the user name and the password in the operator's Secrets."""


_OPERATOR_NAME = re.compile(r"mysql(admin|router)(-[A-Za-z0-9]{10})?")
"""The operator's and the Routers' account. Operator 9.3 added the suffix (cluster_objects.py, router_objects.py)."""

LOADING_ACCOUNT = "tiphys_[0-9a-f]{8}_import"
"""Matches the name of the account with which an import loads a file."""

STEP_ACCOUNTS = f"^(root|mysqladmin(-[A-Za-z0-9]{{10}})?|{ARCHIVER}|tiphys_script|{LOADING_ACCOUNT})$"
"""Matches the user names with which steps log in, other than an administrator that is not called root."""

_GENERATED_NAME = re.compile(
    # MySQL Shell appends a server ID, in hexadecimal for a ClusterSet (replication_account.cc).
    r"mysql_innodb_(cluster_r?|replica_|rs_)[0-9]{1,10}|mysql_innodb_cs_[0-9a-f]{1,8}"
    # The local platform has one recovery account for all members.
    r"|mysql_innodb_cluster_recovery"
    # Router's bootstrap appends its ID and 7 random characters, or 12 in older versions (config_generator.cc).
    r"|mysql_router[0-9]{1,10}_([a-z0-9]{7}|[a-z0-9]{12})"
)

_WITH_OPERATOR_GRANTS = f"""
SELECT CAST(user AS CHAR) FROM mysql.proxies_priv WHERE host = '%' AND proxied_user = '' AND with_grant
UNION SELECT CAST(user AS CHAR) FROM mysql.db WHERE host = '%' AND REPLACE(db, CHAR(92 USING ascii), '') = '{METADATA}'
"""
_ACCOUNTS = "SELECT CAST(user AS CHAR), CAST(host AS CHAR) FROM mysql.user ORDER BY 1, 2"
_CHANNEL_USERS = "SELECT CAST(user AS CHAR) FROM performance_schema.replication_connection_configuration"
_ATTRIBUTES = " UNION ALL ".join(
    f"SELECT attributes FROM {METADATA}.{table}" for table in ("instances", "clusters", "routers")
)

FIXED_NAMES = (
    "mysql.infoschema",
    "mysql.session",
    "mysql.sys",
    "mysqladmin",
    "mysqlbackup",
    "mysqlhealthchecker",
    "mysqlmetrics",
    "mysqlrouter",
    LOCAL_ROOT,
    ARCHIVER,
)


def is_internal(user: str, operator_accounts: Collection[str] = ()) -> bool:
    """Return whether a user name belongs to the cluster's own software, as opposed to its users.

    Args:
        operator_accounts: The names of the operator's and the Routers' accounts. If they are unknown, every name that
            the operator could have generated is internal.
    """
    if user in FIXED_NAMES or _GENERATED_NAME.fullmatch(user):
        return True
    return user in operator_accounts if operator_accounts else bool(_OPERATOR_NAME.fullmatch(user))


def account_for(administrator: Credentials, cluster_uid: str) -> Credentials:
    """Return the archiver's credentials. The password is derived from the administrator's, so it needs no Secret."""
    digest = hmac.digest(administrator.password.encode(), f"{ARCHIVER} {cluster_uid}".encode(), "sha256")
    # The prefix "Aa1-" supplies the character classes that `validate_password` requires.
    return Credentials(ARCHIVER, f"Aa1-{digest.hex()}", administrator.trust, cluster_uid=administrator.cluster_uid)


def names_in_secrets(cluster: ClusterHandle) -> tuple[str, ...]:
    """Return the names of a cluster's operator and Router accounts, or an empty tuple if a Secret is missing."""
    try:
        admin, router = (
            cluster.kube.secret(admin_secret(cluster.name)),
            cluster.kube.secret(router_secret(cluster.name)),
        )
        return admin["clusterAdminUsername"], router["routerUsername"]
    except NotFound, KeyError:
        return ()


def operator_login(cluster: ClusterHandle, root: Credentials) -> Credentials:
    """Return the operator's credentials, with the TLS settings of `root`. Raise NotFound if their Secret is missing."""
    secret = cluster.kube.secret(admin_secret(cluster.name))
    user, password = (secret[key] for key in ADMIN_KEYS)
    return Credentials(user, password, root.trust, cluster_uid=root.cluster_uid)


def pods_with_accounts(cluster: ClusterHandle) -> list[Object]:
    """Return the pods to which a cluster's accounts replicate, which are its members and its read replicas."""
    return cluster.kube.all("pods", f"{CLUSTER_LABEL}={cluster},component=mysqld")


def names_on_server(connection: Connection) -> tuple[str, ...]:
    """Return the accounts that have both a name and a privilege that the operator gives to its own or Router's account.

    This also finds the accounts that have no Secret here: those of the other clusters in a ClusterSet, and those that
    came with the data of another cluster.
    """
    return tuple(sorted(user for (user,) in query(connection, _WITH_OPERATOR_GRANTS) if _OPERATOR_NAME.fullmatch(user)))


def internal_accounts(connection: Connection, operator_accounts: Collection[str]) -> list[tuple[str, str]]:
    """Return all internal accounts on a server, as (user, host)."""
    return [(user, host) for user, host in query(connection, _ACCOUNTS) if is_internal(user, operator_accounts)]


def internal_names(connection: Connection, operator_accounts: Collection[str]) -> list[str]:
    """Return the user names of all internal accounts on a server."""
    return sorted({user for user, _ in internal_accounts(connection, operator_accounts)})


def foreign_accounts(
    connection: Connection, own: Collection[str], recorded: Collection[str] = ()
) -> list[tuple[str, str]]:
    """Return the operator and Router accounts that came with the data of another cluster, as (user, host).

    The result is empty if `own` is empty or the ClusterSet has other clusters, because any account may be in use.

    Args:
        own: The result of `names_in_secrets`.
        recorded: The names that a backup recorded for the other cluster.
    """
    if not own or read_cluster_set(connection).clusters > 1:
        return []
    names = {*names_on_server(connection), *recorded} - set(own)
    return [(user, host) for user, host in query(connection, _ACCOUNTS) if user in names]


def unused_generated_accounts(connection: Connection) -> list[tuple[str, str]]:
    """Return the accounts of MySQL Shell and Router that neither the metadata nor a replication channel refers to.

    Do not call this while a server is joining, because MySQL Shell creates its account before it registers the server.
    """
    in_use = {user for (user,) in query(connection, _CHANNEL_USERS)}
    attributes = " ".join(str(text) for (text,) in query_metadata(connection, _ATTRIBUTES))
    return [
        (user, host)
        for user, host in query(connection, _ACCOUNTS)
        if _GENERATED_NAME.fullmatch(user) and user not in in_use and f'"{user}"' not in attributes
    ]


def drop_statement(accounts: Collection[tuple[str, str]]) -> str:
    """Return a DROP USER statement that also succeeds on members without the accounts, which are often not logged."""
    return "DROP USER IF EXISTS " + ", ".join(f"{quoted(user)}@{quoted(host)}" for user, host in accounts)


def create_admin_statements(user: str) -> list[str]:
    """Return statements that give the operator's account its privileges. A new account gets an unknown password."""
    account = f"{quoted(user)}@'%'"
    return [
        f"CREATE USER IF NOT EXISTS {account} IDENTIFIED BY RANDOM PASSWORD",
        f"GRANT ALL ON *.* TO {account} WITH GRANT OPTION",
        f"GRANT PROXY ON ''@'' TO {account} WITH GRANT OPTION",
    ]


def revoke_foreign_access(
    cluster: ClusterHandle, primary: str, root: Credentials, recorded: Collection[str] = ()
) -> None:
    """Make a cluster that has another cluster's data files reject the passwords of that cluster's operator and Routers.

    The operator sets the passwords of its own and Router's account. It leaves the accounts with other names, and it
    does not set the backup account's password on a server that already has cluster metadata (sidecar_main.py, 9.3).
    """
    own = names_in_secrets(cluster)
    with session(primary, SERVER_PORT, root, what="the primary") as connection:
        if accounts := foreign_accounts(connection, own, recorded):
            query(connection, drop_statement(accounts))
            log("foreign-accounts-dropped", cluster=cluster.name, accounts=[user for user, _ in accounts])
        with suppress(NotFound):
            secret = cluster.kube.secret(backup_secret(cluster.name))
            backup = replace(root, user=secret["backupUsername"], password=secret["backupPassword"])
            if (backup.user, "%") in query(connection, _ACCOUNTS) and _rejects(primary, backup):
                query(connection, "ALTER USER %s@'%' IDENTIFIED BY %s", [backup.user, backup.password])


def _rejects(address: str, credentials: Credentials) -> bool:
    try:
        with session(address, SERVER_PORT, credentials):
            return False
    except StepError as error:
        return cause_number(error) == LOGIN_DENIED


def sql_command(namespace: str, pod: str, sql: str) -> str:
    """Return the command with which a person runs SQL on a server, without a password."""
    scope = f" -n {namespace}" if namespace else ""
    return f"kubectl exec {pod}{scope} -c mysql -- mysql -u {LOCAL_ROOT} -e {shlex.quote(sql)}"
