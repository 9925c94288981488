"""Tests of the estimated recovery time, from a verification's record to the advice of check-cluster."""

import json
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from types import SimpleNamespace

import pytest

from steps.backups.binlogs.archive.spans import Span
from steps.backups.catalog.estimate import RecoveryEstimate, estimate_recovery
from steps.backups.catalog.model import Backup, Catalog
from steps.backups.catalog.verifications import Timing, Verification, read_verifications
from steps.backups.dump_format.manifest import BaseReference
from steps.backups.scratch.records import ReplayResult
from steps.backups.status.backups import BackupStatus
from steps.backups.status.binlog_checks import Archiving
from steps.backups.status.binlogs import BinlogStatus
from steps.backups.status.recovery_time import estimate_to_present, judge_recovery_time, max_rto_of
from steps.cluster.model.resource import Cluster
from steps.runbooks.verify_backup.report import summary
from tests.help.runbooks.verify_results import CHECKS, ORDER, RESTORATION, TABLES, judged
from tiphys.fleet import recovery_times

NOW = datetime(2027, 1, 4, 12, tzinfo=UTC)
BEGIN = NOW - timedelta(hours=20)
GB = 10**9
DUMP = Backup("shop-2", "shop", "orders", BEGIN, BEGIN + timedelta(minutes=10), 1, 2 * GB, "tiphys", None, "9.7.4", "")
PHYSICAL = replace(DUMP, method="physical")
STATUS = BackupStatus(True, False, timedelta(days=9), name=DUMP.name, at=NOW, cluster="shop", namespace="orders")
LOAD = Timing(at=BEGIN, amount=GB, seconds=100, start_seconds=30)
REPLAY = Timing(at=BEGIN, amount=100_000, seconds=50)
REPLAYED = ReplayResult(transactions=20_000, seconds=8.0)


def verified(backup=DUMP, loads=(LOAD,), replays=(REPLAY,), **changes):
    verification = Verification("PASS", BEGIN, None, None, "", "", loads=loads, replays=replays)
    return replace(backup, **{"name": "shop-1", "verification": verification, **changes})


def stored(*records):
    documents = {f"verifications/b/{number}.json": json.dumps(each).encode() for number, each in enumerate(records)}
    return read_verifications(SimpleNamespace(get=documents.get), keys=list(documents))["b"]


def test_estimate_adds_start_load_and_replay():
    estimate = estimate_recovery(DUMP, 1_000_000, [verified()])
    assert estimate.seconds == 30 + 200 + 500
    assert str(estimate) == (
        "about 12 min 10 s (3 min 50 s to restore shop-2, 8 min 20 s to replay 1,000,000 transactions)"
    )
    assert estimate_recovery(DUMP, 1_000_000, [verified()], starts_cluster=False).seconds == 700


def test_differential_includes_its_base():
    differential = replace(PHYSICAL, base=BaseReference("base", "", 8 * GB))
    assert estimate_recovery(differential, 0, [verified(PHYSICAL)]).load_seconds == 1000


def test_dump_measures_the_replay_but_not_the_load_of_a_physical_backup():
    estimate = estimate_recovery(PHYSICAL, 200_000, [verified()])
    assert (estimate.seconds, estimate.load_seconds, estimate.replay_seconds) == (None, None, 100)


@pytest.mark.parametrize("other", [{"cluster": "blog"}, {"namespace": "staging"}, {"foreign": True}])
def test_times_of_another_cluster_do_not_apply(other):
    assert estimate_recovery(DUMP, 0, [verified(**other)]).seconds is None


@pytest.mark.parametrize(("transactions", "seconds"), [(0, 0), (500, 2), (10_000, 20), (10_001, None), (10**7, None)])
def test_short_replay_is_not_a_rate(transactions, seconds):
    short = verified(replays=(Timing(at=BEGIN, amount=3, seconds=2),))
    assert estimate_recovery(DUMP, transactions, [short]).replay_seconds == seconds


def test_small_load_is_not_a_rate():
    assert estimate_recovery(DUMP, 0, [verified(loads=(replace(LOAD, amount=50_000),))]).seconds is None


def test_newest_rate_is_preferred_to_a_later_short_replay():
    faster = replace(REPLAY, at=BEGIN + timedelta(hours=1), seconds=25)
    short = Timing(at=NOW, amount=3, seconds=2)
    backups = [verified(replays=(each,)) for each in (short, REPLAY, faster)]
    assert estimate_recovery(DUMP, 4000, backups).replay_seconds == 1


def test_record_has_the_times_even_if_max_rto_was_exceeded():
    result = judged(replace(ORDER, max_rto=1.0, base_bytes=700), replay=REPLAYED)
    found = stored(summary(result, ""))
    assert found.verdict == "FAIL"
    assert found.loads == (Timing(at=found.at, amount=5700, seconds=29.5, start_seconds=11),)
    assert found.replays == (Timing(at=found.at, amount=20_000, seconds=8),)


