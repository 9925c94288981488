"""Tests of the plans of repair-cluster, and of the evidence that a server is stopped."""

from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest

from steps.clients.mysql.gtid import GtidSet
from steps.cluster.model.operator.names import POD_FINALIZERS
from steps.cluster.operations.repair.plan import Kind, RepairPlan, Request, make_plan
from steps.cluster.operations.repair.pods import judge_pod, node_problem
from steps.cluster.operations.repair.state import FORCING, Pod, Status, Survey
from steps.cluster.state.cluster_set import ClusterSet
from steps.cluster.state.topology import Member, View
from steps.orchestration.diagnosis.group import outsider_advice, repair_advice
from steps.orchestration.diagnosis.resources import Resources
from steps.runbooks.repair_cluster.automatic import restricted
from steps.runbooks.repair_cluster.wording import describe_plan, scope

GROUP = "8a94f357-aab4-11df-86ab-c80aa9420000"
ERRANT = "aaaaaaaa-aaaa-aaaa-aaaa-aaaaaaaaaaaa:1"
A, B, C = PODS = ("db-0", "db-1", "db-2")
STOPPED, RUNNING = Pod(stopped=True, detail="mysqld is stopped"), Pod(detail="its node is not Ready")
ACCEPT = Request(accept_unreachable=True)
DAMAGED = Resources(absent={C: "it cannot start"}, damaged={C})
NOW = datetime(2026, 1, 1, 12, tzinfo=UTC)


def gtids(last: int, extra: str = "") -> GtidSet:
    return GtidSet.parse(f"{GROUP}:1-{last},{extra}")


def server(pod: str, last: int = 10, online: tuple[str, ...] = (), lost: tuple[str, ...] = (), **fields) -> Status:
    """Return the status of a server whose UUID is its pod's name. The first of `online` is the primary."""
    members = [Member(each, each, 3306, "ONLINE", "PRIMARY" if each == online[0] else "", "") for each in online]
    members += [Member(each, each, 3306, "UNREACHABLE", "", "") for each in lost]
    defaults = {
        "view": View(pod, tuple(members), writable=online[:1] == (pod,)),
        "executed": gtids(last),
        "uptime": 1000,
        "group_name": GROUP,
        "local_address": f"{pod}:3306",
        "registered": {each: each for each in PODS},
    }
    return Status(**defaults | fields)


def survey(*members: Status | Pod, **fields) -> Survey:
    pairs = list(zip(PODS, members, strict=True))
    return Survey(
        cluster="db",
        pods={pod: each if isinstance(each, Pod) else Pod() for pod, each in pairs},
        servers={pod: each for pod, each in pairs if isinstance(each, Status)},
        **{"nodes_ready": True} | fields,
    )


def steps(plan: RepairPlan) -> list[str]:
    assert not plan.refusals
    return [f"{action.kind.value} {action.pod}".strip() for action in plan.actions]


def refusal(state: Survey, request: Request = ACCEPT) -> str:
    return "; ".join(make_plan(state, request).refusals)


def advised(state, resources):
    return repair_advice(state, Request(), make_plan(state, Request()), resources, "shop")


def test_no_loss_is_advised_while_a_server_restarts_or_its_log_cannot_be_read():
    down = survey(server(A), server(B), STOPPED)
    running = survey(server(A, online=(A, B)), server(B, online=(A, B)), STOPPED)
    for resources, action in ((Resources(), "Wait"), (replace(DAMAGED, unexplained={C}), "tiphys submit check-")):
        plan = make_plan(running, Request())
        for [entry] in (advised(down, resources), outsider_advice(running, plan, resources, "shop")):
            assert entry.risk == "none" and entry.action("shop").startswith(action)


def test_person_decides_between_two_groups():
    state = survey(server(A, online=(A, B)), server(B, online=(A, B)), server(C, online=(C,)))
    decision, *repairs = advised(state, Resources())
    assert "decide" in decision.manual
    assert [(each.risk, each.parameters["from"]) for each in repairs] == [("data-loss", pod) for pod in PODS]


