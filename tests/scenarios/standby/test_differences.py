"""A standby that differs from its source, or is about to, says so. Each test follows the printed advice."""

import re
import time
from datetime import UTC, datetime

import pytest

from steps.clients.mysql.connection import query
from steps.cluster.model.standby_role import role_of
from steps.orchestration.standby.records import new_standby_id
from tests.help import PROJECT
from tests.help.application.schema import SCHEMA, USER
from tests.help.scenarios.platform_run import wait_for
from tests.help.scenarios.shop_writers import Shop, connect
from tests.help.scenarios.two_sites import Site

pytestmark = [pytest.mark.soak, pytest.mark.both_versions, pytest.mark.timeout(3600)]

FORCED = {"accept": "data-loss", "clients_stopped": True}
PROBES = f"TABLE {SCHEMA}.probes"


def command_in(entry):
    return entry["manual"].splitlines()[-1]


def shown(done):
    print(done.outputs["summary"], *done.next, sep="\n")
    return " ".join(done.outputs["summary"].split())


def test_skipped_transaction_is_named_at_every_step_of_a_switch(platform, new_sites):
    sites = new_sites()
    source, standby = sites.primary, sites.standby
    gtid = source.commit(f"GRANT PROCESS ON *.* TO root, {USER}")
    wait_for(lambda: standby.status().failure, "the follower to stop")
    earlier_id = standby.standby_id
    assert gtid in shown(standby.follow(source, skip_gtid=gtid))
    assert standby.standby_id == f"{earlier_id}-skipped"
    source.fails("demote-cluster", gtid, to=earlier_id, dry_run=False)
    of_another_site = new_standby_id(role_of(platform.kube.cluster(standby.name)).history)
    source.fails("demote-cluster", "skipped-transactions", to=f"{of_another_site}-skipped", dry_run=False)
    assert not sites.try_write(source)

    refused = standby.fails("promote-standby", gtid, dry_run=False)
    source.succeeds("demote-cluster", to=standby.standby_id, accept="skipped-transactions", dry_run=False)
    promoted = standby.succeeded(platform.follow(refused.next[-1]).name)
    assert gtid in shown(promoted) and "every transaction" not in promoted.outputs["summary"]
    [schedule] = [each for each in promoted.next if "no scheduled backups" in each["reason"]]
    assert platform.follow_by_hand(schedule).returncode == 0
    assert platform.kube.cluster(standby.name).labels["tiphys.dev/backups"] == "on"
    source.fails("create-standby", f"{gtid} changed the account {USER}", from_cluster=standby.name)


def test_second_standby_reports_a_switch_and_follows_after_the_way_back(platform, new_sites):
    sites = new_sites()
    source, standby = sites.primary, sites.standby
    third = Site(platform, f"{source.name}2")
    third.follow(source, servers=1, routers=1)
    sites.demote()
    standby.succeeds("promote-standby", dry_run=False)
    assert not sites.try_write(standby)
    wait_for(lambda: third.status().successor and third.status().successor.cluster, "the report of the switch")
    checked = third.fails("check-cluster", standby.name)
    shown(checked)
    third.fails("promote-standby", standby.name)
    source.succeeded(platform.follow(checked.next[0]).name)
    third.assert_equals(standby)
    wait_for(lambda: third.status().successor.is_followed, "the report of the way back")

    refused = third.fails("promote-standby", standby.name, dry_run=False, **FORCED)
    shown(refused)
    sites.assert_read_only(third)
    third.approve(platform.submit_command(command_in(refused.next[1])))
    assert not sites.try_write(third)


