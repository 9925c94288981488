"""Tests of every alerting rule with promtool, on simulated metric histories of Argo's controller.

Each history has its own namespace, which identifies it in promtool's output. A history lists all alerts that must be
firing when it ends, so it also tests that no other rule fires.
"""

import json
import re
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta

import pytest

from steps.backups.catalog.model import Backup, Catalog
from steps.backups.catalog.verifications import Verification
from steps.backups.status.backups import backup_status, judge_backups
from steps.cluster.model.resource import Cluster
from steps.orchestration.inspection.outputs import cluster_metrics
from tests.help.tiphys.promtool import DAY, END, HOUR, MINUTE, Controller, Promtool, promtool, rendered_rules
from tiphys.monitoring.dashboard import PANELS, dashboard
from workflows.building.metrics import METRICS

pytestmark = pytest.mark.variation

__all__ = ["promtool"]

LIMIT = 2 * HOUR
HOURS = range(0, END + 1, HOUR)
VERIFY = {"runbook": "verify-backup", "fault": "none"}
CRASH = {"runbook": "failover-drill", "fault": "crash"}
SCHEDULED = {"backup-max-age": LIMIT, "created": END - 3 * DAY}


class History(Controller):
    def __init__(self, namespace: str) -> None:
        super().__init__(namespace)
        self.firing: list[tuple[str, str, dict[str, str]]] = []

    def fires(self, alert: str, summary: str, **labels: str) -> History:
        self.firing.append((f"Tiphys{alert}", summary.replace("NS", self.namespace), labels))
        return self

    def check(self, at: int, cluster: str = "shop", **values: float) -> History:
        """Set a cluster's gauges as a health check does. `values` uses the keys of the `cluster-metrics` output."""
        values = {"checked": 1, "backup-timestamp": -1, "checked-at": at, **values}
        for metric in METRICS:
            if metric.key:
                name = metric.name.removeprefix("tiphys_")
                self.set(at, name, values.get(metric.key, 0), cluster=cluster, **metric.fixed)
        return self

    def hourly(self, times=HOURS, cluster: str | None = "shop", **values: float) -> History:
        for at in times:
            self.set(at, "check_timestamp_seconds", at)
            if cluster:
                self.check(at, cluster, **values)
        return self

    def reap(self, start: int = 0, end: int = END, phase: str = "Succeeded") -> History:
        for at in range(start, end + 1, 5 * MINUTE):
            self.set(at, "schedule_timestamp_seconds", at, runbook="reap", phase=phase)
        return self

    def kit(self, times=HOURS, **values: float) -> History:
        return self.reap().hourly(times, **values)

    def backup(self, start: int, seconds: int = MINUTE) -> History:
        at = max(start + seconds, 0)
        return self.set(at, "backup_timestamp_seconds", start).set(at, "backup_duration_seconds", seconds)

    def run(self, at: int, phase: str) -> History:
        return self.set(at, "run_timestamp_seconds", at, runbook="backup", phase=phase)

    def verdict(self, at: int, verdict: str) -> History:
        return self.set(at, "verdict_timestamp_seconds", at, **VERIFY, verdict=verdict)


def in_bucket(start: int) -> dict[str, int]:
    return {**SCHEDULED, "backup-timestamp": start}


def too_old(history: History, age: str) -> History:
    return history.fires("BackupTooOld", f"The newest usable backup of shop started {age} ago.", cluster="shop")


