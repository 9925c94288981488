"""Tests of building overlays and filling in installation-specific values."""

import copy
import json
from importlib.metadata import version
from pathlib import Path

import pytest

from steps.backups.binlogs.replay import source_server
from tests.help.tiphys.overlays import MANIFESTS, Object, named
from tiphys.errors import ToolError
from tiphys.install import images, kustomize, pack


@pytest.mark.parametrize("size", ["single-node", "production"])
def test_install_objects_match_the_overlay_folder(size: str) -> None:
    objects = pack.load(pack.InstallOptions((size,), node_permissions=False), "tiphys").objects
    assert named(objects[1:]) == named(kustomize.build(MANIFESTS / "overlays" / size))
    assert objects[0]["kind"] == "Namespace"


@pytest.mark.parametrize("name", pack.overlays())
def test_overlay_grants_nothing_outside_its_namespace(name: str) -> None:
    assert not {item["kind"] for item in kustomize.build(MANIFESTS / "overlays" / name)} & kustomize.CLUSTER_WIDE


def test_load_balancer_rejects_a_query_string_before_it_forwards() -> None:
    options = pack.InstallOptions(("ingress-alb",), "tiphys.dba.test", ("10.0.0.0/8",))
    ingress = named(pack.load(options, "tiphys").objects)["networking.k8s.io", "Ingress", "tiphys-webhook"]
    rejected, forwarded = ingress["spec"]["rules"][0]["http"]["paths"]
    assert rejected["backend"]["service"]["port"] == {"name": "use-annotation"}
    assert (rejected["path"], rejected["pathType"]) == (forwarded["path"], forwarded["pathType"])
    name, annotations = rejected["backend"]["service"]["name"], ingress["metadata"]["annotations"]
    action = json.loads(annotations[f"alb.ingress.kubernetes.io/actions.{name}"])
    (condition,) = json.loads(annotations[f"alb.ingress.kubernetes.io/conditions.{name}"])
    assert action["fixedResponseConfig"]["statusCode"] == "400"
    assert condition == {"field": "query-string", "queryStringConfig": {"values": [{"value": "?*"}]}}


def test_overlays_can_be_combined() -> None:
    options = pack.InstallOptions(("ingress-nginx", "production"), "tiphys.dba.test", ("10.0.0.0/8", "203.0.113.7/32"))
    objects = named(pack.load(options, "tiphys").objects)
    assert objects["argoproj.io", "EventBus", "default"]["spec"]["jetstream"]["replicas"] == 3
    ingress = objects["networking.k8s.io", "Ingress", "tiphys-webhook"]
    assert "example.com" not in str(ingress) and "192.0.2" not in str(ingress), "example values must be replaced"
    assert ingress["spec"]["tls"] == [{"hosts": ["tiphys.dba.test"], "secretName": "tiphys-tls"}]
    allowed = ingress["metadata"]["annotations"]["nginx.ingress.kubernetes.io/whitelist-source-range"]
    assert allowed == "10.0.0.0/8,203.0.113.7/32"


@pytest.mark.parametrize(
    "options",
    [
        pack.InstallOptions(("ingress-alb",)),
        pack.InstallOptions(("ingress-nginx",), host="a.test"),
        pack.InstallOptions(("ingress-nginx",), allow=("10.0.0.0/8",)),
        pack.InstallOptions(("single-node", "production")),
        pack.InstallOptions(("prodution",)),
    ],
    ids=str,
)
def test_incomplete_conflicting_or_unknown_overlays_are_rejected(options: pack.InstallOptions) -> None:
    with pytest.raises(ToolError):
        pack.load(options, "tiphys")


def test_s3_port_is_opened_only_for_steps() -> None:
    before = named(pack.load(pack.InstallOptions(("production",)), "tiphys").objects)
    after = named(pack.load(pack.InstallOptions(("production",), s3_port=8333), "tiphys").objects)
    changed = [key[2] for key in before if before[key] != after[key]]
    assert changed == ["tiphys-steps"]
    assert "8333" in str(after["networking.k8s.io", "NetworkPolicy", "tiphys-steps"])


def test_custom_namespace_is_set_on_all_objects_and_subjects() -> None:
    objects = pack.load(pack.InstallOptions(), "dba").objects
    assert objects[0]["metadata"]["name"] == "dba"
    subjects = [subject for item in objects for subject in item.get("subjects", [])]
    assert subjects and {subject["namespace"] for subject in subjects} == {"dba"}
    inside = [item for item in objects if item["kind"] not in kustomize.CLUSTER_WIDE]
    assert {item["metadata"]["namespace"] for item in inside} == {"dba"}


