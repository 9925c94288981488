"""Tests of the findings that check-cluster derives from a cluster's state."""

from dataclasses import replace
from datetime import UTC, datetime, timedelta
from unittest.mock import Mock

import pytest
from mysql.connector import DatabaseError

from steps.backups.catalog.model import Backup, Catalog
from steps.backups.catalog.verifications import Verification
from steps.backups.status.backups import backup_status, judge_backups, read_backups
from steps.cluster.health.finding import Finding, health
from steps.cluster.health.members import SINGLE, judge_mode, judge_pods
from steps.cluster.model.resource import Cluster
from steps.cluster.state.facts.outage import Outage
from steps.cluster.state.facts.values import Facts, OpenRestore, Queues, Route, Server
from steps.cluster.state.operator.pending_work import PendingWork
from steps.cluster.state.topology import AccessDenied, LoginDenied, Saturated, Topology, View, read_views
from steps.orchestration.inspection.judge import judge_facts
from tests.help.cluster.health_facts import GOOD, topology
from tiphys.runs.backups import omitted_lines

REPAIR = "tiphys submit repair-cluster -p cluster=demo"


def bad(facts: Facts) -> dict[str, Finding]:
    return {finding.check: finding for finding in judge_facts(facts) if finding.severity in ("warning", "critical")}


def test_healthy_cluster_has_only_ok_findings() -> None:
    assert bad(GOOD) == {} and health(judge_facts(GOOD)) == "ok"
    assert len(judge_facts(GOOD)) == 11, "passed checks are also listed"


def test_every_problem_has_an_explanation_and_a_remedy() -> None:
    worst = replace(
        GOOD,
        topology=topology("UNREACHABLE", "ONLINE", "ONLINE", expected=4, version="9.8.0"),
        operator_status="ONLINE_PARTIAL",
        routers_ready=0,
        writes=Route(error="refused"),
        reads=Route("u9"),
        queues={"demo-1": Queues(5000, 1)},
        keyless=["a.b"],
        errant={"demo-2": "x:1"},
    )
    found = bad(worst)
    assert len(found) == 11
    assert all(finding.means and finding.run for finding in found.values())


def test_lost_quorum_is_critical_and_names_unreachable_members() -> None:
    lost = replace(GOOD, topology=Topology("demo", 3, unreachable={"demo-0": "refused"}), writes=Route(), reads=Route())
    assert bad(lost)["quorum"].severity == "critical" and "demo-0: refused" in bad(lost)["quorum"].seen


def test_too_many_connections_is_not_reported_as_lost_quorum() -> None:
    error = Saturated("DatabaseError: 1040: Too many connections")
    silent = {"demo-0": error, "demo-1": error, "demo-2": "InterfaceError: 2003: port 10400"}
    full = replace(GOOD, topology=Topology("demo", 3, unreachable=silent), writes=Route(), reads=Route())
    found = bad(full)["quorum"]
    assert found.severity == "critical" and "demo-0, demo-1 rejected the connection with error 1040" in found.seen
    assert "demo-2: InterfaceError" in found.seen and "reboot" not in found.run
    assert "cluster=demo" in found.run and "kubectl exec demo-0 -c mysql -- mysql -u localroot" in found.run
    other = replace(full, topology=Topology("demo", 3, unreachable={"demo-2": silent["demo-2"]}))
    assert "1040," not in bad(other)["quorum"].seen


def test_member_missing_from_the_metadata_is_reported_with_a_remedy() -> None:
    second = bad(replace(GOOD, pending=PendingWork(("demo-1",))))["metadata"]
    assert second.severity == "warning" and second.run.startswith(REPAIR)
    first = bad(replace(GOOD, pending=PendingWork(("demo-0", "demo-1"), primary_unregistered=True)))["metadata"]
    assert (first.severity, first.seen) == ("critical", "the primary, demo-0, is missing from the cluster metadata")
    assert first.run == f"{REPAIR} --wait"
    unread = {item.check: item.severity for item in judge_facts(replace(GOOD, pending=PendingWork(error="refused")))}
    assert unread["metadata"] == "unknown"


def test_missing_member_is_critical_only_if_no_further_failure_is_tolerated() -> None:
    two = replace(GOOD, topology=topology("ONLINE", "ONLINE", "UNREACHABLE"), operator_online=2, operator_status="X")
    assert bad(two)["members"].severity == "critical"
    four = replace(GOOD, topology=topology(*["ONLINE"] * 4, "UNREACHABLE"), operator_online=4, operator_status="X")
    assert bad(four)["members"].severity == "warning" and "can tolerate 1 more" in bad(four)["members"].means