def backups() -> Iterator[History]:
    yield History("backup-fresh").kit(**in_bucket(END - LIMIT + MINUTE))
    yield too_old(History("backup-stale").kit(**in_bucket(3 * HOUR)), "3h 0m 0s")
    yield History("backup-longer-limit").kit(**in_bucket(HOUR) | {"backup-max-age": 8 * DAY}).backup(END - 3 * DAY)
    yield History("backup-not-scheduled").kit().backup(END - 3 * DAY)
    yield History("backup-after-check").kit(HOURS[:-1], **in_bucket(HOUR)).backup(END - 20 * MINUTE)
    yield History("backup-during-check").kit(HOURS[:-1], **in_bucket(HOUR)).backup(END - 80 * MINUTE, HOUR)
    yield too_old(History("backup-failed-verification").kit(**in_bucket(HOUR)).backup(END - 90 * MINUTE), "5h 0m 0s")
    yield History("bucket-unreadable-fresh").kit(**in_bucket(-1)).backup(END - 90 * MINUTE)
    yield too_old(History("bucket-unreadable-stale").kit(**in_bucket(-1)).backup(HOUR), "5h 0m 0s")
    yield History("no-check-fresh").backup(END - 29 * HOUR)
    yield too_old(History("no-check-stale").backup(END - 31 * HOUR), "1d 7h 0m 0s")
    yield History("deleted-before-any-check").kit(cluster="other").backup(END - 3 * DAY)
    restarted = History("backup-stale-restart").restart(END - 30 * MINUTE)
    yield too_old(restarted.kit(HOURS[:-1], **in_bucket(HOUR)), "5h 0m 0s")
    lowered = History("limit-lowered-restart").restart(3 * HOUR)
    lowered.kit(HOURS[:3], **in_bucket(HOUR) | {"backup-max-age": DAY})
    yield too_old(lowered.hourly(HOURS[3:], **in_bucket(HOUR)), "5h 0m 0s")

    never = ("NeverBackedUp", "shop was created 3d 0h 0m 0s ago and has no usable backup.")
    yield History("never").kit(**in_bucket(0)).fires(*never, cluster="shop")
    yield History("none-usable").kit(**in_bucket(0)).backup(HOUR).fires(*never, cluster="shop")
    yield History("never-but-new").kit(HOURS[5:], **in_bucket(0) | {"created": 5 * HOUR})
    yield History("first-backup-after-check").kit(HOURS[:-1], **in_bucket(0)).backup(END - 20 * MINUTE)
    yield History("never-but-deleted").kit(HOURS[:-1], **in_bucket(0)).hourly([END], None)


def verifications_and_drills() -> Iterator[History]:
    failed = ("VerificationFailed", "The last conclusive backup verification for shop has the verdict FAIL.")
    yield History("verify-fail").verdict(0, "PASS").verdict(HOUR, "FAIL").fires(*failed, cluster="shop")
    invalid = History("verify-fail-restart").restart(2 * HOUR).verdict(HOUR, "FAIL").verdict(3 * HOUR, "INVALID")
    yield invalid.fires(*failed, cluster="shop")
    yield History("verify-recovered").restart(2 * HOUR).verdict(HOUR, "FAIL").verdict(3 * HOUR, "PASS")
    yield History("verified").set(0, "backup_verified_timestamp_seconds", END - 7 * DAY)
    unverified = History("unverified").set(0, "backup_verified_timestamp_seconds", END - 9 * DAY)
    summary = "No backup of shop has passed a full verification for 9d 0h 0m 0s."
    yield unverified.fires("BackupNotVerified", summary, cluster="shop")
    summary = "failover-drill (crash) on shop lost 3 acknowledged writes."
    yield (
        History("lost").kit().set(HOUR, "lost_writes", 3, **CRASH).fires("LostWrites", summary, cluster="shop", **CRASH)
    )
    yield History("lost-then-none").set(0, "lost_writes", 3, **CRASH).set(HOUR, "lost_writes", 0, **CRASH)
    deleted = History("deleted").kit(HOURS[:-1], critical=2, **in_bucket(HOUR)).hourly([END], None)
    deleted.verdict(0, "FAIL").set(0, "backup_verified_timestamp_seconds", END - 9 * DAY)
    yield deleted.backup(HOUR).set(0, "lost_writes", 3, **CRASH)


