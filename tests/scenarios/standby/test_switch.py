"""Planned switches between a cluster and its standby."""

import re
from functools import partial

import pytest

from steps.clients.mysql.connection import query
from steps.cluster.state.join_guard import BACKUP_LOCK_SQL, OTHER_EVENTS
from steps.cluster.state.restores.recovery import has_channel
from steps.core.polling import poll
from steps.orchestration.standby.replay import IDLE_SECONDS
from tests.help import PROJECT
from tests.help.application.connection import execute
from tests.help.application.schema import SCHEMA, USER
from tests.help.scenarios.platform_run import kill_server, wait_for
from tests.help.scenarios.shop_writers import connect
from tests.help.scenarios.two_sites import Site
from tests.help.waiting import eventually

pytestmark = [pytest.mark.variation, pytest.mark.timeout(1800)]

EVENTS = f"SELECT event_name FROM information_schema.events WHERE status = 'ENABLED' AND {OTHER_EVENTS} ORDER BY 1"
NIGHTLY = f"CREATE EVENT {SCHEMA}.nightly ON SCHEDULE EVERY 1 DAY DO DO 1"
WAITS_FOR_BACKUP = (
    "SELECT 1 FROM performance_schema.metadata_locks WHERE object_type = 'BACKUP LOCK' AND lock_status = 'PENDING'"
)


def test_switch_there_and_back(new_sites):
    sites = new_sites(NIGHTLY)
    sites.primary.sql(f"CREATE EVENT {SCHEMA}.retired ON SCHEDULE EVERY 1 DAY DISABLE DO DO 1")
    sites.standby.fails("load-sample-data", "works only on a cluster that takes writes")
    with connect(sites.standby.platform, sites.standby.name) as backup:
        query(backup, "LOCK INSTANCE FOR BACKUP")
        planned = sites.standby.succeeds("promote-standby")
        assert f"Connection {backup.connection_id} on" in planned.outputs["summary"]
    used_id = sites.standby.standby_id
    with sites.running(seed=2, hold_seconds=3):
        for _ in range(2):
            assert not sites.standby.sql(EVENTS)
            reported = sites.switch()
            print(f"Reported {reported} s without writes, and the clients saw {sites.pauses()[-1]:.1f} s.")
            assert sites.refused_seconds() <= reported <= sites.pauses()[-1] + 1
            assert sites.primary.sql(EVENTS) == [("nightly",), ("tick",)]
            assert sites.primary.sql(EVENTS.replace("ENABLED", "DISABLED")) == [("retired",)]
    sites.primary.fails("demote-cluster", "was used in an earlier switch", to=used_id)
    checked = sites.standby.succeeds("check-cluster")
    listed = sites.standby.platform.tiphys("clusters").stdout
    print(checked.outputs["summary"], listed, sep="\n")
    assert sites.standby.standby_id in listed


def test_demotion_is_refused_reverted_and_revoked(new_sites):
    sites = new_sites(NIGHTLY)
    source, standby = sites.primary, sites.standby
    demotion = {"to": standby.standby_id, "dry_run": False}
    source.sql("CREATE ROLE operations", "GRANT CONNECTION_ADMIN ON *.* TO operations", f"GRANT operations TO {USER}")
    source.sql(f"CREATE PROCEDURE {SCHEMA}.add_probe() INSERT INTO {SCHEMA}.probes VALUES (-1)")
    with connect(source.platform, source.name) as root:
        for statement in ("XA START 'x'", f"INSERT INTO {SCHEMA}.probes VALUES (-2)", "XA END 'x'", "XA PREPARE 'x'"):
            query(root, statement)
        refused = source.fails("demote-cluster", "is not the ID", to="0123456789-abcdef")
        query(root, "XA COMMIT 'x'")
    for cause in (f"does not bind {USER}@%", "sessions of root", "add_probe", "prepared XA"):
        assert cause in " ".join(refused.outputs["summary"].split())
    source.sql("DROP ROLE operations")
    demotion["accept"] = "definer-procedures"

    source.sql(f"CREATE EVENT {SCHEMA}.slow ON SCHEDULE EVERY 1 DAY DO DO SLEEP(600)")
    source.fails("demote-cluster", "An event is still running", transaction_seconds=1, **demotion)
    assert not sites.try_write(source) and source.sql(EVENTS) == [("nightly",), ("slow",)]
    source.sql(f"DROP EVENT {SCHEMA}.slow")
    for (session,) in source.sql("SELECT id FROM performance_schema.processlist WHERE info = 'DO SLEEP(600)'"):
        source.sql(f"KILL {session}")

    source.succeeds("demote-cluster", **demotion)
    sites.assert_read_only(source)
    with sites.application.connect(source.router()) as connection:
        execute(connection, "CALL add_probe()")
    standby.fails("promote-standby", "after its demotion", dry_run=False)
    sites.assert_read_only(standby)

    unconfirmed = source.fails("demote-cluster", "not-promoted=true", reopen=True, dry_run=False)
    source.succeeded(source.platform.run_command(unconfirmed.next[0]["manual"].splitlines()[-1]).name)
    assert not sites.try_write(source) and source.sql(EVENTS) == [("nightly",)]
    standby.fails("promote-standby", "for the record", dry_run=False, wait_seconds=1)

    source.succeeds("demote-cluster", **demotion)
    standby.succeeds("promote-standby", dry_run=False)
    source.fails("demote-cluster", "has recorded its promotion", reopen=True, not_promoted=True, dry_run=False)
    assert standby.sql(f"TABLE {SCHEMA}.probes") == source.sql(f"TABLE {SCHEMA}.probes")