def test_operator_status_is_compared_with_the_members() -> None:
    stale = replace(GOOD, topology=topology("ONLINE", "ONLINE", "UNREACHABLE"))
    assert bad(stale)["operator"].severity == "warning"
    scaled_down = replace(GOOD, operator_status="ONLINE_PARTIAL")
    assert bad(scaled_down) == {}, "Oracle's operator keeps this status after a scale-down"
    assert bad(replace(scaled_down, operator_online=2))["operator"].severity == "warning"
    assert "2/3 ONLINE" in bad(stale)["operator"].seen


def test_misrouted_reads_and_writes_are_reported() -> None:
    swapped = replace(GOOD, writes=Route("u1"), reads=Route("u0"))
    assert bad(swapped)["writes"].severity == "critical" and "routed to demo-1" in bad(swapped)["writes"].seen
    assert bad(swapped)["reads"].severity == "warning"
    single = replace(GOOD, topology=topology("ONLINE"), operator_online=1, reads=Route("u0"))
    assert "reads" not in bad(single), "with no secondary, reads go to the primary"
    none = replace(GOOD, routers_wanted=0, routers_ready=0, writes=None, reads=None)
    assert bad(none) == {}


def test_missing_routers_are_a_warning_and_none_is_critical() -> None:
    assert bad(replace(GOOD, routers_ready=1))["routers"].severity == "warning"
    assert bad(replace(GOOD, routers_ready=0))["routers"].severity == "critical"


def test_even_count_lag_missing_keys_errant_gtids_and_pods_are_reported() -> None:
    even = replace(GOOD, topology=topology(*["ONLINE"] * 4), operator_online=4)
    assert bad(even)["member count"].run == "tiphys submit scale-cluster -p cluster=demo -p servers=5 --wait"
    assert bad(replace(GOOD, queues={"demo-1": Queues(600, 600)}))["lag"].severity == "warning"
    many = [f"s.t{n}" for n in range(8)]
    assert "s.t4 and 3 more" in bad(replace(GOOD, keyless=many))["primary keys"].seen
    assert bad(replace(GOOD, errant={"demo-1": "x:1-3"}))["errant transactions"].severity == "critical"
    held = bad(replace(GOOD, pods={"demo-1": "pod demo-1 waits"}))["pods"]
    assert held.severity == "warning" and held.run


def test_abandoned_pod_is_reported_with_the_command_to_release_it() -> None:
    facts = replace(
        GOOD,
        pods={"demo-1": "pod demo-1 has ended", "demo-10": "pod demo-10 waits"},
        abandoned_pods={"demo-1": "kubectl patch"},
    )
    runs = [each.run for each in judge_pods(facts)]
    assert runs == [f"run: {REPAIR}; or release the pod with: kubectl patch", "run kubectl describe on that pod"]
    assert judge_pods(replace(facts, topology=Topology("demo", 3)))[0].run == f"run: {REPAIR}"


def test_group_without_a_quorum_is_reported_with_its_obstacle() -> None:
    down = replace(GOOD, topology=Topology("demo", 3), outage=Outage(("demo-2 cannot start",)))
    assert "because demo-2 cannot start" in bad(down)["quorum"].run and bad(down)["quorum"].run.endswith(REPAIR)


def test_stuck_group_of_one_is_reported_with_the_repair() -> None:
    found = bad(replace(GOOD, topology=topology("ONLINE", expected=3), stuck_alone=True))["members"]
    assert (found.severity, found.run) == ("critical", f"{REPAIR} --wait")


def test_member_left_in_multi_primary_mode_is_reported_with_the_repair() -> None:
    group = replace(topology("ONLINE", "ONLINE", expected=3), views={"demo-0": View("u0", ())})
    modes = {"demo-0": "ON", "demo-1": "ON", "demo-2": "OFF"}
    servers = [Server(pod, datetime.now(UTC), settings={SINGLE: mode}) for pod, mode in modes.items()]
    (found,) = judge_mode(servers, group)
    assert (found.seen, found.run) == ("left in multi-primary mode: demo-2", f"{REPAIR} --wait")
    assert judge_mode(servers[:2], group) == []


def test_unreadable_facts_are_reported_as_unknown() -> None:
    unread = replace(GOOD, keyless=None, errant=None, queues={})
    severities = {finding.check: finding.severity for finding in judge_facts(unread)}
    assert (severities["primary keys"], severities["errant transactions"]) == (
        "unknown",
        "unknown",
    ) and "lag" not in severities
    assert health(judge_facts(unread)) == "ok", "unknown findings do not lower the health"