def test_network_policies_cover_every_pod_that_argo_creates() -> None:
    objects = pack.load(pack.InstallOptions(("production",)), "tiphys").objects
    policies = [item["spec"] for item in objects if item["kind"] == "NetworkPolicy"]
    labels = {"EventSource": "eventsource-name", "Sensor": "sensor-name", "EventBus": "eventbus-name"}
    pods = [{labels[item["kind"]]: item["metadata"]["name"]} for item in objects if item["kind"] in labels]
    assert len(pods) >= 5
    for pod in [*pods, {"workflows.argoproj.io/workflow": "any", "app.kubernetes.io/part-of": "tiphys"}]:
        chosen = [item for item in policies if selects(item["podSelector"], pod)]
        assert len(chosen) == 1, f"{pod} is covered by {len(chosen)} policies"
        assert chosen[0]["policyTypes"] == ["Ingress", "Egress"]
        if "workflows.argoproj.io/workflow" in pod:
            (rule,) = chosen[0]["ingress"]
            (peer,) = rule["from"]
            assert rule["ports"] == [{"port": source_server.PORT, "protocol": "TCP"}]
            assert selects(peer["podSelector"], {"mysql.oracle.com/cluster": "demo", "component": "mysqld"})
            assert not selects(peer["podSelector"], {"mysql.oracle.com/cluster": "demo", "component": "mysqlrouter"})
        elif pod.get("eventsource-name") != "runbooks" and "eventbus-name" not in pod:
            assert chosen[0]["ingress"] == [], f"{pod} can be reached"
    assert not any(selects(item["podSelector"], {"mysql.oracle.com/cluster": "demo"}) for item in policies)


def selects(selector: Object, labels: dict[str, str]) -> bool:
    exact = all(labels.get(key) == value for key, value in selector.get("matchLabels", {}).items())
    return exact and all(
        item["key"] in labels and (item["operator"] == "Exists" or labels[item["key"]] in item["values"])
        for item in selector.get("matchExpressions", [])
    )


def test_unsupported_kustomization_is_an_error(tmp_path: Path) -> None:
    (tmp_path / "kustomization.yaml").write_text("kind: Kustomization\nnamePrefix: x-\n")
    with pytest.raises(kustomize.KustomizeError, match="namePrefix"):
        kustomize.build(tmp_path)
    (tmp_path / "kustomization.yaml").write_text("kind: Kustomization\npatches:\n  - path: p.yaml\n")
    (tmp_path / "p.yaml").write_text("apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: x\n")
    with pytest.raises(kustomize.KustomizeError, match="ConfigMap x, which does not exist"):
        kustomize.build(tmp_path)
    for target in ("labelSelector: a=b", "kind: ConfigMap\n      name: y"):
        patches = f"patches:\n  - path: p.yaml\n    target:\n      {target}\n"
        (tmp_path / "kustomization.yaml").write_text(f"kind: Kustomization\n{patches}")
        with pytest.raises(kustomize.KustomizeError, match="target"):
            kustomize.build(tmp_path)


@pytest.mark.parametrize("ingress", ["nginx", "alb"])
def test_webhook_tls_applies_to_every_endpoint_and_the_ingress(ingress: str) -> None:
    names = ("production", "webhook-tls", f"ingress-{ingress}")
    with_tls, without = (
        named(pack.load(pack.InstallOptions(overlays, "a.test", ("10.0.0.0/8",)), "tiphys").objects)
        for overlays in (names, (names[0], names[2]))
    )
    changed = {key[1:] for key in without if with_tls[key] != without[key]}
    assert changed == {("EventSource", "runbooks"), ("Ingress", "tiphys-webhook")}
    source = with_tls["argoproj.io", "EventSource", "runbooks"]
    for webhook in source["spec"]["webhook"].values():
        assert webhook["serverCertSecret"] == {"name": "tiphys-webhook-tls", "key": "tls.crt"}
        assert webhook["serverKeySecret"] == {"name": "tiphys-webhook-tls", "key": "tls.key"}
        assert webhook["authSecret"]["name"].startswith("tiphys-webhook"), "the bearer token must still be required"
    assert pack.certificates(source) == {"tiphys-webhook-tls"}
    annotations = with_tls["networking.k8s.io", "Ingress", "tiphys-webhook"]["metadata"]["annotations"]
    assert annotations[f"{ingress}.ingress.kubernetes.io/backend-protocol"] == "HTTPS"


