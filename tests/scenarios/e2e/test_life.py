"""The main tier: the life of a cluster, beside the test application."""

from datetime import UTC

import pytest

from steps.clients.mysql.connection import ROUTER_RW_PORT, query, session
from steps.cluster.model.labels import BACKUPS_LABEL
from tests.help.application.schema import SCHEMA
from tests.help.mysql.login import login_as
from tests.help.scenarios.busy_cluster import wait_for_writes, writes_in_dump
from tests.help.scenarios.schedules import EVERY_MINUTE, rescheduled
from tests.help.scenarios.shop_writers import connect
from tests.scenarios.conformance import busy_cases

pytestmark = [pytest.mark.variation, pytest.mark.timeout(2400)]


@pytest.fixture
def triggered(runs, options):
    """Return `runs`, which then starts its runs through the webhook if there is one."""
    if options.has_events:
        runs.start = runs.platform.trigger
    return runs


def test_deploy(runs, subject, version):
    group = subject.wait_until_healthy()
    assert len(group.members) == int(subject.deployment.outputs["members-online"]) == 3
    assert all(member.version.startswith(version) for member in group.members)
    checked = runs.platform.succeeds("check-cluster", cluster=subject.name)
    # Without node permissions, the check of cordoned nodes cannot run.
    assert checked.outputs["unknown"] == ("0" if subject.options.may_drain else "1"), runs.platform.logs(checked)


def test_create_database(runs, subject):
    with runs.beside_application():
        runs.run("create-database", {"database": "blog"})
    secret = subject.kube.secret(f"{subject.name}-blog-db")
    login = login_as(secret["user"], secret["password"])
    with session(subject.kube.service_address(subject.name), ROUTER_RW_PORT, login, database="blog") as connection:
        query(connection, "CREATE TABLE posts (id INT PRIMARY KEY)")
        assert query(connection, "SHOW TABLES") == [("posts",)]


def test_scale_up_and_down(runs, subject, options):
    platform = runs.platform

    def trigger_and_approve(runbook, **parameters):
        """A webhook deletes the volume of a permanent cluster only after an approval."""
        name = platform.trigger(runbook, **parameters)
        if "delete-claims" in parameters:
            platform.answer(name, "YES")
        return name

    if options.has_events:
        runs.start = trigger_and_approve
    busy_cases.scale_cluster(runs)
    assert len(subject.wait_until_healthy().members) == 3


def test_failover_drill_from_a_webhook(runs, subject):
    runs.start = runs.platform.trigger
    before = busy_cases.primary(subject)
    with runs.beside_application(before):
        done = runs.run("failover-drill", {"fault": "crash", "max-write-downtime-seconds": 300})
    assert (done.outputs["verdict"], done.outputs["lost-writes"]) == ("PASS", "0")
    assert [done.outputs["new-primary"]] == busy_cases.primary(subject) != before


def test_node_drain(drains, triggered, subject):
    def cordoned():
        return {node["metadata"]["name"] for node in subject.kube.all("nodes") if node["spec"].get("unschedulable")}

    before = cordoned()
    busy_cases.drain("true")(triggered)
    assert cordoned() == before


def test_scheduled_backup_and_its_verification(runs, subject):
    platform, kube = runs.platform, subject.kube
    kube.label("innodbclusters", subject.name, {BACKUPS_LABEL: "on"})
    runs.cleanup.callback(kube.label, "innodbclusters", subject.name, {BACKUPS_LABEL: None})
    with runs.beside_application():
        acknowledged = set(runs.application.history.acknowledged)
        with rescheduled(kube, EVERY_MINUTE, "nightly-backup"):
            name = platform.next_run("backup")
        done = platform.ended(name)
        assert done.phase == "Succeeded", platform.logs(done)
        backup = done.outputs["backup"]
        assert acknowledged <= writes_in_dump(subject.bucket, backup)
        assert runs.run("verify-backup", {"backup": backup}).outputs["verdict"] == "PASS"


def test_restore_to_a_point_in_time(triggered, subject):
    runs = triggered
    runs.cleanup.callback(subject.shop.archive, "off")
    copy = subject.sibling(runs.cleanup)
    with runs.beside_application():
        backup = busy_cases.checked_backup(runs)
        subject.shop.archive("on")
        required, until = writes_and_server_time(runs)
        wait_for_writes(runs.application, 30)
        allowed, _ = writes_and_server_time(runs)
        wait_for_writes(runs.application, 30)
        subject.shop.wait_until_archived()
        new = {"cluster": copy.name, "create": "true", "profile": subject.name, "servers": 1, "routers": 0}
        new |= {"storage": "2Gi"}
        runs.run("restore", {"backup": backup, "from-cluster": subject.name, "until": until, **new})
    [rows] = copy.everywhere(f"SELECT id FROM {SCHEMA}.ledger")
    assert writes_in_dump(subject.bucket, backup) < required <= {number for (number,) in rows} < allowed


def writes_and_server_time(runs):
    """Return the acknowledged writes, and a later time by the primary's clock, which may differ from this machine's."""
    acknowledged = set(runs.application.history.acknowledged)
    with connect(runs.platform, runs.subject.name) as connection:
        [(now,)] = query(connection, "SELECT UTC_TIMESTAMP(6)")
    return acknowledged, now.replace(tzinfo=UTC).isoformat()