def test_primary_with_a_backlog_is_awaited():
    primary = server(A, online=PODS, received=gtids(12))
    assert steps(make_plan(survey(primary, server(B, online=PODS), server(C, online=PODS)), Request())) == ["wait"]


def test_lock_out_of_a_stopped_group_is_announced():
    state = survey(server(A, later_lockouts=("offline_mode",)), server(B), server(C))
    plan = make_plan(state, Request())
    assert "turning off offline_mode" in scope(state, plan) and "offline_mode" in describe_plan(state, plan, "", [])
    assert advised(state, Resources())[0].reason.endswith("then turn off offline_mode.")


def test_init_connect_is_in_the_plan_but_not_in_the_advice():
    primary = server(A, online=PODS, lockouts=("init_connect",), init_connect="CALL audit('key')")
    state = survey(primary, server(B, online=PODS), server(C, online=PODS))
    plan = make_plan(state, Request())
    assert "audit('key')" in describe_plan(state, plan, "", []) and scope(state, plan) == ["turning off init_connect"]
    assert "audit" not in advised(state, Resources())[0].reason


def test_damaged_member_needs_accept_and_gets_a_rebuild_command() -> None:
    state = survey(server(A, 9), server(B, 10), STOPPED)
    assert "accept=unreachable" in refusal(state, Request())
    plan = make_plan(state, ACCEPT)
    assert steps(plan) == [f"bootstrap {B}", f"rejoin {A}"]
    text = describe_plan(state, plan, "not enabled", [])
    assert f"{C} does not respond and could have transactions" in text
    [rebuild] = outsider_advice(state, plan, DAMAGED, "shop")
    assert (rebuild.risk, rebuild.parameters) == ("data-loss", {"cluster": "db", "member": C, "accept": "unreachable"})


def test_rebuild_commands_work_if_most_members_are_out() -> None:
    plan = make_plan(survey(server(A), STOPPED, STOPPED), ACCEPT)
    assert [each.accept for each in plan.outsiders] == ["unreachable,newer-data"] * 2


def test_received_transactions_count() -> None:
    assert make_plan(survey(server(A, 5, received=gtids(11)), server(B, 10), STOPPED), ACCEPT).source == A


def test_accept_does_not_waive_fencing_even_for_one_member() -> None:
    state = survey(server(A), server(B), RUNNING)
    assert f"fenced={C}" in refusal(state)
    assert "accept=unreachable" in refusal(state, Request(fenced=frozenset([C])))
    assert not refusal(state, replace(ACCEPT, fenced=frozenset([C])))


def test_lost_quorum_is_forced_only_after_both_others_are_fenced() -> None:
    state = survey(server(A, online=(A,), lost=(B, C)), RUNNING, RUNNING)
    assert f"fenced={B},{C}" in refusal(state, replace(ACCEPT, fenced=frozenset([B])))
    fenced = replace(ACCEPT, fenced=frozenset([B, C]))
    assert [(each.kind, each.values) for each in make_plan(state, fenced).actions] == [(Kind.FORCE, (f"{A}:3306",))]
    assert steps(make_plan(state, replace(fenced, may_force=False))) == [f"stop {A}", f"bootstrap {A}"]


def test_other_partitions_are_stopped_before_a_quorum_is_forced() -> None:
    alone = [server(pod, online=(pod,), lost=tuple(set(PODS) - {pod}), uptime=1) for pod in PODS]
    assert steps(make_plan(survey(*alone), Request()))[:3] == [f"stop {B}", f"stop {C}", f"force {A}"]


def test_survivor_is_stopped_if_a_restarted_member_has_more() -> None:
    state = survey(server(A, 11), server(B, online=(B,), lost=(A, C)), STOPPED)
    assert steps(make_plan(state, ACCEPT)) == [f"stop {B}", f"bootstrap {A}", f"rejoin {B}"]


