"""Tests of the decisions of rotate-credentials that need no server."""

from dataclasses import replace
from typing import Any

import pytest

from steps.clients.mysql.password_hash import hash_like
from steps.cluster.model.resource import Cluster
from steps.core.errors import BadParameters
from steps.runbooks.rotate_credentials.plan import (
    NEITHER,
    Action,
    Rotation,
    StoredAccount,
    choose_action,
    keeps_old,
    parse_accounts,
    refusals,
    remedies,
    scope,
)
from steps.runbooks.rotate_credentials.secret import AccountSecret, owner_of

NATIVE = "*" + "0" * 40


def rotation(account: str, current: str, old: str = "", keep_old: bool | None = None, **secret: Any) -> Rotation:
    """Return the facts about an account whose Secret has the password `secret`."""
    stored = StoredAccount(
        "u", "%", "mysql_native_password", hash_like(NATIVE, current), old and hash_like(NATIVE, old)
    )
    return Rotation(
        "demo", AccountSecret(account, "s", "u", "secret", **secret), [stored], (), False, keeps_old(account, keep_old)
    )


@pytest.mark.parametrize(
    ("facts", "action", "refusal"),
    [
        (rotation("root", "secret"), Action.GENERATE, ""),
        (rotation("root", "secret", "old"), Action.GENERATE, ""),
        (rotation("root", "secret", "old", keep_old=True), Action.GENERATE, "still has an old password"),
        (rotation("secret/s", "secret", "old"), Action.GENERATE, "still has an old password"),
        (rotation("secret/s", "secret", "old", keep_old=False), Action.GENERATE, ""),
        (rotation("root", "secret", "old", rotated_by="run"), Action.FINISH, ""),
        (rotation("root", "new", "secret", pending="new"), Action.RESUME, ""),
        (rotation("root", "secret", "old", keep_old=True, pending="new"), Action.GENERATE, "still has an old password"),
        (rotation("root", "secret", owner="Helm"), Action.GENERATE, "Helm manages Secret s"),
        (rotation("root", "secret", immutable=True), Action.GENERATE, "is immutable"),
        (rotation("root", "other", owner="Helm"), Action.UNDECIDED, "disagree"),
        (rotation("root", "other", "secret"), Action.UNDECIDED, "disagree"),
        (rotation("root", "other", "secret", pending="new"), Action.UNDECIDED, "disagree"),
        (rotation("router", "new", "unknown", pending="new"), Action.UNDECIDED, "disagree"),
        (rotation("operator", "other", rotated_by="run"), Action.UNDECIDED, "disagree"),
        (rotation("router", "secret", "old"), Action.FINISH, ""),
        (rotation("root", "secret", "old"), Action.DISCARD, ""),
        (rotation("root", "other", "old"), Action.DISCARD, ""),
        (rotation("root", "new", "secret"), Action.DISCARD, "does not have the newest password"),
        (rotation("router", "other", "old"), Action.DISCARD, "does not have the newest password"),
    ],
)
def test_action_and_refusal_follow_from_the_secret_and_the_hashes(
    facts: Rotation, action: Action, refusal: str
) -> None:
    assert choose_action(facts, "run", discard_old=action is Action.DISCARD, trust=NEITHER) is action
    reasons = refusals(facts, action)
    assert len(reasons) == bool(refusal) and refusal in "".join(reasons)


@pytest.mark.parametrize(
    ("facts", "trust", "action", "refusal"),
    [
        (rotation("root", "other", owner="Helm"), "secret", Action.APPLY, ""),
        (rotation("root", "other", "secret", owner="Helm"), "secret", Action.APPLY, ""),
        (
            rotation("root", "other", "old", keep_old=True, owner="Helm"),
            "secret",
            Action.APPLY,
            "still has an old password",
        ),
        (rotation("root", "other", owner="Helm"), "server", Action.GENERATE, "Helm manages"),
        (rotation("router", "other", "old"), "server", Action.GENERATE, ""),
        (rotation("root", "other", pending="new"), "server", Action.GENERATE, ""),
        (replace(rotation("root", "other", pending="new"), is_pending_elsewhere=True), "server", Action.RESUME, ""),
        (replace(rotation("root", "secret", pending="new"), sharing=["other"]), "neither", Action.RESUME, ""),
        (rotation("root", "secret"), "secret", Action.GENERATE, ""),
    ],
)
def test_trust_decides_only_a_disagreement(facts, trust, action, refusal):
    assert choose_action(facts, "run", False, trust) is action
    reasons = refusals(facts, action)
    assert len(reasons) == bool(refusal) and refusal in "".join(reasons)


def test_finishing_does_not_overwrite_the_password_of_another_host():
    facts = rotation("router", "secret", "old")
    changed = replace(facts.stored[0], host="10.0.0.1", current=hash_like(NATIVE, "other"))
    assert (
        choose_action(replace(facts, stored=[*facts.stored, changed]), "run", False, trust=NEITHER) is Action.UNDECIDED
    )


@pytest.mark.parametrize(("routers", "count"), [(1, 2), (2, 0)])
def test_offered_commands_allow_the_outage_of_a_single_router(routers, count):
    cluster = Cluster(
        {"metadata": {"name": "demo", "namespace": "n"}, "spec": {"secretName": "s", "router": {"instances": routers}}}
    )
    ways = remedies(rotation("router", "other"), Action.UNDECIDED, cluster)
    assert [(each.parameters["trust"], each.risk) for each in ways] == [("server", "downtime"), ("secret", "downtime")]
    assert sum("allow-outage" in each.parameters for each in ways) == count


def test_accounts_are_accepted_as_people_type_them() -> None:
    assert parse_accounts("Root, routers operator,root") == ["operator", "router", "root"]
    with pytest.raises(BadParameters, match="root, operator and router"):
        parse_accounts("root,backup")


@pytest.mark.parametrize(
    ("metadata", "owner"),
    [
        ({"ownerReferences": [{"kind": "InnoDBCluster", "name": "demo"}]}, ""),
        ({"ownerReferences": [{"kind": "SealedSecret", "name": "db"}]}, "SealedSecret db"),
        ({"annotations": {"reconcile.external-secrets.io/data-hash": "1"}}, "External Secrets"),
        ({"annotations": {"meta.helm.sh/release-name": "db"}}, "Helm (release db)"),
        ({"annotations": {"argocd.argoproj.io/tracking-id": "shop:/Secret:n/s"}}, "Argo CD (Application shop)"),
        ({"annotations": {"argocd.argoproj.io/tracking-id": "shop:/Secret:n/other"}}, ""),
        ({"labels": {"kustomize.toolkit.fluxcd.io/name": "db"}}, "Flux (Kustomization db)"),
    ],
)
def test_owner_of_a_secret_is_detected(metadata: dict[str, Any], owner: str) -> None:
    assert owner_of({"metadata": {"name": "s", "namespace": "n", **metadata}}) == owner


def test_native_hash_has_the_known_value() -> None:
    assert hash_like(NATIVE, "password") == "*2470C0C06DEE42FD1618BB99005ADCA2EC9D1E19"


def test_approval_covers_more_routers_and_the_rest_of_a_rotation_but_no_outage():
    facts = rotation("router", "secret")
    approved = set(scope(facts, Action.GENERATE, 2))
    assert set(scope(facts, Action.RESUME, 5)) == approved > set(scope(facts, Action.FINISH, 2))
    assert set(scope(facts, Action.GENERATE, 1)) - approved == {"an outage while the only Router restarts"}
