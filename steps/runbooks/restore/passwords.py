"""Gives restored accounts of `create-database` the passwords in their Secrets, because earlier ones may have leaked."""

import os
from collections.abc import Iterable

from steps.clients.kube.bodies import decode_secret
from steps.clients.kube.metadata import Meta
from steps.clients.mysql.connection import Connection, query
from steps.clients.mysql.password_hash import is_supported, matches, new_hash
from steps.cluster.model import standby_role
from steps.cluster.model.application_account import ACCOUNT, UNFINISHED
from steps.cluster.model.client import Kube
from steps.cluster.state.application_login import ApplicationLogin
from steps.core.log import log
from steps.core.parameters import OBJECT_NAME
from steps.core.step_result import RUNBOOK


def apply_secrets(kube: Kube, connection: Connection, logins: Iterable[ApplicationLogin]) -> bool:
    """Make each Secret's password the only one of its account. Return whether an account was changed."""
    if os.environ.get(RUNBOOK) == standby_role.CREATE:
        return False  # A standby follows the passwords of its source, which may be newer than a copy of their Secrets.
    changed = []
    for login in logins:
        password = login.password if login.secret else _source_password(kube, login)
        if not password or not is_supported(login.account.hash):
            continue
        is_outdated = not matches(login.account.hash, password)
        if is_outdated:
            sql = "ALTER USER %s@'%' IDENTIFIED WITH caching_sha2_password AS %s"
            query(connection, sql, [login.user, new_hash(password)])
        if login.account.has_old:
            query(connection, "ALTER USER %s@'%' DISCARD OLD PASSWORD", [login.user])
        if is_outdated or login.account.has_old:
            changed.append(login.user)
    if changed:
        log("passwords-replaced", users=changed)
    return bool(changed)


def _source_password(kube: Kube, login: ApplicationLogin) -> str:
    """Return the password in the Secret that an account had on its source cluster, if that Secret is here."""
    name = login.account.secret
    if not name or OBJECT_NAME.problem(name) or not (secret := kube.find("secrets", name)):
        return ""
    annotations = Meta(secret).annotations
    is_of_account = annotations.get(ACCOUNT, "").partition("/")[2] == login.user
    return decode_secret(secret).get("password", "") if is_of_account and UNFINISHED not in annotations else ""
