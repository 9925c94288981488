"""Tests of the node drain drill: planning, safety checks, and the check that the drain took effect."""

from dataclasses import replace
from datetime import UTC, datetime
from typing import Any

import pytest

from steps.clients.kube import cordon
from steps.clients.kube.scheduling import selector_matches
from steps.core.text import WIDTH
from steps.drills.faults.drain.eviction import FINISHED, Action, Decision
from steps.drills.faults.drain.fault import DrainNode
from steps.drills.faults.drain.inventory import DisruptionBudget, DrainOptions, NodeInventory, describe_event_pod
from steps.drills.faults.drain.other_clusters import recently_restarted
from steps.drills.faults.drain.plan import plan
from steps.drills.faults.evidence import FaultTarget, router_recovered
from steps.drills.faults.samples import PodSample
from steps.drills.guards import refusals
from steps.drills.report.result import evaluate
from steps.drills.report.timeline import timeline
from tests.help.drills.facts import facts, topology
from tests.help.drills.story import EXPELLED_AT, measurement, replace_pod

OPTIONS = DrainOptions("run-1")
EVICTED = Decision("tiphys", "demo-0", "uid-1", Action.EVICT, "", 90)
SKIPPED = Decision("kube-system", "proxy", "uid-2", Action.SKIP, "is of DaemonSet proxy")


def found(**changes: Any) -> NodeInventory:
    defaults = NodeInventory(
        "node-1",
        topology().members[0],
        True,
        ["demo-0"],
        ["demo-router-a"],
        [EVICTED, SKIPPED],
        namespace="",
        event_pods=(),
        steps={},
    )
    return replace(defaults, **changes)


def drained(options: DrainOptions = OPTIONS, **changes: Any) -> DrainNode:
    return DrainNode(found(**changes), options)


def target(fault: DrainNode) -> FaultTarget:
    return replace(measurement().target, primary="")


def plan_text(
    fault: DrainNode, found: NodeInventory, options: DrainOptions = OPTIONS, *, dry_run: bool = True, **changes: Any
) -> str:
    backups = ["recent backup: nightly-1, 3 h old"]
    return plan(
        facts(**changes), found, options, fault.seconds, hands_over=fault.hands_over, dry_run=dry_run, backups=backups
    )


@pytest.mark.parametrize(
    ("label", "volume", "text"),
    [
        ("eventbus-name", "emptyDir", "all triggers stop until you restart"),
        ("eventbus-name", "persistentVolumeClaim", "webhooks fail until it runs again"),
        ("eventsource-name", "emptyDir", "events are lost"),
        ("sensor-name", "emptyDir", "events wait on the bus"),
    ],
)
def test_plan_names_the_evicted_pods_of_argo_events(label: str, volume: str, text: str) -> None:
    pod = {"metadata": {"name": "p", "namespace": "ns", "labels": {label: "x"}}, "spec": {"volumes": [{volume: {}}]}}
    words = " ".join(plan_text(drained(), found(event_pods=[describe_event_pod(pod)])).split())
    assert "triggers ns/p is" in words and text in words
    assert describe_event_pod({"metadata": {"name": "p"}, "spec": {}}) == ""


def test_plan_warns_if_the_gateway_of_a_backup_volume_is_evicted() -> None:
    for decision in (EVICTED, SKIPPED):
        inventory = found(decisions=[EVICTED, replace(decision, pod="tiphys-backup-volume-5d9c-x2x4q")])
        assert ("serves a backup volume" in plan_text(drained(), inventory)) is (decision is EVICTED)


def test_node_with_one_member_is_accepted_and_the_plan_lists_its_pods() -> None:
    finished = Decision("tiphys", "step-of-an-earlier-run", "uid-3", Action.SKIP, FINISHED)
    decisions = [EVICTED, SKIPPED, finished, replace(finished, uid="uid-4")]
    budget = DisruptionBudget("tiphys/demo-pdb", 1, frozenset({"uid-1"}))
    inventory = found(
        budgets=[budget], decisions=decisions, open_nodes=["node-2"], alternative_nodes={"uid-1": ["node-2"]}
    )
    fault = DrainNode(inventory, OPTIONS)
    assert refusals(facts(), fault) == []
    lines = plan_text(fault, inventory).splitlines()
    for line in (
        "Dry run, nothing was changed. Plan:",
        "evicts     1 pod within 210 s (twice the longest grace period plus 30 s):",
        "           - tiphys/demo-0: grace period 90 s, budget demo-pdb",
        "           - kube-system/proxy: is of DaemonSet proxy",
        "           - 2 finished pods",
        "budget     tiphys/demo-pdb currently allows 1 disruption and covers 1 pod on",
        "           this node",
        "elsewhere  node-2 is schedulable (free capacity was not checked)",
        "quorum     2 of 3 servers remain; quorum requires 2",
        "routers    1 of 2 remain; all are ready",
        "backup     recent backup: nightly-1, 3 h old",
        "           the kill switch (ConfigMap tiphys-settings) allows drills",
    ):
        assert line in lines, "\n".join(lines)
    assert not [line for line in lines if line.startswith(("first", "approval"))]
    assert fault.describe(target(fault)) == (
        "cordon node-1, evict 1 pod (demo-0) within 210 s, and restore the node after hold-seconds"
    )
    options = replace(OPTIONS, switchover_first=True)
    first = drained(options)
    assert "switch the primary away from demo-0, then" in first.describe(target(first))
    assert first.event == "the primary's node was drained after a switchover"
    assert "first      switch the primary from demo-0 to a member on another node" in plan_text(first, found(), options)
    assert "keep the existing cordon" in drained(cordoned=True).describe(target(fault))
    assert "the node was already cordoned, and stays cordoned" in plan_text(fault, found(cordoned=True))
    production = plan_text(fault, inventory, dry_run=False, labels={"tiphys.dev/environment": "production"})
    assert production.startswith("Plan:\n") and "approval   required, because" in production


