"""Tests of a measuring step that starts a second time.

Argo creates a pod again if Kubernetes has deleted it by force. The local engine follows only the retry strategy, so the
test makes that strategy retry a killed step.
"""

import os
import signal

import pytest

from steps.clients.kube.failures import failures_of
from steps.clients.kube.workflows import nodes_of
from steps.cluster.model.credentials import root_credentials
from steps.cluster.state import ledger
from tests.help.scenarios.cluster_health import lock_of, topology, wait_until_healthy
from tests.help.scenarios.platform_run import wait_for
from tests.help.scenarios.run_steps import step_of
from workflows.building.containers import RETRYABLE


@pytest.fixture
def repeats_killed_step(platform):
    def set_templates(templates):
        platform.kube.patch("workflowtemplates", "failover-drill", {"spec": {"templates": templates}})

    def read_templates():
        return platform.kube.get("workflowtemplates", "failover-drill")["spec"]["templates"]

    original, changed = read_templates(), read_templates()
    next(each for each in changed if each["name"] == "drill-measure")["retryStrategy"]["expression"] = RETRYABLE
    set_templates(changed)
    yield
    set_templates(original)


@pytest.mark.variation
@pytest.mark.usefixtures("repeats_killed_step")
def test_primary_moves_only_once_if_the_measuring_pod_is_lost(platform, demo):
    wait_until_healthy(platform, demo)
    name = platform.submit("failover-drill", cluster=demo, fault="switchover", steady_seconds=1, settle_seconds=30)
    wait_for(lambda: " fault-took-effect " in platform.tiphys("logs", name).stdout, "the fault to take effect")
    primary = topology(platform, demo).primary
    os.kill(step_of(platform, name), signal.SIGKILL)
    done = platform.ended(name)

    assert topology(platform, demo).primary.pod == primary.pod
    [failure] = failures_of(nodes_of(done.workflow).values())
    assert "injected the fault switchover at" in failure.reason
    assert done.outputs["verdict"] == "INVALID"
    assert lock_of(platform, demo) is None
    with primary.session(root_credentials(platform.kube, platform.kube.cluster(demo))) as connection:
        assert ledger.ids(connection, name), "the test rows were not kept"
        ledger.clear_all(connection, [name])
