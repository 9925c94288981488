"""The ways to end a disagreement between a Secret and MySQL about a password."""

from dataclasses import replace

from steps.cluster.model.operator import names
from steps.cluster.model.resource import Cluster
from steps.core.advice import Advice, Risk
from steps.core.submission import submit

APPLICATION = "secret/"
"""An account of `create-database` is identified by this prefix and the name of its Secret."""


def _is_application(account: str) -> bool:
    return account.startswith(APPLICATION)


def selection(account: str) -> dict[str, str]:
    """Return the parameter of rotate-credentials that selects an account."""
    if _is_application(account):
        return {"secret": account.removeprefix(APPLICATION)}
    return {"accounts": account}


def secret_name(cluster: Cluster, account: str) -> str:
    """Return the Secret of the account `root`, `operator` or `router`, or of an application."""
    if _is_application(account):
        return account.removeprefix(APPLICATION)
    if account == "operator":
        return names.admin_secret(cluster.name)
    if account == "router":
        return names.router_secret(cluster.name)
    return cluster.root_secret


def rotation_advice(cluster: Cluster, account: str, reason: str, **parameters: object) -> Advice:
    """Return the advice to run rotate-credentials for one account. It allows the restart of a single Router."""
    restarted_routers = cluster.router_count if account == "router" else 0
    risk = Risk.DOWNTIME if restarted_routers else Risk.NONE
    parameters = {"cluster": cluster.name, **selection(account), **parameters}
    if restarted_routers == 1:
        parameters["allow_outage"] = True
    return submit("rotate-credentials", reason, risk, **parameters)


def disagreement_advice(namespace: str, cluster: Cluster, account: str = "root") -> list[Advice]:
    """Return both ways. The first never restores a leaked password. Both need a group with a primary."""
    secret = f"Secret {namespace}/{secret_name(cluster, account)}"
    whose = "application's" if _is_application(account) else account
    if_server_changed = (
        f"If the {whose} password was changed in MySQL, for example after a leak, set a new one in MySQL and in "
        f"{secret}. Clients that have the Secret's present password must read it again."
    )
    if_secret_changed = (
        f"If it was changed in {secret}, make MySQL accept that password. If it has leaked, it works again."
    )
    ends = "MySQL's present password works only until the end of the run."
    if not _is_application(account):
        return [
            rotation_advice(cluster, account, f"{if_server_changed} {ends}", trust="server"),
            rotation_advice(cluster, account, f"{if_secret_changed} {ends}", trust="secret"),
        ]
    after_leak = rotation_advice(cluster, account, f"{if_server_changed} {ends}", trust="server", keep_old=False)
    kept = "MySQL's present password works until you discard it."
    return [
        replace(after_leak, risk=Risk.DOWNTIME),
        rotation_advice(cluster, account, f"{if_secret_changed} {kept}", trust="secret"),
    ]


def discard_advice(cluster: Cluster, account: str) -> Advice:
    whose = selection(account).get("accounts", "application")
    reason = (
        f"The previous {whose} password still works on {cluster.name}. Discard it after all applications have the "
        "new one. Any client that still uses it can then no longer log in."
    )
    return replace(rotation_advice(cluster, account, reason, discard_old=True), risk=Risk.DOWNTIME)