def test_follower_waits_at_the_target_during_the_approval(platform, new_sites):
    sites = new_sites(delay="1h")
    source, standby = sites.primary, sites.standby
    assert not sites.try_write(source)
    mistake = source.commit(f"DROP TABLE {SCHEMA}.probes")
    committed = time.time()
    Shop(platform, source.name).wait_until_archived()
    planned = standby.succeeds("promote-standby", before_gtid=mistake, **FORCED)
    [deadline] = re.findall(r"passes the target at (\S+),", shown(planned))
    assert datetime.fromisoformat(deadline).timestamp() <= committed + 3600
    more_time, real_run = planned.next
    standby.succeeded(platform.follow(more_time).name)
    assert role_of(platform.kube.cluster(standby.name)).delay_seconds == 7200

    promotion = platform.submit_command(command_in(real_run))
    standby.wait_for_form(promotion)
    # A shorter delay stands for an approval that comes after the deadline.
    standby.fails("create-standby", promotion, from_cluster=source.name, delay="1s", timeout_seconds=30)
    standby.approve(promotion)
    assert standby.sql(PROBES) == [(0,)]


def test_old_history_is_applied_after_a_fork(platform, new_sites):
    sites = new_sites(delay="1h")
    source, standby = sites.primary, sites.standby
    assert not sites.try_write(source)
    target = datetime.now(UTC).isoformat()
    assert not sites.try_write(source)
    Shop(platform, source.name).wait_until_archived()
    with connect(platform, source.name, source.healthy().primary.address) as connection:
        query(connection, "STOP GROUP_REPLICATION")
        query(connection, "RESET BINARY LOGS AND GTIDS")
        query(connection, "SET GLOBAL group_replication_bootstrap_group = ON")
        query(connection, "START GROUP_REPLICATION")
        query(connection, "SET GLOBAL group_replication_bootstrap_group = OFF")
    wait_for(lambda: "forked" in standby.status().failure, "the report of the fork")
    assert standby.sql(PROBES) == []
    standby.approves("promote-standby", until=target, dry_run=False, **FORCED)
    assert standby.sql(PROBES) == [(0,)]


def test_passed_target_is_restored_and_a_terminated_promotion_is_repeated(platform, without_reap, new_sites):
    sites = new_sites()
    source, standby = sites.primary, sites.standby
    assert not sites.try_write(source)
    mistake = source.commit(f"DELETE FROM {SCHEMA}.probes")
    standby.wait_for(source)
    [restore] = standby.fails("promote-standby", "already passed", before_gtid=mistake, **FORCED).next
    standby.succeeded(platform.follow(restore).name)
    assert Site(platform, restore["parameters"]["cluster"]).sql(PROBES) == [(0,)]

    waiting = standby.start_promotion()
    platform.tiphys("terminate", waiting)
    platform.ended(waiting)
    locked = standby.fails("promote-standby", waiting, **FORCED)
    assert "reap-once" in [each.get("runbook") for each in locked.next]
    [command] = re.findall("`(tiphys submit .*?)`", shown(locked))
    standby.succeeded(platform.run_command(command).name)

    pages = [
        (PROJECT / "docs" / f"{page}.md").read_text() for page in ("standby", "which-recovery", "disaster-recovery")
    ]
    forcing = r"tiphys submit promote-standby -n orders[^`]*dry-run=false[^`]*?--wait"
    [command] = {" ".join(re.search(forcing, page)[0].replace("\\", "").split()) for page in pages}
    standby.approve(
        platform.submit_command(command.replace("orders", platform.namespace).replace("shop", standby.name))
    )
    assert not sites.try_write(standby)


def test_standby_with_a_changed_account_is_deleted_and_created_again(platform, new_sites):
    sites = new_sites(backups="on", like="backup")
    source, standby, kube = sites.primary, sites.standby, platform.kube
    assert kube.cluster(standby.name).labels["tiphys.dev/backups"] == "on"
    standby.sql(f"REVOKE INSERT ON {SCHEMA}.* FROM {USER}")
    standby.fails("promote-standby", f"changed the account {USER}")
    kube.delete("innodbclusters", standby.name)
    wait_for(lambda: not (kube.find_cluster(standby.name) or kube.servers(standby.name)), "the deletion")
    refused = standby.fails("create-standby", f"datadir-{standby.name}-0", from_cluster=source.name, dry_run=True)
    assert platform.follow_by_hand(refused.next[0]).returncode == 0
    created = standby.follow(source, servers=1, routers=1)
    assert "backlog" not in shown(created)
    standby.assert_equals(source)