@pytest.mark.soak
def test_promotion_does_not_wait_for_a_backup_of_the_standby(platform, new_sites):
    sites = new_sites(
        f"CREATE TABLE {SCHEMA}.large (id INT AUTO_INCREMENT PRIMARY KEY, filler MEDIUMTEXT)",
        *[f"INSERT INTO {SCHEMA}.large VALUES (NULL, REPEAT('x', 1000000))"] * 60,
    )
    standby = sites.standby
    promotion = standby.start_promotion()
    backup = platform.submit("backup", cluster=standby.name, rate_limit=1)
    wait_for(lambda: any(standby.step_pods(backup)) and standby.sql(BACKUP_LOCK_SQL), "the backup's lock")
    sites.demote()
    print(standby.succeeded(promotion).outputs["summary"])
    assert not sites.try_write(standby)
    logs = platform.logs(standby.succeeded(backup))
    assert "ddl-unblocked" in logs, logs


@pytest.mark.soak
def test_idle_follower_keeps_its_channel_during_a_backup(platform, new_sites):
    sites = new_sites()
    standby = sites.standby
    sites.primary.succeeds("scale-cluster", routers=0, allow_outage=True)  # A Router writes every few seconds.
    standby.wait_for(sites.primary)
    with connect(platform, standby.name) as backup:
        query(backup, "LOCK INSTANCE FOR BACKUP")
        for _ in poll(IDLE_SECONDS + 20, interval=0.5):
            assert has_channel(backup) and not query(backup, WAITS_FOR_BACKUP)
        query(backup, "UNLOCK INSTANCE")
        wait_for(lambda: not has_channel(backup), "the removal of the idle channel")


def crash_primary_once_open(site, runbook, **parameters):
    """Kill the primary as soon as the runbook has enabled the event, and check that its successor runs the event."""
    first = site.healthy().primary
    with connect(site.platform, site.name, first.address) as connection:
        [(pid_file,)] = query(connection, "SELECT @@pid_file")
        run = site.platform.submit(runbook, cluster=site.name, dry_run=False, **parameters)
        eventually(lambda: query(connection, EVENTS), "the event to be enabled", 300, interval=0.01)
        kill_server(pid_file)
    site.succeeded(run)
    assert site.healthy().primary.id != first.id
    assert site.sql(EVENTS) == [("nightly",)]


@pytest.mark.soak
def test_events_survive_a_failover_at_the_end_of_a_promotion(new_sites):
    sites = new_sites(NIGHTLY, servers=3)
    sites.demote()
    crash_primary_once_open(sites.standby, "promote-standby")


@pytest.mark.soak
def test_events_survive_a_failover_at_the_end_of_a_reopening(new_sites):
    sites = new_sites(NIGHTLY, source_servers=3)
    sites.demote()
    crash_primary_once_open(sites.primary, "demote-cluster", reopen=True, not_promoted=True)


@pytest.mark.soak
def test_commands_of_the_manual(platform, request):
    standby_id = ""
    planned = (PROJECT / "docs/standby.md").read_text().partition("## If the source is lost")[0]
    planned = planned.replace(" -n orders", "").replace("shop2", "west").replace("shop", "east")
    east, west = Site(platform, "east"), Site(platform, "west")
    for command in re.findall(r"^tiphys (.*)", planned, re.MULTILINE):
        if "demote-cluster" not in command:
            wait_for(lambda: not west.runs("promote-standby"), "the promotion")
        done = platform.tiphys(*command.replace("STANDBY_ID", standby_id).split())
        print(f"$ tiphys {command}\n{done.stdout}")
        assert done.returncode == 0, done.stderr
        if command == "clusters":
            [standby_id] = re.findall(r"ID\s+(\w+-\w+)", done.stdout)
            for name in ("east", "west"):
                request.addfinalizer(partial(platform.kube.delete, "innodbclusters", name))
    west.sql("CREATE SCHEMA moved")
    wait_for(lambda: east.sql("SHOW SCHEMAS LIKE 'moved'"), "the way back")
