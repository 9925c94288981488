"""Tests of building each installable part with `kubectl kustomize`, and of the kill switch across an upgrade."""

import json
import os
import subprocess

import pytest
import yaml

from tests.help.local.apiserver import needs_kubectl
from tests.help.tiphys.overlays import MANIFESTS, named
from tiphys.clients.objects import ObjectClient
from tiphys.clients.user import Address
from tiphys.install import applyset, artifacts, kustomize, pack, parts
from tiphys.install.plan import make_plan
from tiphys.local.api.client import Kube
from tiphys.local.platform import manifests

pytestmark = pytest.mark.variation

SETTINGS = yaml.safe_load((MANIFESTS / "base/settings.yaml").read_text())
RELEASED_SETTINGS = {**SETTINGS, "data": {**SETTINGS["data"], "drills": "on"}}


def build(folder, namespace, **paths):
    """Build a kustomization as a user would. Each keyword is a field that lists folders under `manifests/`."""
    fields = {key: [os.path.relpath(MANIFESTS / name, folder) for name in names] for key, names in paths.items()}
    (folder / "kustomization.yaml").write_text(json.dumps({"namespace": namespace, **fields}))
    done = subprocess.run(["kubectl", "kustomize", str(folder)], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    return list(yaml.load_all(done.stdout, yaml.CSafeLoader))


def expected(part, namespace, folder="base"):
    objects = kustomize.in_namespace([*kustomize.build(MANIFESTS / folder), *pack.node_objects()], namespace)
    selected = [item for item in objects if parts.part_of(item) == part]
    if part == parts.NODES:
        for item in selected:
            for holder in (item["metadata"], item.get("roleRef", {})):
                if holder:
                    holder["name"] += f"-{namespace}"
    return artifacts.use_own_repository(selected)


@needs_kubectl
def test_kit_has_no_standing_pod_and_no_cluster_scoped_object(tmp_path):
    objects = build(tmp_path, "team-a", resources=["kit"])
    kinds = {"ConfigMap", "CronWorkflow", "Role", "RoleBinding", "ServiceAccount", "WorkflowTemplate"}
    assert {item["kind"] for item in objects} == kinds
    assert named(objects) == named(expected(parts.KIT, "team-a"))


@needs_kubectl
@pytest.mark.soak
def test_base_in_another_namespace_binds_only_the_accounts_of_that_namespace(tmp_path):
    objects = build(tmp_path, "team-a", resources=["base"])
    assert {subject["namespace"] for item in objects for subject in item.get("subjects", [])} == {"team-a"}


@needs_kubectl
def test_node_permissions_are_named_after_the_namespace_and_bind_only_its_accounts(tmp_path):
    objects = build(tmp_path, "team-a", resources=["node-permissions"], transformers=["node-permissions/names"])
    assert named(objects) == named(expected(parts.NODES, "team-a"))
    assert {subject["namespace"] for item in objects for subject in item.get("subjects", [])} == {"team-a"}


@needs_kubectl
def test_node_permissions_without_the_transformer_bind_no_account(tmp_path):
    objects = build(tmp_path, "team-a", resources=["node-permissions"])
    assert {subject["namespace"] for item in objects for subject in item.get("subjects", [])} == {"NAMESPACE"}
    assert all(item["metadata"]["name"].endswith("-NAMESPACE") for item in objects)


@needs_kubectl
@pytest.mark.soak
def test_three_parts_in_one_kustomization_give_all_objects(tmp_path):
    folders = ["kit", "events", "node-permissions"]
    objects = build(tmp_path, "team-b", resources=folders, transformers=["node-permissions/names"])
    wanted = [item for part in (parts.KIT, parts.EVENTS, parts.NODES) for item in expected(part, "team-b")]
    assert named(objects) == named(wanted)


@needs_kubectl
@pytest.mark.soak
@pytest.mark.parametrize("part", [parts.KIT, parts.EVENTS])
def test_component_of_a_part_selects_from_an_overlay(tmp_path, part):
    objects = build(tmp_path, "team-a", resources=["overlays/production"], components=[f"{part}/component"])
    assert named(objects) == named(expected(part, "team-a", "overlays/production"))


def set_kill_switch(api, value):
    """Set the kill switch and take ownership of the field, as `kubectl patch` would.

    This uses server-side apply, because the local API server records field managers only for apply requests.
    """
    if value != "on":
        body = json.dumps({**SETTINGS, "metadata": {"name": "tiphys-settings"}, "data": {"drills": value}}).encode()
        path = "/api/v1/namespaces/tiphys/configmaps/tiphys-settings?fieldManager=user&force=true"
        assert api.request("PATCH", path, body, {"Content-Type": "application/apply-patch+yaml"})[0] == 200


def kill_switch(api):
    with api.connect() as kube:
        return kube.get("configmaps", "tiphys-settings")["data"].get("drills")


@pytest.mark.parametrize(("value", "after"), [("off", "off"), ("on", None)])
async def test_local_platform_removes_the_kill_switch_only_if_it_was_not_changed(own_api, value, after):
    async with Kube.from_home(own_api.home) as kube:
        await manifests.apply(kube, [RELEASED_SETTINGS])
        set_kill_switch(own_api, value)
        await manifests.apply(kube, [SETTINGS])
    assert kill_switch(own_api) == after


@pytest.mark.parametrize(("value", "after"), [("off", "off"), ("on", None)])
def test_install_removes_the_kill_switch_only_if_it_was_not_changed(own_api, value, after):
    kube = ObjectClient(Address(own_api.settings.kubeconfig, None, "tiphys"))
    kube.apply(applyset.member(RELEASED_SETTINGS, "tiphys"), force=False)
    set_kill_switch(own_api, value)
    (change,) = make_plan(kube, [SETTINGS], force=True, report=lambda done, total: None).changes
    kube.apply(change.wanted, force=True)
    assert kill_switch(own_api) == after


@needs_kubectl
@pytest.mark.soak
@pytest.mark.parametrize(("prepared", "after"), [(True, "off"), (False, None)])
def test_kubectl_apply_keeps_the_kill_switch_only_after_the_documented_command(own_api, prepared, after):
    own_api.kubectl("apply", "-f", "-", given=json.dumps(RELEASED_SETTINGS))
    set_kill_switch(own_api, "off")
    if prepared:
        own_api.kubectl("annotate", "configmap", "tiphys-settings", f"{manifests.APPLIED}-")
    own_api.kubectl("apply", "-f", "-", given=json.dumps(SETTINGS))
    assert kill_switch(own_api) == after

    set_kill_switch(own_api, "off")
    own_api.kubectl("apply", "-f", "-", given=json.dumps(SETTINGS))
    assert kill_switch(own_api) == "off"