def checks() -> Iterator[History]:
    critical = ("ClusterCritical", "check-cluster has 2 critical findings on shop.")
    yield History("critical").kit(critical=2).hourly(cluster="other").fires(*critical, cluster="shop")
    stalled = ("ClusterStalled", "A lock or a Router stops the clients of shop.")
    yield History("stalled").kit(stalls=1).fires(*stalled, cluster="shop")
    yield History("stall-ended").kit(HOURS[:-1], stalls=1).check(END - 10 * MINUTE)
    for history in (History("stall-then-unknown"), History("stall-then-unknown-restart").restart(END - 90 * MINUTE)):
        yield history.kit(HOURS[:-2], stalls=1).hourly(HOURS[-2:], stalls=-1).fires(*stalled, cluster="shop")
    yield History("stall-ended-then-unknown").kit(HOURS[:-1], stalls=1).check(END - 10 * MINUTE).check(END, stalls=-1)
    yield History("stall-never-known").kit(stalls=-1)
    yield History("warnings").kit(warnings=4, unknown=1)
    older = History("critical-older-kit").set(0, "cluster_findings", 2, severity="critical")
    yield older.fires(*critical, cluster="shop")
    new = History("critical-new-cluster").kit(HOURS[:-1], cluster="other").check(END - 10 * MINUTE, critical=2)
    yield new.fires(*critical, cluster="shop")
    restart = END - 30 * MINUTE
    yield History("critical-restart").restart(restart).kit(HOURS[:-1], critical=2).fires(*critical, cluster="shop")
    yield History("repaired-restart").restart(restart).kit(HOURS[:-1], critical=2).check(END - 10 * MINUTE)
    yield History("deleted-restart").restart(restart).kit(HOURS[:-1], critical=2).hourly([END], None)

    summary = "The hourly check cannot examine shop, so its health is unknown."
    yield History("unchecked").kit(checked=0).fires("ClusterNotChecked", summary, cluster="shop")
    yield History("unchecked-once").kit().hourly([5 * HOUR], checked=0)

    silent = ("CheckNotReporting", "The hourly check in NS is not reporting, so the health metrics are stale.")
    yield History("check-stopped").kit(HOURS[:4]).fires(*silent)
    yield History("check-stopped-restart").restart(4 * HOUR).kit(HOURS[:4]).fires(*silent)
    yield History("check-missed-once").kit(HOURS[:5])
    yield History("check-never").reap().fires(*silent)
    yield History("check-just-installed").reap(END - HOUR)


def runs() -> Iterator[History]:
    failing = ("ReapFailing", "reap in NS is not succeeding, so interrupted runs are not undone.")
    stop = END - 30 * MINUTE
    yield History("reap-failing").hourly().reap(0, stop).reap(stop, END, "Failed").fires(*failing)
    yield History("reap-stopped").hourly().reap(0, stop).fires(*failing)
    yield History("reap-stopped-restart").restart(stop + MINUTE).hourly().reap(0, stop).fires(*failing)
    yield History("reap-never-succeeded").reap(stop, END, "Error").fires(*failing)
    yield History("reap-never-ran").hourly().fires(*failing)
    yield History("reap-failed-twice").hourly().reap(0, END - 10 * MINUTE).reap(END - 5 * MINUTE, END, "Failed")

    failed, labels = ("RunFailed", "backup on shop failed 10m 0s ago."), {"cluster": "shop", "runbook": "backup"}
    yield History("first-failure").run(END - 10 * MINUTE, "Failed").fires(*failed, **labels)
    restarted = History("error-after-restart").restart(stop).run(0, "Error")
    yield restarted.run(END - 10 * MINUTE, "Error").fires(*failed, **labels)
    yield History("old-failure").run(END - 65 * MINUTE, "Failed").run(END, "Succeeded")
    nightly = (
        History("schedule-failed").kit().set(stop, "schedule_timestamp_seconds", stop, runbook="backup", phase="Failed")
    )
    yield nightly.fires("ScheduleFailed", "The schedule of backup in NS failed.", runbook="backup")
    yield (
        History("schedule-ok").kit().set(stop, "schedule_timestamp_seconds", stop, runbook="backup", phase="Succeeded")
    )


