"""Tests of a measuring step that starts a second time.

Argo creates a pod again if Kubernetes has deleted it by force. The local engine follows only the retry strategy, so the
test makes that strategy retry a deleted pod.
"""

import pytest

from steps.clients.kube.failures import failures_of
from steps.clients.kube.workflows import nodes_of
from steps.cluster.model.credentials import root_credentials
from steps.cluster.state import ledger
from tests.help.scenarios.cluster_health import lock_of, topology, wait_until_healthy
from tests.help.scenarios.platform_run import wait_for
from tests.help.scenarios.run_steps import running_pods
from workflows.building.containers import RETRYABLE


@pytest.fixture
def repeats_deleted_pod(platform):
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
@pytest.mark.usefixtures("repeats_deleted_pod")
def test_primary_moves_only_once_if_the_measuring_pod_is_lost(platform, demo):
    wait_until_healthy(platform, demo)
    name = platform.submit("failover-drill", cluster=demo, fault="switchover", steady_seconds=1, settle_seconds=30)
    wait_for(lambda: " fault-took-effect " in platform.tiphys("logs", name).stdout, "the fault to take effect")
    primary = topology(platform, demo).primary
    [pod] = running_pods(platform, name)
    platform.kube.delete("pods", pod, grace_seconds=0)
    done = platform.ended(name)

    assert topology(platform, demo).primary.pod == primary.pod
    [failure] = failures_of(nodes_of(done.workflow).values())
    assert "injected the fault switchover at" in failure.reason
    # The local kubelet may give the first pod enough time to upload its measurement.
    assert done.outputs["verdict"] in ("INVALID", "ABORTED") and failure.reason.startswith(done.outputs["verdict"])
    assert lock_of(platform, demo) is None
    with primary.session(root_credentials(platform.kube, platform.kube.cluster(demo))) as connection:
        assert ledger.ids(connection, name), "the test rows were not kept"
        ledger.clear_all(connection, [name])
