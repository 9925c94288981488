"""Tests of the instance ID and the checks of Argo's configuration, against the local API server."""

import json
import re
import shutil
import subprocess

import pytest
import yaml

from steps.clients.kube.errors import Forbidden
from steps.clients.kube.workflows import INSTANCE_LABEL
from steps.cluster.model.policy.mirror import MIRROR_ANNOTATION
from steps.cluster.model.spec.innodbcluster import ClusterRequest, new_cluster
from steps.cluster.model.standby_role import ANNOTATION as ROLE_ANNOTATION
from tests.help import PROJECT
from tests.help.local.apiserver import needs_kubectl
from tests.help.tiphys.controller_objects import MERGE, deployment, put
from tests.help.tiphys.install import IMAGE
from tests.help.tiphys.local_install import few_workflows as few_workflows  # Imported as a pytest fixture.
from tests.help.tiphys.local_install import install, run
from tests.help.tiphys.local_install import kube as kube  # Imported as a pytest fixture.
from tests.help.tiphys.local_install import settings as settings  # Imported as a pytest fixture.
from tests.help.tiphys.local_install import small_pack as small_pack  # Imported as a pytest fixture.
from tiphys.doctor import argo_config, check_argo, check_controllers
from tiphys.doctor.operator_record import record_operator
from tiphys.install import instance, pack, upstream

pytestmark = pytest.mark.variation


@pytest.fixture
def controller(kube):
    """Return a function that adds an Argo workflow controller with the given ConfigMap data."""
    created = []

    def add(data, name=argo_config.DEFAULT_CONFIG_MAP, *args):
        workload = deployment(f"argo-{len(created)}", "quay.io/argoproj/workflow-controller:v4.1.8", 1, None, *args)
        config_map = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": data}
        put(kube, workload)
        kube.create_object(config_map)
        created.extend([workload, config_map])

    yield add
    for item in created:
        kube.delete_object(item)


def check(kube, instance_id="", seen_all=True):
    configs = argo_config.read_all(kube, check_controllers.find_controllers(kube, upstream.WORKFLOWS))
    return list(check_argo.check(kube, configs, instance_id, seen_all=seen_all))


def defaults(spec):
    return {"workflowDefaults": f"spec:\n  {spec}\n"}


@pytest.mark.parametrize(
    ("data", "expected"),
    [
        ({}, "ok argo-config"),
        ({"workflowRestrictions": "templateReferencing: Strict\n", "parallelism": "6"}, "ok argo-config"),
        (defaults("{retryStrategy: {limit: 2}, activeDeadlineSeconds: 60}"), "ok argo-config"),
        ({"config": "workflowRestrictions:\n  templateReferencing: Secure\n"}, "warning argo-secure"),
        ({"initlessPod": "enabled: true\n"}, "error argo-initless-pods"),
        ({"initlessPod": "enabled: false\n"}, "ok argo-config"),
        ({"namespace": "other"}, "error argo-config"),
        ({"namespaceParallelism": "1", "parallelism": "50"}, "error argo-parallelism"),
        ({"parallelism": "3"}, "warning argo-parallelism"),
        (defaults("retryStrategy: {}"), "warning argo-retries"),
        (defaults("templateDefaults: {retryStrategy: {retryPolicy: Always}}"), "warning argo-retries"),
        (defaults("templateDefaults: {serviceAccountName: argo}"), "error argo-account"),
        (defaults("ttlStrategy: {secondsAfterSuccess: 5}"), "warning argo-ttl"),
        (defaults("podGC: {strategy: OnPodCompletion}"), "warning argo-pod-gc"),
        (defaults("podSpecPatch: '{priorityClassName: high}'"), "warning argo-pod-patch"),
        (defaults("podDisruptionBudget: {minAvailable: 9999}"), "warning argo-pod-budget"),
        (defaults("synchronization: {semaphores: [{database: {key: all}}]}"), "warning argo-locks"),
        ({"config": "a: ["}, "warning argo-config"),
        ({"config": "text"}, "warning argo-config"),
    ],
)
def test_a_setting_that_cannot_be_overridden_is_reported_with_a_fix(kube, controller, data, expected):
    controller(data)
    (finding,) = check(kube)
    assert f"{finding.level} {finding.check}" == expected
    assert bool(finding.fix) == (finding.level != "ok")


def test_archivers_count_against_the_limit_in_the_namespace_label(kube, controller):
    controller({"namespaceParallelism": "50"})
    cluster = kube.apply(new_cluster("shop", ClusterRequest(1, 0, binlogs="on")))

    def label(value):
        patch = {"metadata": {"labels": {check_argo.PARALLELISM_LABEL: value}}}
        kube.call("PATCH", "/api/v1/namespaces/tiphys", patch, content_type=MERGE)

    label("2")
    (finding,) = check(kube)
    label(None)
    kube.delete_object(cluster)
    assert finding.level == "error" and "archivers use 1 of them" in finding.text
    assert finding.fix[0].endswith("parallelism-limit=7 --field-manager=tiphys-admin")


