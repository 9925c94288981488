"""The examples use valid Kubernetes fields, and meet the restricted Pod Security level and a quota."""

import json
import re
import runpy
from collections.abc import Iterator
from typing import Any

import kubernetes.client
import pytest
import yaml

from tests.help import PROJECT
from tests.help.workflows.rendered_templates import built
from workflows.building.containers import IMAGE

EXAMPLES = PROJECT / "examples"
FOLDERS = ("webapp", "wordpress")


def documents(folder: str) -> list[dict[str, Any]]:
    listed = yaml.safe_load((EXAMPLES / folder / "kustomization.yaml").read_text())["resources"]
    present = {path.name for path in (EXAMPLES / folder).glob("*.yaml")} - {"kustomization.yaml"}
    assert set(listed) == present, "the kustomization must list every file"
    return [each for name in listed for each in yaml.safe_load_all((EXAMPLES / folder / name).read_text())]


def model_of(document: dict[str, Any]) -> type:
    version = document["apiVersion"].rpartition("/")[2].capitalize()
    return getattr(kubernetes.client, f"{version}{document['kind']}")  # type: ignore[no-any-return]


def schema_errors(value: Any, kind: str, path: str) -> Iterator[str]:  # noqa: C901
    """Yield an error for each field that the official client's models lack or that has the wrong type."""
    if kind.startswith("List["):
        if not isinstance(value, list):
            yield f"{path}: expected a list"
            return
        for number, each in enumerate(value):
            yield from schema_errors(each, kind[5:-1], f"{path}[{number}]")
    elif kind.startswith("Dict["):
        inner = kind[5:-1].split(", ")[1]
        for key, each in value.items():
            yield from schema_errors(each, inner, f"{path}.{key}")
    elif kind in ("str", "int", "bool", "float"):
        if type(value).__name__ != kind:
            yield f"{path}: {value!r} is not of type {kind}"
    elif model := getattr(kubernetes.client, kind, None):
        known = {name: attribute for attribute, name in model.attribute_map.items()}
        for key, each in value.items():
            if key not in known:
                yield f"{path}.{key}: {kind} has no such field"
            else:
                yield from schema_errors(each, model.openapi_types[known[key]], f"{path}.{key}")


def pods(folder: str) -> list[tuple[str, dict[str, Any]]]:
    found = []
    for document in documents(folder):
        spec = document["spec"]
        if document["kind"] == "Pod":
            found.append((document["metadata"]["name"], spec))
        elif "template" in spec:
            found.append((document["metadata"]["name"], spec["template"]["spec"]))
    return found


def test_schema_check_finds_unknown_fields_and_wrong_types() -> None:
    container = {"name": "x", "imge": "y", "ports": [{"containerPort": "80"}]}
    pod = {"apiVersion": "v1", "kind": "Pod", "spec": {"containers": [container]}}
    assert list(schema_errors(pod, "V1Pod", "pod")) == [
        "pod.spec.containers[0].imge: V1Container has no such field",
        "pod.spec.containers[0].ports[0].containerPort: '80' is not of type int",
    ]


@pytest.mark.parametrize("folder", FOLDERS)
def test_example_manifests_match_the_kubernetes_schema(folder: str) -> None:
    for document in documents(folder):
        assert list(schema_errors(document, model_of(document).__name__, document["kind"])) == []


def pod_of_step(template):
    """Return the pod that Argo builds, if its controller has no settings for the containers that it adds."""
    if reference := template.get("templateRef"):
        runbook = built(reference["name"])
        [template] = [each for each in runbook["spec"]["templates"] if each["name"] == reference["template"]]
    patch = json.loads(template.get("podSpecPatch", "{}"))
    main = {**(template.get("container") or template["script"]), "name": "main"}
    return {
        "securityContext": template.get("securityContext", {}),
        "volumes": template.get("volumes", []),
        "initContainers": patch.get("initContainers", [{"name": "init"}]),
        "containers": [*patch.get("containers", [{"name": "wait"}]), main],
    }


def pods_within(value):
    if isinstance(value, list):
        for each in value:
            yield from pods_within(each)
    elif isinstance(value, dict):
        if "containers" in value:
            yield value
        elif value.keys() & {"container", "script", "templateRef"}:
            yield pod_of_step(value)
        else:
            yield from pods_within(list(value.values()))


