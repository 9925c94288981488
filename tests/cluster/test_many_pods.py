"""Tests of draining a full node on which a tenth of the pods are covered by PodDisruptionBudgets."""

import os

from steps.clients.kube import cordon
from steps.cluster.model.client import Kube
from steps.drills.faults.drain.eviction import Policy, decide, describe_remaining, drain, drain_timeout, pods_on
from tests.cluster.real import HOSTNAME, NAMESPACE, RUN_LABEL, Real, RecordDrain, uids, wait_for
from tests.cluster.workloads import budget, pod_spec, workload

WANTED = int(os.environ.get("TIPHYS_E2E_PODS", "100"))
"""Number of pods to create, limited by the node's capacity."""
AT_ONCE = 12
"""Number of pods started at a time. A busy kubelet times out if it has to start hundreds at once."""
SLOWEST_SECONDS = 60
"""Shutdown time of the slowest pod. It matches the one-minute preStop hook that Oracle's operator uses."""


def test_full_node_is_drained_and_its_duration_recorded(
    real: Real, drains: Kube, drained_node: str, nodes: list[str], run: str, namespace: str, record_drain: RecordDrain
) -> None:
    here = [pod for pod in real.all("pods", "-A", "--field-selector", f"spec.nodeName={drained_node}")]
    room = int(real.get("nodes", drained_node)["status"]["allocatable"]["pods"]) - len(here)
    count = min(WANTED, room)
    guarded = max(1, count // 10 // 2)
    many = count - 2 * guarded - 1
    # Pin the `many` pods to the drained node, because starting replacements elsewhere would distort the measurement.
    bound = {RUN_LABEL: run, HOSTNAME: real.get("nodes", drained_node)["metadata"]["labels"][HOSTNAME]}
    real.apply(
        workload("Deployment", "many", namespace, pod_spec(run, end=1, nodeSelector=bound), replicas=0),
        workload("Deployment", "one", namespace, pod_spec(run, end=1), replicas=guarded),
        workload("StatefulSet", "other", namespace, pod_spec(run, end=1), replicas=guarded),
        workload("Deployment", "slowest", namespace, pod_spec(run, pre_stop=SLOWEST_SECONDS, grace=90)),
        budget("one", namespace, "one", maxUnavailable=1),
        budget("other", namespace, "other", minAvailable=max(0, guarded - 2)),
    )
    for reached in range(AT_ONCE, many, AT_ONCE):
        real.kubectl("scale", "deployment", "many", "-n", namespace, f"--replicas={reached}")
        real.running(namespace, "many", reached, seconds=1200)
    real.kubectl("scale", "deployment", "many", "-n", namespace, f"--replicas={many}")
    for app, replicas in {"many": many, "one": guarded, "other": guarded, "slowest": 1}.items():
        real.running(namespace, app, replicas, seconds=1200)
    wait_for(
        lambda: all(item["status"]["disruptionsAllowed"] for item in real.all("pdb", "-n", namespace)),
        "the budgets to allow disruptions",
    )
    pods = [pod for pod in pods_on(drains, drained_node) if pod["metadata"]["namespace"] == namespace]
    assert len(pods) == count and all(pod["spec"]["nodeName"] == drained_node for pod in pods)
    decisions = decide(pods, Policy(run, NAMESPACE, "none"))
    cordon.cordon(drains, drained_node, cordon.Cordon(run, NAMESPACE, "now"))
    with real.allow_nodes(nodes[1:], run):
        # Allow extra time, because each pod under a PodDisruptionBudget waits for a replacement to become ready.
        evictions = drain(drains, drained_node, decisions, drain_timeout(decisions) + guarded * 60)
    assert describe_remaining(evictions) == ""
    assert not uids(pods_on(drains, drained_node)) & uids(pods)
    assert cordon.release(drains, drained_node, run)
    recorded = [
        {
            "namespace": eviction.namespace,
            "pod": eviction.pod,
            "attempts": eviction.attempts,
            "gone_seconds": eviction.removed,
            "accepted_seconds": eviction.accepted,
        }
        for eviction in evictions
    ]
    record_drain(f"a node with {count} pods, {2 * guarded} of them behind budgets", recorded)
