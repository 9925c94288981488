"""Tests of draining a node on a real API server, with real pods and PodDisruptionBudgets."""

from collections.abc import Iterator
from contextlib import suppress
from typing import Any

import pytest

from steps.clients.kube.errors import NotFound
from steps.cluster.model import client
from steps.cluster.model.client import Kube
from steps.drills.faults.drain.eviction import Action, Eviction, Policy, decide, describe_remaining, drain, pods_on
from tests.help.local.pods import Cluster, cluster, pod
from tests.help.waiting import FastClock, eventually
from tiphys.local.platform.access import write_kubeconfig

POLICY = Policy("drill-1", "tiphys", "demo")
QUICK = ["sh", "-c", "trap 'kill $!; exit 0' TERM; sleep 600 & wait"]


@pytest.fixture(scope="module")
def platform(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with cluster(tmp_path_factory.mktemp("eviction"), "controllers", "kubelet") as running:
        yield running


@pytest.fixture
def kube(platform: Cluster, monkeypatch: pytest.MonkeyPatch) -> Iterator[Kube]:
    monkeypatch.setenv("KUBECONFIG", str(platform.settings.kubeconfig))
    eventually((platform.home / "admin.token").exists)
    write_kubeconfig(platform.settings)
    connected = client.connect("tiphys")
    eventually(lambda: nodes(connected))
    yield connected
    for resource in ("statefulsets", "poddisruptionbudgets", "pods"):
        for item in connected.all(resource):
            with suppress(NotFound):  # The object may already have been deleted along with its owner.
                connected.delete(resource, item["metadata"]["name"], grace_seconds=0 if resource == "pods" else None)
    for name in nodes(connected):
        connected.patch("nodes", name, {"spec": {"unschedulable": None}})
    eventually(lambda: not connected.all("pods"))
    connected.close()


def nodes(kube: Kube) -> list[str]:
    try:
        return [node["metadata"]["name"] for node in kube.all("nodes")]
    except Exception:
        return []


def stateful(name: str, replicas: int, node: str | None = None) -> dict[str, Any]:
    spec = pod("template", QUICK, node=None)["spec"]
    del spec["restartPolicy"]
    if node:
        spec["nodeSelector"] = {"kubernetes.io/hostname": node}
    return {
        "apiVersion": "apps/v1",
        "kind": "StatefulSet",
        "metadata": {"name": name},
        "spec": {
            "replicas": replicas,
            "serviceName": name,
            "podManagementPolicy": "Parallel",
            "selector": {"matchLabels": {"app": name}},
            "template": {"metadata": {"labels": {"app": name}}, "spec": spec},
        },
    }


def budget(name: str, unavailable: int) -> dict[str, Any]:
    spec = {"maxUnavailable": unavailable, "selector": {"matchLabels": {"app": name}}}
    return {"apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": {"name": name}, "spec": spec}


def running(kube: Kube, name: str) -> list[dict[str, Any]]:
    found = kube.all("pods", f"app={name}")
    ready = [
        item
        for item in found
        if any(c["type"] == "Ready" and c["status"] == "True" for c in item["status"].get("conditions") or [])
    ]
    return ready if len(ready) == len(found) else []


def ready(kube: Kube, name: str, replicas: int) -> list[dict[str, Any]]:
    return list(eventually(lambda: len(running(kube, name)) == replicas and running(kube, name)))


@pytest.mark.variation
def test_paged_listing_returns_all_pods_of_the_node(kube: Kube) -> None:
    kube.create("statefulsets", stateful("many", 5, "node-1"))
    ready(kube, "many", 5)
    whole = {item["metadata"]["uid"] for item in pods_on(kube, "node-1")}
    paged = kube.everywhere("pods", "spec.nodeName=node-1", page=2)
    assert (
        len(whole) == 5
        and [item["metadata"]["uid"] for item in paged]
        and whole == {item["metadata"]["uid"] for item in paged}
    )
    assert len(paged) == 5


@pytest.mark.slow
def test_drain_waits_for_the_budget_and_records_eviction_times(kube: Kube) -> None:
    """The budget allows one of three pods to be unavailable, so each eviction waits for the previous replacement."""
    kube.create("statefulsets", stateful("shy", 3))
    kube.create("statefulsets", stateful("free", 2))
    kube.create("poddisruptionbudgets", budget("shy", 1))
    eventually(lambda: (kube.get("poddisruptionbudgets", "shy").get("status") or {}).get("disruptionsAllowed") == 1)
    ready(kube, "shy", 3), ready(kube, "free", 2)
    node = kube.all("pods", "app=shy")[0]["spec"]["nodeName"]
    kube.patch("nodes", node, {"spec": {"unschedulable": True}})
    decisions = decide(pods_on(kube, node), POLICY)
    assert decisions and all(item.action is Action.EVICT for item in decisions)
    evictions = drain(kube, node, decisions, 60.0)
    assert describe_remaining(evictions) == "" and len(evictions) == len(decisions)
    assert all(
        eviction.accepted is not None and eviction.removed is not None and eviction.accepted <= eviction.removed
        for eviction in evictions
    )
    assert not [
        item for item in pods_on(kube, node) if item["metadata"]["uid"] in {eviction.uid for eviction in evictions}
    ]
    assert {item["spec"]["nodeName"] for item in ready(kube, "shy", 3)}.isdisjoint({node})


def test_blocking_budget_is_named_after_the_timeout(kube: Kube, fast_clock: FastClock) -> None:
    kube.create("statefulsets", stateful("stuck", 1, "node-1"))
    (item,) = ready(kube, "stuck", 1)
    kube.create("poddisruptionbudgets", budget("stuck", 0))
    eventually(lambda: (kube.get("poddisruptionbudgets", "stuck").get("status") or {}).get("expectedPods") == 1)
    evictions = drain(kube, "node-1", decide([item], POLICY), 20.0)
    assert "disruption budget stuck" in describe_remaining(evictions) and "tiphys/stuck-0" in describe_remaining(
        evictions
    )
    assert evictions[0].attempts >= 2 and evictions[0].accepted is None and evictions[0].removed is None
    assert kube.get("pods", "stuck-0")["metadata"]["uid"] == item["metadata"]["uid"]


def test_reason_is_reported_if_an_evicted_pod_remains(kube: Kube) -> None:
    """One pod is still in its grace period. The other has terminated but has a finalizer."""
    slow = stateful("slow", 1, "node-1")
    slow["spec"]["template"]["spec"]["containers"][0]["command"] = ["sh", "-c", "trap '' TERM; sleep 60"]
    slow["spec"]["template"]["spec"]["terminationGracePeriodSeconds"] = 45
    kube.create("statefulsets", slow)
    (item,) = ready(kube, "slow", 1)
    evictions = drain_until(kube, item, "it is still on the node: main still running, with a grace period of 45 s")
    assert evictions[0].accepted is not None and evictions[0].removed is None
    kube.delete("pods", "slow-0", grace_seconds=0)

    kube.create("statefulsets", stateful("stuck", 1, "node-1"))
    (item,) = ready(kube, "stuck", 1)
    kube.patch("pods", "stuck-0", {"metadata": {"finalizers": ["example.com/keep"]}})
    try:
        evictions = drain_until(kube, item, "finalizers block its deletion: example.com/keep")
    finally:
        kube.patch("pods", "stuck-0", {"metadata": {"finalizers": None}})
    assert evictions[0].accepted is not None and evictions[0].removed is None


def drain_until(kube: Kube, evicted: dict[str, Any], reason: str) -> list[Eviction]:
    """Keep trying to evict one pod until the drain's status message contains `reason`."""
    evictions: list[Eviction] = []
    decisions = decide([evicted], POLICY)
    drain(kube, "node-1", decisions, 40.0, stopped=lambda: reason in describe_remaining(evictions), results=evictions)
    assert reason in describe_remaining(evictions)
    return evictions


@pytest.mark.variation
def test_pods_of_one_budget_take_turns_and_do_not_delay_other_pods(kube: Kube) -> None:
    kube.create("statefulsets", stateful("held", 4, "node-1"))
    kube.create("statefulsets", stateful("loose", 2, "node-1"))
    pods = [*ready(kube, "held", 4), *ready(kube, "loose", 2)]
    kube.create("poddisruptionbudgets", budget("held", 0))
    eventually(lambda: (kube.get("poddisruptionbudgets", "held").get("status") or {}).get("expectedPods") == 4)
    held = {item["metadata"]["uid"]: "held" for item in pods if item["metadata"]["labels"]["app"] == "held"}
    evictions: list[Eviction] = []

    def enough() -> bool:
        """Return whether the pods without a disruption budget are gone, and the blocked evictions have been retried."""
        loose = [eviction for eviction in evictions if eviction.uid not in held]
        return (
            all(eviction.removed is not None for eviction in loose)
            and sum(eviction.attempts for eviction in evictions) >= len(loose) + 6
        )

    drain(kube, "node-1", decide(pods, POLICY), 90.0, budgets=held, stopped=enough, results=evictions)
    assert {eviction.pod for eviction in evictions if eviction.removed is not None} == {"loose-0", "loose-1"}
    attempts = [eviction.attempts for eviction in evictions if eviction.uid in held]
    assert len(attempts) == 4 and max(attempts) - min(attempts) <= 1, f"attempts per pod: {attempts}"
    assert all("disruption budget held" in eviction.refusal for eviction in evictions if eviction.uid in held)


def test_replacement_pod_with_the_same_name_is_ignored(kube: Kube) -> None:
    """A replacement pod starts on the same uncordoned node. The drain must neither evict nor wait for that pod."""
    kube.create("statefulsets", stateful("back", 1, "node-1"))
    (item,) = ready(kube, "back", 1)
    evictions = drain(kube, "node-1", decide([item], POLICY), 30.0)
    assert describe_remaining(evictions) == ""
    new = eventually(lambda: running(kube, "back"))[0]
    assert new["metadata"]["uid"] != item["metadata"]["uid"]
    again = drain(kube, "node-1", decide([item], POLICY), 30.0)
    assert describe_remaining(again) == "" and kube.get("pods", "back-0")["metadata"]["uid"] == new["metadata"]["uid"]


def test_stopped_drain_requests_no_evictions(kube: Kube) -> None:
    kube.create("statefulsets", stateful("kept", 1, "node-1"))
    (item,) = ready(kube, "kept", 1)
    evictions = drain(kube, "node-1", decide([item], POLICY), 30.0, stopped=lambda: True)
    assert evictions[0].attempts == 0 and "before its eviction was requested" in describe_remaining(evictions)
    assert not kube.get("pods", "kept-0")["metadata"].get("deletionTimestamp")
