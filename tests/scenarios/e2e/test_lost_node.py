"""Cuts off the node of running steps beside the test application, and reconnects it when the runs have ended."""

from contextlib import ExitStack, contextmanager

import pytest

from steps.clients.kube.pods import is_ready, name_of
from steps.clients.kube.workflows import CRON_LABEL
from steps.clients.mysql.connection import query
from steps.cluster.state.restores.state import LOCK
from steps.core import advice
from steps.core.polling import poll
from tests.help.application.schema import SCHEMA
from tests.help.e2e.node_loss import PATIENCE_SECONDS, NodeLoss, patiently
from tests.help.scenarios.busy_cluster import application_on, wait_for_writes
from tests.help.scenarios.cluster_health import pending_work
from tests.help.scenarios.platform_run import wait_for
from tests.help.scenarios.schedules import postponed
from tests.help.scenarios.shop_writers import connect
from tests.scenarios.conformance import busy_cases
from tests.scenarios.conformance.conformance_cluster import WORK_TABLES
from tests.scenarios.conformance.conformance_situations import QUICK_DRILL, unused_numbers

pytestmark = [pytest.mark.kubernetes, pytest.mark.timeout(3600)]

LOCKS = (
    "SELECT object_type, object_schema, object_name FROM performance_schema.metadata_locks"
    " WHERE object_type = 'BACKUP LOCK' OR object_schema = 'bulk' OR object_name = 'tiphys.restore'"
)
BULK_MEGABYTES = 30
CURES = ("repair-cluster", "rebuild-member")
LONGEST_ADVICE = 4
"""The most runs that may lead from a diagnosis to the repair, each advised by the one before."""


@pytest.fixture(scope="package")
def node_commands(options):
    if not (options.lose_node and options.return_node and options.bucket):
        pytest.skip("losing a node needs LOSE_NODE, RETURN_NODE and BUCKET")


@pytest.fixture
def loss(request, node_commands, platform):
    return NodeLoss(platform, request.node.user_properties)


@pytest.fixture
def bulk(subject):
    """Create a table that takes a while to dump and to load."""
    numbers = "WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 1000)"
    with connect(subject.platform, subject.name) as connection:
        query(connection, "CREATE SCHEMA bulk")
        query(connection, "CREATE TABLE bulk.filler (id SERIAL PRIMARY KEY, content BLOB)")
        for _ in range(BULK_MEGABYTES):
            query(connection, f"INSERT INTO bulk.filler (content) {numbers} SELECT RANDOM_BYTES(1000) FROM n")
    yield "bulk.filler"
    subject.shop.commit("DROP SCHEMA IF EXISTS bulk")


@contextmanager
def surviving(loss, subject, *, loses_primary=False, loses_archiver=False):
    """Run the application and the archiver during a block. Then reconnect the node, and check the cluster."""
    platform = subject.platform
    place_primary(loss, subject, loses_primary)
    backup = platform.succeeds("backup", cluster=subject.name, server="primary").outputs["backup"]

    def at_rest():
        assert_nothing_is_locked(subject)
        assert_recovery_equals_source(subject, backup)

    with ExitStack() as stack:
        stack.callback(subject.shop.archive, "off")
        with loss.attracting_pods() if loses_archiver else ExitStack():
            subject.shop.archive("on")
            patiently(lambda: archivers(loss, subject), "the archiver to run")
        application = stack.enter_context(application_on(platform, subject.name, frozenset(), at_rest, pool_timeout=10))
        try:
            yield
            wait_for_writes(application)
        finally:
            loss.reconnect()
        patiently(lambda: check_and_repair(subject), "the advice to bring all members back")
        subject.wait_until_healthy()


def check_and_repair(subject):
    """Follow the advice of one check and of the runs that it leads to. Return whether the group is then healthy.

    A server that has just returned does not know yet that it was expelled. The advice is then to check again. If the
    operator has added a member meanwhile, the server cannot rejoin, and the repair advises its rebuild.
    """
    platform = subject.platform
    done = platform.run("check-cluster", cluster=subject.name)
    for _ in range(LONGEST_ADVICE):
        cures = [each for each in advice.loads(done.outputs.get("next", "")) if each.runbook in CURES]
        if not cures:
            break
        done = follow(platform, cures[0].command(platform.namespace))
    # `wait_until_healthy` would delete the pod of a missing member, which Tiphys has not advised.
    return any(not pending_work(platform, subject.name) for _ in poll(30, interval=2))


def place_primary(loss, subject, on_node):
    servers = subject.kube.servers(subject.name)
    assert sum(map(loss.hosts, servers)) == 1, f"the test needs exactly one server on {loss.node}"
    candidates = [name_of(pod) for pod in servers if loss.hosts(pod) == on_node]
    if subject.wait_until_healthy().primary.pod not in candidates:
        subject.platform.succeeds("switch-primary", cluster=subject.name, to=candidates[0])


