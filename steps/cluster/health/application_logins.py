"""Finds the Secrets of `create-database` with which an application cannot log in, and revived passwords."""

from __future__ import annotations

from collections.abc import Sequence

from steps.clients.mysql.connection import Credentials
from steps.cluster.health.finding import CRITICAL, WARNING, Finding, unknown
from steps.cluster.health.secret_advice import (
    APPLICATION,
    disagreement_advice,
    discard_restored_advice,
    restored_password_advice,
    restored_passwords,
)
from steps.cluster.model.application_account import digest
from steps.cluster.model.client import Kube
from steps.cluster.model.resource import Cluster
from steps.cluster.state.application_login import ApplicationLogin, read_logins
from steps.cluster.state.waiting import ClusterSnapshot
from steps.core.advice import manual
from steps.core.errors import StepError

_CHECK = "application Secret"
_LOCKED_OUT = "an application that uses this Secret cannot log in"


def check_logins(kube: Kube, snapshot: ClusterSnapshot, credentials: Credentials, timeout: float) -> list[Finding]:
    primary = snapshot.topology.primary
    if primary is None or primary.pod in snapshot.topology.unreachable:
        return []
    try:
        with primary.session(credentials, timeout=timeout) as connection:
            logins = read_logins(kube, snapshot.cluster.name, connection)
    except StepError as error:
        return [unknown(_CHECK, str(error))]
    return judge_logins(snapshot.cluster, logins)


def judge_logins(cluster: Cluster, logins: Sequence[ApplicationLogin]) -> list[Finding]:
    return [finding for login in logins if login.secret and (finding := _judge(cluster, login))]


def _judge(cluster: Cluster, login: ApplicationLogin) -> Finding | None:
    user, secret, restored = login.user, login.secret, restored_passwords(cluster)
    account = APPLICATION + secret
    if not login.account.host:
        action = f"Delete the Secret, run create-database for {user} again, and restart the application:"
        command = f"kubectl delete secret {secret} -n {cluster.namespace}"
        advice = manual(f"{action}\n{command}", f"The account {user}@% of Secret {secret} does not exist.")
        return Finding(
            _CHECK, WARNING, f"the account {user}@% of Secret {secret} is missing", _LOCKED_OUT, "", [advice]
        )
    if login.is_rejected and digest(login.account.hash) in restored:
        seen = f"{user}@% has the password from a backup, and not the one in Secret {secret}"
        ways = restored_password_advice(cluster, account, has_old=login.account.has_old)
        return Finding(_CHECK, CRITICAL, seen, f"{_LOCKED_OUT}, and an earlier password works again", advice=ways)
    if login.is_rejected:
        seen = f"Secret {secret} and MySQL disagree about the password of {user}@%"
        ways = disagreement_advice(cluster.namespace, cluster, account)
        return Finding(_CHECK, WARNING, seen, _LOCKED_OUT, advice=ways)
    if login.account.has_old and digest(login.account.old_hash) in login.other_passwords & restored:
        seen = f"{user}@% has a second password from a backup, besides the one in Secret {secret}"
        advice = discard_restored_advice(cluster, account)
        return Finding(_CHECK, WARNING, seen, "a password that may have been discarded works again", advice=[advice])
    return None