def containers(item: Object) -> list[Object]:
    """Return the container specs in a Kubernetes object from the Tiphys manifests."""
    spec = item["spec"].get("workflowSpec", item["spec"])
    if item["kind"] == "EventBus":
        return [value for key, value in spec["jetstream"].items() if key.lower().endswith("containertemplate")]
    if item["kind"] in ("EventSource", "Sensor"):
        return [spec["template"]["container"]]
    return [template["container"] for template in spec.get("templates", []) if "container" in template]


@pytest.mark.parametrize("size", ["single-node", "production"])
def test_every_container_has_resource_requests_and_limits(size: str) -> None:
    objects = pack.load(pack.InstallOptions((size, "github"), repository="a/b"), "tiphys").objects
    default = [item for item in objects if item["apiVersion"].startswith("argoproj.io/")]
    assert {item["kind"] for item in default} == {
        "WorkflowTemplate",
        "CronWorkflow",
        "EventBus",
        "EventSource",
        "Sensor",
    }
    for item in default:
        assert (found := containers(item)) or "workflowTemplateRef" in str(item), item["metadata"]["name"]
        for container in found:
            resources = container["resources"]
            assert set(resources["requests"]) == {"cpu", "memory"}, item["metadata"]["name"]
            assert set(resources["limits"]) == {"cpu", "memory"}, item["metadata"]["name"]


def test_custom_step_image_and_pull_secret_are_applied() -> None:
    default = pack.load(pack.InstallOptions(), "tiphys").objects
    custom = pack.load(
        pack.InstallOptions(step_image="registry.dba.test:5000/mirror/step", pull_secret="pull"), "tiphys"
    ).objects
    before, after = json.dumps(default), json.dumps(custom)
    assert before.count("registry.invalid/tiphys/step:") > 20 and images.STEP not in after
    tag = version("tiphys")
    assert after.count(f'"registry.dba.test:5000/mirror/step:{tag}"') == before.count(
        f'"registry.invalid/tiphys/step:{tag}"'
    )
    accounts = [item for item in custom if item["kind"] == "ServiceAccount"]
    assert accounts and all(item["imagePullSecrets"] == [{"name": "pull"}] for item in accounts)
    assert images.pull_secrets(custom) == {"pull"} and images.pull_secrets(default) == set()
    assert (
        after.replace("registry.dba.test:5000/mirror/step", "registry.invalid/tiphys/step").replace(
            ', "imagePullSecrets": [{"name": "pull"}]', ""
        )
        == before
    ), "other fields must not change"


def test_step_image_and_pull_secret_are_saved_for_the_next_install() -> None:
    options = pack.InstallOptions(step_image="registry.dba.test/step", pull_secret="pull")
    assert pack.InstallOptions.recall(options.remembered()) == options


def test_backup_volume_runs_the_named_step_image() -> None:
    options = pack.InstallOptions(step_image="registry.dba.test/step", volume={"size": "1Gi"})
    assert images.STEP not in json.dumps(pack.load(options, "tiphys").objects)


@pytest.mark.parametrize(
    "wrong",
    [
        "registry.dba.test/step:0.2.0",
        "registry.dba.test/step@sha256:0",
        "Registry/Step",
        "https://dba.test/step",
        "a b",
    ],
)
def test_tagged_or_invalid_step_image_is_rejected(wrong: str) -> None:
    with pytest.raises(ToolError, match="without a tag"):
        pack.load(pack.InstallOptions(step_image=wrong), "tiphys")
    with pytest.raises(ToolError, match="Secret"):
        pack.load(pack.InstallOptions(pull_secret="Not a name"), "tiphys")


def test_building_changes_neither_its_input_nor_later_builds() -> None:
    base = kustomize.build(MANIFESTS / "base")
    before = copy.deepcopy(base)
    moved = kustomize.in_namespace(base, "other")
    patched = kustomize.build(MANIFESTS / "overlays/production/component", base)
    loaded = pack.load(pack.InstallOptions(("production",)), "other").objects
    for manifest in [*moved, *patched, *loaded, *kustomize.build(MANIFESTS / "base")]:
        manifest.get("spec", {}).clear()
    assert base == before
    assert kustomize.build(MANIFESTS / "base") == before
