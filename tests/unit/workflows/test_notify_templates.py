"""Tests of when the templates start the notify step."""

import pytest

from steps.runbooks.reap.step import reap
from tests.help.local.engine_simulation import End, Play, World
from tests.help.workflows.rendered_templates import RETRY, drill, manifests, play
from workflows import api


def steps_of(run):
    return [view.pod["spec"]["containers"][0]["command"][1] for view in run.pods.values()]


def custom(name, labels=None, ends=None, on_exit=None):
    with api.runbook(
        name, title="T", summary="S", description="D", parameters=[], entrypoint="reap", on_exit=on_exit, mutex=None
    ) as template:
        api.container(reap, retry_when=None, image="registry.example.com/mine:1")
        template.to_dict()
    world = World(template.to_yaml(), limits={"tiphys/ConfigMap/tiphys-settings/max-concurrent-runs": 4})
    run = {"metadata": {"labels": labels or {}}, "spec": {"workflowTemplateRef": {"name": name}}}
    return Play(world, run, lambda node, pod: (ends or {}).get(pod["spec"]["containers"][0]["command"][1], End())).go()


def test_every_template_notifies_and_no_hook_precedes_an_exit_handler():
    for name, manifest in manifests("WorkflowTemplate").items():
        spec = manifest["spec"]
        templates = {template["name"]: template for template in spec["templates"]}
        if "onExit" in spec:
            assert "hooks" not in spec and templates[spec["onExit"]]["steps"][-1][0]["name"] == "tiphys-notify"
        else:
            assert ("hooks" in spec) == (name != "notify-test")


def test_successful_run_gets_no_extra_pod():
    for run in (play("backup", {}), drill()):
        assert run.phase == "Succeeded" and "notify" not in steps_of(run)


@pytest.mark.parametrize("end", [End(), End(1), End(143, deleted=True)])
def test_notify_step_is_not_retried_and_does_not_change_the_result(end):
    run = play("backup", {"backup": End(2), "notify": end}, {"retryStrategy": RETRY}).wait(60)
    assert (run.phase, steps_of(run)) == ("Failed", ["backup", "notify"])
    pod = list(run.pods.values())[-1].pod["spec"]
    assert pod["serviceAccountName"] == "tiphys-notify" and pod["activeDeadlineSeconds"] <= 120
    assert {"name": "TIPHYS_WORKFLOW_STATUS", "value": "Failed"} in pod["containers"][0]["env"]


def test_failed_drill_notifies_after_its_undo():
    assert steps_of(drill(measure=End(10)))[-3:] == ["drill-undo", "drill-late-report", "notify"]


def test_approval_form_notifies_at_once():
    run = drill(approval="true")
    assert (run.phase, steps_of(run)) == ("Running", ["drill-preflight", "notify"])


@pytest.mark.parametrize(("on_exit", "steps"), [(None, ["reap", "notify"]), ("reap", ["reap", "reap", "notify"])])
def test_custom_runbook_notifies_with_its_own_image(on_exit, steps):
    run = custom("mine", ends={"reap": End(2)}, on_exit=on_exit)
    assert (run.phase, steps_of(run)) == ("Failed", steps)
    assert {view.pod["spec"]["containers"][0]["image"] for view in run.pods.values()} == {"registry.example.com/mine:1"}


@pytest.mark.parametrize(("trigger", "pods"), [("watch", 2), ("check", 2), ("alertmanager", 2), ("submit", 1), ("", 1)])
def test_incident_report_notifies_only_if_it_started_automatically(trigger, pods):
    run = custom("incident-report", {"tiphys.dev/trigger": trigger} if trigger else {}, {"notify": End(1)})
    assert (run.phase, len(run.pods)) == ("Succeeded", pods)
