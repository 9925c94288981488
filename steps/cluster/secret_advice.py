"""The ways to end a disagreement between a Secret and MySQL about a password."""

from __future__ import annotations

from dataclasses import replace

from steps.cluster.operator import names
from steps.cluster.resource import Cluster
from steps.core.advice import Advice, Risk, submit

APPLICATION = "secret/"
"""An account of `create-database` is identified by this prefix and the name of its Secret."""

RESTORED_PASSWORDS = "tiphys.dev/restored-passwords"
"""Annotation of an InnoDBCluster, with digests of the password hashes that a restore brought back."""


def selection(account: str) -> dict[str, str]:
    """Return the parameter of rotate-credentials that selects an account."""
    return {"secret" if account.startswith(APPLICATION) else "accounts": account.removeprefix(APPLICATION)}


def secret_name(cluster: Cluster, account: str) -> str:
    """Return the Secret of the account `root`, `operator` or `router`, or of an application."""
    generated = {"operator": names.admin_secret(cluster.name), "router": names.router_secret(cluster.name)}
    return selection(account).get("secret") or generated.get(account, cluster.root_secret)


def rotation_advice(cluster: Cluster, account: str, reason: str, **parameters: object) -> Advice:
    """Return the advice to run rotate-credentials for one account. It allows the restart of a single Router."""
    routers = cluster.router_count if account == "router" else 0
    parameters = {"cluster": cluster.name, **selection(account), **parameters, "allow_outage": routers == 1 or None}
    return submit("rotate-credentials", reason, Risk.DOWNTIME if routers else Risk.NONE, **parameters)


def disagreement_advice(namespace: str, cluster: Cluster, account: str = "root") -> list[Advice]:
    """Return both ways. The first never restores a leaked password. Both need a group with a primary."""
    secret = f"Secret {namespace}/{secret_name(cluster, account)}"
    until = "only until the end of the run" if account in ("operator", "router") else "until you discard it"
    kept = f"MySQL's present password works {until}."
    whose = selection(account).get("accounts", "application's")
    server = (
        f"If the {whose} password was changed in MySQL, for example after a leak, set a new one in MySQL and in "
        f"{secret}. Clients that have the Secret's present password must read it again. {kept}"
    )
    own = f"If it was changed in {secret}, make MySQL accept that password. If it has leaked, it works again. {kept}"
    return [
        rotation_advice(cluster, account, server, trust="server"),
        rotation_advice(cluster, account, own, trust="secret"),
    ]


def restored_passwords(cluster: Cluster) -> set[str]:
    return set(cluster.annotations.get(RESTORED_PASSWORDS, "").split())


def restored_password_advice(cluster: Cluster, account: str, *, has_old: bool) -> list[Advice]:
    """Return the runs that replace a password from a backup with the one that the application's pods hold."""
    reason = (
        f"A restore brought back an earlier password. Make MySQL accept the one in Secret "
        f"{secret_name(cluster, account)}, which the application's pods hold."
    )
    keep, discard = rotation_advice(cluster, account, reason, trust="secret"), discard_restored_advice(cluster, account)
    # MySQL keeps two passwords, so a second one must go first. The rotation then advises another discard.
    return [discard, keep] if has_old else [keep, discard]


def discard_restored_advice(cluster: Cluster, account: str) -> Advice:
    reason = (
        "Discard the earlier password that a restore brought back. A client that uses it can then no longer log in."
    )
    return replace(rotation_advice(cluster, account, reason, discard_old=True), risk=Risk.DOWNTIME)