def test_unconfirmed_quorum_is_never_overridden() -> None:
    state = survey(server(A, online=PODS), RUNNING, RUNNING)
    assert "a group may be running" in refusal(state, replace(ACCEPT, fenced=frozenset([B, C])))


def test_operator_gets_a_bounded_time_if_all_servers_respond() -> None:
    recent = survey(server(A, uptime=5), server(B), server(C))
    assert steps(make_plan(recent, Request()))[0] == "wait"
    assert steps(make_plan(recent, Request(may_wait=False)))[0] == f"bootstrap {A}"
    assert steps(make_plan(survey(server(A), server(B), server(C)), Request()))[0] == f"bootstrap {A}"


def test_running_statement_is_awaited_before_a_bootstrap() -> None:
    state = survey(server(A), server(B, busy="START GROUP_REPLICATION"), STOPPED)
    assert steps(make_plan(state, ACCEPT))[0] == f"wait {B}"


def test_loss_from_the_operators_forced_quorum_is_shown_and_the_richer_server_is_kept_out() -> None:
    plan = make_plan(survey(server(A, 12), server(B, online=(B,), lost=(A, C), busy=FORCING), STOPPED), Request())
    assert steps(plan) == [f"exclude {A}", f"wait {B}"]
    assert f"{A} has 2 transactions ({GROUP}:11-12) that {B} lacks" in plan.losses


def test_conflict_needs_a_winner_and_shows_the_loss() -> None:
    state = survey(server(A, 11), server(B, executed=gtids(10, ERRANT)), server(C))
    assert "from=POD" in refusal(state)
    plan = make_plan(state, Request(winner=A))
    assert steps(plan) == [f"bootstrap {A}", f"rejoin {C}"] and ERRANT in plan.losses[0]
    assert [(each.pod, each.accept) for each in plan.outsiders] == [(B, "errant-transactions")]
    assert "only behind" in refusal(state, Request(winner=C))


def test_plan_marks_an_errant_write_and_offers_each_choice() -> None:
    state = survey(server(A), server(B, executed=gtids(10, f"{B}:1")), STOPPED)
    text = describe_plan(state, make_plan(state, Request()), "not enabled", [])
    flat = " ".join(text.split())
    assert f"errant: 1 transaction ({B}:1)" in flat
    assert f"With from={A}: - not kept:" in flat and f"not kept: {B} has 1 transaction ({B}:1) that {A} lacks" in flat
    assert f"With from={B}: - spreads to all members: {B} has 1 transaction ({B}:1) that the group never" in flat
    assert [each.command("shop") for each in advised(state, DAMAGED)] == [
        f"tiphys submit repair-cluster -n shop -p cluster=db -p from={pod} -p accept=unreachable -p dry-run=false "
        "--wait"
        for pod in (A, B)
    ]
    assert "Spreads to all members:" in describe_plan(state, make_plan(state, replace(ACCEPT, winner=B)), "", [])


@pytest.mark.parametrize("extra", [f"{B}:1", f"{B}:fix:1", f"{C}:1", ERRANT])
def test_surplus_from_outside_the_group_needs_a_winner(extra) -> None:
    state = survey(server(A), server(B, executed=gtids(10, extra)), STOPPED)
    assert extra in refusal(state) and "from=POD" in refusal(state)
    assert steps(make_plan(state, replace(ACCEPT, winner=A))) == [f"bootstrap {A}"]
    assert steps(make_plan(state, replace(ACCEPT, winner=B))) == [f"bootstrap {B}", f"rejoin {A}"]


