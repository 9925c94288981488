"""Tests of check-cluster's findings about settings, disks, clocks, budgets and locks, and its reports."""

import json
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any
from xml.etree import ElementTree

import pytest

from steps.backups.status.backups import BackupStatus
from steps.backups.status.binlog_checks import Archiving
from steps.clients.kube.quantities import quantity
from steps.clients.mysql import option_file
from steps.cluster.health import config_drift, placement, servers, storage
from steps.cluster.health import members as members_judge
from steps.cluster.health.finding import CRITICAL, OK, UNKNOWN, WARNING, Finding, health
from steps.cluster.state.divergence import MemberComparison
from steps.cluster.state.facts.read_servers import not_after
from steps.cluster.state.facts.read_volumes import parse_df
from steps.cluster.state.facts.values import Note, Placement, Route, Server, Volume
from steps.core.errors import FoundCritical, FoundWarning
from steps.orchestration.diagnosis.diagnose import Diagnosis
from steps.orchestration.inspection import judge
from steps.orchestration.inspection.examine import CheckedCluster
from steps.orchestration.inspection.outputs import NEVER, CheckClusterOutputs, failure, write_reports
from tests.help.cluster.health_facts import GOOD

NOW = datetime(2026, 11, 21, tzinfo=UTC)
SETTINGS = {"max_connections": "151", "server_id": "1000", "sql_mode": "A,B"}


def server(number: int, **fields: Any) -> Server:
    settings = {**SETTINGS, **fields.pop("settings", {})}
    end = NOW + timedelta(days=900)
    return replace(Server(f"demo-{number}", NOW, settings=settings, certificate_until=end, connections=3), **fields)


def only(findings: list[Finding]) -> Finding:
    (found,) = findings
    return found


def test_a_cnf_fragment_is_read_as_the_server_reads_it() -> None:
    text = "# x\nfirst=1\n[client]\nuser=a\n[mysqld]\nmax-connections = 300 # shop\nloose_x=ON\nskip-name-resolve\n"
    assert option_file.settings_of(text) == {
        "first": "1",
        "max_connections": "300",
        "x": "ON",
        "skip_name_resolve": "ON",
    }


@pytest.mark.parametrize(
    ("item", "other"), [("ON", "1"), ("off", "0"), ("128M", "134217728"), ("10", "10.000000"), ("b,A", "a,B")]
)
def test_equivalent_spellings_of_a_value_are_equal(item: str, other: str) -> None:
    assert option_file.same_value(item, other) and not option_file.same_value(item, "2")


def test_settings_that_are_expected_to_differ_are_ignored() -> None:
    sized = {"server_id": "1001", "host_cache_size": "461"}
    ours = [server(n, settings=sized if n == 1 else {"host_cache_size": "428"}) for n in range(3)]
    assert only(config_drift.judge_members_settings(ours)).severity == OK
    ours[1] = server(1, settings={**sized, "max_connections": "99"})
    assert "demo-1 has '99', the others '151'" in only(config_drift.judge_members_settings(ours)).seen


def test_buffer_pool_size_rounded_up_by_the_server_is_not_drift() -> None:
    chunks = {"innodb_buffer_pool_chunk_size": "134217728", "innodb_buffer_pool_instances": "1"}
    item = server(0, settings={**chunks, "innodb_buffer_pool_size": "268435456"})
    assert only(config_drift.judge_wanted_settings([item], "innodb_buffer_pool_size=200M", None)).severity == OK
    assert only(config_drift.judge_wanted_settings([item], "innodb_buffer_pool_size=100M", None)).severity == WARNING


