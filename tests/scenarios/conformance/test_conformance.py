"""Checks every runbook against its declaration, as a black box on the local platform.

A runbook that needs only `cluster` is covered without an edit. Any other needs an entry in `SITUATIONS`.
"""

from contextlib import ExitStack
from typing import get_args

import pytest

from steps.clients.kube.workflows import arguments_of
from steps.clients.s3.settings import CONFIG_MAP
from steps.cluster.locks import cluster_lock
from steps.cluster.model.policy.declaration import PROTECTED
from steps.core.errors import Refused
from steps.core.runbook import Change, Disruption, declarations, lock_owner
from tests.help.scenarios.platform_run import wait_for
from tests.scenarios.conformance.conformance_cluster import RUN_SECONDS, WORK_TABLES
from tests.scenarios.conformance.conformance_situations import SITUATIONS, Situation

pytestmark = [pytest.mark.variation, pytest.mark.timeout(3 * RUN_SECONDS)]

CHEAP = ("set-config", "switch-primary", "undo-transaction")
"""The runbooks that `make test-all` checks completely. For the others, it checks only the dry run."""
CHANGES = get_args(Change)
RESTARTS = {Disruption.CREATE, Disruption.RESTART, Disruption.KILL, Disruption.FAULT}


def runbooks(has, *, all_cheap=False):
    names = [name for name, declaration in declarations().items() if has(declaration)]
    cases = [pytest.param(name, marks=() if all_cheap or name in CHEAP else pytest.mark.soak) for name in names]
    return pytest.mark.parametrize("runbook", cases)


@pytest.fixture
def case(subject, runbook):
    with ExitStack() as cleanup:
        situation = SITUATIONS[runbook](subject, cleanup) if runbook in SITUATIONS else Situation()
        case = Case(situation.subject or subject, declarations()[runbook], situation)
        yield case
    # Without a situation, only a new cluster gives the runbook something to do again.
    subject.is_reusable = runbook in SITUATIONS or not case.changed(case.before, subject.state(), CHANGES)