@pytest.mark.parametrize(
    "members",
    [
        [server(pod, executed=gtids(10, f"{A}:1-4")) for pod in PODS],
        [server(A, executed=gtids(10, f"{GROUP}:mysqlsh:1")), server(B), server(C)],
        [server(A, executed=gtids(10, ERRANT), view_change_uuid=ERRANT[:-2].upper()), server(B), server(C)],
        [server(A, executed=gtids(10, ERRANT)), server(B, received=gtids(10, ERRANT)), server(C)],
        [server(A, received=gtids(10, ERRANT)), server(B), server(C)],
        [server(A, executed=gtids(10, ERRANT), online=(A,), lost=(B, C)), server(B), server(C)],
    ],
    ids=["setup", "tagged", "view-change", "channel", "relay-log", "still-a-member"],
)
def test_transactions_of_the_group_are_not_errant(members) -> None:
    plan = make_plan(survey(*members), Request())
    assert (plan.source, plan.refusals, plan.spreads) == (A, (), ())


def test_errant_write_that_two_of_three_servers_have_can_still_spread() -> None:
    state = survey(*(server(pod, executed=gtids(10, f"{A}:1")) for pod in (A, B)), server(C))
    assert "never committed" in refusal(state)


def test_server_that_is_behind_can_be_chosen_if_those_ahead_are_errant() -> None:
    ahead = server(B, executed=gtids(12, f"{B}:1"))
    plan = make_plan(survey(server(A), ahead, server(C)), Request(winner=A))
    assert steps(plan) == [f"bootstrap {A}", f"rejoin {C}"] and f"{GROUP}:11-12" in plan.losses[0]
    assert plan.outsiders[0].accept == "divergence,errant-transactions"
    choices = make_plan(survey(server(A), ahead, server(C, 11)), Request()).choices
    assert [request.winner for request, _ in choices] == [C, B]


def test_fencing_is_left_to_a_person() -> None:
    state = survey(server(A), server(B, executed=gtids(10, f"{B}:1")), RUNNING)
    assert f"fenced={C}" in refusal(state)
    bring_back, *repairs = advised(state, Resources(absent={C: "its node is lost"}))
    assert bring_back.risk == "none" and len(repairs) == 2
    assert all(f"-p accept=unreachable -p dry-run=false -p fenced={C}" in each.manual for each in repairs)


def test_errant_write_after_the_approved_plan_is_refused() -> None:
    late = gtids(10, f"{B}:1")
    approved = Request(winner=B, required=gtids(10))
    assert "did not plan to keep" in refusal(survey(server(A), server(B, executed=late), server(C)), approved)
    restarted_by_operator = survey(*(server(pod, executed=late, online=PODS) for pod in PODS))
    assert "did not plan to keep" in refusal(restarted_by_operator, replace(approved, winner=A))


def test_survivor_stays_the_source_after_the_repair_has_stopped_it() -> None:
    kept = gtids(10, ERRANT)
    assert not refusal(survey(server(A, executed=kept), server(B), server(C)), Request(required=kept))


def test_stuck_pod_is_not_released_while_the_operator_could_spread_an_errant_write() -> None:
    state = survey(server(A), server(B, executed=gtids(10, f"{B}:1")), replace(STOPPED, stuck=True))
    assert "from=POD" in refusal(state)


@pytest.mark.parametrize("view_change_uuid", [ERRANT[:-2], "AUTOMATIC"], ids=["view-change", "channel"])
def test_gtids_that_the_group_can_reuse_do_not_keep_a_server_out(view_change_uuid) -> None:
    kept = gtids(10, "" if view_change_uuid in ERRANT else ERRANT)
    members = [server(pod, executed=kept, online=(A, B), view_change_uuid=view_change_uuid) for pod in (A, B)]
    state = survey(*members, server(C, executed=gtids(11, f"{ERRANT}-2")))
    assert steps(make_plan(state, Request())) == [f"exclude {C}"]


def test_different_content_under_the_same_gtids_is_a_conflict() -> None:
    state = survey(server(A), server(B), server(C), reference=A, diverged=frozenset([B]))
    assert "from=POD" in refusal(state)
    assert steps(make_plan(state, Request(winner=A))) == [f"exclude {B}", f"bootstrap {A}", f"rejoin {C}"]


