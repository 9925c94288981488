"""Tests of the chart, rendered by Helm. Rendering takes half a second, so the tests share the output."""

import json
import re
from importlib.metadata import version
from typing import Any

import pytest
import yaml

from steps.cluster.model.policy.declaration import Declaration, parse_declaration
from steps.cluster.model.spec.profiles import parse_profile
from tests.help.local.apiserver import ApiServer
from tests.help.tiphys.helm import CHART, Helm, Object, Objects, by_name, helm, of_kind, parse
from tiphys.clients.secret_names import secret_name
from tiphys.clients.user import Address, UserClient
from tiphys.install import artifacts, credentials, instance, kustomize, pack

pytestmark = pytest.mark.variation

__all__ = ["helm"]

DIGEST = "sha256:" + "0123456789abcdef" * 4
TOLERATION = {"key": "dedicated", "operator": "Equal", "value": "dba", "effect": "NoSchedule"}
CUSTOM = f"""
image: {{repository: "registry.example.com:5000/dba/step", tag: 20261226, digest: "{DIGEST}"}}
imagePullSecrets: [first, {{name: second}}]
s3: {{existingSecret: team-s3}}
notifications: {{existingSecret: team-notify}}
backupKey: {{existingSecret: "123"}}
events: {{enabled: true, existingSecret: tiphys-s3}}
artifactRepository: {{bucket: reports, useSDKCreds: true, useCABundle: true}}
slots: {{verifications: 2}}
settings:
  max-concurrent-runs: 8
  s3-path-style: off
  s3-timeout-seconds: 1000000
  s3-kms-key-id: "a: {{{{ b }}}} #"
  s3-prefix: /prod/team-a/
clusters:
  orders:
    labels: {{tiphys.dev/backups: on, drills: allowed}}
    annotations: {{tiphys.dev/game-day: "drills=switchover,crash min-score=90", backup: "a\\n---\\nb: {{{{ c }}}}"}}
  plain: {{}}
profiles:
  default: {{datadirVolumeClaimTemplate: {{storageClassName: gp3}}, podSpec: {{priority: 1000000}}}}
  anywhere: "podSpec: {{nodeSelector: null}}"
commonLabels: {{cost-center: 4711, billable: true}}
tolerations: [{json.dumps(TOLERATION)}]
serviceAccount: {{annotations: {{eks.amazonaws.com/role-arn: "arn:aws:iam::1:role/a"}}}}
"""
"""Chart values as a user would write them, with unquoted numbers and booleans."""


@pytest.fixture(scope="module")
def custom_text(helm: Helm) -> str:
    return helm.text(CUSTOM)


@pytest.fixture(scope="module")
def custom(custom_text: str) -> Objects:
    return parse(custom_text)


def installer_objects(namespace: str, **options: Any) -> list[Object]:
    """Return the objects that `tiphys install` builds for an existing namespace, by default with `--kit`."""
    kit = {"overlays": (), "events": False, "node_permissions": False, "suffixed": True, "own_namespace": False}
    return pack.load(pack.InstallOptions(**kit | options), namespace).objects


def without_helm_metadata(objects: Objects) -> Objects:
    for (kind, _), item in objects.items():
        assert item["metadata"]["labels"].pop("app.kubernetes.io/managed-by") == "Helm"
        if kind == "CronWorkflow":
            assert item["metadata"]["annotations"].pop("argocd.argoproj.io/sync-wave") == "1"
    return objects


def assert_equal(rendered: Objects, objects: list[Object]) -> None:
    expected = by_name(objects)
    assert sorted(rendered) == sorted(expected)
    for key in expected:
        assert rendered[key] == expected[key], key


def values_at(node: Any, key: str) -> list[Any]:
    """Return the values of all entries named `key`, at any depth."""
    if isinstance(node, dict):
        return ([node[key]] if key in node else []) + values_at(list(node.values()), key)
    return [value for child in node for value in values_at(child, key)] if isinstance(node, list) else []


def test_lint_finds_nothing(helm: Helm) -> None:
    assert "0 chart(s) failed" in helm.run("lint", "--strict", "--with-subcharts", CHART, values=CUSTOM)


