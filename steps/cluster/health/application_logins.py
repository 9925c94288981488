"""Finds the Secrets of `create-database` with which an application cannot log in, and old passwords that work."""

from collections.abc import Sequence

from steps.clients.mysql.connection import Credentials
from steps.clients.mysql.password_hash import matches
from steps.cluster.health.finding import WARNING, Finding, unknown
from steps.cluster.health.secret_advice import APPLICATION, disagreement_advice, discard_advice, secret_name
from steps.cluster.model.application_account import Account, read_accounts
from steps.cluster.model.client import Kube
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.resource import Cluster
from steps.cluster.model.standby_role import role_of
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
        root = root_credentials(kube, snapshot.cluster)
        with primary.session(credentials, timeout=timeout) as connection:
            logins = read_logins(ClusterHandle(kube, snapshot.cluster.name), connection)
            root_accounts = read_accounts(connection, root.user)
    except StepError as error:
        return [unknown(_CHECK, str(error))]
    findings = judge_logins(snapshot.cluster, logins)
    if _has_old_password(root_accounts, root.password):
        findings.append(_old_password_finding("accounts", snapshot.cluster, "root", root.user))
    return findings


def judge_logins(cluster: Cluster, logins: Sequence[ApplicationLogin]) -> list[Finding]:
    return [finding for login in logins if login.secret and (finding := _judge(cluster, login))]


def _judge(cluster: Cluster, login: ApplicationLogin) -> Finding | None:
    user, secret = login.user, login.secret
    account = APPLICATION + secret
    if not login.account.host:
        action = f"Delete the Secret, run create-database for {user} again, and restart the application:"
        command = f"kubectl delete secret {secret} -n {cluster.namespace}"
        advice = manual(f"{action}\n{command}", f"The account {user}@% of Secret {secret} does not exist.")
        return Finding(
            _CHECK, WARNING, f"the account {user}@% of Secret {secret} is missing", _LOCKED_OUT, "", [advice]
        )
    if login.is_rejected:
        seen = f"Secret {secret} and MySQL disagree about the password of {user}@%"
        ways = disagreement_advice(cluster.namespace, cluster, account)
        return Finding(_CHECK, WARNING, seen, _LOCKED_OUT, advice=ways)
    # A standby gets the passwords of its source, where the old one must be discarded.
    if _has_old_password([login.account], login.password) and role_of(cluster).is_primary:
        return _old_password_finding(_CHECK, cluster, account, user)
    return None


def _has_old_password(accounts: Sequence[Account], password: str) -> bool:
    """Return whether MySQL accepts a secondary password, unless an unfinished rotation has left it in the Secret."""
    return any(each.has_old for each in accounts) and not any(matches(each.old_hash, password) for each in accounts)


def _old_password_finding(check: str, cluster: Cluster, account: str, user: str) -> Finding:
    seen = f"{user} still has an old password, besides the one in Secret {secret_name(cluster, account)}"
    return Finding(check, WARNING, seen, "anyone who knows it can log in", advice=[discard_advice(cluster, account)])