def test_split_brain_needs_a_winner_and_the_other_primary_stops_last() -> None:
    state = survey(server(A, online=(A,)), server(B, online=(B, C)), server(C, online=(B, C)))
    assert "separate groups" in refusal(state)
    assert steps(make_plan(state, Request(winner=A))) == [f"exclude {C}", f"exclude {B}"]


def test_archive_that_is_ahead_needs_accept() -> None:
    state = survey(server(A), server(B), server(C), archived=gtids(12))
    assert f"2 transactions ({GROUP}:11-12)" in refusal(state, Request())
    assert not refusal(state)


@pytest.mark.parametrize("asked", [Request(), ACCEPT], ids=["refused", "accepted"])
@pytest.mark.parametrize(
    ("state", "note", "warning"),
    [
        (survey(server(A), server(B), STOPPED, archived=gtids(12)), "", "so the binlog history ends"),
        (survey(server(A), server(B), STOPPED), "not read", "If a lost transaction was archived"),
        (survey(server(A), server(B, executed=gtids(10, ERRANT)), server(C)), "", "If a lost transaction was archived"),
        (survey(server(A), server(B), STOPPED), "not enabled", ""),
        (survey(server(A), server(B), server(C), archived=gtids(10)), "", ""),
    ],
)
def test_plan_explains_a_fork_for_standbys_and_mirrors(state, note, warning, asked) -> None:
    text = " ".join(describe_plan(state, make_plan(state, asked), note, []).split())
    assert warning in text
    assert ("standby" in text) == ("mirror" in text) == bool(warning)


def test_empty_server_is_never_the_source_and_its_predecessor_may_need_fencing() -> None:
    empty = server("new", executed=GtidSet(), group_name="", registered={}, uptime=1)
    state = survey(server(A), server(B), empty)
    assert steps(make_plan(state, ACCEPT)) == [f"bootstrap {A}", f"rejoin {B}"]
    assert f"fenced={C}" in refusal(replace(state, nodes_ready=False))
    assert "no responding server has the cluster's data" in refusal(survey(STOPPED, STOPPED, empty))


def test_source_must_have_what_the_approved_plan_kept() -> None:
    assert "planned to keep" in refusal(survey(server(A, 9), STOPPED, STOPPED), replace(ACCEPT, required=gtids(10)))


@pytest.mark.parametrize("role", ["replica", "primary"])
def test_cluster_set_with_other_clusters_is_refused(role) -> None:
    state = survey(server(A, cluster_set=ClusterSet(role, "other", 2)), STOPPED, STOPPED)
    assert "MySQL Shell" in refusal(state)


def test_stuck_pod_is_released_first_only_if_the_restart_is_refused() -> None:
    state = survey(server(A), server(B), replace(STOPPED, stuck=True))
    assert steps(make_plan(state, Request())) == [f"release {C}"]
    assert steps(make_plan(state, ACCEPT)) == [f"bootstrap {A}", f"rejoin {B}", f"release {C}"]


def test_stuck_group_of_one_is_restarted_without_accept() -> None:
    assert steps(make_plan(survey(server(A, online=(A,), commits_hang=True), RUNNING, RUNNING), Request())) == [
        f"stop {A}",
        f"bootstrap {A}",
    ]
    plan = make_plan(survey(server(A), RUNNING, RUNNING), Request(sole_member=A))
    assert steps(plan) == [f"bootstrap {A}"] and not plan.losses


def test_running_group_gets_the_small_repairs() -> None:
    primary = server(A, online=(A, B), registered={B: B, C: C}, leftovers=("group_replication_force_members",))
    state = survey(primary, server(B, online=(A, B)), server(C, single_primary=False))
    assert steps(make_plan(state, Request())) == [f"reset {A}", f"register {A}", f"set-mode {C}", f"rejoin {C}"]
    assert steps(make_plan(survey(*(server(pod, online=PODS) for pod in PODS)), Request())) == []


