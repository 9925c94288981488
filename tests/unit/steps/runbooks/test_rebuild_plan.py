"""Tests of the safety checks, the plan and the template of rebuild-member."""

from dataclasses import replace
from typing import Any

import pytest

from eventsources.triggerable import INTERNAL_LABEL, triggerable
from steps.clients.mysql.gtid import GtidSet
from steps.cluster.state.divergence import MemberComparison
from steps.cluster.state.topology import Member, View, majority_topology
from steps.core.errors import BadParameters
from steps.runbooks.rebuild_member.plan import (
    ACCEPTABLE,
    Facts,
    describe_plan,
    parse_accepted,
    preparation,
    refusals,
    resolve_member,
    scope,
)
from steps.runbooks.rebuild_member.result import stale_rows
from tests.help.local.statefulsets import CLAIMS, names, stateful
from tiphys.local.controllers import statefulset
from tiphys.reference.pages import runbook_page
from workflows import rebuild_member

SOURCE = "aaaaaaaa-aaaa-aaaa-aaaa-aaaaaaaaaaaa"
DIFFERENT = MemberComparison(differences=["they hold different transactions under 1 of 9 recent GTIDs"])
STATES = {"P": "ONLINE", "S": "ONLINE", "R": "RECOVERING", "U": "UNREACHABLE", "s": "ONLINE"}


def facts(servers: str, **fields: Any) -> Facts:
    """Return the facts for rebuilding the last of `servers`, which has one letter per server.

    Group members are `P` (primary), `S` (secondary), `R` (recovering), `U` (unreachable) or `s` (a secondary that does
    not answer). Servers outside the group are `O` (offline) or `D` (down).
    """
    pods = {f"db-{number}": letter for number, letter in enumerate(servers)}
    group = tuple(
        Member(pod, pod, 3306, STATES[letter], "PRIMARY" if letter == "P" else "SECONDARY", "9.7.4", pod)
        for pod, letter in pods.items()
        if letter in STATES
    )
    silent = {pod: "timed out" for pod, letter in pods.items() if letter in "UDs"}
    views = {pod: View(pod, () if pods[pod] == "O" else group, pods[pod] == "P") for pod in pods if pod not in silent}
    pod = list(pods)[-1]
    topology = majority_topology("db", len(pods), views, silent)
    return Facts(topology, pod, f"datadir-{pod}", "uid", silence=silent.get(pod, ""), **fields)


@pytest.mark.parametrize("servers", ["PSS", "PSR", "PSU", "PSO", "PSD", "POO", "PDO", "PO", "PD", "PSSS", "PSSDS"])
def test_rebuild_that_keeps_the_quorum_is_allowed(servers: str) -> None:
    assert refusals(facts(servers), {"unreachable"}) == []


@pytest.mark.parametrize(
    ("servers", "reason"),
    [
        ("P", "only one server"),
        ("SSP", "db-2 is the primary"),
        ("PPP", "multi-primary mode"),
        ("OOO", "no primary"),
        ("PUU", "no primary"),
        ("PS", "only 1 of 2 servers would remain ONLINE and 2 are required: add a server"),
        ("PR", "only 1 of 2"),
        ("PDS", "only 1 of 3"),
        ("POS", "only 1 of 3"),
        ("PSDS", "only 2 of 4"),
        ("PSDDS", "only 2 of 5"),
        ("PRS", "db-1 is RECOVERING"),
        ("PRO", "db-1 is RECOVERING"),
        ("PSSUS", "db-3 is UNREACHABLE"),
        ("PsS", "db-1 does not respond"),
    ],
)
def test_primary_and_quorum_refusals_cannot_be_accepted(servers: str, reason: str) -> None:
    (refusal,) = refusals(facts(servers), ACCEPTABLE)
    assert reason in refusal


def test_other_member_whose_pod_is_being_deleted_does_not_count() -> None:
    assert "db-1 is being deleted" in refusals(facts("PSS", leaving=["db-1"]), ())[0]
    assert refusals(facts("PSS", leaving=["db-2"]), ()) == []


def test_primary_of_a_second_group_is_refused() -> None:
    apart = facts("PSO")
    own = View("db-2", (Member("db-2", "db-2", 3306, "ONLINE", "PRIMARY", "9.7.4", "db-2"),), writable=True)
    topology = majority_topology("db", 3, {**apart.topology.views, "db-2": own}, {})
    assert "considers itself a primary" in refusals(replace(apart, topology=topology), ACCEPTABLE)[0]