def test_severity_of_certificate_connection_and_clock_findings() -> None:
    soon = server(1, certificate_until=NOW + timedelta(days=20))
    assert [item.severity for item in servers.judge_certificates([server(0), soon])] == [WARNING, OK]
    assert "expired on" in only(servers.judge_certificates([server(0, certificate_until=NOW - timedelta(1))])).seen
    assert only(servers.judge_certificates([server(0, certificate_until=None)])).severity == UNKNOWN
    assert only(servers.judge_connections([server(0, connections=150)])).severity == CRITICAL
    fast = server(1, clock=3.0, clock_error=0.2)
    assert only(servers.judge_clocks([server(0), fast])).seen == "demo-1 is 3.0 s ahead of demo-0"
    assert only(servers.judge_clocks([server(0), replace(fast, clock=90.0)])).severity == CRITICAL
    assert only(servers.judge_clocks([server(0), replace(fast, clock_error=2.5)])).severity == OK, (
        "within the measurement error"
    )
    assert only(servers.judge_silence([server(0), Server("demo-1", NOW, error="refused")])).severity == UNKNOWN
    assert not_after("Nov 18 20:39:01 2036 GMT") == datetime(2036, 11, 18, 20, 39, 1, tzinfo=UTC)
    assert not_after("") is None


def test_disk_usage_is_parsed_and_rated() -> None:
    table = "Filesystem 1024-blocks Used Available Capacity Mounted on\n/dev/sda 1000 850 50 95% /var/lib/mysql\n"
    assert parse_df(table) == (900 * 1024, 850 * 1024), "blocks reserved for root are excluded"
    assert parse_df("df: no such file") is None
    assert [quantity(text) for text in ("5Gi", "1500M", "1.5Ki", "12", "x")] == [5 << 30, 1_500_000_000, 1536, 12, 0]
    full = Volume("demo-0", "c", 5 << 30, 1 << 30, 100, 94)
    assert only(storage.judge_storage([full])).severity == CRITICAL
    assert only(storage.judge_storage([replace(full, used_bytes=85)])).severity == WARNING
    assert only(storage.judge_storage([replace(full, used_bytes=10)])).severity == OK
    assert only(storage.judge_storage([replace(full, disk_bytes=None, error="no df")])).severity == UNKNOWN


LABELS = {"mysql.oracle.com/cluster": "demo", "component": "mysqld"}


def pod(number: int, node: str, **labels: str) -> dict[str, Any]:
    return {"metadata": {"name": f"demo-{number}", "labels": {**LABELS, **labels}}, "spec": {"nodeName": node}}


def budget(name: str = "demo-pdb", **spec: Any) -> dict[str, Any]:
    return {"metadata": {"name": name}, "spec": {"selector": {"matchLabels": LABELS}, **spec}}


PLACEMENT = Placement([pod(n, f"node-{n}") for n in range(3)], [], [budget(maxUnavailable=1)])


@pytest.mark.parametrize(
    ("budgets", "message"),
    [
        ([budget(maxUnavailable=2)], "allows 2 of 3 servers to be evicted"),
        ([budget(maxUnavailable="50%")], "allows 2 of 3 servers to be evicted"),
        ([budget(minAvailable=1)], "allows 2 of 3 servers to be evicted"),
        ([budget(maxUnavailable=0)], "allows 0 of 3 servers to be evicted"),
        ([budget(maxUnavailable=1), budget("mine", maxUnavailable=1)], "2 PodDisruptionBudgets cover the servers"),
        ([], "no PodDisruptionBudget covers the servers"),
    ],
)
def test_missing_duplicate_or_unsafe_disruption_budget_is_a_warning(budgets: list[Any], message: str) -> None:
    assert only(placement.judge_budget(PLACEMENT, GOOD.topology)).severity == OK
    found = placement.judge_budget(replace(PLACEMENT, budgets=budgets), GOOD.topology)[0]
    assert found.severity == WARNING and message in found.seen


def test_unreadable_objects_give_unknown_findings() -> None:
    blind = replace(PLACEMENT, budgets=None, cordoned=None, read_error="Forbidden")
    found = [only(placement.judge_budget(blind, GOOD.topology)), only(placement.judge_cordons(blind))]
    assert [item.severity for item in found] == [UNKNOWN, UNKNOWN] and "Forbidden" in found[0].seen


def test_two_of_three_servers_on_one_node_endanger_the_quorum() -> None:
    place = replace(PLACEMENT, servers=[pod(0, "a"), pod(1, "b"), pod(2, "b")])
    assert (
        only(placement.judge_spread(place, GOOD.topology)).means == "if that node fails, the cluster loses its quorum"
    )