def binlogs() -> Iterator[History]:
    for name, alert, lasts, summary in (
        ("stale_archives", "ArchiveStale", 10 * MINUTE, "2 binlog archives in NS are not current."),
        ("gaps", "Gap", 0, "Binlog archives in NS have 2 gaps with no later backup."),
        ("forks", "Fork", 0, "The history of 2 clusters in NS has forked."),
        (
            "archives_without_backup",
            "ArchiveWithoutBackup",
            HOUR,
            "2 binlog archives in NS have no backup to replay onto.",
        ),
    ):
        yield History(name).set(END - lasts, f"binlog_{name}", 2).fires(f"Binlog{alert}", summary)
        yield History(f"{name}-over").set(0, f"binlog_{name}", 2).set(END, f"binlog_{name}", 0)
        if lasts:
            yield History(f"{name}-briefly").set(END - lasts + 5 * MINUTE, f"binlog_{name}", 2)
    summary = "2 mirrors in NS do not have a current copy of the backups."
    yield History("mirror").set(END - 30 * MINUTE, "mirrors_failing", 2).fires("MirrorFailing", summary)
    yield History("mirror-briefly").set(END - 25 * MINUTE, "mirrors_failing", 2)
    summary = "2 standbys in NS are not ready for a promotion."
    yield History("standby").set(END - 30 * MINUTE, "standbys_failing", 2).fires("StandbyFailing", summary)
    for clusters, minutes, age in ((1, 10, ""), (1, 20, "20m 0s"), (0, 70, ""), (0, 80, "1h 20m 0s")):
        history = History(f"binlog-schedule-{minutes}").set(0, "binlog_clusters", clusters)
        history.set(0, "binlog_schedule_timestamp_seconds", END - minutes * MINUTE)
        summary = f"schedule-binlogs in NS last succeeded {age} ago."
        yield history.fires("BinlogScheduleFailing", summary) if age else history


def assert_alerts(promtool: Promtool, histories: list[History], end: int = END, only: str = "") -> None:
    rules = {name: rule for name, rule in rendered_rules().items() if only in name}
    expected = {name: [] for name in rules}
    for history in histories:
        for name, summary, labels in history.firing:
            all_labels = {**labels, "severity": rules[name]["labels"]["severity"]}
            all_labels |= dict.fromkeys(("cluster_namespace", "namespace"), history.namespace)
            all_labels |= {"mysql_cluster": labels["cluster"]} if "cluster" in labels else {}
            annotations = {**rules[name]["annotations"], "summary": summary}
            expected[name].append({"exp_labels": all_labels, "exp_annotations": annotations})
    cases = [{"eval_time": f"{end}s", "alertname": name, "exp_alerts": alerts} for name, alerts in expected.items()]
    promtool.test(list(rules.values()), histories, end, {"alert_rule_test": cases})


GROUPS = (backups, verifications_and_drills, checks, runs, binlogs)


def test_promtool_accepts_the_rules(promtool: Promtool) -> None:
    rules = list(rendered_rules().values())
    file = promtool.write("all.yaml", {"groups": [{"name": "tiphys", "rules": rules}]})
    assert f"SUCCESS: {len(rules)} rules found" in promtool.run("check", "rules", "--lint-fatal", file)


def scraped(histories, target_cluster: str) -> list[History]:
    histories = list(histories)
    for history in histories:
        history.target_cluster = target_cluster
    return histories


@pytest.mark.parametrize("target_cluster", ["", "gke"])
@pytest.mark.parametrize("group", GROUPS)
def test_exactly_the_expected_alerts_fire(promtool: Promtool, group, target_cluster) -> None:
    assert_alerts(promtool, scraped(group(), target_cluster))


def test_alerts_stay_distinct_if_the_evaluator_overwrites_cluster(promtool: Promtool) -> None:
    history = History("team").hourly(**in_bucket(END - HOUR))
    history.hourly(cluster="a", **in_bucket(HOUR)).hourly(cluster="b", **in_bucket(HOUR))
    rule = rendered_rules()["TiphysBackupTooOld"]
    rule["labels"]["cluster"] = "gke"
    expected = [{"labels": f'{{mysql_cluster="{name}"}}', "value": 1} for name in "ab"]
    query = {"expr": "count by (mysql_cluster) (ALERTS)", "eval_time": f"{END}s", "exp_samples": expected}
    promtool.test([rule], scraped([history], "gke"), END, {"promql_expr_test": [query]})


def test_every_rule_fires_in_some_history() -> None:
    fired = {name for group in GROUPS for history in group() for name, _, _ in history.firing}
    assert fired == set(rendered_rules())


def test_stale_backup_alerts_a_day_after_the_checks_and_the_controller_stopped(promtool: Promtool) -> None:
    history = History("all-stopped").restart(2 * HOUR).hourly(HOURS[:2], **in_bucket(HOUR)).backup(HOUR)
    assert_alerts(promtool, [too_old(history, "1d 8h 0m 0s")], 33 * HOUR, only="BackupTooOld")