def test_mirrors_and_followers_count_against_the_limit(kube, controller):
    controller({"namespaceParallelism": "3"})
    cluster = kube.apply(new_cluster("shop", ClusterRequest(1, 0)))
    role = json.dumps({"uid": cluster["metadata"]["uid"], "phase": "standby"})
    patch = {"metadata": {"annotations": {ROLE_ANNOTATION: role, MIRROR_ANNOTATION: "to=second"}}}
    kube.call("PATCH", kube.path_of(cluster), patch, content_type=MERGE)
    (finding,) = check(kube)
    kube.delete_object(cluster)
    assert finding.level == "error" and "use 2 of them" in finding.text


def test_the_controller_with_the_same_instance_id_is_checked(kube, controller):
    controller({"instanceID": "ci", "initlessPod": "enabled: true\n"}, "ci", "--configmap=ci")
    controller({"config": "instanceID: dba\n"}, "dba", "--configmap", "dba")
    assert [item.text for item in check(kube, "dba")] == ["ConfigMap tiphys/dba, instance ID dba"]
    (finding,) = check(kube)
    assert finding.blocks and finding.fix == ("install with --instance-id ci or --instance-id dba",)
    (finding,) = check(kube, seen_all=False)
    assert finding.level == "warning" and not finding.blocks


def test_an_unreadable_configuration_is_only_a_warning(kube, controller, monkeypatch):
    controller({"instanceID": "ci"})
    call = kube._call

    def without_config_maps(method, path, *rest, **extra):
        if "/configmaps/" in path and method == "GET":
            raise Forbidden("not allowed")
        return call(method, path, *rest, **extra)

    monkeypatch.setattr(kube, "_call", without_config_maps)
    (finding,) = check(kube)
    assert finding.level == "warning" and "you do not have permission to read it" in finding.text and not finding.blocks


@pytest.mark.usefixtures("small_pack")
def test_instance_id_is_set_on_all_run_sources_and_kept_until_removed(kube, controller):
    def ids():
        return {(item["kind"], each) for item in instance.installed(kube) for each in instance.ids_of(item)}

    def submitted(*args):
        return json.loads(run("submit", *args, "--dry-run", "-o", "json").stdout)

    def instance_findings():
        findings = json.loads(run("doctor", "--json", code=31).stdout)["findings"]
        return [item["text"] for item in findings if item["check"] == check_argo.INSTANCE]

    controller({"instanceID": "dba"})
    assert "install with --instance-id dba" in run("install", IMAGE, "--no-wait", code=1).output
    assert "not a valid label value" in install("--instance-id", "a b", code=1)
    assert ids() == set()

    install("--instance-id", "dba")
    assert "No change" in install()
    assert ids() == {("WorkflowTemplate", "dba"), ("CronWorkflow", "dba"), ("Sensor", "dba")}
    for args in (("backup", "-p", "cluster=demo"), ("reap",), ("nightly-backup", "-p", "max-age-hours=5")):
        assert submitted(*args)["metadata"]["labels"][INSTANCE_LABEL] == "dba"
    assert "is not an integer" in run("submit", "nightly-backup", "-p", "max-age-hours=x", code=1).output
    assert instance_findings() == []

    patch = {"metadata": {"labels": {INSTANCE_LABEL: None}}}
    kube.call("PATCH", f"{kube.path('cronworkflows')}/reap", patch, content_type=MERGE)
    assert [text.partition(":")[0] for text in instance_findings()] == ["CronWorkflow/reap"]

    install("--instance-id", "none")
    assert {each for _, each in ids()} == {""}
    assert INSTANCE_LABEL not in submitted("reap")["metadata"]["labels"]


@needs_kubectl
def test_the_documented_kustomization_sets_the_instance_id_everywhere(tmp_path):
    snippet = re.search(r"^    labels:\n(?:     .*\n)+", (PROJECT / "docs/install.md").read_text(), re.MULTILINE)[0]
    shutil.copytree(pack.folder(), tmp_path / "manifests")
    kustomization = {"resources": ["manifests/overlays/github"], **yaml.safe_load(snippet)}
    (tmp_path / "kustomization.yaml").write_text(yaml.safe_dump(kustomization))
    text = subprocess.run(["kubectl", "kustomize", tmp_path], capture_output=True, text=True, check=True).stdout
    ids = {(item["kind"], each) for item in yaml.load_all(text, yaml.CSafeLoader) for each in instance.ids_of(item)}
    assert ids == {("WorkflowTemplate", "dba"), ("CronWorkflow", "dba"), ("Sensor", "dba")}


def test_operator_is_recorded_under_any_name(kube):
    objects = pack.load(pack.InstallOptions(), kube.namespace).objects
    (settings,) = (each["data"] for each in objects if each["metadata"]["name"] == "tiphys-settings")
    record_operator(kube, objects)
    assert "operator-version" not in settings
    put(kube, operator := deployment("databases", "example.com/mysql/community-operator:26.10.0-2.3.2", 1))
    record_operator(kube, objects)
    kube.delete_object(operator)
    (settings,) = (each["data"] for each in objects if each["metadata"]["name"] == "tiphys-settings")
    assert settings["operator-version"] == "26.10.0-2.3.2"