def archivers(loss, subject):
    runs = subject.kube.all("workflows", f"tiphys.dev/template=archive-binlogs,tiphys.dev/cluster={subject.name}")
    return [pod for run in runs for pod in loss.steps(name_of(run), "archive-binlogs") if is_ready(pod)]


def cut_during_schedule(loss, kube, name):
    """Start a run that belongs to a CronWorkflow, and cut off the node as soon as its step is there."""
    schedule = kube.get("cronworkflows", name)
    version = {"apiVersion": "argoproj.io/v1alpha1"}
    owner = {**version, "kind": "CronWorkflow", "name": name, "uid": schedule["metadata"]["uid"], "controller": True}
    metadata = {"generateName": f"{name}-", "labels": {CRON_LABEL: name}, "ownerReferences": [owner]}
    workflow = {**version, "kind": "Workflow", "metadata": metadata, "spec": schedule["spec"]["workflowSpec"]}
    loss.wait_for_step(name_of(kube.create("workflows", workflow)))
    loss.cut()


def advised_repair(done):
    """Return the first printed command for a repair. Manual advice has one that requires an isolated node."""
    for entry in advice.loads(done.outputs["next"]):
        namespace = done.workflow["metadata"]["namespace"]
        command = entry.command(namespace) if entry.runbook else entry.manual.rpartition("\n")[2]
        if command.startswith("tiphys submit repair-cluster "):
            return command
    return None


def follow(platform, command):
    print(f"\nFollowing {command}")
    return platform.ended(platform.submit_command(command), PATIENCE_SECONDS)


def follow_repairs(platform, repair):
    """Run an advised repair, and after a refusal the one that it advises. Return the last run."""
    for _ in range(LONGEST_ADVICE):
        done = follow(platform, repair)
        if done.phase == "Succeeded" or not (repair := advised_repair(done)):
            break
    return done


def assert_nothing_is_locked(subject):
    patiently(lambda: not subject.lock(), "the cluster lock to be released")
    wait_for(lambda: not any(subject.everywhere(LOCKS)), "the locks in MySQL to be released")
    assert {tuple(row) for rows in subject.everywhere(WORK_TABLES) for row in rows} <= {("tiphys", "ledger")}
    # An exit handler that finds no primary leaves the test rows to the next `reap` that finds the cluster unlocked.
    patiently(lambda: not any(subject.everywhere(WORK_TABLES)), "reap to remove the test rows")
    # Together, these need the cluster's mutexes and its lock.
    for runbook in ("backup", "switch-primary"):
        subject.platform.succeeds(runbook, cluster=subject.name)


def assert_recovery_equals_source(subject, backup):
    marker = f"end{next(unused_numbers)}"
    subject.shop.commit(f"CREATE TABLE {subject.shop.schema}.{marker} (id INT PRIMARY KEY)")
    target = {"backup": backup, "until_gtid": subject.shop.find_statement(marker, "CREATE")["gtid"]}
    checksums = f"CHECKSUM TABLE {SCHEMA}.ledger, {SCHEMA}.stock, bulk.filler, {subject.shop.schema}.{marker}"
    with ExitStack() as cleanup:
        copy = subject.sibling(cleanup)
        new = {"cluster": copy.name, "create": "true", "like": subject.name, "servers": 1, "routers": 0}
        subject.platform.succeeds("restore", PATIENCE_SECONDS, from_cluster=subject.name, **target, **new)
        assert copy.everywhere(checksums) * 3 == subject.everywhere(checksums)


def assert_retry_succeeds(loss, platform, run, template):
    loss.record_next_step("the step is retried", run, template)
    done = platform.ended(run, PATIENCE_SECONDS)
    loss.record("the run has ended")
    assert done.phase == "Succeeded", platform.logs(done)


def wait_for_retry_or_rollback(loss, subject, run):
    loss.record_next_step("the retry or the rollback starts", run)
    done = subject.platform.ended(run, PATIENCE_SECONDS)
    loss.record(f"the run has ended as {done.phase}")


def test_lost_node_of_backup_archiver_and_scheduler(loss, platform, subject, bulk):
    with surviving(loss, subject, loses_archiver=True):
        with loss.attracting_pods():
            run = platform.submit("backup", cluster=subject.name, server="primary", rate_limit=1)
            loss.wait_for_step(run, "backup")
            patiently(lambda: any(subject.everywhere(LOCKS)), "the backup to take its locks")
            cut_during_schedule(loss, subject.kube, "schedule-binlogs")
        patiently(lambda: not loss.is_ready(), "the node to be NotReady")
        archived = set(subject.bucket.keys("binlogs/"))
        patiently(lambda: not all(map(loss.hosts, archivers(loss, subject))), "another archiver")
        patiently(lambda: set(subject.bucket.keys("binlogs/")) - archived, "the archive to continue")
        loss.record("the archive continues")
        assert_retry_succeeds(loss, platform, run, "backup")
        subject.shop.commit(f"ALTER TABLE {bulk} COMMENT 'not blocked by the lost backup'")