def test_stale_role_label_is_tolerated_shortly_after_a_failover() -> None:
    """Oracle's operator 9.1.0-2.2.2 updates role labels up to 1000 s late.

    check-cluster assumes that a failover happened recently if a server has restarted recently.
    """

    def place(**state: Any) -> Placement:
        failed = pod(1, "node-1", **{placement.ROLE_LABEL: "PRIMARY"})
        failed["status"] = {"containerStatuses": [{"name": "mysql", **state}]}
        return replace(PLACEMENT, servers=[PLACEMENT.servers[0], failed, PLACEMENT.servers[2]], at=NOW)

    def ago(seconds: int) -> str:
        return (NOW - timedelta(seconds=seconds)).strftime("%Y-%m-%dT%H:%M:%SZ")

    late = place(state={"running": {"startedAt": ago(1300)}})
    assert only(placement.judge_labels(late, GOOD.topology)).seen == "demo-1 is labelled PRIMARY but is SECONDARY"
    assert placement.judge_labels(place(state={"running": {"startedAt": ago(1000)}}), GOOD.topology) == []
    dead = {"state": {"waiting": {"reason": "CrashLoopBackOff"}}, "lastState": {"terminated": {"finishedAt": ago(9)}}}
    assert placement.judge_labels(place(**dead), GOOD.topology) == []


def test_lock_of_a_finished_run_is_stale_except_for_multi_primary_mode() -> None:
    note = Note("cluster demo", "drill-1", "crash", "now", "run is Running", over=False)
    assert only(placement.judge_notes(replace(PLACEMENT, notes=[note]))).severity == OK
    over = replace(note, over=True)
    assert only(placement.judge_notes(replace(PLACEMENT, notes=[over]))).severity == WARNING
    assert only(placement.judge_notes(replace(PLACEMENT, notes=[over]), True)).severity == WARNING
    assert (
        only(placement.judge_notes(replace(PLACEMENT, notes=[replace(over, what="multi-primary")]), True)).severity
        == OK
    )


def test_multi_primary_mode_is_a_warning_even_with_one_member() -> None:
    members = tuple(replace(member, role="PRIMARY") for member in GOOD.topology.members)
    topology = replace(GOOD.topology, members=members, primary=None)
    off = {"group_replication_single_primary_mode": "OFF"}
    servers = [replace(each, settings={**each.settings, **off}) for each in INSPECTION.servers]
    for status in ("ONLINE", "SPLIT_BRAIN"):
        many = replace(GOOD, topology=topology, operator_status=status)
        assert health(judge.judge_facts(many)) == OK, "the operator's status is ignored in this mode"
    (result,) = [
        item for item in judge.judge_all(replace(INSPECTION, facts=many, servers=servers)) if item.severity == WARNING
    ]
    assert (result.check, result.seen) == ("mode", "multi-primary: demo-0, demo-1, demo-2")
    assert (
        "does not rejoin" in result.means
        and result.run == "tiphys submit set-topology -p cluster=demo -p mode=single-primary --wait"
    )
    last = replace(topology, members=members[:1], primary=members[0])
    assert only(members_judge.judge_mode(servers, last)).seen == "multi-primary: demo-0"
    assert members_judge.judge_mode(INSPECTION.servers, GOOD.topology) == []
    one_left = replace(many, topology=replace(many.topology, members=GOOD.topology.members))
    assert health(judge.judge_facts(one_left)) == CRITICAL


def test_router_with_a_stale_view_is_named() -> None:
    stale = replace(GOOD, each_router={"r-0": Route("u0"), "r-1": Route("u1")})
    found = [item for item in judge.judge_facts(stale) if item.severity == WARNING]
    assert only(found).seen == "r-1 routes writes to demo-1"