def test_defaults_equal_the_team_kit_of_the_installer(helm: Helm) -> None:
    rendered = helm.objects(namespace="tiphys")
    assert {kind for kind, _ in rendered}.isdisjoint({*kustomize.CLUSTER_WIDE, "Secret", "EventBus"})
    assert_equal(without_helm_metadata(rendered), installer_objects("tiphys"))


def test_all_parts_equal_those_of_the_installer_with_the_same_options(helm: Helm) -> None:
    s3 = credentials.S3("reports", "http://s3.example.com:9000/", "eu-1", "key", "secret", token="token", ca="ca")
    repository = {"bucket": s3.bucket, "endpoint": s3.endpoint, "region": s3.region}
    values = {
        "image": {"repository": "registry.example.com/step"},
        "imagePullSecrets": [{"name": "registry"}],
        "argo": {"instanceID": "dba"},
        "events": {"enabled": True},
        "nodePermissions": {"enabled": True},
        "artifactRepository": repository | {"useSessionToken": True, "useCABundle": True},
    }
    rendered = without_helm_metadata(helm.objects(values, "team-b"))
    _, config = credentials.s3_objects(s3, own_repository=True)
    data = rendered.pop(("ConfigMap", artifacts.CONFIG_MAP))["data"]
    assert {key: yaml.safe_load(text) for key, text in data.items()} == {
        key: yaml.safe_load(text) for key, text in config["data"].items()
    }
    options = {"step_image": "registry.example.com/step", "pull_secret": "registry", "instance_id": "dba"}
    expected = installer_objects("team-b", events=True, node_permissions=True, own_repository=True, **options)
    assert_equal(rendered, expected)
    assert {value for item in rendered.values() for value in instance.ids_of(item)} == {"dba"}


@pytest.mark.parametrize("namespace", ["a" * 30, "a-namespace-of-thirty-one-chars"])
def test_events_on_a_shared_bus_equal_those_of_the_installer(helm: Helm, namespace: str) -> None:
    values = {"events": {"enabled": True, "namespace": "events"}, "argo": {"instanceID": "dba"}}
    expected = installer_objects(namespace, events=True, events_namespace="events", instance_id="dba")
    assert_equal(without_helm_metadata(helm.objects(values, namespace)), expected)


def test_output_depends_only_on_the_values(helm: Helm, custom_text: str) -> None:
    assert helm.text(CUSTOM) == custom_text
    # One exception is the generated keys of a backup volume, which GitOps users disable.
    volume = {"backupVolume": {"size": "1Gi", "createSecret": False}}
    assert helm.text(volume) == helm.text(volume)
    # Another is the delegates' Roles, which wait for the policy if Helm can see the cluster.
    delegation = {"delegation": {"enabled": True}}
    assert helm.text(delegation) == helm.text(delegation)
    # The step image's repository is looked up only if the values omit it, and the token scopes only with `auto`.
    # The last is the event bus, which keeps its streamConfig if Helm can see the cluster. Argo CD passes only the APIs.
    events = {"events": {"enabled": True}}
    with_api = ("template", "tiphys", CHART, "--namespace=team-a", "--api-versions=argoproj.io/v1alpha1/EventBus")
    assert helm.run(*with_api, helm.image, values=events) == helm.text(events)
    exceptions = ("backup-volume.yaml", "_delegation.tpl", "_image.tpl", "_stream.tpl", "_tokens.tpl")
    source = "".join(path.read_text() for path in (CHART / "templates").iterdir() if path.name not in exceptions)
    assert (
        re.findall(r"\b(?:lookup|rand\w+|uuidv4|now|gen[A-Z]\w+|Capabilities|Revision|Is(?:Install|Upgrade))\b", source)
        == []
    )


def test_no_placeholder_is_left(custom_text: str) -> None:
    assert re.findall(r"@[A-Z0-9_]+@", custom_text) == []


def test_schedules_come_after_all_templates(custom: Objects) -> None:
    kinds = [kind for kind, _ in custom]
    assert "WorkflowTemplate" in kinds and "WorkflowTemplate" not in kinds[kinds.index("CronWorkflow") :]