def test_lost_node_of_restart_reap_and_quorum(loss, platform, subject):
    def servers_elsewhere():
        bound = [pod for pod in subject.kube.servers(subject.name) if pod["spec"].get("nodeName")]
        return {pod["metadata"]["uid"] for pod in bound if not loss.hosts(pod)}

    # The primary restarts last, so the first restart leaves a group of two that includes the node's server.
    with surviving(loss, subject, loses_primary=True):
        before = servers_elsewhere()
        with loss.attracting_pods():
            run = platform.submit("rolling-restart", cluster=subject.name)
            loss.wait_for_step(run, "rolling-restart")
        patiently(lambda: servers_elsewhere() - before, "a server to be replaced")
        with loss.attracting_pods():
            cut_during_schedule(loss, subject.kube, "reap")
        patiently(lambda: not loss.is_ready(), "the node to be NotReady")
        checked = platform.run("check-cluster", cluster=subject.name)
        assert advised_repair(checked), checked.next
        loss.record("the repair is advised")
        repaired = follow_repairs(platform, advised_repair(checked))
        assert repaired.phase == "Succeeded" and loss.steps(repaired.name, "repair-cluster"), platform.logs(repaired)
        loss.record_next_step("the repair starts", repaired.name, "repair-cluster")
        loss.record("the repair has ended")
        wait_for_retry_or_rollback(loss, subject, run)


def test_lost_node_of_restore(loss, platform, subject, bulk):
    with surviving(loss, subject):
        original = subject.everywhere(f"CHECKSUM TABLE {bulk}")
        subject.shop.commit("DROP SCHEMA bulk")
        with loss.attracting_pods(), connect(platform, subject.name) as primary:
            run = platform.submit("restore", cluster=subject.name, backup="latest", schemas="bulk", parallel=1)
            loss.wait_for_step(run, "restore-backup")
            wait_for(lambda: query(primary, "SELECT IS_USED_LOCK(%s)", [LOCK])[0][0], "the restore to take its lock")
            loss.cut()
        assert_retry_succeeds(loss, platform, run, "restore-backup")
    assert subject.everywhere(f"CHECKSUM TABLE {bulk}") == original


def test_lost_node_of_failover_drill(loss, platform, subject):
    """The node also has the crashed primary, so the group keeps its quorum."""
    with surviving(loss, subject, loses_primary=True):
        with loss.attracting_pods():
            run = platform.submit("failover-drill", cluster=subject.name, fault="crash", **QUICK_DRILL)
            step = loss.wait_for_step(run, "drill-measure")
        loss.wait_for_event(step, "fault-injected")
        loss.cut()
        wait_for_retry_or_rollback(loss, subject, run)
        assert not loss.steps(run, "drill-measure"), "Argo has started the drill again"


def test_lost_node_that_is_deleted_during_a_drill(loss, platform, version, runs, runs_on_new_cluster):
    """A cloud deletes the Node of a vanished machine. Kubernetes then removes the pod, and Argo creates it again.

    The node has no server, so the group is healthy by then, and only the drill's own record prevents a second fault.
    """
    subject = runs.subject
    if any(map(loss.hosts, subject.kube.servers(subject.name) + subject.kube.routers(subject.name))):
        with loss.repelling_pods():
            runs = runs_on_new_cluster(version)
        subject = runs.subject
    drill = {**QUICK_DRILL, "fault": "switchover", "settle-seconds": 60}
    # The usual habits include DDL, because of which a switchover can be refused.
    with runs.beside_application(habits=frozenset()), ExitStack() as stack:
        before = busy_cases.primary(subject)
        stack.enter_context(postponed(subject.kube, "reap"))  # It would remove the pod before Kubernetes does.
        with loss.attracting_pods():
            run = platform.submit("failover-drill", cluster=subject.name, **drill)
            step = loss.wait_for_step(run, "drill-measure")
        loss.wait_for_event(step, "fault-injected")
        wait_for(lambda: busy_cases.primary(subject) != before, "the primary to move")
        moved = busy_cases.primary(subject)
        stack.callback(loss.reconnect)
        loss.cut()
        subject.kube.delete("nodes", loss.node)
        loss.record_next_step("the measuring step starts again", run, "drill-measure")
        done = platform.ended(run, PATIENCE_SECONDS)
        loss.record("the run has ended")
        assert busy_cases.primary(subject) == moved
    logs = platform.logs(done)
    assert (done.phase, done.outputs["verdict"]) == ("Failed", "INVALID"), logs
    assert "fault-not-repeated" in logs and "nothing was changed" not in logs.lower()
    assert not subject.lock()
