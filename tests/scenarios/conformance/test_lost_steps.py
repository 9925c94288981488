"""Loses the node of each runbook's step after its first change. The result must be that of a killed step.

The step has a node to itself, so that every change of the cluster is the run's. `make e2e` also loses servers.
"""

from contextlib import ExitStack
from datetime import UTC, datetime, timedelta

import pytest

from steps.clients.kube.pods import has_condition, is_ready, name_of
from steps.clients.kube.workflows import WORKFLOW_LABEL, is_over
from steps.core.runbook import declarations
from steps.core.timestamps import format_time
from tests.help.scenarios.local_platform import local_platform
from tests.help.scenarios.platform_run import wait_for
from tests.scenarios.conformance.busy_cases import LEAVE_NO_CLUSTER
from tests.scenarios.conformance.conformance_cluster import RUN_SECONDS
from tiphys.local.kubelet.node_loss import LOST_AT

RUNBOOKS = ["backup", *(name for name, declaration in declarations().items() if declaration.needs_approval)]
RUNBOOKS = [name for name in RUNBOOKS if name not in LEAVE_NO_CLUSTER]
pytestmark = [pytest.mark.soak, pytest.mark.timeout(3 * RUN_SECONDS), pytest.mark.parametrize("runbook", RUNBOOKS)]

NODE = "node-4"
OTHER_NODES = ("node-1", "node-2", "node-3")
FOR_STEPS = "example.com/steps"
"""The key of the taint that keeps other pods off the node, and of the label that the tested template selects."""
LOCK_HOLDERS = (
    "SELECT @@server_uuid, owner_thread_id, object_type, object_name FROM performance_schema.metadata_locks"
    " JOIN performance_schema.session_connect_attrs ON PS_THREAD_ID(processlist_id) = owner_thread_id"
    " WHERE INSTR(attr_value, '{uid}')"
)


@pytest.fixture(scope="module")
def platform():
    with local_platform(nodes=4) as running:
        running.kube.patch("nodes", NODE, {"spec": {"taints": [{"key": FOR_STEPS, "effect": "NoSchedule"}]}})
        yield running


class Loss:
    """A run whose step is on the lost node."""

    def __init__(self, case, cleanup):
        self._case = case
        self._kube = case.platform.kube
        self._cleanup = cleanup
        self.run = self.pod = self.log = None

    def start(self, minutes_ago):
        """Start the run, lose its node, and let `reap` notice that."""

        def lose(pod):
            assert pod["spec"]["nodeName"] == NODE
            self.pod = pod
            # The file is opened now, because the kubelet removes it when the node returns.
            log = self._case.platform.home / "pods" / pod["metadata"]["uid"] / "main.log"
            self.log = self._cleanup.enter_context(log.open())
            self._offer(OTHER_NODES)
            self._set_lost_at(format_time(datetime.now(UTC) - timedelta(minutes=minutes_ago)))

        self._offer([NODE])
        self._place_steps({FOR_STEPS: "yes"}, [{"key": FOR_STEPS, "operator": "Exists"}])
        self._cleanup.callback(self._place_steps, None, None)
        self._cleanup.callback(self.end)
        self.run = self._case.interrupt(lose=lose)
        wait_for(lambda: not is_ready(self._kube.get("pods", name_of(self.pod))), "the step to be marked")
        self._case.platform.run_schedule("reap")
        wait_for(lambda: not self._kube.find("pods", name_of(self.pod)), "the lost step to be removed")

    def end(self):
        self._set_lost_at(None)

    def has_successor(self):
        running = self._kube.all("pods", f"{WORKFLOW_LABEL}={self.run}", "status.phase=Running")
        return running or is_over(self._kube.get("workflows", self.run))

    def _set_lost_at(self, time):
        self._kube.annotate("nodes", NODE, {LOST_AT: time})
        wait_for(lambda: has_condition(self._kube.get("nodes", NODE), "Ready") == (time is None), "the node's status")

    def _offer(self, nodes):
        for node in (NODE, *OTHER_NODES):
            self._kube.label("nodes", node, {FOR_STEPS: "yes" if node in nodes else None})

    def _place_steps(self, selector, tolerations):
        placement = {"nodeSelector": selector, "tolerations": tolerations}
        self._kube.patch("workflowtemplates", self._case.declaration.name, {"spec": placement})


@pytest.fixture
def loss(case):
    with ExitStack() as cleanup:
        yield Loss(case, cleanup)


def test_lost_step_is_resumed_or_rolled_back(case, loss):
    """The pod is already Terminating, and its connections stay open until the end."""
    loss.start(minutes_ago=10)
    done = case.subject.ended(loss.run)
    locks = case.subject.everywhere(LOCK_HOLDERS.format(uid=loss.pod["metadata"]["uid"]))
    assert not any(locks), f"the lost step still has locks: {locks}\n{case.logs(loss.run)}"
    case.assert_resumed_or_rolled_back(done)


def test_lost_step_that_comes_back_does_no_harm(case, loss):
    loss.start(minutes_ago=2)
    wait_for(loss.has_successor, "the retry or the rollback")
    loss.end()
    case.assert_resumed_or_rolled_back(case.subject.ended(loss.run))
    log = loss.log.read()
    # A step that had sent its last request can still finish.
    assert "step-replaced" in log or "step-finished" in log, log
