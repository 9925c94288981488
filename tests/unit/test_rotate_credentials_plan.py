"""Tests of the decisions of rotate-credentials that need no server."""

from __future__ import annotations

from typing import Any

import pytest

from steps.clients.mysql.password_hash import hash_like
from steps.core.errors import BadParameters
from steps.runbooks.rotate_credentials.plan import (
    Action,
    Rotation,
    StoredAccount,
    choose_action,
    parse_accounts,
    refusals,
)
from steps.runbooks.rotate_credentials.secret import AccountSecret, owner_of

NATIVE = "*" + "0" * 40


def rotation(account: str, current: str, old: str = "", **secret: Any) -> Rotation:
    """Return the facts about an account whose Secret has the password `secret`."""
    stored = StoredAccount(
        "u", "%", "mysql_native_password", hash_like(NATIVE, current), old and hash_like(NATIVE, old)
    )
    return Rotation("demo", AccountSecret(account, "s", "u", "secret", **secret), [stored])


@pytest.mark.parametrize(
    ("facts", "action", "refusal"),
    [
        (rotation("root", "secret"), Action.GENERATE, ""),
        (rotation("root", "secret", "old"), Action.GENERATE, "accounts=root -p discard-old=true"),
        (rotation("root", "secret", "old", rotated_by="run"), Action.FINISH, ""),
        (rotation("root", "new", "secret", pending="new"), Action.RESUME, ""),
        (rotation("root", "secret", "old", pending="new"), Action.RESUME, "still has an old password"),
        (rotation("root", "secret", owner="Helm"), Action.GENERATE, "Helm manages Secret s"),
        (rotation("root", "secret", immutable=True), Action.GENERATE, "is immutable"),
        (rotation("root", "other", owner="Helm"), Action.APPLY, ""),
        (rotation("root", "other", "secret", owner="Helm"), Action.APPLY, ""),
        (rotation("root", "other", "old", owner="Helm"), Action.APPLY, "still has an old password"),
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
    assert choose_action(facts, "run", discard_old=action is Action.DISCARD) is action
    reasons = refusals(facts, action, "tiphys")
    assert len(reasons) == bool(refusal) and refusal in "".join(reasons)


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
