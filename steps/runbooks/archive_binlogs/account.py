"""The archiver's MySQL account, which can read the binary log and the state of the group's members."""

from __future__ import annotations

from steps.clients.mysql.connection import Connection, Credentials, query
from steps.cluster.state.operator.accounts import ARCHIVER
from steps.core.log import log

USER = ARCHIVER


def create_account(primary: Connection, account: Credentials) -> None:
    """Create the account, or reset its password and privileges."""
    user, password = account.user, account.password
    query(primary, "CREATE USER IF NOT EXISTS %s IDENTIFIED BY RANDOM PASSWORD", [user])
    query(primary, "GRANT REPLICATION SLAVE ON *.* TO %s", [user])
    for table in ("replication_group_members", "replication_group_member_stats"):
        query(primary, f"GRANT SELECT ON performance_schema.{table} TO %s", [user])
    query(
        primary,
        "ALTER USER %s IDENTIFIED BY %s PASSWORD EXPIRE NEVER PASSWORD HISTORY 0 PASSWORD REUSE INTERVAL 0 DAY",
        [user, password],
    )
    log("account-created", account=user)