def pod_with(state: dict, node: str | None = "n1", **metadata) -> dict:
    crashed = {"terminated": {"finishedAt": "2026-01-01T11:00:00Z"}} if "never" not in metadata else {}
    container = {"name": "mysql", "state": state, "lastState": crashed}
    return {
        "metadata": {"uid": "u", **metadata},
        "spec": {"nodeName": node},
        "status": {"containerStatuses": [container]},
    }


BACK_OFF = {"waiting": {"reason": "CrashLoopBackOff"}}
DELETED = {"deletionTimestamp": "2026-01-01T11:00:00Z", "finalizers": list(POD_FINALIZERS)}


@pytest.mark.parametrize(
    ("pod", "nodes", "stopped"),
    [
        (pod_with(BACK_OFF), {"n1": ""}, True),
        (pod_with({"terminated": {}}, **DELETED), {"n1": ""}, True),
        (pod_with({"terminated": {}}, **DELETED), {"n1": "is not Ready"}, False),
        (pod_with(BACK_OFF), {}, False),
        (pod_with(BACK_OFF), None, False),
        (pod_with(BACK_OFF, node=None), {"n1": ""}, False),
        (pod_with({"running": {}}), {"n1": ""}, False),
        (pod_with({"waiting": {"reason": "ContainerCreating"}}, never=True), {"n1": ""}, False),
        (None, {"n1": ""}, False),
    ],
)
def test_only_a_live_kubelet_proves_that_a_server_is_stopped(pod, nodes, stopped) -> None:
    judged = judge_pod(pod, nodes, NOW)
    assert judged.stopped == stopped
    assert judged.stuck == (stopped and "finalizers" in pod["metadata"])


@pytest.mark.parametrize(
    ("status", "minutes", "trusted"), [("True", 7.5, True), ("True", 10, False), ("Unknown", 0, False)]
)
def test_node_must_be_ready_and_recently_heard_from(status, minutes, trusted) -> None:
    ready = {"type": "Ready", "status": status, "lastHeartbeatTime": (NOW - timedelta(minutes=minutes)).isoformat()}
    assert (node_problem({"status": {"conditions": [ready]}}, NOW) == "") == trusted


def beyond_approval(approved, later, request=ACCEPT):
    before, after = make_plan(approved, request), make_plan(later, request)
    assert not before.refusals and not after.refusals
    return sorted(set(scope(later, after)) - set(scope(approved, before)))


def test_approval_covers_neither_another_source_nor_another_loss():
    approved = survey(server(A, 9), server(B), server(C))
    assert beyond_approval(approved, survey(server(A, 9), server(B), server(C, 11))) == [f"starting from {C}"]
    assert beyond_approval(approved, survey(server(A, 9), server(B), STOPPED)) == [
        f"{C} does not respond and could have transactions that {B} lacks"
    ]
    from_b = replace(ACCEPT, winner=B)
    errant = {pod: server(pod, executed=gtids(10, f"{pod}:1")) for pod in PODS}
    assert beyond_approval(approved, survey(server(A, 9), server(B), errant[C]), from_b) == [
        f"{C} has transactions that {B} lacks"
    ]
    assert beyond_approval(approved, survey(server(A, 9), errant[B], server(C)), from_b) == [
        f"{B} has transactions that the group never committed"
    ]


def test_approval_covers_more_lost_transactions_and_a_restart_by_the_operator():
    few, many = (survey(server(A), server(B), server(C, executed=gtids(10, f"{C}:{n}"))) for n in ("1", "1-2000"))
    assert beyond_approval(few, many, replace(ACCEPT, winner=B)) == []
    down = survey(server(A), server(B), server(C))
    assert beyond_approval(down, survey(server(A, 9), server(B, online=(B, C)), server(C, online=(B, C)))) == []


