"""A standby through failures, routine changes and a forced promotion."""

import base64
import json
import shlex
import time
from datetime import UTC, datetime

import pytest

from steps.backups.dump_format.source_settings import TRANSACTION_LIMIT
from steps.clients.kube.pods import name_of
from steps.cluster.state.restores.recovery import OF_CHANNEL
from tests.help.application.schema import SCHEMA, USER
from tests.help.mysql.moving_shop import repeating
from tests.help.s3.second_bucket import bucket_secret
from tests.help.scenarios.platform_run import older_version, wait_for
from tests.help.scenarios.schedules import postponed
from tests.help.scenarios.two_sites import Site
from tiphys.local.mysql.packages import find

pytestmark = [pytest.mark.variation, pytest.mark.timeout(3600)]

FORCED = {"accept": "data-loss", "clients_stopped": True, "dry_run": False}
PROBES = f"TABLE {SCHEMA}.probes"
WORKERS = (
    "SELECT COUNT(*), @@replica_parallel_workers FROM performance_schema.replication_applier_status_by_worker "
    f"{OF_CHANNEL}"
)


def stop_runs(site, template):
    for run in site.runs(template):
        site.platform.kube.delete("workflows", run)
        wait_for(lambda run=run: not list(site.step_pods(run)), f"{run} to end")


def test_forced_promotion_loses_exactly_the_writes_after_the_reported_commit(platform, new_sites):
    sites = new_sites(f"CREATE EVENT {SCHEMA}.nightly ON SCHEDULE EVERY 1 DAY DO DO 1")
    source, standby = sites.primary, sites.standby
    source.sql(f"GRANT PROCESS ON *.* TO root, {USER}")
    wait_for(lambda: standby.status().failure, "the follower to stop")
    checked = standby.fails("check-cluster", "together with")
    [skip] = [each for each in checked.next if "skip-gtid" in each.get("parameters", {})]
    standby.succeeded(platform.follow(skip).name)

    with repeating(lambda: sites.try_write(source), 0.05):
        standby.wait_for(source)
        assert standby.sql(WORKERS) == [(32, 4)], "only the follower's channel has more workers"
        platform.kube.label("innodbclusters", source.name, {"tiphys.dev/binlogs": "off"})
        stop_runs(source, "archive-binlogs")
        time.sleep(1)
    unconfirmed = standby.fails("promote-standby", "clients-stopped=true", accept="data-loss")
    print(unconfirmed.outputs["summary"])
    assert "this standby reads ends at" in unconfirmed.outputs["summary"]
    confirmed = platform.submit_command(unconfirmed.next[0]["manual"].splitlines()[-1])
    done = standby.approve(confirmed)
    assert done.outputs["last-committed"] in unconfirmed.outputs["summary"]
    assert skip["parameters"]["skip-gtid"] in done.outputs["summary"]
    [events] = [each for each in done.next if "nightly" in each["reason"]]
    # The local platform's containers have no client, so only the command's statement is run.
    standby.sql(shlex.split(events["manual"].splitlines()[-1])[-1])
    assert standby.sql("SELECT event_name, status FROM information_schema.events") == [("nightly", "ENABLED")]
    last = datetime.fromisoformat(done.outputs["last-committed"]).timestamp()
    kept = {number for (number,) in standby.sql(PROBES)}
    assert kept == {each.number for each in sites.writes if each.sent <= last} and 0 < len(kept) < len(sites.writes)
    assert not sites.try_write(standby)

    refused = source.fails("create-standby", f"changed {SCHEMA}.probes", from_cluster=standby.name)
    assert f"changed the account {USER}" in platform.logs(refused)
    assert [each["runbook"] for each in refused.next] == ["backup", "create-standby"]
    assert not sites.try_write(source)
    wait_for(lambda: not standby.runs("backup"), "the backup after the promotion")
    for entry in refused.next:
        source.succeeded(platform.follow(entry).name)
    Site(platform, refused.next[-1]["parameters"]["cluster"]).wait_for(standby)


@pytest.mark.soak
def test_delayed_standby_stops_before_a_mistake(platform, backup_key, new_sites):
    too_early = datetime.now(UTC).isoformat()
    sites = new_sites(method="physical", delay="1 hour", like="backup")
    source, standby = sites.primary, sites.standby
    assert not sites.try_write(source)
    source.sql(f"DROP TABLE {SCHEMA}.probes")
    search = ("binlogs", "list", "-c", source.name, "--since=1h", f"--table={SCHEMA}.probes", "--json")

    def drops():
        found = json.loads(platform.tiphys(*search).stdout)["transactions"]
        return [each["gtid"] for each in found if (each["statement"] or "").startswith("DROP TABLE")]

    [mistake] = wait_for(drops, "the mistake to be archived")
    standby.fails("promote-standby", "needs a target", **FORCED)
    standby.fails("promote-standby", "already passed", until=too_early, **FORCED)
    assert standby.sql(PROBES) == []

    standby.sql(f"INSERT INTO {SCHEMA}.probes VALUES (-1)")
    wait_for(lambda: standby.status().local_writes, "the divergence to be reported")
    checked = standby.fails("check-cluster", "has diverged")
    [accept] = [each for each in checked.next if "skip-gtid" in each.get("parameters", {})]
    standby.succeeded(platform.follow(accept).name)
    standby.sql(f"INSERT INTO {SCHEMA}.probes VALUES (-2)")
    standby.fails("promote-standby", "has diverged", before_gtid=mistake, **FORCED)
    standby.approves("promote-standby", before_gtid=mistake, **FORCED | {"accept": "data-loss,divergence"})
    assert standby.sql(PROBES) == [(-2,), (-1,), (0,)]


