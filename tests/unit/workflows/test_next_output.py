"""Tests of the output `next` of whole runs, and of how it is shown."""

import pytest

from steps.clients.kube.failures import next_of
from steps.clients.kube.workflows import outputs_of
from steps.core import advice
from steps.core.submission import submit
from steps.orchestration.notify.run import Run
from steps.orchestration.notify.wording import Wording
from tests.help.local.engine_simulation import End
from tests.help.workflows.rendered_templates import manifests, play
from tiphys.runs.following import summary

PURGE = submit("purge-binlogs", "The volume is full.", cluster="demo")


def test_every_runbook_exports_next_and_no_rollback_overwrites_it():
    for name, manifest in manifests("WorkflowTemplate").items():
        exporting = {
            template["name"]
            for template in manifest["spec"]["templates"]
            if any(each.get("globalName") == "next" for each in template.get("outputs", {}).get("parameters", []))
        }
        assert exporting - {"tiphys-notify"} and not exporting & {"drill-undo", "verify-remove"}, name


@pytest.mark.parametrize(("end", "cause"), [(End(137), "Exit code 137."), (End(143, deleted=True), "pod deleted")])
def test_run_whose_pod_was_killed_advises_a_check(end, cause):
    run = play("backup", {"backup": end}).wait(60).wait(60).wait(60).wait(60)
    assert run.phase in ("Failed", "Error")
    assert advice.loads(outputs_of(run.workflow)["next"]) == [advice.check_cluster("demo")]
    assert next_of(run.workflow) == [advice.check_cluster("demo", f"backup: {cause}")]


def test_terminal_and_notification_show_the_command_of_a_refusal():
    run = play("backup", {"backup": End(10, {"next": advice.dumps([PURGE])})})
    command = "tiphys submit purge-binlogs -n tiphys -p cluster=demo --wait"
    assert [line.plain.strip() for line in summary(run.workflow)] == ["Next:", "1. The volume is full.", command]
    assert Wording("tiphys", "", "").failure(Run(run.workflow)).advice == f"The volume is full. {command}"


def test_notification_of_findings_has_the_whole_command_for_its_own_cluster():
    rebuild = submit("rebuild-member", "Long. " * 200, advice.Risk.DATA_LOSS, cluster="dem", member="dem-1")
    run = play("check-cluster", {"check-cluster": End(0, {"next": advice.dumps([PURGE, rebuild])})})
    message = Wording("tiphys", "", "").findings(Run(run.workflow), "dem", [{"check": "divergence", "run": "Long..."}])
    assert message.advice.endswith(f"Risk: data loss. {rebuild.command('tiphys')}")