def test_every_step_uses_the_image_with_tag_and_digest(custom: Objects) -> None:
    assert set(values_at(list(custom.values()), "image")) == {f"registry.example.com:5000/dba/step:20261226@{DIGEST}"}


def test_chart_has_no_default_image(helm: Helm) -> None:
    assert "set image.repository" in helm.run("template", "tiphys", CHART, ok=False)
    assert yaml.safe_load((CHART / "Chart.yaml").read_text())["appVersion"] == version("tiphys")


def test_existing_secrets_replace_every_reference(custom: Objects) -> None:
    objects = list(custom.values())
    references = {(item["name"], item["key"]) for item in values_at(objects, "secretKeyRef")}
    assert {name for name, _ in references} == {"team-s3", "123"}
    assert {("team-s3", "secretKey"), ("123", "key")} <= references
    assert {item["name"] for item in values_at(objects, "authSecret")} == {"tiphys-s3", "tiphys-s3-alerts"}
    (rule,) = [rule for rule in custom["Role", "tiphys-notify"]["rules"] if rule["resources"] == ["secrets"]]
    assert rule["resourceNames"] == ["team-notify"]
    annotations = custom["ConfigMap", "tiphys-settings"]["metadata"]["annotations"]
    assert annotations["secrets.tiphys.dev/tiphys-notify"] == "team-notify"


def test_tool_finds_renamed_secrets(custom: Objects, own_api: ApiServer) -> None:
    cluster = UserClient(Address(own_api.settings.kubeconfig, None, "tiphys"))
    assert secret_name(cluster, "tiphys-s3") == "tiphys-s3"
    (settings,) = kustomize.in_namespace([custom["ConfigMap", "tiphys-settings"]], "tiphys")
    cluster.call("POST", "/api/v1/namespaces/tiphys/configmaps", settings)
    names = [secret_name(cluster, name) for name in ("tiphys-s3", "tiphys-backup-key", "tiphys-webhook")]
    assert names == ["team-s3", "123", "tiphys-s3"]


def test_artifact_repository_with_a_workload_identity_has_no_keys(custom: Objects) -> None:
    config = custom["ConfigMap", "tiphys-artifacts"]
    (text,) = config["data"].values()
    s3 = yaml.safe_load(text)["s3"]
    assert (s3["endpoint"], s3["insecure"], s3["useSDKCreds"]) == ("s3.amazonaws.com", False, True)
    assert {key: value["name"] for key, value in s3.items() if key.endswith("Secret")} == {"caSecret": "team-s3"}
    assert s3["keyFormat"] == "prod/team-a/runs/{{workflow.name}}/{{pod.name}}"
    assert ("ConfigMap", "artifact-repositories") not in custom


def test_settings_become_strings_and_keep_the_other_defaults(custom: Objects) -> None:
    data = custom["ConfigMap", "tiphys-settings"]["data"]
    changed = {"max-concurrent-runs": "8", "s3-path-style": "off", "s3-timeout-seconds": "1000000"}
    assert (changed | {"s3-kms-key-id": "a: {{ b }} #", "s3-checksum": "crc32"}).items() <= data.items()
    assert custom["ConfigMap", "tiphys-slots"]["data"] == {"max-concurrent-verifications": "2"}


def test_kill_switch_and_journals_are_not_rendered(custom: Objects) -> None:
    assert "drills" not in custom["ConfigMap", "tiphys-settings"]["data"]
    assert "data" not in custom["ConfigMap", "tiphys-drills"]


def test_profiles_can_be_mappings_or_text(custom: Objects) -> None:
    texts = custom["ConfigMap", "tiphys-profiles"]["data"]
    assert {name: parse_profile(name, text) for name, text in texts.items()} == {
        "default": {"datadirVolumeClaimTemplate": {"storageClassName": "gp3"}, "podSpec": {"priority": 1000000}},
        "anywhere": {"podSpec": {"nodeSelector": None}},
    }