def test_plan_names_pods_that_cannot_be_rescheduled() -> None:
    bound = found(
        open_nodes=["node-2"], alternative_nodes={"uid-1": []}, unmovable_claims={"uid-1": ["datadir-demo-0"]}
    )
    assert "its volume (datadir-demo-0)" in " ".join(plan_text(drained(), bound).split())
    assert "stays Pending until the node is uncordoned" in " ".join(plan_text(drained(), bound).split())
    nowhere = found(alternative_nodes={"uid-1": []})
    assert "no other node can run it" in " ".join(plan_text(drained(), nowhere).split())
    assert "no other node is schedulable, so evicted pods wait" in plan_text(drained(), nowhere)
    held = plan_text(drained(), found(budgets=[DisruptionBudget("tiphys/none", 0, frozenset({"uid-1"}))]))
    assert "unless that changes, its pods are not evicted" in " ".join(held.split())


def test_plan_fits_the_terminal_and_abbreviates_long_lists() -> None:
    many = [replace(EVICTED, pod=f"a-pod-of-some-application-{n:03}", uid=f"u{n}") for n in range(200)]
    inventory = found(decisions=[*many, SKIPPED], open_nodes=[f"node-of-a-long-name-{n}" for n in range(40)])
    fault = DrainNode(inventory, OPTIONS)
    lines = plan_text(fault, inventory).splitlines()
    assert max(map(len, lines)) <= WIDTH and len(lines) > 200
    assert "and 34 more" in " ".join(" ".join(lines).split())
    assert "197 more" in fault.describe(target(fault)) and len(fault.describe(target(fault))) < 250


UNMANAGED = Decision("tiphys", "lone", "u", Action.REFUSE, "has no controller")


@pytest.mark.parametrize(
    ("changes", "options", "message"),
    [
        ({"servers": ["demo-0", "demo-1"]}, OPTIONS, "2 of the 3 servers are on node node-1"),
        ({"decisions": [EVICTED, UNMANAGED]}, OPTIONS, "tiphys/lone has no controller"),
        ({"note": cordon.Cordon("run-2", "tiphys", "t")}, OPTIONS, "run-2"),
        ({"clusters_that_block": ["shop-1 of another cluster"]}, OPTIONS, "shop-1 of another cluster"),
        (
            {"missing_permissions": ["create pods/eviction"]},
            OPTIONS,
            "lacks cluster-wide permission to create pods/eviction",
        ),
        (
            {
                "budgets": [
                    DisruptionBudget("t/a", 1, frozenset({"uid-1"})),
                    DisruptionBudget("t/b", 1, frozenset({"uid-1"})),
                ]
            },
            OPTIONS,
            "t/a, t/b",
        ),
    ],
)
def test_each_node_check_refuses_with_a_reason(changes: dict[str, Any], options: DrainOptions, message: str) -> None:
    (reason,) = refusals(facts(), drained(options, **changes))
    assert message in reason


def test_switchover_first_is_refused_without_a_member_on_another_node() -> None:
    options = replace(OPTIONS, switchover_first=True)
    reasons = refusals(facts(), drained(options, servers=["demo-0", "demo-1", "demo-2"]))
    assert len(reasons) == 2 and "no member to switch over to" in reasons[1]
    assert len(refusals(facts(), drained(options, servers=["demo-0", "demo-1", "demo-2"], is_primary=False))) == 1


def test_proof_requires_an_empty_node_and_a_replaced_pod() -> None:
    m = measurement()
    fault = drained()
    evidence = m.evidence()
    gone = [*m.pods, replace_pod(m.target.initial_pod, at=EXPELLED_AT, uid="uid-9")]
    full = replace(
        evidence, pods=gone, injector_evidence="node node-1 was empty after 3.0 s (2 pods)", injector_evidence_at=12.0
    )
    proof = fault.proof(m.target, full)
    assert proof is not None and "uid-9" in proof.text and "was empty" in proof.text and proof.seen_at >= EXPELLED_AT
    assert fault.proof(m.target, replace(full, injector_evidence="")) is None, "the drain did not finish"
    assert fault.proof(m.target, replace(full, pods=m.pods)) is None, "the pod is still the same"


