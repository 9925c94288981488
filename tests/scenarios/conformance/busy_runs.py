"""Runs runbooks beside the test application, and compares their results with what the application saw."""

import itertools
import time
from collections import Counter
from contextlib import ExitStack, contextmanager

from steps.clients.mysql.connection import SERVER_PORT, query, session
from steps.cluster.model.credentials import root_credentials
from steps.cluster.state.topology import server_addresses
from steps.core.errors import Refused, StepError
from tests.help.application.history import Period
from tests.help.application.schema import USER
from tests.help.mysql.moving_shop import repeating
from tests.help.scenarios.busy_cluster import application_on, wait_for_writes
from tests.help.scenarios.platform_run import wait_for

RUN_SECONDS = 2100
"""Oracle's operator takes several minutes to replace each server."""
ATTEMPTS = 10
TOLERANCE_SECONDS = 1
HANG_SECONDS = 30
"""An outage of this length fails a run that reports no downtime. The machine's load cannot explain it."""
WITH_OUTAGE = {"repair-cluster"}
SHORT_TRANSACTION_SECONDS = 4
"""The `transaction-seconds` of odd seeds. Unlike the default, it is shorter than the application's longest locks."""
OWN_STATE = "SELECT member_state FROM performance_schema.replication_group_members WHERE member_id = @@server_uuid"
LAST_MESSAGES = "SELECT data FROM performance_schema.error_log WHERE prio <> 'Note' ORDER BY logged DESC LIMIT 10"


class Membership:
    """Counts how often each server stops being an ONLINE member, and keeps the log of those with the state ERROR."""

    def __init__(self, subject):
        self.departures = Counter()
        self.failed = {}
        self._subject = subject
        self._online = set()

    def sample(self):
        kube = self._subject.kube
        login = root_credentials(kube, kube.cluster(self._subject.name))
        addresses = server_addresses(kube.servers(self._subject.name))
        states = {pod: _ask(address, login, OWN_STATE) for pod, address in addresses.items() if address}
        online = {pod for pod, state in states.items() if state == [("ONLINE",)]}
        for pod in (pod for pod in self._online if states.get(pod) == [("ERROR",)]):
            self.failed[pod] = _ask(addresses[pod], login, LAST_MESSAGES)  # A replaced pod loses its log.
        self.departures.update(self._online - online)
        self._online = online


def _ask(address, login, statement):
    try:
        with session(address, SERVER_PORT, login, timeout=30) as connection:
            return query(connection, statement)
    except StepError:
        return None


class BusyRuns:
    """The runs of one test. `cleanup` is closed at the end of the test."""

    def __init__(self, subject, seed):
        self.subject = subject
        self.platform = subject.platform
        self.seed = seed
        self.cleanup = ExitStack()
        self.application = None
        self.start = self.platform.submit

    @contextmanager
    def beside_application(self, may_leave=(), may_fail=(), **options):
        """Run the application, and watch the group.

        Args:
            may_leave: The pods that are meant to leave the group, each as often as it may do so.
            may_fail: Those of them that may leave with the state ERROR.
            options: Further arguments for the `Application`.
        """
        membership = Membership(self.subject)
        membership.sample()
        with (
            repeating(membership.sample, 1),
            application_on(self.platform, self.subject.name, seed=self.seed, **options) as self.application,
        ):
            wait_for_writes(self.application, 30)  # Meanwhile, the opening's habits take their locks.
            yield
            self.subject.wait_until_healthy()
        assert membership.departures <= Counter(may_leave), f"members left the group: {membership.departures}"
        assert membership.failed.keys() <= set(may_fail), f"members had the state ERROR: {membership.failed}"

    def run(self, runbook, parameters=None, *, is_interrupted=False):
        """Run a runbook until it succeeds. It is repeated only after a refusal that names the application.

        Args:
            is_interrupted: Whether the test kills the step. Its retry has missed some writes, and must claim no figure.
        """
        parameters = self._usual_parameters(runbook) | (parameters or {})
        for attempt in itertools.count(1):
            done = self._run_once(runbook, parameters, is_interrupted)
            if done.phase == "Succeeded":
                return done
            may_repeat = attempt < ATTEMPTS and USER in self._refusals(done)
            assert may_repeat, f"attempt {attempt} failed:\n{self.platform.logs(done)[-6000:]}"
            wait_for(lambda: not self.application.history.is_stalled(), "the table lock or the DDL to end")

    def _usual_parameters(self, runbook):
        usual = {"cluster": self.subject.name, "dry-run": "false"}
        if self.seed % 2:
            usual["transaction-seconds"] = SHORT_TRANSACTION_SECONDS
        arguments = self.subject.kube.get("workflowtemplates", runbook)["spec"].get("arguments", {})
        known = {each["name"] for each in arguments.get("parameters", [])}
        return {name: value for name, value in usual.items() if name in known}

    def _run_once(self, runbook, parameters, is_interrupted):
        name = self.start(runbook, **parameters)
        began = time.monotonic()
        done = self.platform.ended(name, RUN_SECONDS)
        period = Period(began, time.monotonic())
        history = self.application.history
        reported = done.outputs.get("write-downtime-seconds")
        print(
            f"\nSeed {self.seed}: {name} {done.phase} in {period.seconds:.0f} s, reported downtime {reported or '-'}; "
            f"application: {history.summary(period)}"
        )
        if is_interrupted:
            is_truthful = not reported and history.downtime(period) < HANG_SECONDS
        elif done.phase == "Succeeded" and reported is not None:
            longest = max(history.outages(period, shortest=0), key=lambda outage: outage.seconds)
            least = longest.seconds - self.platform.added_seconds(longest) - TOLERANCE_SECONDS
            is_truthful = reported and least <= float(reported) <= longest.seconds + TOLERANCE_SECONDS
        else:
            is_truthful = runbook in WITH_OUTAGE or history.downtime(period) < HANG_SECONDS
        outages = [f"{each.seconds:.1f} s after {each.began - began:.1f} s" for each in history.outages(period)]
        assert is_truthful, f"{self.platform.logs(done)}\n{name} reported {reported!r}, but the outages were {outages}"
        return done

    def _refusals(self, done):
        """Return the messages of the refused steps of a run, and of the runs that it has started."""
        runs = [run for run in self.subject.kube.all("workflows") if done.name in str(run["metadata"])]
        nodes = [node for run in runs for node in run["status"].get("nodes", {}).values()]
        refused = [node for node in nodes if node.get("outputs", {}).get("exitCode") == str(Refused.exit_code)]
        return "\n".join(node.get("message", "") for node in refused)
