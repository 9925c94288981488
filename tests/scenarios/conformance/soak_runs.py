"""Starts and stops the runs of the soak test, watches the members, and records a timeline and the problems."""

import re
import threading
import time
from collections import Counter
from contextlib import contextmanager, suppress
from dataclasses import dataclass

from steps.clients.mysql.connection import SERVER_PORT, query, session
from steps.cluster.state.topology import server_addresses
from steps.core.errors import StepError
from tests.help.scenarios.platform_run import FINAL_PHASES, Finished

RUN_SECONDS = 900
LEGAL_EXITS = {0, 10, 75}
VERDICT_EXITS = {"check-cluster": {30, 31}, "failover-drill": {20, 21, 22}}
STOPPED_EXITS = {22, 137, 143}
SAMPLE_SECONDS, STALLED_SAMPLES = 2, 18
"""A member may stop applying for 30 seconds. Samples are counted, so that a pause of the machine is not a stall."""
PROGRESS = (
    "SELECT @@gtid_executed, count_transactions_remote_in_applier_queue"
    " FROM performance_schema.replication_group_member_stats JOIN performance_schema.replication_group_members"
    " USING (member_id) WHERE member_id = @@server_uuid AND member_state = 'ONLINE'"
)
WAITS = "SELECT processlist_state, processlist_info FROM performance_schema.threads WHERE name LIKE '%replica_worker'"


@dataclass
class Run:
    """A run. `began` and `ended` are the first and the last time at which one of its pods was seen running."""

    template: str
    cluster: str
    name: str
    began: float = 0
    ended: float = 0
    stopped: bool = False
    done: Finished | None = None

    @property
    def pods(self):
        return [node for node in self.done.workflow["status"].get("nodes", {}).values() if node["type"] == "Pod"]

    @property
    def outcome(self):
        if self.done.phase == "Succeeded":
            return "succeeded"
        return "refused" if 10 in self.exits else "stopped" if self.stopped else "failed"

    @property
    def exits(self):
        """The message for each exit code of the run's pods."""
        ended = [pod for pod in self.pods if "exitCode" in pod.get("outputs", {})]
        return {int(pod["outputs"]["exitCode"]): pod.get("message", "") for pod in ended}

    def overlaps(self, other):
        return other is not self and self.began < other.ended and other.began < self.ended


class Timeline:
    def __init__(self, platform):
        self.platform, self.began = platform, time.monotonic()
        self.lines, self.problems, self.runs = [], [], []
        self.events, self.degraded_until = Counter(), {}
        # `Platform.tiphys` replaces the standard streams and the environment of this process.
        self.in_process = threading.RLock()

    def note(self, text):
        self.lines.append(f"{time.monotonic() - self.began:6.1f} {text}")

    def problem(self, text):
        self.problems.append(text)
        self.note(f"PROBLEM: {text}")

    @contextmanager
    def checking(self, what):
        """Record a failure and continue, so that one fault does not hide the others."""
        try:
            yield
        except (AssertionError, StepError) as error:
            self.problem(f"{what}: {error}")

    def logs(self, run):
        with self.in_process:
            return self.platform.logs(run.done)

    def run(self, template, cluster, stop=None, shutdown="Stop", excuse="", **parameters):
        """Run a template to its end, and check its exit codes.

        Args:
            stop: Called with the run while one of its pods is running. The run is shut down once it returns true.
            excuse: A pattern for the message of a failure that this run may have with any exit code.
        """
        kube, submitted = self.platform.kube, time.monotonic()
        with self.in_process:
            run = Run(template, cluster, self.platform.submit(template, cluster=cluster, **parameters))
        self.note(f"{run.name} submitted on {cluster} {parameters}")
        while True:
            run.done = Finished({"status": {}, **kube.get("workflows", run.name)})
            if run.done.workflow["status"].get("phase") in FINAL_PHASES:
                break
            if any(pod["phase"] == "Running" for pod in run.pods):
                run.began, run.ended = run.began or time.monotonic(), time.monotonic()
                if stop and not run.stopped and stop(run):
                    kube.patch("workflows", run.name, {"spec": {"shutdown": shutdown}})
                    run.stopped = True
                    self.note(f"{run.name} {shutdown}")
            if time.monotonic() > submitted + RUN_SECONDS:
                kube.patch("workflows", run.name, {"spec": {"shutdown": "Terminate"}})
                raise AssertionError(f"{run.name} did not end: {run.done.workflow['status'].get('message')}")
            time.sleep(0.4)
        self.runs.append(run)
        messages = [message[:400] for message in run.exits.values() if message]
        self.note(f"{run.name} {run.outcome}, ran for {run.ended - run.began:.0f} s {messages or ''}")
        self._check_exits(run, excuse, submitted)
        if run.stopped and shutdown == "Terminate":
            self.reap()
        return run

    def _check_exits(self, run, excuse, submitted):
        legal = LEGAL_EXITS | VERDICT_EXITS.get(run.template, set()) | (STOPPED_EXITS if run.stopped else set())
        # A step also exits with 1 if it reports a timeout, which a killed member can cause. A crash is never legal.
        if 1 in run.exits and self.degraded_until.get(run.cluster, 0) > submitted:
            legal |= set() if re.search("step-crashed|Traceback", self.logs(run)) else {1}
        for code, message in run.exits.items():
            if code not in legal and not (excuse and re.search(excuse, message)):
                self.problem(f"{run.name} exited with {code}: {message}\n{self.logs(run)[-3000:]}")
        if run.done.phase == "Error" and not run.stopped:
            self.problem(f"{run.name} ended with an error: {run.done.workflow['status'].get('message')}")
        if run.done.outputs.get("lost-writes", "").strip("0").isdecimal():
            self.problem(f"{run.name} lost {run.done.outputs['lost-writes']} writes")

    def reap(self):
        with self.checking("reap"):
            self.platform.run_schedule("reap")

    def watch(self, ledger, ended):
        """Until `ended` is set, report each ONLINE member that has transactions in its queue and applies none."""
        last = {}
        while not ended.wait(SAMPLE_SECONDS):
            for pod, address in server_addresses(self.platform.kube.servers(ledger.cluster)).items():
                before, samples = last.pop(pod, ("", 0))
                if not address:
                    continue
                with suppress(StepError), session(address, SERVER_PORT, ledger.credentials) as connection:
                    for executed, queued in query(connection, PROGRESS):
                        last[pod] = (executed, samples + 1 if queued and executed == before else 0)
                        if last[pod][1] == STALLED_SAMPLES:
                            waits = query(connection, WAITS)
                            self.problem(f"{pod} is stalled with {queued} transactions in its queue: {waits}")