@pytest.mark.parametrize(
    ("state", "winner", "phrases"),
    [
        (
            survey(server(A), server(B), STOPPED, archived=gtids(1200)),
            "",
            [
                "starting from db-0",
                "db-2 does not respond and could have transactions that db-0 lacks",
                "the binlog archive has transactions that no responding server has",
            ],
        ),
        (
            survey(server(A), server(B), server(C, view=View("new", ()), executed=GtidSet(), registered={})),
            "",
            ["starting from db-0", "the old volume of db-2 could have had transactions that db-0 lacks"],
        ),
        (
            survey(server(A, executed=gtids(10, f"{A}:1,{ERRANT}")), server(B), server(C, 12)),
            A,
            [
                "keeping db-2 out of the group",
                "starting from db-0",
                "db-2 has transactions that db-0 lacks",
                "db-0 has transactions that the group never committed",
                "db-0 has transactions from another source, possibly outside the group",
            ],
        ),
        (
            survey(server(A), server(B), server(C), diverged=frozenset({C}), reference=A),
            A,
            [
                "keeping db-2 out of the group",
                "starting from db-0",
                "db-2 has other transactions than db-0 under the same GTIDs",
            ],
        ),
        (
            survey(server(A, online=(A, B)), server(B, online=(A, B)), server(C, online=(C,))),
            A,
            [
                "keeping db-2 out of the group",
                "starting from db-0",
                "everything that was written to db-2 since the groups separated is lost",
            ],
        ),
        (
            survey(server(A, online=(A,), lost=(B, C), busy=FORCING), server(B, 11), STOPPED),
            "",
            [
                "keeping db-1 out of the group",
                "db-2 does not respond and could have transactions that db-0 lacks",
                "db-1 has transactions that db-0 lacks",
            ],
        ),
    ],
    ids=["absent", "replaced", "errant", "diverged", "split", "forcing"],
)
def test_scope_has_the_phrases_that_earlier_releases_recorded(state, winner, phrases):
    """An approval stores digests of these phrases, so a run that waits during an upgrade needs the same ones."""
    assert scope(state, make_plan(state, replace(ACCEPT, winner=winner))) == phrases


def automatic(*members, request=None):
    state, request = survey(*members), request or Request()
    assert not make_plan(state, request).refusals
    return restricted(state, request, make_plan(state, request))


def test_automatic_repair_does_not_wait_for_a_primary_that_is_super_read_only():
    primary = server(A, online=PODS, lockouts=("super_read_only",))
    primary = replace(primary, view=replace(primary.view, writable=False))
    assert "turn off super_read_only" in automatic(primary, server(B, online=PODS), server(C, online=PODS)).refusals[0]


def test_automatic_repair_restarts_a_group_and_leaves_settings_alone():
    assert steps(automatic(*map(server, PODS))) == [f"bootstrap {A}", f"rejoin {B}", f"rejoin {C}"]
    offline = server(B, online=(A, B), lockouts=("offline_mode",))
    assert steps(automatic(server(A, online=(A, B)), offline, server(C))) == [f"rejoin {C}"]


@pytest.mark.parametrize(
    ("members", "wanted", "reason"),
    [
        ((server(A), server(B), STOPPED), ACCEPT, "discard"),
        ((server(A, online=(A,), lost=(B, C)), server(B), server(C)), None, "force a quorum"),
        ((server(A, 11), server(B, online=(B,), lost=(A, C)), server(C)), None, "stop Group Replication"),
        ((server(A, online=(A, B)), server(B, online=(A, B)), server(C, 11)), None, "out of the group"),
        ((server(A, online=(A,), lockouts=("read_only",)), server(B), server(C)), None, "turn off read_only"),
        ((server(A, later_lockouts=("offline_mode",)), server(B), server(C)), None, "turn off offline_mode"),
    ],
)
def test_automatic_repair_leaves_decisions_to_a_person(members, wanted, reason):
    assert reason in "; ".join(automatic(*members, request=wanted).refusals)