def all_pods():
    for file in sorted(EXAMPLES.rglob("*.yaml")):
        without_helm = re.sub(r"\{\{ .*? }}", "value", file.read_text())
        for spec in pods_within(list(yaml.safe_load_all(without_helm))):
            yield file.relative_to(EXAMPLES), spec


def test_example_pods_meet_the_restricted_pod_security_level_and_a_quota():
    found = list(all_pods())
    assert len(found) == 8
    for file, spec in found:
        context = spec["securityContext"]
        assert context["runAsNonRoot"] is True and context.get("runAsUser") != 0, file
        assert context["seccompProfile"] == {"type": "RuntimeDefault"}, file
        assert {each["name"] for each in context.get("sysctls", [])} <= {"net.ipv4.ip_unprivileged_port_start"}
        assert not {"hostNetwork", "hostPID", "hostIPC"} & set(spec)
        for volume in spec.get("volumes", []):
            assert set(volume) & {"emptyDir", "persistentVolumeClaim"}, volume
        for container in [*spec.get("initContainers", []), *spec["containers"]]:
            assert container["securityContext"]["allowPrivilegeEscalation"] is False, file
            assert container["securityContext"]["capabilities"] == {"drop": ["ALL"]}, file
            for kind in ("requests", "limits"):
                assert container["resources"][kind].keys() >= {"cpu", "memory"}, file


@pytest.mark.parametrize("folder", FOLDERS)
def test_applications_set_a_user_and_have_no_service_account_token(folder):
    assert all(spec["securityContext"]["runAsUser"] for _, spec in pods(folder))
    assert {spec["automountServiceAccountToken"] for _, spec in pods(folder)} == {False}


@pytest.mark.parametrize("folder", FOLDERS)
def test_credentials_come_from_secrets_and_only_database_setup_gets_root(folder: str) -> None:
    for name, spec in pods(folder):
        for container in spec["containers"]:
            for item in container["env"]:
                if re.search("PASSWORD|USER", item["name"]):
                    assert set(item["valueFrom"]) == {"secretKeyRef"}, item
            secret_names = {
                item["valueFrom"]["secretKeyRef"]["name"]
                for item in container["env"]
                if "valueFrom" in item and "secretKeyRef" in item["valueFrom"]
            }
            assert ("demo-root" in secret_names) == name.endswith("-database"), name
    assert not any(document["kind"] == "Secret" for document in documents(folder))


@pytest.mark.parametrize("folder", FOLDERS)
def test_application_tolerates_a_node_drain_and_a_database_outage(folder: str) -> None:
    by_kind = {document["kind"]: document for document in documents(folder)}
    application, budget, service = (by_kind[kind] for kind in ("Deployment", "PodDisruptionBudget", "Service"))
    labels = application["spec"]["template"]["metadata"]["labels"]
    assert application["spec"]["replicas"] == 2 and budget["spec"]["maxUnavailable"] == 1
    assert application["spec"]["selector"]["matchLabels"] == labels
    assert budget["spec"]["selector"]["matchLabels"] == service["spec"]["selector"] == labels
    (container,) = application["spec"]["template"]["spec"]["containers"]
    assert container["ports"][0]["name"] == service["spec"]["ports"][0]["targetPort"]
    for probe in ("readinessProbe", "livenessProbe"):
        assert container[probe]["httpGet"]["path"] not in ("/", "/wp-login.php"), "a probe must not query the database"


def test_webapp_image_has_the_package_version() -> None:
    version = IMAGE.rpartition(":")[2]
    images = {c["image"] for _, spec in pods("webapp") for c in spec["containers"]}
    assert images == {f"registry.invalid/tiphys/webapp:{version}"}


def test_migration_is_the_same_in_hera_and_in_yaml():
    written = runpy.run_path(str(EXAMPLES / "pipelines/safe_migration.py"))
    assert written["template"].to_dict() == yaml.safe_load((EXAMPLES / "pipelines/safe-migration.yaml").read_text())
    assert written["IMAGE"] == IMAGE and IMAGE in (EXAMPLES / "pipelines/backup-hook/values.yaml").read_text()
