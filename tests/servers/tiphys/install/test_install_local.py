"""Tests of install, doctor and uninstall against the local API server, without the rest of the platform."""

import json
from typing import Any

import pytest

from tests.help.tiphys.install import IMAGE
from tests.help.tiphys.local_install import few_workflows as few_workflows  # Imported as a pytest fixture.
from tests.help.tiphys.local_install import install, run
from tests.help.tiphys.local_install import kube as kube  # Imported as a pytest fixture.
from tests.help.tiphys.local_install import settings as settings  # Imported as a pytest fixture.
from tests.help.tiphys.local_install import small_pack as small_pack  # Imported as a pytest fixture.
from tiphys.clients.objects import ObjectClient
from tiphys.install import applyset, node_permissions, pack
from tiphys.install.plan import members
from tiphys.local.process.settings import Settings

pytestmark = pytest.mark.variation

CONTROL = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "mine"}}


def installed(kube: ObjectClient) -> set[tuple[str, str]]:
    parent = kube.find_object(applyset.parent("tiphys", (), {}))
    return {(item["kind"], item["metadata"]["name"]) for item in members(kube, applyset.kinds_of(parent))}


def test_install_change_overlays_and_uninstall_leave_nothing_behind(kube: ObjectClient) -> None:
    # The namespace exists before the install, so Tiphys does not manage or delete it.
    objects = pack.load(pack.InstallOptions(node_permissions=False), "tiphys").objects
    wanted = {(item["kind"], item["metadata"]["name"]) for item in objects[1:]}
    assert f"{len(wanted)} would be created" in install("--dry-run")
    assert kube.find_object(applyset.parent("tiphys", (), {})) is None

    text = install(
        "--s3-bucket", "reports", "--s3-endpoint", "http://127.0.0.1:9", "--s3-keys", "stdin", stdin="K\nS3CRET"
    )
    own = {("Secret", name) for name in ("tiphys-webhook", "tiphys-webhook-alerts", "tiphys-s3")}
    own.add(("ConfigMap", "artifact-repositories"))
    assert installed(kube) == wanted | own
    token = kube.secret("tiphys-webhook")["token"]
    assert kube.secret("tiphys-s3")["secretKey"] == "S3CRET"
    assert token not in text and "S3CRET" not in text and "curl" in text

    again = install()
    assert f"0 created, 0 changed, {len(wanted) + 1} unchanged, 0 removed" in again and "No change" in again
    assert kube.secret("tiphys-webhook")["token"] == token
    assert installed(kube) == wanted | own, "objects with user-supplied values must not be pruned"

    extra = install("--overlay", "production")
    assert "created   NetworkPolicy/tiphys-steps" in extra and "EventBus/default is replaced" in extra
    assert "No change" in install(), "the overlay is remembered"
    fewer = install("--overlay", "single-node")
    assert "removed   NetworkPolicy/tiphys-steps" in fewer
    assert kube.objects_of(kube.resource("networking.k8s.io/v1", "NetworkPolicy")) == []
    assert installed(kube) == wanted | own

    kube.create_object(CONTROL)
    shown = run("uninstall", "--dry-run").output
    assert "stays: ConfigMap/mine" in shown and "would be removed: Namespace" not in shown
    kept = run("uninstall", "--yes", "--keep-secrets").output
    assert "The namespace stays" in kept
    assert kube.secret("tiphys-webhook")["token"] == token
    install()
    assert kube.secret("tiphys-webhook")["token"] == token
    live = kube.find_object(CONTROL)
    assert live is not None
    kube.delete_object(live)
    run("uninstall", "--yes")
    assert installed(kube) == set()
    for kind in ("ClusterRole", "ClusterRoleBinding"):
        resource = kube.resource("rbac.authorization.k8s.io/v1", kind)
        assert [item for item in kube.objects_of(resource) if "tiphys" in item["metadata"]["name"]] == []
    run("uninstall", "--yes", code=1)


