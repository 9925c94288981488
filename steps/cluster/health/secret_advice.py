"""The ways to end a disagreement between a Secret and MySQL about a password."""

from __future__ import annotations

from dataclasses import replace

from steps.cluster.model.operator import names
from steps.cluster.model.resource import Cluster
from steps.core.advice import Advice, Risk
from steps.core.submission import submit

APPLICATION = "secret/"
"""An account of `create-database` is identified by this prefix and the name of its Secret."""

RESTORED_PASSWORDS = "tiphys.dev/restored-passwords"
"""Annotation of an InnoDBCluster, with digests of the password hashes that a restore brought back."""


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
    # The rotation itself moves the operator and the Routers to the new password, and then discards the old one.
    is_discarded_by_run = account in ("operator", "router")
    until = "only until the end of the run" if is_discarded_by_run else "until you discard it"
    kept = f"MySQL's present password works {until}."
    whose = "application's" if _is_application(account) else account
    if_server_changed = (
        f"If the {whose} password was changed in MySQL, for example after a leak, set a new one in MySQL and in "
        f"{secret}. Clients that have the Secret's present password must read it again."
    )
    if_secret_changed = (
        f"If it was changed in {secret}, make MySQL accept that password. If it has leaked, it works again."
    )
    return [
        rotation_advice(cluster, account, f"{if_server_changed} {kept}", trust="server"),
        rotation_advice(cluster, account, f"{if_secret_changed} {kept}", trust="secret"),
    ]


def restored_passwords(cluster: Cluster) -> set[str]:
    return set(cluster.annotations.get(RESTORED_PASSWORDS, "").split())


def restored_password_advice(cluster: Cluster, account: str, *, has_old: bool) -> list[Advice]:
    """Return the runs that replace a password from a backup with the one that the application's pods hold."""
    reason = (
        f"A restore brought back an earlier password. Make MySQL accept the one in Secret "
        f"{secret_name(cluster, account)}, which the application's pods hold."
    )
    keep = rotation_advice(cluster, account, reason, trust="secret")
    discard = discard_restored_advice(cluster, account)
    # MySQL keeps two passwords, so a second one must go first. The rotation then advises another discard.
    return [discard, keep] if has_old else [keep, discard]


def discard_restored_advice(cluster: Cluster, account: str) -> Advice:
    reason = (
        "Discard the earlier password that a restore brought back. A client that uses it can then no longer log in."
    )
    return replace(rotation_advice(cluster, account, reason, discard_old=True), risk=Risk.DOWNTIME)
