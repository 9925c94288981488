"""Tests of archives with false commit times."""

from datetime import UTC, datetime, timedelta

import pytest

from steps.backups.binlogs.recovery_plan import RecoveryTarget, UncertainTime
from steps.backups.catalog.listing import finished_backups
from steps.backups.loading.rows import Target
from steps.backups.recovery.run import recover
from steps.backups.recovery.target import find_plan, parse_target
from steps.backups.status.binlogs import binlog_status
from tests.help.backups.binlogs import sql
from tests.help.backups.recovery import empty
from tests.help.mysql.group import ROOT
from tests.help.s3.pieces import GeneratedArchive
from tests.help.waiting import eventually

MONTH = timedelta(days=30)
INSERT = "INSERT INTO app.orders VALUES ()"


@pytest.mark.slow
def test_recovery_across_a_future_commit_has_the_right_rows_or_advises_a_gtid(source, copy):
    def back_up():
        source.back_up()
        ended = datetime.now(UTC)
        eventually(lambda: datetime.now(UTC).replace(microsecond=0) > ended)

    def restored_rows(given):
        target = parse_target(given.get("until"), given.get("until-gtid"), given.get("before-gtid"), None)
        origin = given["from-cluster"]
        plan = find_plan(
            source.bucket,
            given["backup"],
            origin,
            "tiphys",
            target,
            into="copy",
            parameters=given,
            kube=None,
            location=None,
        )
        empty(copy)
        recover(Target(copy.address, ROOT), plan)
        return sql(copy, "SELECT COUNT(*) FROM app.orders")[0][0]

    def request_for_now():
        return {"backup": "latest", "from-cluster": source.name, "until": datetime.now(UTC).isoformat()}

    source.commit("CREATE TABLE app.orders (id INT AUTO_INCREMENT PRIMARY KEY)", INSERT)
    with source.archiving():
        back_up()
        future = source.commit(f"SET original_commit_timestamp = {(datetime.now(UTC) + MONTH):%s}000000", INSERT)
        source.commit(INSERT)
        before_backup = request_for_now()
        back_up()
        source.commit(INSERT)
        after_backup = request_for_now()
        source.commit("DELETE FROM app.orders")

    assert restored_rows(after_backup) == 4
    with pytest.raises(UncertainTime, match=f"{future} is dated") as refusal:
        restored_rows(before_backup)
    assert [restored_rows(each.parameters) for each in refusal.value.advice] == [1, 3]
    assert source.archive.status().complete_until <= datetime.now(UTC)


@pytest.mark.slow
def test_backup_ends_the_warning_about_a_future_commit_of_an_earlier_release(archive_bucket):
    made = GeneratedArchive(archive_bucket, interval=timedelta(minutes=1), days=1)
    oldest = made.back_up(0)
    made.add().add(clock_error=MONTH).add(4)

    def status():
        return binlog_status(made.archive.extent(), finished_backups(archive_bucket), made.now + timedelta(hours=1))

    assert status().lag == timedelta(hours=1) and status().clock_warning
    made.back_up(3)
    assert not status().clock_warning
    target = RecoveryTarget(until=made.now - made.interval)
    assert find_plan(
        archive_bucket, oldest, made.cluster, "tiphys", target, kube=None, location=None
    ).gtids == made.gtids(1, 5)
