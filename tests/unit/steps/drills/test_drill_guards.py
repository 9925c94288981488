"""Tests of a drill's safety checks, lock parsing and stale lock detection."""

from dataclasses import replace
from datetime import UTC, datetime

import pytest

from steps.clients.kube.workflows import phase_of
from steps.cluster.locks.cluster_lock import ANNOTATION, ClusterLock, is_stale, read
from steps.cluster.model.policy.settings import is_switched_off
from steps.cluster.model.resource import Cluster
from steps.cluster.state.topology import Topology
from steps.core.errors import Refused
from steps.drills.facts import kill_switch_message
from steps.drills.faults.registry import FAULTS
from steps.drills.guards import describe_plan, refusals, require_safe
from tests.help.drills.facts import facts, topology
from tests.help.drills.story import measurement


@pytest.mark.parametrize("fault", FAULTS.values(), ids=list(FAULTS))
def test_healthy_cluster_that_allows_drills_is_accepted(fault: object) -> None:
    # Set `allow_outage`, because faults that cause an outage are refused without it.
    assert refusals(facts(allow_outage=True), fault) == []  # type: ignore[arg-type]


@pytest.mark.parametrize(
    ("changes", "message"),
    [
        ({"labels": {}}, "does not allow drills (it has no label tiphys.dev/drills, expected 'allowed')"),
        ({"labels": {"tiphys.dev/drills": "forbidden"}}, "'forbidden'"),
        ({"drills": "off"}, "kill switch"),
        ({"drills": ""}, "'' is neither on nor off, and is treated as off"),
        ({"drills": "onn"}, "'onn' is neither on nor off, and is treated as off"),
        ({"topology": topology(3, online=2)}, "not fully ONLINE"),
        ({"topology": Topology("demo", 3)}, "no majority view"),
        ({"topology": topology(2)}, "would lose quorum"),
        ({"routers_ready": 1}, "1 of 2 Routers"),
        ({"pending": ("the metadata does not name demo-2",)}, "does not name demo-2"),
        ({"routers_ready": 0, "routers_wanted": 0}, "no Router"),
        ({"lock": ClusterLock("other", "crash", "today")}, "'other'"),
        ({"lock": ClusterLock("", "", "")}, "an unknown workflow"),
    ],
)
def test_each_check_refuses_with_a_reason(changes: dict[str, object], message: str) -> None:
    reasons = refusals(facts(**changes), FAULTS["crash"])
    assert len(reasons) == 1 and message in reasons[0]
    with pytest.raises(Refused, match="nothing was changed"):
        require_safe(facts(**changes), FAULTS["crash"])


def test_refusal_for_a_single_server_says_that_it_is_the_only_one() -> None:
    assert "has only one server" in refusals(facts(topology=topology(1)), FAULTS["crash"])[-1]


def test_all_reasons_are_reported_together() -> None:
    found = refusals(facts(labels={}, drills="off", routers_ready=0), FAULTS["crash"])
    assert len(found) == 3


def test_switchover_requires_a_secondary_but_no_spare_member() -> None:
    assert refusals(facts(topology=topology(2)), FAULTS["switchover"]) == []
    assert "no ONLINE secondary" in refusals(facts(topology=topology(1)), FAULTS["switchover"])[0]
    assert len(refusals(facts(topology=topology(1)), FAULTS["delete-pod"])) == 2


def test_drill_is_not_refused_by_its_own_lock() -> None:
    assert refusals(facts(lock=ClusterLock("run-1", "crash", "today")), FAULTS["crash"]) == []


def test_only_production_requires_approval() -> None:
    assert facts(labels={"tiphys.dev/environment": "production"}).production
    assert not facts().production


def test_any_kill_switch_value_other_than_on_disables_drills() -> None:
    assert not is_switched_off("on") and not is_switched_off(" ON ") and not is_switched_off(None)
    assert is_switched_off("off") and is_switched_off("") and is_switched_off("yes")
    assert "neither" not in kill_switch_message("off") and "neither" not in kill_switch_message(" OFF")


def test_dry_run_lists_the_plan_and_the_checks() -> None:
    crash = FAULTS["crash"]
    text = describe_plan(facts(), crash, "kill -9 of mysqld in demo-0", dry_run=True)
    assert text.startswith("Dry run, nothing was changed. Plan for cluster demo: kill -9 of mysqld in ")
    for fragment in (
        "kill switch",
        "allows drills",
        "3/3 ONLINE",
        "leaves 2 of 3 servers and quorum requires 2",
        "2 of 2 Routers",
    ):
        assert fragment in text, text
    assert "approval" not in text
    production = facts(labels={"tiphys.dev/environment": "production"}, drills=None)
    text = describe_plan(production, FAULTS["switchover"], "x", dry_run=False)
    assert text.startswith(f"Plan for cluster demo: x. {FAULTS['switchover'].impact} The drill requires approval")
    assert "leaves 3 of 3 servers" in text and "allows drills" in text and "othing was changed" not in text


def test_lock_is_parsed_and_a_corrupt_lock_has_no_owner() -> None:
    def cluster(text: str) -> Cluster:
        return Cluster({"metadata": {"name": "demo", "annotations": {ANNOTATION: text}}})

    assert read(Cluster({"metadata": {"name": "demo"}})) is None
    found = read(cluster('{"workflow": "w", "fault": "crash", "since": "t", "before": {"primary": "p"}, "new": 1}'))
    assert found == ClusterLock("w", "crash", "t", {"primary": "p"})
    for broken in ("{", "[]", '"x"', "1"):
        assert read(cluster(broken)) == ClusterLock("", "", ""), broken


def test_lock_is_stale_once_its_workflow_has_ended_or_it_expires() -> None:
    now = datetime(2026, 11, 21, 12, tzinfo=UTC)
    lock = ClusterLock("w", "crash", "t")
    assert not is_stale(lock, {"w": "Running"}, now)
    assert not is_stale(lock, {"w": ""}, now), "a workflow without a phase has not ended"
    assert is_stale(lock, {"w": "Failed"}, now) and is_stale(lock, {"w": "Succeeded"}, now)
    assert is_stale(lock, {"other": "Running"}, now)
    manual = replace(lock, expires="2026-11-21T12:10:00+00:00")
    assert not is_stale(manual, {}, now), "the lock of a manual drill has not expired"
    assert is_stale(replace(manual, expires="2026-11-21T11:50:00+00:00"), {}, now)
    assert is_stale(replace(manual, expires="nonsense"), {}, now)
    assert is_stale(replace(manual, expires="2026-11-21T12:10:00"), {}, now), "a time without a zone is invalid"
    assert phase_of({}) == "" and phase_of({"status": {"phase": "Error"}}) == "Error"


def test_plan_of_a_switchover_names_the_new_primary_and_the_pause() -> None:
    fault = FAULTS["switchover"]
    target = replace(measurement().target, pod="web-0", preferred_pod="web-1")
    plan = describe_plan(facts(), fault, fault.describe(target), dry_run=False)
    assert "switch the primary from web-0 to web-1" in plan and "Writes pause" in plan