@pytest.mark.usefixtures("small_pack")
def test_uninstall_waits_until_pods_are_deleted_and_keeps_the_namespace(kube: ObjectClient) -> None:
    def named(kind: str, name: str, version: str = "v1", **meta: Any) -> dict[str, Any]:
        return {"apiVersion": version, "kind": kind, "metadata": {"name": name, "namespace": "trial", **meta}}

    here = kube.within("trial")
    install("-n", "trial")
    source = here.find_object(named("EventSource", "runbooks", "argoproj.io/v1alpha1"))
    assert source is not None
    owner = {key: source[key] for key in ("apiVersion", "kind")} | {
        "name": "runbooks",
        "uid": source["metadata"]["uid"],
    }
    pod = named("Pod", "runbooks-abc", ownerReferences=[owner], finalizers=["test.tiphys.dev/slow"])
    pod["spec"] = {"containers": [{"name": "main", "image": "localhost/host:1", "command": ["true"]}]}
    here.create_object(pod)
    slow = run("uninstall", "-n", "trial", "--yes", "--timeout", "2", code=1).output
    assert "waiting   for Pod/runbooks-abc\n" in slow and "removed   EventSource/runbooks" in slow
    assert "created by Argo Events still exist: Pod/runbooks-abc" in slow
    assert here.find_object(named("ConfigMap", applyset.PARENT)) is not None, (
        "the parent must remain so that the uninstall can be retried"
    )
    held = {"metadata": {"finalizers": None}}
    here.call("PATCH", here.path_of(pod), held, content_type="application/merge-patch+json")
    run("uninstall", "-n", "trial", "--yes")
    assert "deletionTimestamp" not in here.call("GET", "/api/v1/namespaces/trial")["metadata"]


@pytest.mark.usefixtures("small_pack")
def test_github_endpoint_is_installed_only_on_request(kube: ObjectClient) -> None:
    install()
    named = {("EventSource", "github"), ("Sensor", "github"), ("Secret", "tiphys-github")}
    assert not named & installed(kube)
    text = install("--github", "dba/runbooks")
    assert named <= installed(kube) and "dba/runbooks" in text
    secret = kube.secret("tiphys-github")["secret"]
    assert len(secret) > 40 and secret not in text
    assert "No change" in install(), "the repository is remembered"
    assert kube.secret("tiphys-github")["secret"] == secret
    assert "--github OWNER/NAME" in run("install", "--skip-checks", "--github", "runbooks", code=1).output
    assert ("EventSource", "github") in installed(kube)
    install("--overlay", "single-node")
    assert ("EventSource", "github") not in installed(kube) and ("Sensor", "github") not in installed(kube)
    run("uninstall", "--yes")
    assert not named & installed(kube)


@pytest.mark.usefixtures("small_pack")
def test_doctor_reports_a_missing_webhook_certificate(kube: ObjectClient) -> None:
    def seen() -> list[str]:
        found = json.loads(run("doctor", "--json", "--overlay", "webhook-tls", code=31).stdout)["findings"]
        return [item["text"] for item in found if item["check"] == "certificate"]

    (text,) = seen()
    assert "no Secret tiphys-webhook-tls" in text
    certificate = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "tiphys-webhook-tls"}, "data": {}}
    kube.create_object(certificate)
    try:
        assert seen() == []
    finally:
        kube.delete_object(certificate)


def argo(kind: str, name: str, **extra: Any) -> dict[str, Any]:
    return {"apiVersion": "argoproj.io/v1alpha1", "kind": kind, "metadata": {"name": name}, **extra}


def run_bus(kube: ObjectClient) -> str:
    """Create the bus's StatefulSet as Argo Events would, with the fields that an install reads. Return its UID."""
    bus = kube.find_object(argo("EventBus", "default"))
    assert bus is not None
    meta: dict[str, Any] = {"name": "eventbus-default-js"}
    uid = bus["metadata"]["uid"]
    meta["ownerReferences"] = [{"apiVersion": bus["apiVersion"], "kind": "EventBus", "name": "default", "uid": uid}]
    labels = {"eventbus-name": "default"}
    pod = {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "main", "image": "nats:2.10.10"}]}}
    spec = {"serviceName": "x", "selector": {"matchLabels": labels}, "template": pod, "replicas": 0}
    if volume := bus["spec"]["jetstream"].get("persistence"):
        claim = {
            "accessModes": [volume["accessMode"]],
            "resources": {"requests": {"storage": volume["volumeSize"]}},
            "volumeMode": "Filesystem",
        }
        spec["volumeClaimTemplates"] = [{"metadata": {"name": "eventbus-default-js-vol"}, "spec": claim}]
    kube.create_object({"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": meta, "spec": spec})
    live = kube.find_object({"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": meta})
    assert live is not None
    return str(live["metadata"]["uid"])