@pytest.mark.parametrize(
    ("changes", "timed"),
    [
        ({"restoration": replace(RESTORATION, resumed=True)}, (0, 1)),
        ({"replay": replace(REPLAYED, resumed=True)}, (1, 0)),
        ({"replay": replace(REPLAYED, incomplete="table t")}, (1, 0)),
        ({"replay": ReplayResult(problem="a gap")}, (1, 0)),
        ({"checks": replace(CHECKS, tables=(replace(TABLES[0], bad=("differs",)),))}, (0, 0)),
    ],
)
def test_resumed_or_failed_work_is_not_timed(changes, timed):
    found = stored(summary(judged(**{"replay": REPLAYED, **changes}), ""))
    assert (len(found.loads), len(found.replays)) == timed


@pytest.mark.parametrize("load", [None, "fast", [], {"bytes": 1}, {"bytes": 1, "seconds": "nan"}, {"bytes": 1e999}])
def test_old_record_or_invalid_timing_keeps_the_verdict_and_is_not_measured(load):
    old = {"verdict": "PASS", "at": BEGIN.isoformat(), "rtoSeconds": 40.5, "mode": "full", "sound": True}
    backup = replace(DUMP, verification=stored(old | ({} if load is None else {"load": load})))
    assert backup.verdict == "PASS" and not backup.verification.loads
    assert str(estimate_recovery(backup, 5, [backup])) == "not measured for a dump of this size"


def test_later_verification_of_a_backup_keeps_the_earlier_times():
    later = {"verdict": "PASS", "at": NOW.isoformat(), "run": "later"}
    found = stored(summary(judged(replay=REPLAYED), ""), later)
    assert (found.run, len(found.loads), len(found.replays)) == ("later", 1, 1)


def test_check_estimates_only_a_recovery_that_is_possible():
    catalog = Catalog(NOW, [DUMP, verified()])
    zero = timedelta(0)
    archive = BinlogStatus(
        history="h", lag=zero, silence=zero, max_lag=zero, backup=DUMP.name, transactions=200_000, clock_warning=""
    )
    assert estimate_to_present(STATUS, Archiving(True, archive), catalog).seconds == 330
    assert estimate_to_present(STATUS, Archiving(), catalog).seconds == 230
    assert estimate_to_present(STATUS, Archiving(True, replace(archive, open_gaps=("gap",))), catalog) is None
    assert estimate_to_present(STATUS, Archiving(True, error="S3 is down"), catalog) is None


@pytest.mark.parametrize(("hours_archived", "chosen"), [(-1, "shop-2"), (1, "shop-1")])
def test_list_skips_a_backup_without_a_span_unless_it_is_newer_than_the_archive(hours_archived, chosen, monkeypatch):
    monkeypatch.setattr(recovery_times, "read_extents", lambda *_: ([], []))
    catalog = Catalog(NOW, [DUMP, verified()])
    spans = {"shop-1": Span(BEGIN - timedelta(days=1), BEGIN + timedelta(hours=hours_archived))}
    [estimate] = recovery_times.read_estimates(None, catalog, catalog.backups, spans)
    assert estimate.backup.name == chosen


@pytest.mark.parametrize(
    ("text", "seconds"),
    [("parallel=8 max-rto=1h30m", 5400), ("max-rto='15 min'", 900), ("", None), ("max-rto=soon", None), ("'", None)],
)
def test_max_rto_comes_from_the_annotation_of_the_verification(text, seconds):
    assert max_rto_of(Cluster({"metadata": {"annotations": {"tiphys.dev/verify-backup": text}}})) == seconds


def finding(load, replay, max_rto, backup=DUMP):
    parts = {"start_seconds": 60, "load_seconds": load, "replay_seconds": replay}
    [found] = judge_recovery_time(RecoveryEstimate(backup=backup, transactions=9, **parts), max_rto, STATUS)
    return found


def test_missing_measurement_warns_only_with_max_rto():
    assert finding(10, None, None).severity == "ok" and "not measured" in finding(10, None, None).seen
    warning = finding(10, None, 3600)
    assert warning.severity == "warning"
    assert warning.run == "tiphys submit verify-backup -p cluster=shop -p backup=shop-2 --wait"


def test_estimate_warns_only_above_max_rto():
    assert [finding(40, 500, limit).severity for limit in (None, 600, 599)] == ["ok", "ok", "warning"]


def test_slow_load_advises_a_physical_backup_or_else_a_standby():
    assert finding(7200, 60, 3600).advice[0].parameters == {"cluster": "shop", "method": "physical"}
    [advice] = finding(7200, 60, 3600, PHYSICAL).advice
    assert "standby" in advice.manual


def test_slow_replay_advises_the_longest_interval_that_leaves_time_for_the_backup():
    # A replay may cover a fifth of 20 hours. An interval of four hours would leave no time for the next backup.
    back_up, schedule = finding(540, 15_000, 3600).advice
    assert (back_up.runbook, back_up.parameters) == ("backup", {"cluster": "shop"})
    assert schedule.manual.endswith("tiphys.dev/backup-schedule='0 */3 * * *'")
    assert "standby" in finding(540, 15_000, 610).advice[-1].manual
