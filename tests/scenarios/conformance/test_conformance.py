"""Checks every runbook against its declaration, as a black box on the local platform.

A runbook that needs only `cluster` is covered without an edit. Any other needs an entry in `SITUATIONS`.
"""

import pytest

from steps.clients.kube.workflows import arguments_of
from steps.clients.s3.settings import CONFIG_MAP
from steps.cluster.model.policy.declaration import PROTECTED
from steps.core.errors import Refused
from steps.core.runbook import declarations
from tests.help.scenarios.platform_run import wait_for
from tests.help.workflows.rendered_templates import built
from tests.scenarios.conformance.busy_cases import LEAVE_NO_CLUSTER
from tests.scenarios.conformance.conformance_case import exit_codes, nodes, rollback_pods
from tests.scenarios.conformance.conformance_cluster import RUN_SECONDS, WORK_TABLES

pytestmark = [pytest.mark.variation, pytest.mark.timeout(3 * RUN_SECONDS)]

PLANNED_RISKS = {
    "create-standby": "none",
    "game-day": "downtime",
    "recover-table": "data-loss",
    "restore": "none",
    "scale-cluster": "none",
    "set-config": "none",
}
"""The risk of the plan in each runbook's situation, for the runbooks whose plans differ in that."""
CHEAP = ("set-config", "switch-primary", "undo-transaction")
"""The runbooks that `make test-all` checks completely. For the others, it checks only the dry run."""


def runbooks(has, *, all_cheap=False):
    names = [name for name, declaration in declarations().items() if has(declaration)]
    cases = [pytest.param(name, marks=() if all_cheap or name in CHEAP else pytest.mark.soak) for name in names]
    return pytest.mark.parametrize("runbook", cases)


@runbooks(lambda declaration: declaration.dry_run, all_cheap=True)
def test_dry_run_changes_nothing(case):
    done = case.run(**{"dry-run": "true"})
    assert done.phase == "Succeeded", case.logs(done.name)
    wait_for(lambda: not case.added_objects(), "Kubernetes to finish deleting a scratch cluster")
    after = case.subject.state()
    after["bucket"] = {(key, size) for key, size in after["bucket"] if not key.startswith(f"runs/{done.name}/")}
    assert not case.changed(case.before, after, {*case.before, *after})
    assert not case.subject.locks_seen and not any(case.subject.everywhere(WORK_TABLES))
    assert not rollback_pods(done)
    if case.declaration.name != "repair-cluster":
        assert done.next[0]["runbook"] == case.declaration.name
        defaults = arguments_of(built(case.declaration.name))
        assert defaults | done.next[0]["parameters"] == defaults | arguments_of(done.workflow) | {"dry-run": "false"}
    if risk := PLANNED_RISKS.get(case.declaration.name):
        assert done.next[0]["risk"] == risk


@runbooks(lambda declaration: declaration.needs_approval and declaration.name not in LEAVE_NO_CLUSTER)
def test_run_does_what_is_declared_and_can_be_repeated(case):
    case.assert_repetition_is_harmless(case.assert_done(case.run()))


@runbooks(lambda declaration: declaration.needs_approval and declaration.name not in LEAVE_NO_CLUSTER)
def test_killed_step_is_resumed_or_rolled_back(case):
    case.assert_resumed_or_rolled_back(case.kill())


@runbooks(lambda declaration: declaration.needs_approval and declaration.rollback)
def test_killed_step_without_a_retry_is_rolled_back(case):
    done = case.kill(stop=True)
    assert done.phase == "Failed" and rollback_pods(done), case.logs(done.name)
    assert [(each["runbook"], each["parameters"]) for each in done.next] == [
        ("check-cluster", {"cluster": case.subject.name})
    ]
    if case.situation.reverts:
        case.assert_rolled_back(done)
    else:
        assert not case.subject.lock(), case.logs(done.name)
        case.assert_done(case.run())


def test_run_that_waits_for_approval_blocks_nothing_and_is_refused_if_its_plan_grows(platform, subject, request):
    kube, cluster = platform.kube, subject.name

    def until_form(template, **parameters):
        run = platform.submit(template, cluster=cluster, **parameters)

        def shows_form():
            waits = nodes(kube.get("workflows", run), "Suspend")
            return any(node["templateName"] == "approval-form" for node in waits)

        wait_for(shows_form, f"{run} to ask for approval")
        return run

    def approve(run):
        assert platform.tiphys("resume", run, "-p", "approve=YES").returncode == 0
        return subject.ended(run)

    slots = {"data": {"max-concurrent-runs": kube.get("configmaps", CONFIG_MAP)["data"]["max-concurrent-runs"]}}
    request.addfinalizer(lambda: kube.patch("configmaps", CONFIG_MAP, slots))
    kube.patch("configmaps", CONFIG_MAP, {"data": {"max-concurrent-runs": "1"}})
    kube.label("innodbclusters", cluster, {PROTECTED: "on"})
    switch, restart = until_form("switch-primary"), until_form("rolling-restart")
    request.addfinalizer(lambda: platform.tiphys("terminate", switch))
    assert not subject.lock()

    # The first two need the mutex of repairs. The third needs both mutexes and the only slot.
    assert approve(until_form("repair-cluster", dry_run="false")).phase == "Succeeded"
    assert approve(until_form("purge-binlogs", keep=0)).phase == "Succeeded"
    assert approve(until_form("scale-cluster", servers=4)).phase == "Succeeded"

    subject.wait_until_healthy()
    servers = subject.state()["servers"]
    refused = approve(restart)
    assert Refused.exit_code in exit_codes(refused) and not rollback_pods(refused)
    assert f"does not cover this: restart {cluster}-3" in platform.logs(refused)
    assert subject.state()["servers"] == servers and not subject.lock()
