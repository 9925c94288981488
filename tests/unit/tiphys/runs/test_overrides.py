"""Tests of the rendered templates on a shared Argo controller that imposes its own defaults and restrictions."""

from itertools import product

import click
import pytest
from click.testing import CliRunner

from steps.core import declare, step_result
from steps.core.errors import Refused
from tests.help.local.engine_simulation import End
from tests.help.workflows.rendered_templates import RETRY, drill, manifests, play
from tiphys.argo.nodes import pod_name, rows
from tiphys.local.engine.expression import evaluate_bool
from tiphys.runs.following import tree
from tiphys.runs.logs import steps_with_pods

YEAR = 365 * 86400
# Taken from `allowedUserOverrideFields` in workflow/util/merge.go of Argo Workflows 4.1.2.
ALLOWED_IF_STRICT = {
    *("arguments", "entrypoint", "shutdown", "suspend", "activeDeadlineSeconds", "priority", "ttlStrategy", "podGC"),
    *("volumeClaimGC", "archiveLogs", "workflowMetadata", "workflowTemplateRef", "metrics", "artifactGC"),
}


def started(run):
    return [view.pod["spec"]["containers"][0]["command"][1] for view in run.pods.values()]


@pytest.mark.parametrize("name", manifests("WorkflowTemplate"))
def test_a_template_inherits_no_retry_and_no_deadline(name):
    spec = manifests("WorkflowTemplate")[name]["spec"]
    assert YEAR < spec["activeDeadlineSeconds"] < 2**31
    for template in spec["templates"]:
        if "container" in template:
            assert template["timeout"] and template["activeDeadlineSeconds"] > YEAR
        if template["name"] == spec.get("onExit"):
            # On Argo 4.1.2, Stop marks the exit handler's steps as failed if the handler has any `retryStrategy`.
            assert "retryStrategy" not in template
        elif template["name"] == "wait-for-repairs-lock":
            assert [step["template"] for (step,) in template["steps"]] == ["wait-for-repairs"]  # It starts no pod.
        elif "suspend" not in template:
            strategy = template["retryStrategy"]
            assert strategy["retryPolicy"] and strategy["backoff"]["maxDuration"]
            assert strategy["limit"] == "0" or ("container" in template and strategy["expression"])


@pytest.mark.parametrize("failing", [{"report": End(20)}, {"measure": End(143, deleted=True)}])
def test_a_failed_drill_injects_once_under_default_retries(failing):
    run = drill({"retryStrategy": RETRY}, **failing, **{"undo": End(1), "late-report": End(1)})
    for _ in range(10):
        run.wait(60)
    assert run.phase == "Failed"
    steps = [name for name in started(run) if name != "drill-undo"]
    assert sorted(steps) == sorted(set(steps)) and "drill-measure" in steps and started(run).count("drill-undo") <= 2


DEADLINE = "Pod was active on the node longer than the specified deadline"
UNSTARTED = [
    "Pod was rejected: Node didn't have enough resource: cpu, requested: 100, used: 1950, capacity: 2000",
    "Pod was rejected: The node had condition: [DiskPressure]. ",
    "Pod was rejected: Pod was rejected as the node is shutting down.",
    "Pod was rejected: Predicate NodeAffinity failed",
    "Pod was terminated in response to imminent node shutdown.",
    "The node was low on resource: memory. ",
]


def test_every_container_is_retried_if_its_pod_never_ran():
    templates = [each for item in manifests("WorkflowTemplate").values() for each in item["spec"]["templates"]]
    strategies = [each["retryStrategy"] for each in templates if "container" in each]
    assert all(int(each["limit"]) and each["retryPolicy"] == "Always" for each in strategies)
    for expression, message in product({each["expression"] for each in strategies}, [*UNSTARTED, DEADLINE]):
        last = {"lastRetry.exitCode": "-1", "lastRetry.status": "Failed", "lastRetry.message": message}
        assert evaluate_bool(expression, last) == (message != DEADLINE)


@pytest.mark.parametrize("step", ["measure", "undo"])
def test_rejected_step_of_a_drill_is_retried(step):
    run = drill(**{step: End(unstarted=UNSTARTED[0])})
    for _ in range(12):
        run.wait(60)
    assert started(run).count(f"drill-{step}") >= 4


def test_measuring_step_that_was_evicted_while_running_is_not_retried():
    templates = manifests("WorkflowTemplate")["failover-drill"]["spec"]["templates"]
    (measure,) = (each for each in templates if each["name"] == "drill-measure")
    last = {"lastRetry.exitCode": "137", "lastRetry.status": "Failed", "lastRetry.message": UNSTARTED[-1]}
    assert not evaluate_bool(measure["retryStrategy"]["expression"], last)


def test_a_drill_that_passes_fails_only_if_it_cannot_be_undone():
    assert drill().phase == "Succeeded" and started(drill()).count("drill-undo") == 1
    assert drill(undo=End(1)).phase == "Failed"
    assert play("failover-drill", {}, fault="crash", **{"dry-run": "true"}).node(".onExit")["phase"] == "Succeeded"


