"""The rendered runbooks on a protected cluster. The engine is simulated, and each pod runs the real approval check."""

import json
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest

from steps import cli
from steps.clients.kube.errors import Forbidden
from steps.clients.kube.workflows import outputs_of, resume_patch, suspended_nodes
from steps.cluster.model import client, resource
from steps.cluster.model.labels import TRIGGER_LABEL
from steps.cluster.model.policy import answered_run, protection
from steps.cluster.model.policy.declaration import ENVIRONMENT, PROTECTED
from steps.core.declare import StepCommand
from steps.core.errors import Refused
from steps.core.runbook import declarations
from steps.core.timestamps import format_time
from steps.drills.approval import drill_approval
from tests.help.local.engine_simulation import End, Play, World
from tests.help.workflows.rendered_templates import built
from tiphys.merge_patch import merge

SLOTS = {f"tiphys/ConfigMap/tiphys-settings/max-concurrent-{kind}": 4 for kind in ("runs", "dry-runs")}
NEW_GATES = [name for name, each in declarations().items() if each.needs_approval and not each.approval]
OWN_GATES = [name for name, each in declarations().items() if each.approval]


class Cluster:
    """The objects that the check reads, and the pods of one run."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch, folder: Path) -> None:
        self.monkeypatch, self.folder = monkeypatch, folder
        self.metadata: dict[str, Any] = {"name": "shop", "labels": {PROTECTED: "on"}}
        self.exists = True
        self.trigger = "cli"
        self.declared: dict[str, str] | None = {}
        self.pods: list[str] = []
        self.worked: list[str] = []
        self.refusals: list[str] = []
        self.answer_outputs: dict[str, str] | None = None
        monkeypatch.setattr(client, "connect", lambda namespace: self)

    def find_cluster(self, name: str) -> resource.Cluster | None:
        return resource.Cluster(metadata=self.metadata) if self.exists else None

    def find(self, kind: str, name: str) -> dict[str, Any] | None:
        if kind == "workflows":
            return {"metadata": {"labels": {TRIGGER_LABEL: self.trigger}}}
        if self.declared is None:
            raise Forbidden("access denied")
        return {"data": self.declared}

    def check(self, environment: dict[str, str], *, outputs: Any = None, **options: bool) -> dict[str, str]:
        """Run the check, and return the outputs that it wrote. They are empty if the step may do its work."""
        folder = self.folder / str(len(list(self.folder.iterdir())))
        for name, value in {**environment, "STEP_OUTPUTS": str(folder)}.items():
            self.monkeypatch.setenv(name, value)
        stops = protection.stops_for_approval({"namespace": "tiphys", "cluster": "shop", **options}, outputs)
        return {file.name: file.read_text() for file in folder.iterdir()} if stops else {}

    def check_answer(self, environment: dict[str, str]) -> dict[str, str]:
        for name, value in {**environment, "STEP_OUTPUTS": str(self.folder / "answer")}.items():
            self.monkeypatch.setenv(name, value)
        drill_approval.call(approve="YES")
        return {file.name: file.read_text() for file in (self.folder / "answer").iterdir()}

    def run_pod(self, node: str, pod: dict[str, Any]) -> End:
        container = pod["spec"]["containers"][0]
        name, arguments = container["command"][1], container.get("args") or []
        self.pods.append(name)
        environment = {each["name"]: each["value"] for each in container["env"] if "value" in each}
        if protection.CAN_ASK in environment:
            command = cli.main.get_command(None, name)
            assert isinstance(command, StepCommand)
            options = {"dry_run": "--dry-run=true" in arguments, "replace": "--replace=true" in arguments}
            try:
                if asked := self.check(environment, outputs=command.outputs, **options):
                    return End(0, asked)
            except Refused as error:
                self.refusals.append(str(error))
                return End(10)
            self.worked.append(name)
        if name == "drill-approval" and "--approve=YES" in arguments:
            return End(0, self.check_answer(environment) if self.answer_outputs is None else self.answer_outputs)
        results = dict.fromkeys(("go", "goes-on", "restores", "needs-approval"), "true")
        results |= {"goes-back": "false", "needs-backup": "true", "kind": "dump"}
        return End(10 if "--approve=NO" in arguments else 0, results)

    def submit(self, name: str, entrypoint: str | None = None, **values: str) -> Play:
        world = World(limits=SLOTS)
        world.manifests = [built(name)]
        world.now = datetime.now(UTC)
        declared = world.manifests[0]["spec"]["arguments"]["parameters"]
        values = {each["name"]: "shop" for each in declared if "value" not in each} | values
        parameters = [{"name": key.replace("_", "-"), "value": value} for key, value in values.items()]
        spec = {"workflowTemplateRef": {"name": name}, "arguments": {"parameters": parameters}}
        return Play(world, {"spec": spec | ({"entrypoint": entrypoint} if entrypoint else {})}, self.run_pod).go()


@pytest.fixture
def cluster(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Cluster:
    return Cluster(monkeypatch, tmp_path)


def answer(play: Play, value: str) -> Play:
    play.workflow = merge(play.workflow, resume_patch(play.workflow, {"approve": value}))
    return play.go()


def retried(minutes_since_approval: float, run_minutes: float, can_ask: str = "true") -> dict[str, str]:
    return {
        protection.APPROVED_AT: format_time(datetime.now(UTC) - timedelta(minutes=minutes_since_approval)),
        protection.RUN_SECONDS: f"{60 * run_minutes:f}",
        protection.CAN_ASK: can_ask,
        "TIPHYS_WORKFLOW": "run-1",
        "TIPHYS_TEMPLATE_VERSION": "0.9.0",
    }


def test_gates_follow_from_the_declarations() -> None:
    assert {"deploy-cluster", "load-sample-data", "restore", "rolling-restart", "scale-cluster"} <= set(NEW_GATES)
    assert {"set-config", "set-topology", "switch-primary", "upgrade-cluster"} <= set(NEW_GATES)
    assert {"failover-drill", "game-day", "node-drain-drill"} <= set(OWN_GATES)
    assert {"rebuild-member", "recover-table", "undo-transaction"} <= set(OWN_GATES)
    assert not {"backup", "verify-backup", "prune-backups", "check-cluster"} & {*NEW_GATES, *OWN_GATES}


@pytest.mark.parametrize(
    ("name", "values"),
    [*((name, {"dry_run": "false"}) for name in [*NEW_GATES, *OWN_GATES]), ("restore", {"create": "true"})],
)
def test_runbook_asks_once_and_works_only_after_the_approval(
    cluster: Cluster, name: str, values: dict[str, str]
) -> None:
    play = cluster.submit(name, **values)
    assert (len(suspended_nodes(play.workflow)), cluster.worked) == (1, [])
    assert "notify" in cluster.pods
    assert answer(play, "YES").phase == "Succeeded", json.dumps(play.phases())
    assert cluster.worked and len(cluster.worked) == len(set(cluster.worked))
    assert name in cluster.worked or name in OWN_GATES
    assert outputs_of(play.workflow)["approved-at"]


@pytest.mark.parametrize("outputs", [{}, {answered_run.OUTPUT: "the-first-run"}], ids=["lost", "copied"])
@pytest.mark.parametrize("name", ["scale-cluster", "restore", *OWN_GATES])
def test_run_that_reuses_the_answer_of_another_is_refused(cluster, name, outputs):
    if name in OWN_GATES:
        cluster.metadata["labels"] = {"tiphys.dev/environment": "production"}
    cluster.answer_outputs = outputs
    assert answer(cluster.submit(name, dry_run="false"), "YES").phase == "Failed"
    assert cluster.worked == [] and "`argo resubmit wf -n tiphys`" in cluster.refusals[0]


@pytest.mark.parametrize("name", NEW_GATES)
def test_denied_run_fails_without_working(cluster: Cluster, name: str) -> None:
    assert answer(cluster.submit(name, dry_run="false"), "NO").phase == "Failed"
    assert cluster.worked == []


@pytest.mark.parametrize("name", NEW_GATES)
def test_unprotected_cluster_needs_no_additional_pod(cluster: Cluster, name: str) -> None:
    cluster.metadata["labels"] = {"tiphys.dev/environment": "production"}
    play = cluster.submit(name)
    assert play.phase == "Succeeded"
    assert [pod for pod in cluster.pods if not pod.endswith("-undo")] == cluster.worked
    assert cluster.worked.count(name) == 1
    assert "approved-at" not in outputs_of(play.workflow)


@pytest.mark.parametrize("name", ["scale-cluster", "restore", "set-topology", "upgrade-cluster"])
def test_dry_run_needs_no_approval(cluster: Cluster, name: str) -> None:
    cluster.submit(name, dry_run="true")
    assert cluster.worked and "drill-approval" not in cluster.pods


@pytest.mark.parametrize("values", [{}, {"dry_run": "true"}])
@pytest.mark.parametrize("create", ["false", "true"])
def test_refused_restore_starts_no_rollback_pod(cluster, monkeypatch, create, values):
    def refuse(*_, **__):
        raise Refused("The cluster has data.")

    monkeypatch.setattr(cluster, "check", refuse)
    assert cluster.submit("restore", create=create, **values).phase == "Failed"
    assert [pod for pod in cluster.pods if pod != "notify"] == ["find-backup" if create == "true" else "restore"]


@pytest.mark.parametrize(
    ("name", "entrypoint"),
    [("scale-cluster", "scale-cluster"), ("upgrade-cluster", "upgrade-cluster"), ("rebuild-member", "rebuild-member")],
)
def test_other_entrypoint_is_refused(cluster: Cluster, name: str, entrypoint: str) -> None:
    assert cluster.submit(name, entrypoint, claim_uid="1", errant_gtids="").phase == "Failed"
    assert cluster.worked == []
    assert "with its default entrypoint" in cluster.refusals[0]


def enter_at_working_step(cluster, name, **values):
    [working] = [each for each in built(name)["spec"]["templates"] if protection.CAN_ASK in str(each)]
    inputs = {each["name"]: "shop" for each in working["inputs"]["parameters"] if "valueFrom" not in each}
    return cluster.submit(name, working["name"], **inputs | {"can-ask": "true", "replace": "true"} | values)


@pytest.mark.parametrize("name", OWN_GATES)
def test_working_step_needs_the_approval_in_production(cluster, name):
    cluster.metadata["labels"] = {ENVIRONMENT: "production"}
    assert enter_at_working_step(cluster, name).phase == "Failed"
    [refusal] = cluster.refusals  # The exit handler is not refused.
    assert cluster.worked == [] and "is a production cluster" in refusal
    assert answer(cluster.submit(name, dry_run="false", replace="true"), "YES").phase == "Succeeded"
    assert len(cluster.worked) == 1


@pytest.mark.parametrize(
    ("name", "labels", "trigger", "works"),
    [
        ("end-sessions", "environment: test", "cli", True),
        ("end-sessions", "environment: production", "auto-repair", False),
        ("end-sessions", "environment: unknown", "cli", False),
        ("recover-table", "environment: production", "cli", True),
        ("recover-table", "protected: on", "cli", False),
        ("repair-cluster", "environment: production", "auto-repair", True),
        ("repair-cluster", "protected: on", "auto-repair", False),
    ],
)
def test_working_step_has_the_exceptions_of_its_preflight(cluster, name, labels, trigger, works):
    cluster.metadata["labels"] = {}
    cluster.declared = {"shop": f"labels: {{{labels}}}"}
    cluster.trigger = trigger
    enter_at_working_step(cluster, name, replace="false")
    assert (bool(cluster.worked), bool(cluster.refusals)) == (works, not works)


@pytest.mark.parametrize("name", [name for name, each in declarations().items() if each.approval_option])
def test_approval_option_is_an_option_of_the_working_step(name):
    assert declarations()[name].approval_option in [each.name for each in cli.main.get_command(None, name).params]


def test_late_retry_asks_again_or_is_refused_with_the_command(cluster: Cluster) -> None:
    assert cluster.check(retried(59, 0)) == {}
    assert cluster.check(retried(62, 1)) == {protection.ASKS: "true"}
    with pytest.raises(Refused, match="has expired: submit a new run with `argo resubmit run-1 -n tiphys`"):
        cluster.check(retried(62, 1, can_ask="false"))


def test_approval_does_not_expire_during_a_long_run(cluster: Cluster) -> None:
    assert cluster.check(retried(600, 605)) == {}


def test_expression_that_argo_left_unresolved_is_not_an_approval(cluster: Cluster) -> None:
    assert cluster.check(retried(0, 0) | {protection.APPROVED_AT: "{{=workflow.outputs}}"})


@pytest.mark.parametrize("declared", [{"shop": "labels: {protected: on}"}, None])
def test_declared_or_unknown_protection_needs_approval(cluster: Cluster, declared: dict[str, str] | None) -> None:
    cluster.metadata["labels"] = {}
    cluster.declared = declared
    assert cluster.check(retried(90, 0))


def test_creating_a_cluster_needs_approval_only_if_it_is_declared_protected(cluster: Cluster) -> None:
    cluster.exists = False
    assert cluster.check(retried(90, 0)) == {}
    cluster.declared = {"shop": "labels: {protected: on}"}
    assert cluster.check(retried(90, 0))