class Case:
    """A runbook in its situation, and the checks that apply after each of its runs."""

    def __init__(self, subject, declaration, situation):
        self.subject, self.platform, self.declaration, self.situation = (
            subject,
            subject.platform,
            declaration,
            situation,
        )
        self.parameters = {**situation.parameters, **({"dry-run": "false"} if declaration.dry_run else {})}
        form = subject.kube.get("workflowtemplates", declaration.name)["spec"]["arguments"]["parameters"]
        missing = {each["name"] for each in form if "value" not in each} - {"cluster", *self.parameters}
        assert not missing, (
            f"{declaration.name} requires {', '.join(sorted(missing))}. Add an entry to SITUATIONS in "
            "tests/scenarios/conformance/conformance_situations.py that returns a Situation with these parameters."
        )
        self.before = subject.state()

    def run(self, **parameters):
        parameters = {"cluster": self.subject.name, **self.parameters, **parameters}
        return self.subject.ended(self.platform.submit(self.declaration.name, **parameters))

    def kill(self, *, stop=False):
        """Run the runbook, kill its step between its first change and its end, and return the finished run."""
        name, subject = self.declaration.name, self.subject
        run, killed = subject.kill_after_first_change(name, self.parameters, stop=stop)
        if not killed and name not in SITUATIONS and self.declaration.cluster_lock:
            # The test cannot see every effect, such as that of ANALYZE TABLE.
            run, killed = subject.kill_after_first_change(name, self.parameters, stop=stop, lock_is_enough=True)
        assert killed, f"{run} ended before a change was seen. Give it more to do in SITUATIONS.\n{self.logs(run)}"
        assert subject.locks_seen or not self.declaration.cluster_lock, "it changed the cluster without the lock"
        done = subject.ended(run)
        assert exit_codes(done).count(137) == 1, f"the kill did not end a step:\n{self.logs(run)}"
        return done

    def logs(self, run):
        return self.platform.tiphys("logs", run).stdout

    def changed(self, old, new, aspects):
        """Return the facts that only one of two states has, by aspect."""
        return {aspect: sorted(facts, key=str) for aspect in aspects if (facts := old[aspect] ^ new[aspect])}

    def settle(self, done):
        """Check that a run has left a healthy cluster and did only what is declared. Return the cluster's state."""
        subject = self.subject
        assert not subject.lock() and not cluster_lock.read(subject.kube.cluster(subject.name)), self.logs(done.name)
        assert not any(subject.everywhere(WORK_TABLES)), "work tables are left"
        self.situation.heal()
        subject.wait_until_healthy()
        wait_for(lambda: "on some servers" not in str(subject.state()["data"]), "all servers to have the same data")
        before, after = self.before, subject.state()

        # A run is also explained by the declarations of the runs that it starts.
        children = [run for run in subject.kube.all("workflows") if done.name in str(run["metadata"])]
        declared = [declarations()[run["spec"]["workflowTemplateRef"]["name"]] for run in children]
        changes = {change for each in declared for change in each.changes}
        disruptions = {effect for each in declared for effect in each.disruptions.values()} - {Disruption.NONE}
        undeclared = {*CHANGES} - changes
        if "settings" not in changes:
            undeclared.add("passwords")
        if not disruptions:
            undeclared.add("primary")
        assert not self.changed(before, after, undeclared), "the declaration lacks these changes"
        assert before["servers"] <= after["servers"] or disruptions & RESTARTS, "the declaration lacks a restart"
        for name in subject.locks_seen:
            owner = lock_owner(name)
            assert owner in declared and (owner.cluster_lock or owner.rollback), f"the lock {name!r} is not declared"
        if "size" not in changes:
            wait_for(lambda: not self.added_objects(), f"the deletion of {self.added_objects()}")
        return after

    def added_objects(self):
        old, new = ({item[:2] for item in state["objects"]} for state in (self.before, self.subject.state()))
        new -= self.situation.creates
        return {(resource, name) for resource, name in new - old if f"{self.subject.name}-router-" not in name}

    def assert_done(self, done):
        assert done.phase == "Succeeded", self.logs(done.name)
        assert self.situation.is_done(), f"the cluster is not as requested:\n{self.logs(done.name)}"
        return self.settle(done)

    def assert_rolled_back(self, done):
        assert not self.changed(self.before, self.settle(done), (*CHANGES, "passwords")), self.logs(done.name)

    def assert_repetition_is_harmless(self, first):
        again = self.run()
        assert again.phase == "Succeeded" or Refused.exit_code in exit_codes(again), self.logs(again.name)
        second = self.settle(again)
        # A runbook that replaces tables keeps the old ones in a schema of their own.
        second["data"] = {fact for fact in second["data"] if "__before_" not in fact[0] or fact in first["data"]}
        assert not self.changed(first, second, CHANGES)


def nodes(workflow, kind):
    return [node for node in workflow.get("status", {}).get("nodes", {}).values() if node["type"] == kind]


def exit_codes(done):
    return [int(pod.get("outputs", {}).get("exitCode", -1)) for pod in nodes(done.workflow, "Pod")]


def rollback_pods(done):
    handlers = [pod["templateName"] for pod in nodes(done.workflow, "Pod") if ".onExit" in pod["name"]]
    return [template for template in handlers if template != "tiphys-notify"]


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
        assert done.next[0]["parameters"] == arguments_of(done.workflow) | {"dry-run": "false"}


@runbooks(lambda declaration: declaration.needs_approval)
def test_run_does_what_is_declared_and_can_be_repeated(case):
    case.assert_repetition_is_harmless(case.assert_done(case.run()))


@runbooks(lambda declaration: declaration.needs_approval)
def test_killed_step_is_resumed_or_rolled_back(case):
    done = case.kill()
    if done.phase != "Succeeded" and case.declaration.rollback and case.situation.reverts:
        case.assert_rolled_back(done)
        return
    resumed = case.assert_done(done)
    if case.declaration.name not in SITUATIONS:
        case.assert_repetition_is_harmless(resumed)  # It would make the changes that the resumed run has omitted.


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