def test_clusters_are_declared_with_their_text_unchanged(custom: Objects) -> None:
    declared = {name: parse_declaration(text) for name, text in custom["ConfigMap", "tiphys-clusters"]["data"].items()}
    labels = {"tiphys.dev/backups": "on", "tiphys.dev/drills": "allowed"}
    annotations = {
        "tiphys.dev/game-day": "drills=switchover,crash min-score=90",
        "tiphys.dev/backup": "a\n---\nb: {{ c }}",
    }
    assert declared == {"orders": Declaration(labels, annotations), "plain": Declaration()}


def test_common_labels_and_tolerations_reach_every_pod(custom: Objects) -> None:
    labels = {"cost-center": "4711", "billable": "true"}.items()
    assert all(labels <= item["metadata"]["labels"].items() for item in custom.values())
    for item in of_kind(custom, "WorkflowTemplate", "EventSource", "Sensor", "EventBus"):
        spec = item["spec"]
        pod = spec.get("template") or spec.get("jetstream") or spec
        assert labels <= pod["podMetadata" if pod is spec else "metadata"]["labels"].items()
        # A step's tolerations replace the workflow's, so only `call` has its own. It runs in other workflows.
        calls = [each for each in spec.get("templates", []) if each["name"] == "call"]
        assert all(labels <= each["metadata"]["labels"].items() for each in calls)
        assert pod["tolerations"] == [TOLERATION]
        assert values_at(spec, "tolerations") == [[TOLERATION]] * (1 + len(calls))


def test_accounts_get_pull_secrets_and_those_of_steps_get_annotations(custom: Objects) -> None:
    accounts = of_kind(custom, "ServiceAccount")
    assert all(account["imagePullSecrets"] == [{"name": "first"}, {"name": "second"}] for account in accounts)
    role = {"eks.amazonaws.com/role-arn": "arn:aws:iam::1:role/a"}
    annotated = {account["metadata"]["name"] for account in accounts if account["metadata"].get("annotations") == role}
    assert annotated == set(values_at(of_kind(custom, "WorkflowTemplate"), "serviceAccountName"))


def test_schema_names_every_invalid_value(helm: Helm) -> None:
    values = {
        "event": {"enabled": True},
        "image": {"repository": "registry.example.com/step:1", "digest": "abc", "tag": 1.10},
        "imagePullSecrets": [{"nme": "a"}],
        "s3": {"secretKey": "not-here", "existingSecret": None},
        "backupKey": {"existingSecret": "it's"},
        "artifactRepository": {"endpoint": "s3.example.com"},
        "settings": {"s3-prefx": "a", "s3-prefix": "s3://a", "max-concurrent-runs": 0},
        "clusters": {"orders": {"lables": {}, "labels": {"bakups": "on", "environment": "prodution"}}},
        "argo": {"instanceID": "a b"},
        "nodePermissions": {"enabled": "no"},
        "events": {"namespace": "Shared"},
        "commonLabels": {"owner": "two words"},
        "tolerations": [{"effect": "Never"}],
    }
    errors = helm.text(values, ok=False)
    names = "'event' /repository /digest /tag 'nme' 'secretKey' backupKey/existingSecret /endpoint 's3-prefx'"
    names += " /max-concurrent-runs 'lables' /instanceID /enabled /namespace 'existingSecret' /owner /effect"
    names += " /s3-prefix 'bakups' /environment"
    assert [name for name in names.split() if name not in errors] == []


@pytest.mark.parametrize(
    ("values", "message"),
    [
        (
            {"settings": {"drills": True}},
            "would reset the kill switch. Remove it. To stop drills, run: kubectl -n team-a",
        ),
        ({"commonLabels": {"tiphys.dev/part": "x"}}, "commonLabels cannot set tiphys.dev/part"),
        ({"events": {"namespace": "shared"}}, "events.enabled is false"),
        ({"artifactRepository": {"region": "eu-1"}}, "artifactRepository.bucket is missing"),
        ({"artifactRepository": {"bucket": "abc", "useSDKCreds": True, "useSessionToken": True}}, "Set only one"),
    ],
)
def test_harmful_or_contradictory_values_are_refused_with_advice(helm: Helm, values: Object, message: str) -> None:
    assert message in helm.text(values, ok=False)
