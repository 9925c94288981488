"""Tests of installations in several namespaces, beside a team's own objects, and with limited permissions."""

import json

import pytest
import yaml

from tests.help.tiphys.install import (
    ARGO,
    IMAGE,
    MERGE,
    RBAC,
    as_namespace_admin,
    connect,
    install,
    named,
    node_bindings,
    tiphys,
    versions,
)
from tiphys.install import apply, pack, plan

pytestmark = pytest.mark.variation

S3 = "--s3-bucket reports --s3-endpoint http://127.0.0.1:9 --s3-keys none"
PLAIN = ("tiphys-drains", "tiphys-incidents", "tiphys-nodes", "tiphys-reap", "tiphys-upgrades")
HELM = {
    "labels": {"app.kubernetes.io/managed-by": "Helm", "app.kubernetes.io/part-of": "tiphys"},
    "annotations": {"meta.helm.sh/release-name": "dba"},
}


@pytest.fixture
def team(own_api, monkeypatch):
    return connect(own_api, monkeypatch, "orders")


def findings(options=""):
    target, _, document = tiphys(f"doctor --json {options}", code=31).partition("\n")
    assert target.startswith("Checking context ")
    return {item["check"]: item for item in json.loads(document)["findings"]}


def suffixed(namespace):
    return {f"{name}-{namespace}": f"{name}-{namespace}" for name in PLAIN}


def install_with_helm(kube):
    """Simulate a Helm install by creating, with Helm's labels, the few objects that the CLI uses to detect one."""
    options = pack.InstallOptions(events=False, own_repository=True, instance_id="dba")
    for item in pack.load(options, kube.namespace).objects:
        if item["metadata"]["name"] in ("backup", "failover-drill", "tiphys-settings"):
            item["metadata"]["labels"] |= HELM["labels"]
            item["metadata"].setdefault("annotations", {}).update(HELM["annotations"])
            kube.create_object(item)


def test_namespace_admin_manages_the_kit_without_argo_events(team):
    with as_namespace_admin("orders"):
        assert "--no-events" in tiphys(f"install -n orders {IMAGE} --no-wait", code=1)
        output = tiphys(f"install -n orders --kit {IMAGE} --no-wait {S3}")
    assert "tiphys templates -n orders" in output and "curl" not in output
    assert versions(team, ARGO, "EventBus", "EventSource", "Sensor") == {} and node_bindings(team) == {}
    assert set(versions(team, "v1", "Secret")) == {"Secret/tiphys-s3"}
    assert "ConfigMap/artifact-repositories" not in versions(team, "v1", "ConfigMap")
    reference = team.template("failover-drill")["spec"]["artifactRepositoryRef"]
    assert "bucket: reports" in team.config_map(reference["configMap"])[reference["key"]]
    assert team.schedule("nightly-backup")["spec"]["schedules"] != ["30 1 * * *"]

    tiphys("install -n orders --only-node-permissions")
    team.call("DELETE", "/api/v1/namespaces/orders/secrets/tiphys-s3")
    with as_namespace_admin("orders"):
        assert "No change" in install("-n orders")
        found = findings("-n orders --skip-image")
        assert {check for check, item in found.items() if item["level"] == "error"} == {"s3"}
        assert "tiphys install -n orders --s3-bucket" in found["s3"]["fix"][-1]
        assert "events-kinds" not in found and found["events"]["level"] == "ok"
        assert "cluster administrator" in tiphys("uninstall -n orders --only-node-permissions", code=1)
        assert "tiphys uninstall -n orders --only-node-permissions" in tiphys("uninstall -n orders --yes")
    assert versions(team, ARGO, "WorkflowTemplate", "CronWorkflow") == {}
    assert node_bindings(team) == suffixed("orders")


@pytest.mark.soak
def test_helm_kit_is_refused_but_can_be_granted_node_permissions(team):
    assert "has no installation" in tiphys("install -n orders --only-node-permissions", code=1)
    install_with_helm(team)
    before = versions(team, "v1", "ConfigMap") | versions(team, ARGO, "WorkflowTemplate")
    assert "the Helm release dba" in install("-n orders --force-conflicts", code=1)
    assert "helm uninstall" in tiphys("uninstall -n orders --yes", code=1)
    assert "cannot be combined with --kit" in tiphys("install -n orders --only-node-permissions --kit", code=2)

    tiphys("install -n orders --only-node-permissions --dry-run")
    assert node_bindings(team) == {}
    tiphys("install -n orders --only-node-permissions")
    assert node_bindings(team) == suffixed("orders")
    assert versions(team, "v1", "ConfigMap") | versions(team, ARGO, "WorkflowTemplate") == before

    team.create_object(named(ARGO, "Workflow", "drain", spec={"workflowTemplateRef": {"name": "node-drain-drill"}}))
    assert "run drain has not ended" in tiphys("uninstall -n orders --only-node-permissions", code=1)
    tiphys("uninstall -n orders --only-node-permissions --force")
    assert not [name for name in versions(team, RBAC, "ClusterRole", "ClusterRoleBinding") if "tiphys" in name]


