"""The checks of a run against its runbook's declaration."""

from typing import get_args

from steps.cluster.locks import cluster_lock
from steps.core.errors import Refused
from steps.core.runbook import Change, Disruption, declarations, lock_owner
from tests.help.scenarios.platform_run import wait_for
from tests.scenarios.conformance.conformance_cluster import WORK_TABLES
from tests.scenarios.conformance.conformance_situations import SITUATIONS

CHANGES = get_args(Change)
RESTARTS = {Disruption.CREATE, Disruption.RESTART, Disruption.KILL, Disruption.FAULT}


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

    def interrupt(self, **how):
        """Start a run, interrupt its step between its first change and its end, and return the run's name."""
        name, subject = self.declaration.name, self.subject
        run, killed = subject.kill_after_first_change(name, self.parameters, **how)
        if not killed and name not in SITUATIONS and self.declaration.cluster_lock:
            # The test cannot see every effect, such as that of ANALYZE TABLE.
            run, killed = subject.kill_after_first_change(name, self.parameters, **how, lock_is_enough=True)
        assert killed, f"{run} ended before a change was seen. Give it more to do in SITUATIONS.\n{self.logs(run)}"
        assert subject.locks_seen or not self.declaration.cluster_lock, "it changed the cluster without the lock"
        return run

    def kill(self, *, stop=False):
        """Kill the step of a new run, and return the finished run."""
        run = self.interrupt(stop=stop)
        done = self.subject.ended(run)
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
        self.situation.heal()
        subject.wait_until_healthy()
        wait_for(lambda: "on some servers" not in str(subject.state()["data"]), "all servers to have the same data")
        assert not any(subject.everywhere(WORK_TABLES)), "work tables are left"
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

    def assert_resumed_or_rolled_back(self, done):
        if done.phase != "Succeeded" and self.declaration.rollback and self.situation.reverts:
            self.assert_rolled_back(done)
            return
        resumed = self.assert_done(done)
        if self.declaration.name not in SITUATIONS:
            self.assert_repetition_is_harmless(resumed)  # It would make the changes that the resumed run omitted.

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