def listed_backup(begin, verdict):
    verification = Verification(verdict, begin, None, None, "run", "") if verdict else None
    return Backup("b", "shop", "team", begin, begin, 1, 1, "tiphys", None, "", "", verification)


def test_backup_alerts_fire_exactly_if_the_check_has_a_finding(promtool: Promtool) -> None:
    """Test each combination of age limit, opt-in label, cluster age and backups. The real check computes the gauges."""
    now, histories, expected = datetime.fromtimestamp(END, UTC), [], []
    states = ([], [(1, "")], [(3, "")], [(5, "PASS")], [(1, "FAIL")], [(1, "FAIL"), (3, "")])
    cases = [(a, b, c, d) for a in (2, 4) for b in ("on", "off") for c in (3, 100) for d in states]
    for number, (limit, label, age, state) in enumerate(cases):
        found = [listed_backup(now - timedelta(hours=hours), verdict) for hours, verdict in state]
        meta = {"name": "shop", "namespace": "team", "labels": {"tiphys.dev/backups": label}}
        meta["creationTimestamp"] = (now - timedelta(hours=age)).isoformat()
        status = backup_status(Cluster({"metadata": meta}), Catalog(now, found), timedelta(hours=limit))
        (entry,) = json.loads(cluster_metrics([], [], {"shop": status}))
        values = {key: int(value) for key, value in entry.items() if key != "cluster"}
        histories.append(History(f"case-{number}").hourly(HOURS[-2:], **values))
        if any(finding.check == "backups" and finding.severity != "ok" for finding in judge_backups(status)):
            expected.append({"labels": f'{{cluster_namespace="case-{number}"}}', "value": 1})
    assert 10 < len(expected) < len(cases) / 2
    rules = [rendered_rules()[name] for name in ("TiphysBackupTooOld", "TiphysNeverBackedUp")]
    query = {"expr": 'count by (cluster_namespace) (ALERTS{alertstate="firing"})', "eval_time": f"{END}s"}
    promtool.test(rules, histories, END, {"promql_expr_test": [{**query, "exp_samples": expected}]})


@pytest.mark.parametrize("target_cluster", ["", "gke"])
def test_dashboard_offers_and_selects_clusters(promtool: Promtool, target_cluster) -> None:
    history = History("team").kit(**in_bucket(HOUR)).hourly(cluster="shop-2", critical=2, **in_bucket(HOUR))
    for cluster, runs in (("shop", 3), ("shop-2", 5)):
        history.set(HOUR, "runs_total", runs, cluster=cluster, runbook="backup", phase="Failed")
        history.set(HOUR, "backup_bytes", 1, cluster=cluster)
    variable = json.loads(dashboard())["templating"]["list"][-1]
    assert re.search(variable["regex"].strip("/"), '{cluster_namespace="team", cluster="shop"} 1')[1] == "shop"
    queries = {panel.title: panel.queries[0][0] for panel in PANELS}
    expected = {
        f"count by (cluster) {variable['definition'].removeprefix('query_result')}": {"shop": 1, "shop-2": 1},
        f"sum by (cluster) ({queries['Failed runs in this time range']})": {"shop": 3},
        f"sum by (cluster) ({queries['Size of a full backup']})": {"shop": 1},
        f"sum by (cluster) ({queries['Findings of the checks']})": {"shop": 0},
        f"sum by (cluster) ({queries['Age of the newest usable backup']})": {"shop": 5 * HOUR},
    }
    cases = [
        {
            "expr": query.replace("$namespace", ".*").replace("$cluster", "(shop|gke)").replace("$__range", "1d"),
            "eval_time": f"{END}s",
            "exp_samples": [{"labels": f'{{cluster="{name}"}}', "value": value} for name, value in values.items()],
        }
        for query, values in expected.items()
    ]
    promtool.test([], scraped([history], target_cluster), END, {"promql_expr_test": cases})