def test_doctor_checks_a_helm_kit_in_the_namespace_of_the_context(team):
    install_with_helm(team)
    path = team.where.kubeconfig
    config = yaml.safe_load(path.read_text())
    config["contexts"][0]["context"]["namespace"] = "orders"
    path.write_text(json.dumps(config))
    found = findings()
    assert "managed by the Helm release dba" in found["installed"]["text"]
    assert not {"rights", "events-kinds", "event-bus", "argo-instance-id"} & set(found)
    assert found["node-permissions"]["level"] == "ok" and "not granted" in found["node-permissions"]["text"]
    assert found["artifacts"]["fix"] == ["set artifactRepository.bucket in the chart's values (docs/helm.md)"]


def test_foreign_template_and_schedule_are_not_overwritten(team):
    team.create_object(named(ARGO, "WorkflowTemplate", "backup", spec={"entrypoint": "mine"}))
    team.create_object(named(ARGO, "CronWorkflow", "reap", spec={"schedules": ["0 0 * * *"], "workflowSpec": {}}))
    before = versions(team, ARGO, "WorkflowTemplate", "CronWorkflow") | versions(team, "v1", "ConfigMap")
    output = install("-n orders --kit --force-conflicts", code=1)
    assert "WorkflowTemplate/backup exists" in output and "CronWorkflow/reap exists" in output
    assert versions(team, ARGO, "WorkflowTemplate", "CronWorkflow") | versions(team, "v1", "ConfigMap") == before


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ("--kit --events", "--kit selects only the team kit"),
        ("--no-events --events-namespace bus", "cannot be combined"),
        ("--events-namespace Bus/1", "not a valid namespace name"),
        ("--kit --github dba/runbooks", "add --events"),
    ],
)
def test_contradictory_options_are_refused(api, monkeypatch, options, message):
    connect(api, monkeypatch, "orders")
    assert message in install(f"-n orders {options}", code=1)


@pytest.mark.soak
def test_second_namespace_is_independent_of_the_first(team):
    first = team.within("tiphys")
    install(S3)
    install("--node-permissions")
    assert node_bindings(first) == suffixed("tiphys")
    assert "default" in first.config_map("artifact-repositories")

    def state():
        return versions(first, ARGO, "WorkflowTemplate", "Sensor", "EventBus"), node_bindings(first)

    before = state()
    install("-n orders")
    assert node_bindings(team) == {} and "Sensor/runbooks" in versions(team, ARGO, "Sensor")
    assert team.secret("tiphys-webhook") != first.secret("tiphys-webhook")
    install("-n orders --node-permissions")
    assert node_bindings(team) == suffixed("orders")
    install("-n orders --kit")
    assert node_bindings(team) == suffixed("orders") and versions(team, ARGO, "Sensor", "EventBus") == {}
    install("-n orders --no-node-permissions")
    assert node_bindings(team) == {} and "No change" in install("-n orders")
    tiphys("install -n orders --only-node-permissions")
    tiphys("uninstall -n orders --yes")
    assert node_bindings(team) == {} and state() == before

    tiphys("uninstall --only-node-permissions")
    assert "No change" in install("") and node_bindings(first) == {}


@pytest.mark.soak
def test_upgrade_keeps_names_namespace_and_kill_switch(team):
    old = team.within("dba")
    objects = pack.load(pack.InstallOptions(), "dba").objects
    for item in objects:
        # Simulate an earlier release, whose manifests set the kill switch and had no `tiphys.dev/part` label.
        item["metadata"]["labels"].pop("tiphys.dev/part", None)
        if item["metadata"]["name"] == "tiphys-settings":
            item["data"]["drills"] = "on"
    first_plan = plan.make_plan(old, objects, force=False, report=lambda *_: None)
    apply.execute(old, first_plan, {"overlays": "single-node", "version": "0.1.0"}, force=False, report=lambda *_: None)
    settings = old.path_of(named("v1", "ConfigMap", "tiphys-settings"))
    old.call("PATCH", settings, {"data": {"drills": "off"}}, content_type=MERGE)
    token = old.secret("tiphys-webhook")
    install("-n orders --kit")

    output = install("-n dba --force-conflicts")
    assert " 0 created" in output and " 0 removed" in output
    assert set(node_bindings(old)) == set(PLAIN)
    assert old.config_map("tiphys-settings")["drills"] == "off"
    assert old.secret("tiphys-webhook") == token
    assert "artifactRepositoryRef" not in old.template("failover-drill")["spec"]
    with as_namespace_admin("dba"):
        assert "lack" in findings("-n dba --node-permissions --no-events --skip-image")["rights"]["text"]


