"""SQL for creating each server's local accounts and the accounts that are replicated through the group."""

import re
import secrets
import string
from dataclasses import dataclass

from steps.cluster.model.spec.innodbcluster import new_password
from tiphys.local.innodbcluster import names
from tiphys.local.innodbcluster.metadata import SCHEMA
from tiphys.local.innodbcluster.sql import Session, SqlError

Statement = tuple[str, tuple[str, ...]]


@dataclass(frozen=True)
class Account:
    """A MySQL account and its plaintext password, which must not be stored or logged."""

    user: str
    password: str
    host: str = "%"


def account(secret: dict[str, str], user_key: str, password_key: str) -> Account:
    """Read an account from a Secret's values. Raise KeyError if the Secret is missing one of the keys."""
    return Account(secret[user_key], secret[password_key])


def generated_name(user: str) -> str:
    """Return a user name with a random suffix, as Oracle's operator names its accounts from version 9.3 on."""
    return f"{user}-{''.join(secrets.choice(string.ascii_letters + string.digits) for _ in range(10))}"


def generated_password() -> str:
    """Return a password that satisfies validate_password and fits a replication channel (32 characters)."""
    return new_password()[:32]


def follows_9_3(admin: Account) -> bool:
    """Return whether the cluster with this operator account was created as operator 9.3 does it, in a ClusterSet.

    The account name is fixed in a Secret at creation, so neither an upgrade nor an edit changes the answer.
    """
    return bool(re.fullmatch(rf"{names.ADMIN_USER}-[A-Za-z0-9]{{10}}", admin.user))


def root_account(secret: dict[str, str]) -> Account:
    """Read the root account from the user's Secret. rootUser and rootHost default as in Oracle's operator.

    Raises:
        KeyError: The Secret has no rootPassword.
    """
    return Account(secret.get("rootUser") or "root", secret["rootPassword"], secret.get("rootHost") or "%")


def _with_password(account: Account) -> list[Statement]:
    return [
        ("CREATE USER IF NOT EXISTS %s@%s IDENTIFIED BY %s", (account.user, account.host, account.password)),
        # Set the password again, because the account may be left over from an earlier cluster with another password.
        ("ALTER USER %s@%s IDENTIFIED BY %s", (account.user, account.host, account.password)),
    ]


def _superuser(user: str, host: str) -> list[Statement]:
    return [
        ("GRANT ALL ON *.* TO %s@%s WITH GRANT OPTION", (user, host)),
        ("GRANT PROXY ON ''@'' TO %s@%s WITH GRANT OPTION", (user, host)),
    ]


def admin_statements(admin: Account) -> list[Statement]:
    """Return the statements that create the operator's account, or reset its password if it already exists."""
    return [*_with_password(admin), *_superuser(admin.user, admin.host)]


def local_statements(root: Account, admin: Account, recovery: Account, system_user: str) -> list[Statement]:
    """Return the statements that create the accounts a server needs before it can join a group.

    Args:
        admin: The operator's account.
        recovery: The account used for distributed recovery and cloning.
        system_user: The operating system user that can log in as `localroot` through the socket.
    """
    statements = [*_with_password(root), *_superuser(root.user, root.host)]
    statements += admin_statements(admin)
    statements += recovery_statements(recovery)
    for user in (names.LOCAL_ROOT, names.HEALTH_USER):
        statements.append(
            (f"CREATE USER IF NOT EXISTS {user}@localhost IDENTIFIED WITH auth_socket AS %s", (system_user,))
        )
    statements += _superuser(names.LOCAL_ROOT, "localhost")
    if (root.user, root.host) != ("root", "localhost"):
        statements.append(("DROP USER IF EXISTS root@localhost", ()))
    return statements


def recovery_statements(recovery: Account) -> list[Statement]:
    """Return the statements that create the recovery account, or reset its password if it already exists."""
    privileges = (
        "REPLICATION SLAVE, BACKUP_ADMIN, CLONE_ADMIN, CONNECTION_ADMIN, SERVICE_CONNECTION_ADMIN,"
        " GROUP_REPLICATION_STREAM"
    )
    return [
        *_with_password(recovery),
        (f"GRANT {privileges} ON *.* TO %s@%s", (recovery.user, recovery.host)),
    ]


def create_local(session: Session, statements: list[Statement]) -> None:
    """Run account statements (see `local_statements`) on one server, and leave it as read-only as it was.

    Binary logging is disabled because each server creates these accounts itself. Logged statements would be errant
    transactions, and the group would reject the server.
    """
    ((was_read_only,),) = session.rows("SELECT @@super_read_only")
    session.run("SET sql_log_bin=0", "SET GLOBAL super_read_only=OFF", "SET GLOBAL read_only=OFF")
    session.run_each(statements)
    session.run(f"SET GLOBAL super_read_only={was_read_only}", "SET sql_log_bin=1")


def refuse_earlier_cluster(session: Session, group_name: str) -> None:
    """Refuse to create a cluster on a server that has another cluster's metadata, as MySQL Shell does.

    Raises:
        SqlError: The server has the metadata of another cluster.
    """
    try:
        found = session.rows(f"SELECT cluster_id FROM {SCHEMA}.clusters WHERE cluster_id <> %s", (group_name,))
    except SqlError as error:
        # Errors 1049 and 1146 mean that the metadata schema or its `clusters` table does not exist.
        if error.errno not in (1049, 1146):
            raise
        return
    if found:
        raise SqlError("dba.create_cluster: The instance has a populated Metadata schema and belongs to that Metadata")


def group_statements(router: Account, backup: Account) -> list[Statement]:
    """Return the statements that create the replicated accounts for Router and for backups."""
    grantee = (router.user, router.host)
    statements = _with_password(router)
    statements.append((f"GRANT SELECT, EXECUTE ON {SCHEMA}.* TO %s@%s", grantee))
    for table in ("routers", "v2_routers"):
        statements.append((f"GRANT INSERT, UPDATE, DELETE ON {SCHEMA}.{table} TO %s@%s", grantee))
    for table in ("replication_group_members", "replication_group_member_stats", "global_variables"):
        statements.append((f"GRANT SELECT ON performance_schema.{table} TO %s@%s", grantee))
    grantee = (backup.user, backup.host)
    statements += _with_password(backup)
    statements.append(("GRANT SELECT, SHOW DATABASES, SHOW VIEW, LOCK TABLES, RELOAD ON *.* TO %s@%s", grantee))
    statements.append(("GRANT BACKUP_ADMIN, SHOW_ROUTINE ON *.* TO %s@%s", grantee))
    return statements