@pytest.mark.parametrize(
    ("name", "found", "text"),
    [
        ("errant-transactions", facts("PSO", errant={"db-2": GtidSet.parse(f"{SOURCE}:1-2")}), f"({SOURCE}:1-2)"),
        ("divergence", facts("PSS", own_comparison=DIFFERENT), "1 of 9 recent GTIDs"),
        ("unreachable", facts("PSD"), "does not respond (timed out)"),
    ],
)
def test_each_loss_is_named_and_needs_its_own_acceptance(name: str, found: Facts, text: str) -> None:
    (refusal,) = refusals(found, set(ACCEPTABLE) - {name})
    assert text in refusal and f"accept={name}" in refusal
    assert refusals(found, {name}) == []
    plan = describe_plan(found, dry_run=True)
    assert text in plan and "has no GTID that the group lacks" not in plan


def test_acceptance_does_not_cover_transactions_after_the_plan() -> None:
    found = facts("PSO", errant={"db-2": GtidSet.parse(f"{SOURCE}:1-3")})
    assert f"1 transaction ({SOURCE}:3)" in refusals(found, ACCEPTABLE, GtidSet.parse(f"{SOURCE}:1-2"))[0]
    assert refusals(found, ACCEPTABLE, GtidSet.parse(f"{SOURCE}:1-3")) == []


@pytest.mark.parametrize("fields", [{"errant": {"db-1": GtidSet.parse(f"{SOURCE}:1")}}, {"diverged": ["db-1"]}])
def test_other_unsound_member_leaves_the_group_only_if_accepted(fields: dict[str, Any]) -> None:
    found = facts("PSS", **fields)
    assert "transactions of db-1 differ" in refusals(found, ())[0] and refusals(found, {"divergence"}) == []
    assert found.donor == "db-0" and "the removal of db-1 from the group" in scope(found)


@pytest.mark.parametrize(
    ("servers", "runbooks"),
    [("SSP", ["switch-primary"]), ("PPP", ["set-topology"]), ("PS", ["scale-cluster"]), ("P", []), ("OOO", [])],
)
def test_refusal_advises_the_run_that_lifts_it(servers: str, runbooks: list[str]) -> None:
    assert [each.runbook for each in preparation(facts(servers))] == runbooks


@pytest.mark.parametrize("typed", ["2", "02", "db-2", "db-2.db-instances.shop.svc.cluster.local"])
def test_member_is_a_pod_a_host_or_an_ordinal(typed: str) -> None:
    assert resolve_member("db", 3, typed) == "db-2"


@pytest.mark.parametrize("typed", ["3", "db-3", "other-2", "db-router-0", "db-reports-0", "datadir-db-2", "10.0.0.2"])
def test_name_that_is_not_a_server_of_the_cluster_is_rejected(typed: str) -> None:
    with pytest.raises(BadParameters, match="db-0, db-1, db-2"):
        resolve_member("db", 3, typed)


def test_unknown_acceptance_is_rejected() -> None:
    with pytest.raises(BadParameters, match="quorum cannot be accepted"):
        parse_accepted("unreachable,quorum")


def test_stale_metadata_rows_are_found_by_uuid_or_by_pod() -> None:
    host = "db-1.db-instances.shop.svc.cluster.local:3306"
    rows = [("new", host, host), ("a", host, host), ("b", "db-1", "10.0.0.1:3306"), ("old", "x", "x")]
    member = Member("new", "", 3306, "ONLINE", "SECONDARY", "", "db-1")
    assert stale_rows([*rows, ("other", "db-10:3306", "db-10:3306")], member, "old") == ["a", "b", "old"]


def test_runbook_is_listed_for_users_but_no_event_can_start_it() -> None:
    template = rebuild_member.build().to_dict()
    assert "rebuild-member" not in {runbook.name for runbook in triggerable()}
    assert INTERNAL_LABEL not in template["metadata"]["labels"]
    assert "cannot start this runbook" in runbook_page(template)
    parameters = [each["name"] for each in template["spec"]["arguments"]["parameters"]]
    assert parameters == ["cluster", "member", "accept", "dry-run", "timeout-seconds"]


def test_statefulset_creates_no_pod_while_its_claim_is_being_deleted() -> None:
    """Kubernetes 1.36.3 reported "pvc datadir-mycluster-0 is being deleted" until the claim was gone."""
    found = statefulset.plan(stateful(2), [], CLAIMS, {"data-db-1"})
    assert names(found) == (["db-0"], []) and found.blocked == [("db-1", "data-db-1")]


def test_unreachable_majority_needs_its_own_acceptance() -> None:
    (refusal,) = refusals(facts("PDD"), set(ACCEPTABLE) - {"newer-data"})
    assert "db-1, db-2 do not respond and are a majority" in refusal
    assert refusals(facts("PDD"), ACCEPTABLE) == []
