"""Tests of detecting Argo CD, Flux and Helm, and of the change that runbooks print for users to commit to Git."""

import json
import textwrap
from typing import Any

import pytest
import yaml

from eventsources.triggerable import runbook_of
from steps.cluster.model.resource import Cluster
from steps.cluster.model.spec.gitops import announce, manager_of
from steps.runbooks.upgrade_cluster.revert import git_change, sync_refusals
from workflows.upgrade_cluster import build

ID, INSTANCE = "argocd.argoproj.io/tracking-id", "app.kubernetes.io/instance"
OWN_ID = "shop:mysql.oracle.com/InnoDBCluster:team/demo"
HELM = {"meta.helm.sh/release-name": "demo"}


def cluster(**metadata: Any) -> Cluster:
    return Cluster({"metadata": {"name": "demo", "namespace": "team", **metadata}, "spec": {"version": "8.4.2"}})


def flux(controller: str) -> dict[str, str]:
    return {f"{controller}.toolkit.fluxcd.io/name": "db", f"{controller}.toolkit.fluxcd.io/namespace": "flux-system"}


def documents(text: str) -> list[Any]:
    """Parse the YAML below each heading of a printed change."""
    parts = [part.partition("\n")[2] for part in text.split("\nAs ")[1:]]
    return [yaml.safe_load(textwrap.dedent(part) + "\n") for part in parts]


@pytest.mark.parametrize(
    ("metadata", "pause"),
    [
        ({"annotations": {ID: OWN_ID}}, "argocd app set shop --sync-policy none"),
        ({"annotations": {ID: f"apps_{OWN_ID}", **HELM}}, "argocd app set apps/shop --sync-policy none"),
        ({"labels": {"argocd.argoproj.io/instance": "shop"}}, "argocd app set shop --sync-policy none"),
        (
            {"labels": {INSTANCE: "shop"}, "managedFields": [{"manager": "argocd-controller"}]},
            "argocd app set shop --sync-policy none",
        ),
        ({"labels": flux("helm"), "annotations": HELM}, "flux suspend helmrelease db -n flux-system"),
        ({"labels": flux("kustomize")}, "flux suspend kustomization db -n flux-system"),
    ],
)
def test_upgrade_refusal_names_the_command_that_pauses_the_sync(metadata: dict[str, Any], pause: str) -> None:
    (refusal,) = sync_refusals(cluster(**metadata), "8.4.3")
    assert f"({pause})" in refusal and "destroy the data" in refusal and "sync-paused=true" in refusal


@pytest.mark.parametrize(
    "metadata",
    [
        {},
        {"labels": None, "annotations": None},
        {"labels": {INSTANCE: "shop"}, "managedFields": [{"manager": "kubectl-client-side-apply"}]},
        {"managedFields": [{"manager": "argocd-controller"}]},
        {"annotations": {ID: f"{OWN_ID}2"}, "labels": {"argocd.argoproj.io/instance": "shop"}},
        {"annotations": {ID: OWN_ID.replace("team", "other")}},
        {"annotations": {ID: "shop:apps/Deployment:team/demo"}},
        {"annotations": {ID: "nonsense"}},
    ],
)
def test_ambiguous_or_copied_markers_cause_no_warning(
    metadata: dict[str, Any], capsys: pytest.CaptureFixture[str]
) -> None:
    assert manager_of(cluster(**metadata)) is None
    assert (announce(cluster(**metadata), {"instances": 5}), capsys.readouterr().err) == ("", "")


def test_helm_alone_gets_a_warning_but_no_refusal() -> None:
    assert sync_refusals(cluster(annotations=HELM), "8.4.3") == []
    assert "The next helm upgrade may revert" in git_change(cluster(annotations=HELM), "8.4.3")


def test_change_is_printed_and_logged_as_patch_and_chart_values(capsys: pytest.CaptureFixture[str]) -> None:
    mycnf = "[mysqld]\n# größer: 'a' \"b\"\nmax_connections = 500\n"
    spec = {"instances": 5, "router": {"instances": 2}, "version": "8.4.3", "mycnf": mycnf}
    text = announce(cluster(annotations={ID: OWN_ID}), spec)
    patch, values = documents(text)
    assert (patch["kind"], patch["metadata"], patch["spec"]) == ("InnoDBCluster", {"name": "demo"}, spec)
    assert values == {
        "serverInstances": 5,
        "routerInstances": 2,
        "router": {"instances": 2},
        "serverVersion": "8.4.3",
        "serverConfig": {"mycnf": mycnf},
    }
    assert max(map(len, text.splitlines())) <= 80
    event = json.loads(capsys.readouterr().err)
    assert event["event"] == "git-change-needed" and yaml.safe_load(event["patch"] + "\n") == patch


def test_no_chart_values_are_offered_for_zero_routers() -> None:
    text = announce(cluster(annotations=HELM), {"router": {"instances": 0}})
    assert "routerInstances" not in text and "cannot set the number of Routers to 0" in text


def test_passwords_in_mycnf_are_hidden(capsys: pytest.CaptureFixture[str]) -> None:
    mycnf = "[mysqld]\nloose-authentication_ldap_simple_bind_root_pwd = s3cret\ndisconnect_on_expired_password=ON\n"
    text = announce(cluster(annotations=HELM), {"mycnf": mycnf})
    assert documents(text)[0]["spec"]["mycnf"] == mycnf.replace("s3cret", "<hidden>")
    assert "s3cret" not in text + capsys.readouterr().err


def test_pinned_router_version_is_part_of_the_upgrade_patch() -> None:
    pinned = cluster(annotations={ID: OWN_ID})
    pinned["spec"]["router"] = {"version": "8.4.2"}
    assert documents(git_change(pinned, "8.4.3"))[0]["spec"] == {"version": "8.4.3", "router": {"version": "8.4.3"}}


def test_webhooks_cannot_claim_that_the_sync_is_paused() -> None:
    template = build().to_dict()
    defaults = {each["name"]: each.get("value") for each in template["spec"]["arguments"]["parameters"]}
    assert defaults["sync-paused"] == "false"
    assert "sync-paused" not in [each.name for each in runbook_of(template).parameters]
