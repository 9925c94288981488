"""A sized cluster is deleted while the application writes, and the advice brings it back with its last row."""

import secrets

import pytest

from steps.clients.mysql.connection import ROUTER_RO_PORT, ROUTER_RW_PORT
from steps.cluster.model.labels import BINLOGS_LABEL
from steps.core.errors import Refused
from steps.core.polling import poll
from tests.help.application.clients import Application, Habit
from tests.help.application.schema import SCHEMA, install_statements
from tests.help.scenarios.busy_cluster import assert_event_runs, assert_no_write_is_lost, wait_for_writes
from tests.help.scenarios.operator_states import assert_state_as_recorded
from tests.help.scenarios.platform_run import wait_for
from tests.scenarios.conformance.conformance_cluster import RUN_SECONDS
from tests.scenarios.e2e.deployed_cluster import DeployedCluster

pytestmark = [pytest.mark.variation, pytest.mark.timeout(3600)]

POOL_MIB = "SELECT @@innodb_buffer_pool_size >> 20"


@pytest.fixture
def runs(runs_on_new_cluster, version):
    runs = runs_on_new_cluster(version, DeployedCluster.deploy_sized_from_webhook)
    assert runs.subject.everywhere(POOL_MIB) == [[(640,)]] * 3
    with runs.cleanup:
        yield runs


def delete_beside_application(subject, patience=30):
    """Delete an archived cluster while the application writes. Return the application and the last InnoDBCluster."""
    platform, kube = subject.platform, subject.kube
    # The operator starts the new group on pod 0, so the newest rows and the enabled event should be elsewhere.
    platform.succeeds("switch-primary", cluster=subject.name, to=f"{subject.name}-1")
    password = secrets.token_hex()
    for statement in install_statements(password):
        subject.shop.commit(statement)
    platform.succeeds("backup", cluster=subject.name)
    subject.shop.archive("on")
    subject.shop.wait_until_archived()
    before = kube.cluster(subject.name)
    router = kube.service_address(subject.name)
    application = Application([(router, ROUTER_RW_PORT)], [(router, ROUTER_RO_PORT)], password, habits={Habit.EVENT})
    with application.running():
        wait_for_writes(application, 50)
        kube.delete("innodbclusters", subject.name)
        wait_for(lambda: not kube.servers(subject.name), "the servers to stop", RUN_SECONDS)
    if all(kube.find_cluster(subject.name) for _ in poll(patience, interval=1)):
        # Oracle's operator does not always remove its finalizer.
        released = platform.follow_by_hand(platform.run("check-cluster", cluster=subject.name).next[0])
        assert kube.find_cluster(subject.name) is None, released.stderr
    wait_for(lambda: not kube.find("statefulsets", subject.name), "the owned objects to be deleted")
    return application, before


def follow_first_advice(subject):
    platform = subject.platform
    advice = platform.run("check-cluster", cluster=subject.name).next[0]
    done = platform.follow(advice)
    assert done.phase == "Succeeded", platform.logs(done)
    return advice


def assert_is_back(subject, application, before):
    assert_no_write_is_lost(application, subject.wait_until_healthy())
    after = subject.kube.cluster(subject.name)
    assert after.labels == before.labels
    assert before.spec.items() <= after.spec.items()
    follow_first_advice(subject)  # The primary has changed, so the event must be enabled on it.
    assert_event_runs(application, subject.wait_until_healthy())


def test_cluster_that_a_sync_has_created_again(runs):
    subject, platform = runs.subject, runs.platform
    application, before = delete_beside_application(subject)
    manifest = {key: before[key] for key in ("apiVersion", "kind", "spec")}
    donor = {"donorUrl": "root@127.0.0.1:1", "secretKeyRef": {"name": before.root_secret}}
    manifest["spec"] = {**manifest["spec"], "initDB": {"clone": donor}}
    subject.kube.create("innodbclusters", {**manifest, "metadata": {"name": subject.name}})
    wait_for(lambda: len(subject.everywhere("SELECT 1")) == 3, "the servers to start", RUN_SECONDS)
    assert_state_as_recorded(subject.kube, subject.name, "created-again")

    checked = platform.run("check-cluster", cluster=subject.name)
    assert "keeps exiting with MySQL error 1290" in " ".join(platform.logs(checked).split())
    refused = platform.run("deploy-cluster", cluster=subject.name)
    assert refused.phase == "Failed", platform.logs(refused)
    assert refused.next[0] == checked.next[0]
    platform.follow_by_hand(refused.next[0])
    assert "initDB" not in subject.kube.cluster(subject.name).spec

    repair = platform.run("repair-cluster", cluster=subject.name, dry_run="false")
    codes = {node.get("outputs", {}).get("exitCode") for node in repair.workflow["status"]["nodes"].values()}
    assert str(Refused.exit_code) in codes, platform.logs(repair)
    assert repair.next[0]["runbook"] == "deploy-cluster"
    assert follow_first_advice(subject) == repair.next[0]
    assert_is_back(subject, application, before)
    assert_recovery_works(runs, application)


def assert_recovery_works(runs, application):
    """Check that the schedule alone starts a new archive and its backup. Restore those on another class."""
    subject, platform = runs.subject, runs.platform
    assert subject.kube.cluster(subject.name).labels[BINLOGS_LABEL] == "on"

    def has_backup():
        status = platform.run_schedule("schedule-binlogs").outputs
        return status["stale"] == status["without-backup"] == "0"

    wait_for(has_backup, "a backup in the new archive", RUN_SECONDS)
    subject.shop.commit(f"INSERT INTO {subject.shop.schema}.orders VALUES (1)")
    subject.shop.commit(f"DROP TABLE {subject.shop.schema}.orders")
    drop = subject.shop.find_statement("orders", "DROP")
    storage_class = runs.cleanup.enter_context(platform.other_storage_class())
    copy = subject.sibling(runs.cleanup)
    new = {"cluster": copy.name, "create": "true", "like": "backup", "servers": 1, "routers": 0}
    new |= {"memory": "1536Mi", "storage_class": storage_class}
    platform.succeeds(
        "restore", RUN_SECONDS, backup="latest", from_cluster=subject.name, before_gtid=drop["gtid"], **new
    )
    assert copy.everywhere(POOL_MIB) == [[(128,)]]
    claim = copy.kube.get("persistentvolumeclaims", f"datadir-{copy.name}-0")
    assert claim["spec"]["storageClassName"] == storage_class
    assert copy.everywhere(f"TABLE {subject.shop.schema}.orders") == [[(1,)]]
    [rows] = copy.everywhere(f"SELECT id FROM {SCHEMA}.ledger")
    assert set(application.history.acknowledged) <= {number for (number,) in rows}


def test_cluster_of_which_only_the_volumes_remain(runs):
    kube, name = runs.subject.kube, runs.subject.name
    finalizers = [*kube.cluster(name)["metadata"]["finalizers"], "example.com/never-removed"]
    kube.patch_cluster(name, {"metadata": {"finalizers": finalizers}})
    application, before = delete_beside_application(runs.subject, patience=1)
    assert follow_first_advice(runs.subject)["runbook"] == "deploy-cluster"
    assert_is_back(runs.subject, application, before)