INSPECTION = judge.Inspection(
    GOOD,
    [server(number) for number in range(3)],
    PLACEMENT,
    [Volume("demo-0", "c", 5 << 30, 1 << 30, 100, 40)],
    "",
    "",
    "",
    BackupStatus(False, False, timedelta(days=1), cluster="", namespace=""),
    archiving=Archiving(),
    comparison=MemberComparison(),
    declaration=(),
    accounts=(),
    diagnosis=Diagnosis(),
    backup_volume=(),
    move=(),
    join_guard=(),
    certificates=(),
    replicas=(),
    mirrors=(),
    standby=(),
    sizes=(),
    runs=(),
    keys=(),
    estimate=None,
    max_rto=None,
)


def test_exit_code_depends_on_the_severity_and_the_threshold() -> None:
    warned = [("demo", Finding("x", WARNING, "a", "b", "c"))]
    worst = [*warned, ("demo", Finding("y", CRITICAL, "d", "e", "f"))]
    assert failure([], WARNING) is None and failure(warned, CRITICAL) is None and failure(worst, NEVER) is None
    assert isinstance(failure(warned, WARNING), FoundWarning) and FoundWarning.exit_code == 30
    result = failure(worst, CRITICAL)
    assert isinstance(result, FoundCritical) and result.exit_code == 31 and "y: d: e. To do: f" in str(result)


def test_failure_message_points_to_an_action_that_has_commands() -> None:
    problem = Finding("y", CRITICAL, "d", "e", "Run this:\nkubectl get pods")
    assert str(failure([("demo", problem)], CRITICAL)).endswith("To do: follow the steps in the output `next`.")


def test_long_summary_ends_after_a_word(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("STEP_OUTPUTS", str(tmp_path))
    problem = Finding("y", WARNING, "unreachable " * 60, "e", "f")
    summary = write_reports([], NEVER, False, [("demo", problem)]).summary
    assert summary.endswith(" unreachable ...") and len(summary) <= 500


def test_reports_contain_all_findings_and_escape_html(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("STEP_OUTPUTS", str(tmp_path))
    strange = Finding("primary keys", WARNING, "1 table without: <b>x</b>", "it is refused", "give it one")
    findings = [
        *judge.judge_all(INSPECTION),
        strange,
        Finding("disk", UNKNOWN, "could not be checked", "usage is unknown", "df"),
    ]
    done = write_reports([CheckedCluster(INSPECTION, findings, namespace="")], CRITICAL, as_json=False)
    assert isinstance(done, CheckClusterOutputs)
    assert (done.health, done.health_level, done.findings, done.warnings, done.unknown) == (WARNING, 1, 1, 1, 1)
    report = json.loads((tmp_path / "report.json").read_text())
    (cluster,) = report["clusters"]
    assert report["health"] == WARNING and len(cluster["findings"]) == len(findings)
    page = (tmp_path / "report.html").read_text()
    assert "&lt;b&gt;x" in page and "<b>x</b>" not in page and "Passed checks" in page
    suite = ElementTree.parse(tmp_path / "report.xml").getroot()[0]
    assert (suite.get("failures"), suite.get("skipped"), suite.get("tests")) == ("1", "1", str(len(findings)))
    numbers = (tmp_path / "metrics.prom").read_text().splitlines()
    assert 'tiphys_cluster_health{cluster="demo"} 1' in numbers
    assert 'tiphys_member_disk_ratio{cluster="demo",pod="demo-0"} 0.4' in numbers
    assert len([line for line in numbers if line.startswith("# TYPE tiphys_cluster_findings")]) == 1


def test_report_shows_a_suggestion_with_its_command_apart_from_the_passed_checks(tmp_path, monkeypatch) -> None:
    monkeypatch.setenv("STEP_OUTPUTS", str(tmp_path))
    suggestion = Finding("memory request", "ok", "run `tiphys submit set-resources`", is_suggestion=True)
    write_reports([CheckedCluster(INSPECTION, [suggestion], namespace="")], CRITICAL, as_json=False)
    suggestions, _, passed = (tmp_path / "report.html").read_text().partition("Passed checks")
    assert "<code>tiphys submit set-resources</code>" in suggestions and "memory request" not in passed