def test_node_permissions_are_granted_only_on_request_and_then_kept(team):
    assert "Node permissions:  not granted" in install("-n orders")
    assert node_bindings(team) == {}
    install("-n orders --node-permissions")
    assert "No change" in install("-n orders")
    assert node_bindings(team) == suffixed("orders")


def test_undo_needs_no_repository_until_s3_is_configured(team):
    def undo():
        spec = team.template("undo-transaction")["spec"]
        return "artifactRepositoryRef" in spec, '"S3_BUCKET"' in json.dumps(spec)

    install("-n orders --kit")
    assert undo() == (False, False)
    for options in (S3, ""):
        install(f"-n orders --kit {options}")
        assert undo() == (True, True)


@pytest.mark.soak
def test_own_bus_repository_and_runs_of_a_team_are_left_alone(team):
    team.create_object(named(ARGO, "EventBus", "default", spec={"jetstream": {"version": "2.10.10"}}))
    team.create_object(named("v1", "ConfigMap", "artifact-repositories", data={"default": "gcs: {}"}))
    team.create_object(named(ARGO, "Workflow", "etl", spec={"templates": [{"name": "main"}]}))

    def state():
        return versions(team, ARGO, "EventBus", "Workflow"), team.config_map("artifact-repositories")

    before = state()
    assert "the existing EventBus default" in install(f"-n orders --overlay production --force-conflicts {S3}")
    policies = versions(team, "networking.k8s.io/v1", "NetworkPolicy")
    assert "NetworkPolicy/tiphys-steps" in policies and "NetworkPolicy/tiphys-eventbus" not in policies
    assert team.template("failover-drill")["spec"]["artifactRepositoryRef"]["configMap"] == "tiphys-artifacts"
    tiphys("uninstall -n orders --yes")
    assert state() == before


@pytest.mark.soak
def test_bus_stays_while_another_sensor_uses_it(team):
    install("-n orders")
    team.create_object(named(ARGO, "Sensor", "mine", spec={"dependencies": [], "triggers": []}))
    assert "kept, because others use it: EventBus/default" in install("-n orders --no-events")
    assert "EventBus/default is kept, because it is used by Sensor/mine" in tiphys("uninstall -n orders --yes")
    assert set(versions(team, ARGO, "EventBus", "Sensor")) == {"EventBus/default", "Sensor/mine"}


@pytest.mark.soak
def test_teams_on_a_shared_bus_are_installed_and_removed_separately(team):
    shared = team.within("bus")
    team.create_object(named("v1", "Namespace", "bus"))
    assert "no EventBus default in namespace bus" in tiphys(f"install -n orders {IMAGE} --events-namespace bus", code=1)
    shared.create_object(named(ARGO, "EventBus", "default", spec={"jetstream": {"version": "latest"}}))

    def state():
        core = versions(shared, "v1", "Secret", "ServiceAccount", "ConfigMap")
        return core | versions(shared, ARGO, "EventBus", "EventSource", "Sensor") | versions(shared, RBAC, "Role")

    empty = state()
    install("-n payments --events-namespace bus")
    only_payments = state()
    output = install("-n orders --events-namespace bus")
    assert "kubectl -n bus port-forward service/tiphys-orders-runbooks-eventsource-svc" in output
    assert shared.secret("tiphys-orders-webhook") != shared.secret("tiphys-payments-webhook")
    assert versions(team, ARGO, "EventBus", "EventSource", "Sensor") == {}
    assert "No change" in install("-n orders")
    waiting = tiphys("install -n orders --skip-checks --timeout 0", code=1)
    assert "Sensor/tiphys-orders-runbooks: Argo Events has not reconciled it yet" in waiting

    install("-n orders --events-namespace none")
    assert state() == only_payments and "Sensor/runbooks" in versions(team, ARGO, "Sensor")
    tiphys("uninstall -n payments --yes")
    assert state() == empty