def test_verdict_of_a_blocked_drain_names_the_budget() -> None:
    error = "StepError: Node node-1 was not empty after 4 s: pod tiphys/demo-0: disruption budget holds-all"
    m = replace(measurement(), proof=None, end="not-landed", end_reason="no proof within 5 s", injection_error=error)
    reasons = evaluate(m, None).verdict.reasons
    assert "Node node-1 was not empty after 4 s" in reasons[0] and "holds-all" in reasons[0], reasons


def test_router_drain_is_proven_by_replacement_and_recovers_when_all_are_ready() -> None:
    m = measurement()
    before = pod_sample("demo-router-a", 0.0)
    router_target = replace(m.target, router=before)
    fault = drained(router="demo-router-a", routers_ready=2, servers=[], is_primary=False)
    assert fault.event == "a Router's node was drained" and not fault.removes_member
    start = [*m.pods, before, pod_sample("demo-router-b", 0.0)]
    evidence = replace(m.evidence(), pods=start, injector_evidence="node node-1 was empty", injector_evidence_at=12.0)
    assert fault.proof(router_target, evidence) is None and fault.has_recovered(router_target, evidence)
    going = [*start, before._replace(at=11.0, uid="", ready=False)]
    proof = fault.proof(router_target, replace(evidence, pods=going))
    assert proof is not None and "demo-router-a was replaced" in proof.text and proof.at == 11.0
    assert fault.proof(router_target, replace(evidence, pods=going, injector_evidence="")) is None
    assert (
        not fault.has_recovered(router_target, replace(evidence, pods=going))
        and router_recovered(router_target, evidence) is None
    )
    new = pod_sample("demo-router-c", 14.0)
    coming = [*going, new._replace(at=12.0, ready=False)]
    assert not fault.has_recovered(router_target, replace(evidence, pods=coming))
    assert fault.has_recovered(router_target, replace(evidence, pods=[*coming, new]))
    assert router_recovered(router_target, replace(evidence, pods=coming)) is None
    assert router_recovered(router_target, replace(evidence, pods=[*coming, new])) == new


def pod_sample(name: str, at: float) -> PodSample:
    return PodSample(at, name, f"uid-of-{name}", ready=True, container=f"id-of-{name}", node="node-1")


def test_drain_of_a_secondary_shows_no_election() -> None:
    """The drained member was never the primary, so the timeline must not show an election."""
    m = measurement()
    secondary = replace(m.target, server="uuid-c", pod="demo-2", primary="uuid-a")
    snapshots = [snapshot for snapshot in m.evidence().snapshots if snapshot.at < EXPELLED_AT]
    quiet = replace(m.evidence(), snapshots=snapshots)
    events = timeline(secondary, quiet, None, [[a for a in m.of_kind("write")[0] if a.server == "uuid-a"]])
    assert events.at("elected") is None and events.at("routed") is None and events.at("first-write") is None
    assert timeline(secondary, m.evidence(), None, m.of_kind("write")).at("elected") is not None, (
        "the primary also failed"
    )


def test_selectors_follow_kubernetes_semantics() -> None:
    labels = {"app": "db", "tier": "1"}
    assert selector_matches({}, labels) and selector_matches({"matchLabels": {"app": "db"}}, labels)
    assert not selector_matches({"matchLabels": {"app": "web"}}, labels)

    def matches(operator: str, key: str, *values: str) -> bool:
        return selector_matches(
            {"matchExpressions": [{"key": key, "operator": operator, "values": list(values)}]}, labels
        )

    assert matches("In", "app", "db", "x") and not matches("In", "app", "x") and not matches("In", "none", "x")
    assert matches("NotIn", "app", "x") and matches("NotIn", "none", "x") and not matches("NotIn", "app", "db")
    assert matches("Exists", "app") and not matches("Exists", "none")
    assert matches("DoesNotExist", "none") and not matches("DoesNotExist", "app")


def test_recently_restarted_member_of_another_cluster_is_reported() -> None:
    now = datetime(2026, 12, 18, 12, tzinfo=UTC)

    def server(name: str, started: str) -> dict[str, Any]:
        running = {"name": "mysql", "state": {"running": {"startedAt": started}}}
        status = {"containerStatuses": [running], "conditions": [{"type": "Ready", "status": "True"}]}
        return {"metadata": {"name": name}, "status": status}

    settled = server("shop-0", "2026-12-18T11:00:00Z")
    assert recently_restarted([settled], now) == ""
    assert "shop-1 started or stopped 60 s ago" in recently_restarted(
        [settled, server("shop-1", "2026-12-18T11:59:00Z")], now
    )