@pytest.mark.soak
def test_fence_holds_through_failures_and_routine_changes(platform, new_sites):
    sites = new_sites(servers=3)
    source, standby, kube = sites.primary, sites.standby, platform.kube

    def assert_following():
        standby.healthy()
        sites.assert_read_only(standby)
        standby.wait_for(source)

    with sites.running(seed=1, hold_seconds=2):
        with postponed(kube, "schedule-binlogs"):
            stop_runs(standby, "follow-archive")
            standby.crash(standby.healthy().primary)
            wait_for(lambda: kube.cluster(standby.name)["status"]["cluster"]["status"] == "NO_QUORUM", "FENCED_WRITES")
            sites.assert_read_only(standby)
            checked = platform.run("check-cluster", cluster=standby.name)
            standby.succeeded(platform.follow(checked.next[0]).name)
        platform.run_schedule("schedule-binlogs")
        assert_following()

        standby.crash(*standby.healthy().members)
        assert_following()
        kube.delete("pods", name_of(kube.routers(standby.name)[0]))
        source.succeeds("rotate-credentials", accounts="root,operator")
        for runbook, parameters in [
            ("switch-primary", {}),
            ("rolling-restart", {}),
            ("set-config", {"settings": "max_connections=222"}),
            ("scale-cluster", {"servers": 4}),
            ("rebuild-member", {"member": f"{standby.name}-3", "dry_run": False}),
            ("scale-cluster", {"servers": 3}),
            ("backup", {}),
            ("check-cluster", {}),
        ]:
            print(standby.succeeds(runbook, **parameters).outputs.get("summary"))
            assert_following()
    assert not standby.status().local_writes


@pytest.mark.soak
def test_follower_resumes_after_a_cure_and_promotion_needs_no_source_bucket(platform, new_sites):
    with bucket_secret(platform.kube, platform.kube.secret("tiphys-s3")) as secret:
        sites = new_sites(from_bucket=secret)
        source, standby = sites.primary, sites.standby
        source.sql(
            "SET GLOBAL log_bin_trust_function_creators = ON",
            f"CREATE FUNCTION {SCHEMA}.chance() RETURNS DOUBLE RETURN RAND()",
            f"CREATE TABLE {SCHEMA}.files (id INT PRIMARY KEY, content LONGBLOB)",
            f"INSERT INTO {SCHEMA}.files VALUES (1, REPEAT('x', 3000000))",
        )
        wait_for(lambda: "error 1418" in standby.status().failure, "the applier's error")
        standby.succeeds("set-config", settings=f"log_bin_trust_function_creators=ON;{TRANSACTION_LIMIT}=2000000")
        wait_for(lambda: TRANSACTION_LIMIT in standby.status().failure, "the large transaction")
        standby.succeeds("set-config", settings=f"{TRANSACTION_LIMIT}=0")
        standby.wait_for(source)
        assert standby.sql(f"SELECT LENGTH(content) FROM {SCHEMA}.files") == [(3_000_000,)]

        platform.kube.patch("secrets", secret, {"data": {"endpoint": base64.b64encode(b"http://127.0.0.1:1").decode()}})
        planned = standby.fails("promote-standby", "cannot be read")
        assert "The source's archive is not read" in platform.follow(planned.next[0]).outputs["summary"]
        standby.approves("promote-standby", **FORCED)
    assert not sites.try_write(standby)
    refused = source.fails("create-standby", "is not demoted", from_cluster=standby.name)
    source.succeeded(platform.follow(refused.next[0]).name)
    source.follow(standby)
    source.wait_for(standby)
    assert source.sql(PROBES) == [(0,)]


@pytest.mark.soak
def test_standby_is_upgraded_and_replaced(platform, new_sites):
    sites = new_sites(servers=3, version=older_version())
    source, standby = sites.primary, sites.standby
    standby.succeeds("upgrade-cluster", version=find().version, backup_max_age=0)
    standby.succeeds("purge-binlogs", keep=0)
    standby.wait_for(source)
    sites.assert_read_only(standby)
    assert "its data is" in standby.succeeds("check-cluster").outputs["summary"]
    standby.sql(f"TRUNCATE {SCHEMA}.probes")
    wait_for(lambda: standby.status().local_writes, "the divergence to be reported")
    replacement = standby.fails("check-cluster", "has diverged").next[0]
    standby.succeeded(platform.follow(replacement).name)
    Site(platform, replacement["parameters"]["cluster"]).wait_for(source)