def test_unfinished_restore_is_reported_unless_it_is_running() -> None:
    begun = OpenRestore("s3://b/backups/x/", "rows", "restore-1", running=False)
    assert bad(replace(GOOD, restores=[replace(begun, running=True)])) == {}
    found = bad(replace(GOOD, restores=[begun]))["restore"]
    assert (found.severity, found.seen) == (
        "warning",
        "not finished: backup s3://b/backups/x/, started by restore-1, phase rows",
    )
    assert bad(replace(GOOD, restores=[replace(begun, phase="damaged")]))["restore"].severity == "critical"


NOW = datetime(2026, 11, 21, tzinfo=UTC)


def protected(*hours: float, days: float = 90, proven: float | None = 100, **labels: str) -> dict[str, Finding]:
    """Return the backup findings for a cluster that is `days` old. `hours` are the ages of its backups.

    `proven` is the number of hours since the backups were verified. It is negative if the verification failed.
    """
    found = []
    for number, age in enumerate(hours):
        at = None if proven is None else NOW - timedelta(hours=abs(proven))
        proof = Verification("PASS" if (proven or 0) > 0 else "FAIL", at, 1, 1, "", "") if at else None
        begin = NOW - timedelta(hours=age)
        found.append(
            Backup(
                f"b{number}", "demo", "tiphys", begin, begin, 1, 1, "tiphys", None, "", "", proof if number else None
            )
        )
    created = (NOW - timedelta(days=days)).isoformat()
    meta = {"name": "demo", "namespace": "tiphys", "creationTimestamp": created}
    meta["labels"] = {f"tiphys.dev/{key}": value for key, value in {"backups": "on", **labels}.items()}
    judged = judge_backups(backup_status(Cluster({"metadata": meta}), Catalog(NOW, found)))
    return {item.check: item for item in judged}


def test_old_or_unverified_backups_are_reported() -> None:
    good = protected(5, 29)
    assert {item.severity for item in good.values()} == {"ok"} and good["backups"].seen == "b0, 5 h old"
    old = protected(31, 55)["backups"]
    assert old.severity == "warning" and old.seen == "no finished backup in the last 30 h: b0, 31 h old"
    assert protected(80, 90)["backups"].severity == "critical"
    assert protected(5, 29, proven=16 * 24)["verification"].seen == "last PASS: 16 days ago"
    assert protected(5, 29, proven=-10)["verification"].seen == "last PASS: never"
    assert "verification" not in protected(5, 29, proven=None, days=3), "a new cluster has a grace period"


def test_broken_views_omitted_from_the_latest_backup_are_a_warning() -> None:
    begin = NOW - timedelta(hours=5)
    created = Backup("b0", "demo", "tiphys", begin, begin, 1, 1, "tiphys", None, "", "", omitted=("shop.old",))
    meta = {"name": "demo", "namespace": "tiphys", "labels": {"tiphys.dev/backups": "on"}}
    judged = judge_backups(backup_status(Cluster({"metadata": meta}), Catalog(NOW, [created])))
    (found,) = (item for item in judged if item.severity == "warning")
    assert found.check == "broken-views" and "b0 does not include shop.old" in found.seen
    assert omitted_lines([created]) == ["  b0: shop.old"]


def test_new_cluster_has_a_grace_period_for_its_first_backup() -> None:
    assert protected(days=1)["backups"].severity == "ok"
    assert protected(days=2)["backups"].severity == "warning"
    assert protected(days=4)["backups"].severity == "critical"


def test_disabled_backups_are_reported_only_in_production() -> None:
    assert protected(backups="off") == {}
    assert protected(backups="off", environment="production")["backups"].severity == "warning"


def test_unreadable_s3_is_a_finding_instead_of_an_error() -> None:
    cluster = Cluster({"metadata": {"name": "demo", "namespace": "tiphys", "labels": {"tiphys.dev/backups": "on"}}})
    error = read_backups([cluster])
    assert isinstance(error, str) and "no bucket is configured" in error
    (found,) = judge_backups(backup_status(cluster, error))
    assert found.severity == "warning" and "could not be checked: no bucket is configured" in found.seen
    assert (
        read_backups([Cluster({"metadata": {"name": "x"}})])
        == "no cluster has scheduled backups or binlog archiving enabled"
    )


@pytest.mark.parametrize(
    ("number", "reason_type"), [(1040, Saturated), (1045, LoginDenied), (3118, AccessDenied), (2003, str)]
)
def test_error_number_selects_the_type_of_the_reason(monkeypatch, number, reason_type) -> None:
    monkeypatch.setattr("steps.cluster.state.topology.read_view", Mock(side_effect=DatabaseError("no", errno=number)))
    _, unreachable = read_views({"demo-0": "unused"}, Mock())
    assert type(unreachable["demo-0"]) is reason_type
    assert unreachable["demo-0"] == f"DatabaseError: {number}: no"