def test_a_temporary_failure_is_retried_whatever_the_default_policy():
    defaults = {"retryStrategy": {"retryPolicy": "OnError", "backoff": {"duration": "1s", "maxDuration": "1s"}}}
    run = play("backup", {"backup": End(75)}, defaults)
    for _ in range(5):
        run.wait(60)
    assert run.phase == "Failed" and started(run) == ["backup"] * 4 + ["notify"]


@pytest.mark.parametrize(("name", "values"), [("restore", {"backup": "b"}), ("archive-binlogs", {})])
def test_a_default_deadline_does_not_end_a_long_step(name, values):
    run = play(name, {name: None}, {"activeDeadlineSeconds": 60, "timeout": "1m"}, **values)
    (view,) = run.pods.values()
    assert view.pod["spec"]["activeDeadlineSeconds"] > YEAR and run.wait(YEAR).phase == "Running"


def test_schedules_and_sensors_start_only_what_strict_allows():
    specs = [item["spec"]["workflowSpec"] for item in manifests("CronWorkflow").values()]
    for sensor in manifests("Sensor").values():
        # The trigger `run` gets its spec from a script, whose result test_sensors.py checks for every runbook.
        fixed = [item["template"] for item in sensor["spec"]["triggers"] if item["template"]["name"] != "run"]
        resources = (item["k8s"]["source"]["resource"] for item in fixed)
        specs += [resource["spec"] for resource in resources if resource["kind"] == "Workflow"]
    assert len(specs) > 6
    for spec in specs:
        assert set(spec) <= ALLOWED_IF_STRICT and spec["workflowTemplateRef"]["name"] in manifests("WorkflowTemplate")


def test_steps_below_retry_nodes_are_shown_once_and_in_place():
    run = drill(report=End(20)).workflow
    assert [(row.depth, row.name, row.phase) for row in rows(run)] == [
        (0, "wf", "Failed"),
        (1, "drill-preflight", "Succeeded"),
        (1, "approval", "Skipped"),
        (1, "drill", "Failed"),
        (2, "drill-measure", "Succeeded"),
        (2, "drill-report", "Failed"),
        (2, "release-lock", "Succeeded"),
        (0, "onExit", "Succeeded"),
        (1, "drill-undo", "Succeeded"),
        (1, "drill-late-report", "Succeeded"),
        (1, "tiphys-notify", "Succeeded"),
    ]
    assert "drill-report: main: Error (exit code 20)" in str(tree(run, {}, width=80, messages={}, verbose=True).label)
    assert [name for name, _, _ in steps_with_pods(run, "drill-measure")] == ["drill-measure"]


def test_a_form_below_a_retry_node_is_shown_as_suspended():
    (form,) = (row for row in rows(drill({"retryStrategy": RETRY}, "true").workflow) if row.name == "form")
    assert form.phase == "Suspended" and "tiphys resume wf -n tiphys -p approve=YES|NO" in form.message


def test_succeeded_step_is_shown_as_succeeded_if_a_stop_failed_its_retry_node():
    run = drill(report=End(20))
    run.node(".onExit[0].drill-undo").update(phase="Failed", message="Stopped with strategy 'Stop'")
    assert [(row.phase, row.message) for row in rows(run.workflow) if row.name == "drill-undo"] == [("Succeeded", "")]


def test_pods_are_named_by_node_id_if_the_controller_uses_version_1_names():
    run = {"metadata": {"name": "wf", "annotations": {"workflows.argoproj.io/pod-name-format": "v1"}}}
    assert pod_name(run, {"type": "Pod", "id": "wf-123", "templateName": "backup"}) == "wf-123"


@declare.step("fail")
@declare.option("--how", type=click.Choice(["refuse", "crash", "long", "not"]))
def fail(how: str) -> None:
    if how != "not":
        raise {"refuse": Refused("No quorum.\nWait."), "crash": KeyError("x"), "long": Refused("é" * 9000)}[how]


@pytest.mark.parametrize(
    ("how", "reason"),
    [
        ("refuse", "No quorum. Wait."),
        ("crash", "KeyError: 'x'"),
        ("long", "é" * 1000 + "..."),
        ("other", "Invalid value for '--how': 'other' is not one of 'refuse', 'crash', 'long', 'not'."),
        ("not", ""),
    ],
    ids=range(5),
)
def test_a_failed_step_writes_its_reason_as_the_termination_message(how, reason, tmp_path, monkeypatch):
    file = tmp_path / "termination-log"
    monkeypatch.setattr(step_result, "TERMINATION_LOG", file)
    outside_a_pod = CliRunner().invoke(fail, [f"--how={how}"])
    assert not file.exists()
    file.touch()
    assert CliRunner().invoke(fail, [f"--how={how}"]).exit_code == outside_a_pod.exit_code
    assert file.read_text() == reason