@pytest.mark.soak
@pytest.mark.usefixtures("small_pack")
def test_bus_with_changed_volumes_is_replaced_after_a_warning(kube: ObjectClient) -> None:
    def uids() -> dict[str, str]:
        wanted = [argo("EventBus", "default"), argo("EventSource", "runbooks"), argo("Sensor", "runbooks")]
        return {item["kind"]: found["metadata"]["uid"] for item in wanted if (found := kube.find_object(item))}

    warning = "Queued events are lost"
    install()
    stateful = {"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "eventbus-default-js"}}
    run_bus(kube)
    before = uids()
    for option in ("--dry-run", "--diff"):
        assert warning in run("install", "--skip-checks", "--overlay", "production", option).output
    assert uids() == before
    assert warning not in install("--github", "dba/runbooks") and uids() == before, "the bus's volumes have not changed"

    mine = argo("Sensor", "mine", spec={"dependencies": [], "triggers": []})
    kube.create_object(mine)
    refused = run("install", "--no-wait", "--skip-checks", "--overlay", "production", code=1).output
    assert "also used by Sensor/mine" in refused and "Nothing was changed" in refused and uids() == before
    live = kube.find_object(mine)
    assert live is not None
    kube.delete_object(live)

    text = install("--overlay", "production")
    assert text.index(warning) < text.index("removed   EventBus/default") < text.index("created   EventBus/default")
    after = uids()
    assert len(after) == 3 and not set(after.values()) & set(before.values()), (
        "Argo Events does not delete a bus that is in use"
    )
    assert kube.find_object(stateful) is None, "Argo Events creates the new StatefulSet"
    run_bus(kube)
    assert "No change" in install() and uids() == after

    # If an older Tiphys version installed the EventBus, its spec may not match its StatefulSet.
    live = kube.find_object(stateful)
    assert live is not None
    kube.delete_object(live)
    item = argo("EventBus", "default")
    patch = {"spec": {"jetstream": {"persistence": None}}}
    kube.call("PATCH", kube.path_of(item), patch, content_type="application/merge-patch+json")
    run_bus(kube)
    assert warning in install("--force-conflicts")
    run_bus(kube)
    assert warning in install("--overlay", "single-node"), "switching back also replaces the bus"
    run("uninstall", "--yes")


@pytest.mark.usefixtures("small_pack")
def test_uninstall_refuses_while_runs_or_changes_are_unfinished(kube: ObjectClient) -> None:
    install()
    workflow = {"apiVersion": "argoproj.io/v1alpha1", "kind": "Workflow", "metadata": {"name": "drill-1"}, "spec": {}}
    kube.create_object(workflow)
    refused = run("uninstall", "--yes", code=1).output
    assert "run drill-1 has not ended" in refused and "nothing was removed" in refused
    assert ("Role", "tiphys-runbooks") in installed(kube)
    live = kube.find_object(workflow)
    assert live is not None
    kube.delete_object(live)
    journal = "/api/v1/namespaces/tiphys/configmaps/tiphys-drills"
    kube.call("PATCH", journal, {"data": {"drill-1": "{}"}}, content_type="application/merge-patch+json")
    assert "changes made by drill-1 have not been undone yet" in run("uninstall", "--yes", code=1).output
    run("uninstall", "--yes", "--force")


@pytest.mark.usefixtures("small_pack")
def test_uninstall_deletes_binlog_archivers(kube: ObjectClient) -> None:
    install()
    archiver = {**argo("Workflow", "archiver"), "spec": {"workflowTemplateRef": {"name": "archive-binlogs"}}}
    kube.create_object(archiver)
    assert "Workflow/archiver" in run("uninstall", "--yes").output
    assert kube.find_object(archiver) is None


@pytest.mark.usefixtures("small_pack")
def test_field_owned_by_another_manager_requires_force_conflicts(kube: ObjectClient) -> None:
    install()
    bus = {"apiVersion": "argoproj.io/v1alpha1", "kind": "EventBus", "metadata": {"name": "default"}}
    foreign = {**bus, "spec": {"jetstream": {"version": "2.10.10"}}}
    query = {"fieldManager": "gitops", "force": "true"}
    kube.call("PATCH", kube.path_of(bus), foreign, query=query, content_type="application/apply-patch+yaml")
    refused = run("install", "--no-wait", "--skip-checks", code=1).output
    assert "EventBus/default" in refused and "gitops" in refused and "nothing was installed" in refused
    shown = run("install", "--diff", "--skip-checks").output
    assert '-    version: "2.10.10"' in shown and "+    version: latest" in shown
    install("--force-conflicts")
    live = kube.find_object(bus)
    assert live is not None and live["spec"]["jetstream"]["version"] == "latest"
    run("uninstall", "--yes")


def test_doctor_reports_missing_prerequisites(kube: ObjectClient) -> None:
    done = run("doctor", "--json", code=31)
    report = json.loads(done.stdout)
    found = {item["check"]: item for item in report["findings"]}
    assert report["level"] == "error"
    assert found["kubernetes"]["level"] == "ok" and found["rights"]["level"] == "ok"
    assert found["workflows-kinds"]["level"] == "ok"
    assert found["workflows-controller"]["level"] == "warning", "only the API server runs here"
    assert any("v4.1.8/install.yaml" in line for line in found["workflows-controller"]["fix"])
    assert found["s3"]["level"] == "error" and "tiphys-s3" in found["s3"]["text"]
    container = {"name": "controller", "image": "quay.io/argoproj/workflow-controller:v4.1.8"}
    labels = {"app": "workflow-controller"}
    pod = {"metadata": {"labels": labels}, "spec": {"containers": [container]}}
    spec = {"replicas": 1, "selector": {"matchLabels": labels}, "template": pod}
    controller: dict[str, Any] = {"apiVersion": "apps/v1", "kind": "Deployment", "spec": spec}
    controller["metadata"] = {"name": "workflow-controller"}
    kube.create_object(controller)
    refused = run("install", IMAGE, code=1)
    assert "none of its pods is ready" in refused.output and "--no-wait" in refused.output
    assert installed(kube) == set()
    kube.delete_object(controller)


def test_install_and_uninstall_refuse_the_local_platform(
    kube: ObjectClient, settings: Settings, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("KUBECONFIG", str(settings.kubeconfig))
    assert "`tiphys up` installs Tiphys" in run("install", code=1).output
    assert "`tiphys up` installs Tiphys" in run("uninstall", "--yes", code=1).output
    found = {item["check"]: item for item in json.loads(run("doctor", "--json", code=31).stdout)["findings"]}
    assert found["workflows-controller"]["level"] == "ok"


def test_terminal_shows_objects_only_with_verbose(kube: ObjectClient, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("tiphys.commands.install._is_terminal", lambda: True)
    brief = install()
    assert " objects: " in brief and "WorkflowTemplate/" not in brief
    assert "created   NetworkPolicy/tiphys-steps" in install("--verbose", "--overlay", "production")
    late = run("install", "--skip-checks", "--timeout", "0", code=1).output
    assert "waiting   EventBus/" in late and "Sensor/" not in late
    run("uninstall", "--yes")


def test_install_says_when_it_grants_rights_on_nodes(kube: ObjectClient) -> None:
    notice = "grants cluster-wide rights on nodes"
    assert notice in install("--dry-run", "--node-permissions")
    assert notice not in install("--dry-run")
    text = install("--node-permissions")
    assert notice in text and notice not in install()
    run(*text.partition("To revoke them: tiphys ")[2].splitlines()[0].split())
    assert not node_permissions.find(kube).exists