@pytest.mark.parametrize("target_cluster", ["", "gke"])
def test_dashboard_queries_are_valid_and_select_the_chosen_namespace(promtool: Promtool, target_cluster) -> None:
    def filled(query: str) -> str:
        return query.replace("$namespace", "chosen").replace("$cluster", ".*").replace("$__range", "1d")

    chosen, other = (History(name).kit(**in_bucket(HOUR), critical=2).run(HOUR, "Failed") for name in ("chosen", "b"))
    chosen.hourly(HOURS[:-1], "deleted", critical=9, **in_bucket(HOUR)).hourly(cluster="new", checked=0, **in_bucket(0))
    queries = {(panel.title, legend): filled(query) for panel in PANELS for query, legend in panel.queries}
    sums = {
        ("Age of the newest usable backup", "{{cluster}}"): 5 * HOUR,
        ("Age of the newest usable backup", "{{cluster_namespace}} limit"): LIMIT,
        ("Findings of the checks", "{{cluster}} {{severity}}"): 2,
        ("Clusters without a backup or a check", "{{cluster}} could not be checked"): 1,
        ("Clusters without a backup or a check", "{{cluster}} no backup"): 1,
        ("Time since the last check and reap", "{{cluster_namespace}} hourly check"): 0,
        ("Time since the last check and reap", "{{cluster_namespace}} reap"): 0,
        ("Last failed runs", ""): 1000 * HOUR,
    }
    of_other = 'and on (cluster_namespace) argo_workflows_tiphys_check_timestamp_seconds{cluster_namespace="b"}'
    cases = [{"expr": f"({query}) {of_other}", "exp_samples": []} for query in queries.values()]
    cases += [
        {"expr": f"sum({queries[key]})", "exp_samples": [{"labels": "{}", "value": n}]} for key, n in sums.items()
    ]
    scraped([chosen, other], target_cluster)
    promtool.test([], [chosen, other], END, {"promql_expr_test": [{**case, "eval_time": f"{END}s"} for case in cases]})


def test_verification_alerts_last_until_a_pass(promtool: Promtool) -> None:
    """The controller has restarted on day 3, and has seen no scheduled run since. The check computes the gauges."""
    end = 39 * DAY

    def checked(name: str, *verdicts: tuple[int, str], label: str = "on", created: int = 0) -> History:
        found = [listed_backup(datetime.fromtimestamp(day * DAY, UTC), verdict) for day, verdict in verdicts]
        meta = {"name": "shop", "namespace": "team", "labels": {"tiphys.dev/backups": label}}
        meta["creationTimestamp"] = datetime.fromtimestamp(created * DAY, UTC).isoformat()
        status = backup_status(Cluster({"metadata": meta}), Catalog(datetime.fromtimestamp(end, UTC), found))
        (entry,) = json.loads(cluster_metrics([], [], {"shop": status}))
        values = {key: int(value) for key, value in entry.items() if key != "cluster"}
        return History(name).restart(3 * DAY).hourly([end - HOUR], **values)

    unreadable = {"verified": -1, "verification-failed": -1, "backup-max-age": LIMIT}
    histories = [
        checked("never"),
        checked("new", created=35),
        checked("unscheduled", label="off"),
        checked("suspended", (1, "PASS")).set(DAY, "backup_verified_timestamp_seconds", DAY),
        checked("failed", (2, "FAIL"), (1, "PASS")).verdict(2 * DAY, "FAIL"),
        checked("recovered", (35, "PASS"), (2, "FAIL")),
        checked("future", (90, "PASS")),
        checked("unreadable", (36, "FAIL"), (35, "PASS")).hourly([end], **unreadable),
        checked("just-passed", (2, "FAIL"), (1, "PASS"))
        .verdict(end, "PASS")
        .set(end, "backup_verified_timestamp_seconds", end),
    ]
    days = {
        "TiphysBackupNotVerified": {"never": 39, "suspended": 38, "failed": 38, "future": 39},
        "TiphysVerificationFailed": {"failed": 2, "unreadable": 36},
    }
    cases = [
        {
            "expr": f"sum by (cluster_namespace) ({rendered_rules()[alert]['expr']}) / {DAY}",
            "eval_time": f"{end}s",
            "exp_samples": [{"labels": f'{{cluster_namespace="{name}"}}', "value": n} for name, n in firing.items()],
        }
        for alert, firing in days.items()
    ]
    promtool.test([], scraped(histories, "gke"), end, {"promql_expr_test": cases})
