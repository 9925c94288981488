"""Tests that the sessions of dead steps are ended, and that a foreign holder of a named lock is named."""

import os
import subprocess
import sys
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import replace
from uuid import uuid4

import mysql.connector
import pytest
from click.testing import CliRunner

from steps.backups.dumping.watchdog import read_waiters
from steps.backups.recovery import run as recovery
from steps.backups.restoring import load
from steps.backups.restoring.primary import find_primary
from steps.backups.swap import short_locks
from steps.clients.mysql.connection import SERVER_PORT, WORKFLOW_ATTRIBUTE, query, session
from steps.cluster.health.named_locks import take_named_lock
from steps.cluster.model.client import CLUSTER_LABEL
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.labels import SCRATCH_LABEL
from steps.cluster.operations import dead_sessions
from steps.cluster.operations.dead_sessions import end_dead_sessions
from steps.cluster.operations.standby_fence import control_primary
from steps.cluster.state import ledger
from steps.cluster.state.activity.backup_lock import backup_lock_holders
from steps.core import declare, own_pod, step_result
from steps.core.errors import Refused, Temporary
from steps.core.threads import start_daemon
from steps.migration.source import SourceServer
from steps.runbooks.reap.step import reap
from steps.runbooks.restore.step import restore
from steps.sql_import import load as import_load
from steps.sql_import.stored_file import StoredFile
from steps.undo import server as undo
from tests.help import PROJECT
from tests.help.backups.binlogs import sql
from tests.help.backups.physical import s3_environment
from tests.help.backups.server import test_address as unused_address
from tests.help.drills.journal import make_book
from tests.help.local.apiserver import object_of
from tests.help.mysql.group import MEMBER, ROOT
from tests.help.mysql.moving_shop import secret_for
from tests.help.mysql.sessions import AS_STEP, PASSWORD, busy_schema
from tests.help.runbooks.end_sessions import follow_cure
from tests.help.runbooks.restore_shop import rows, shop, step
from tests.help.waiting import eventually

__all__ = ["shop"]
pytestmark = pytest.mark.both_versions
SPEC = {"containers": [{"name": "main", "image": "localhost/host:1"}]}


@pytest.fixture
def enter_pod(kube, monkeypatch, tmp_path):
    """A function that creates a step's pod, gives this process its environment, and returns its name."""
    monkeypatch.setenv("STEP_OUTPUTS", str(tmp_path))

    def enter(name=None):
        name = name or f"step-{uuid4().hex}"
        pod = kube.create("pods", object_of("Pod", name, labels={"workflows.argoproj.io/workflow": "run"}, spec=SPEC))
        for field, variable in own_pod.VARIABLES.items():
            monkeypatch.setenv(variable, pod["metadata"][field])
        return name

    return enter


@pytest.fixture
def log_in(shop, kube):
    """A function that opens a session as a step does."""
    with ExitStack() as stack:

        def connect(credentials=None, **changes):
            credentials = credentials or root_credentials(kube, kube.cluster(shop.name))
            return stack.enter_context(session(MEMBER, SERVER_PORT, replace(credentials, **changes)))

        yield connect


@pytest.fixture
def dead(kube, enter_pod, log_in):
    """A session whose pod was deleted. The test runs in another pod with the same name."""
    pod = enter_pod()
    connection = log_in()
    kube.delete("pods", pod)
    enter_pod(pod)
    return connection


@pytest.fixture
def sessions(shop):
    with busy_schema(shop.primary) as opened:
        yield opened


def arguments(shop, *options):
    return ["--namespace=tiphys", f"--cluster={shop.name}", *options]


def run_command(command, shop, *options):
    result = CliRunner().invoke(command, arguments(shop, *options))
    assert result.exit_code == 0, result.output
    return result.output


@contextmanager
def vanished(name, shop, *options):
    program = [sys.executable, "-m", "tests.help.runbooks.vanishing_step", f"steps.runbooks.{name}.step:{name}"]
    environment = os.environ | s3_environment(shop.bucket)
    with subprocess.Popen([*program, *arguments(shop, *options)], env=environment, cwd=PROJECT) as process:
        try:
            assert os.WIFSTOPPED(os.waitpid(process.pid, os.WUNTRACED)[1])
            yield
        finally:
            process.kill()


@pytest.mark.slow
def test_retry_resumes_a_vanished_restore(shop, kube, enter_pod, monkeypatch):
    monkeypatch.setattr(load, "LOCK_SECONDS", 2)
    monkeypatch.setenv(step_result.RUNBOOK, "restore")
    shop.commit("DROP SCHEMA app")
    pod = enter_pod()
    with vanished("restore", shop, "--backup=latest"):
        kube.delete("pods", pod)
        enter_pod()
        assert "restore-resumed" in run_command(restore, shop, "--backup=latest")
        assert rows(shop) == [(1,), (2,)]


@pytest.mark.variation
def test_reap_frees_the_table_of_a_vanished_dump(shop, kube, enter_pod):
    make_book(kube)
    alter = ("SET lock_wait_timeout = 1", "ALTER TABLE app.t ADD n INT")
    pod = enter_pod()
    with vanished("backup", shop):
        enter_pod()
        assert end_dead_sessions(ClusterHandle(kube, shop.name)) == 0
        with pytest.raises((Temporary, mysql.connector.Error), match="Lock wait timeout"):
            sql(shop.primary, *alter)
        kube.delete("pods", pod)
        reap.function(namespace="tiphys")
        sql(shop.primary, *alter)


@pytest.mark.slow
def test_only_sessions_of_this_namespaces_dead_steps_are_ended(shop, kube, enter_pod, log_in, sessions, monkeypatch):
    opened = {"no pod": log_in()}
    for phase in ("Pending", "Running", "Succeeded", "Failed"):
        kube.patch("pods", enter_pod(), {"status": {"phase": phase}}, subresource="status")
        opened[phase] = log_in()
    monkeypatch.setenv(own_pod.UID_VARIABLE, str(uuid4()))
    opened["gone"] = log_in()
    opened["application"] = log_in(user="app", password=PASSWORD)
    opened["other cluster"] = log_in(cluster_uid=str(uuid4()))
    login = secret_for(MEMBER, ROOT)
    kube.create("secrets", object_of("Secret", "source", stringData=login))
    opened["move to another site"] = log_in(SourceServer.read(kube, "source").credentials)
    monkeypatch.setenv(own_pod.VARIABLES["namespace"], "other")
    opened["other namespace"] = log_in()
    assert end_dead_sessions(ClusterHandle(kube, shop.name)) == 3
    assert {name for name, each in opened.items() if not each.is_connected()} == {"Succeeded", "Failed", "gone"}


@pytest.mark.variation
def test_step_that_starts_during_the_check_is_not_dead(shop, kube, dead, enter_pod, log_in, monkeypatch):
    list_objects = kube.all
    started = []

    def list_and_start_step(*selection):
        found = list_objects(*selection)
        enter_pod()
        started.append(log_in())
        return found

    monkeypatch.setattr(kube, "all", list_and_start_step)
    assert end_dead_sessions(ClusterHandle(kube, shop.name)) == 1
    assert started and all(each.is_connected() for each in started)


@pytest.mark.variation
def test_failures_are_skipped_and_no_group_is_needed(shop, kube, dead):
    labels = {CLUSTER_LABEL: shop.name, "component": "mysqld"}
    kube.create("pods", object_of("Pod", f"{shop.name}-1", labels=labels, spec=SPEC))
    kube.patch("pods", f"{shop.name}-1", {"status": {"podIP": unused_address(96, 77)}}, subresource="status")
    sql(shop.primary, "STOP GROUP_REPLICATION")
    try:
        assert end_dead_sessions(ClusterHandle(kube, shop.name)) == 1
    finally:
        shop.primary.join(bootstrap=True)
    kube.delete("secrets", shop.name)
    assert (
        end_dead_sessions(ClusterHandle(kube, shop.name))
        == end_dead_sessions(ClusterHandle(kube, "not-created-yet"))
        == 0
    )


@pytest.mark.variation
def test_statement_of_the_group_may_finish(shop, kube, dead, log_in):
    blocker = log_in()
    query(blocker, "DO GET_LOCK('pause', 0)")
    statement = "SELECT group_replication_get_write_concurrency(), GET_LOCK('pause', 120)"
    running = start_daemon(lambda: query(dead, statement))
    eventually(lambda: query(blocker, "SELECT 1 FROM performance_schema.processlist WHERE info = %s", [statement]))
    assert end_dead_sessions(ClusterHandle(kube, shop.name)) == 0
    query(blocker, "DO RELEASE_LOCK('pause')")
    running.result(120)
    assert end_dead_sessions(ClusterHandle(kube, shop.name)) == 1


@pytest.mark.variation
def test_scratch_cluster_is_cleared_before_a_load(shop, kube, dead):
    find_primary(ClusterHandle(kube, shop.name))
    assert dead.is_connected()
    kube.label("innodbclusters", shop.name, {SCRATCH_LABEL: "run"})
    find_primary(ClusterHandle(kube, shop.name))
    assert not dead.is_connected()


@declare.step("nothing")
@declare.target_options
@declare.option("--dry-run", type=bool, default=False, help="Change nothing.")
def nothing(namespace: str, cluster: str, dry_run: bool) -> None:
    """Do nothing."""


@pytest.mark.parametrize(
    ("runbook", "dry_run", "ends"),
    [
        ("backup", False, True),
        ("guard-joins", False, True),
        ("end-sessions", False, True),
        pytest.param("", False, True, id="exit-handler"),
        ("restore", True, False),
        ("check-cluster", False, False),
        ("incident-report", False, False),
    ],
)
def test_dry_runs_and_checks_end_nothing(enter_pod, monkeypatch, runbook, dry_run, ends):
    cleared = []
    monkeypatch.setattr(dead_sessions, "end_dead_sessions", lambda cluster: cleared.append(cluster.name))
    monkeypatch.setenv(step_result.RUNBOOK, runbook)
    enter_pod()
    assert CliRunner().invoke(nothing, ["--namespace=tiphys", "--cluster=new", f"--dry-run={dry_run}"]).exit_code == 0
    assert cleared == ["new"] * ends


@pytest.mark.variation
def test_application_with_a_steps_attribute_is_no_step_for_a_backup(shop, sessions, log_in):
    sql(shop.primary, "GRANT BACKUP_ADMIN ON *.* TO app")
    impostor = sessions.hold(shop.primary, "LOCK INSTANCE FOR BACKUP", conn_attrs={WORKFLOW_ATTRIBUTE: "a"})
    root = log_in()
    assert backup_lock_holders(root) == [(impostor.connection_id, None)]
    reader = sessions.hold(shop.primary, "BEGIN", "SELECT * FROM stock")
    waiting = start_daemon(lambda: query(impostor, "LOCK TABLES stock WRITE"))
    [waiter] = eventually(lambda: read_waiters(root, [reader.connection_id]))
    query(reader, "COMMIT")
    waiting.result(120)
    assert not waiter.is_maintenance


def run_restore(shop, kube):
    step(restore, shop, "backup=latest", "replace=true")


def run_import(shop, kube):
    shop.bucket.client.put_object(Bucket=shop.bucket.name, Key="a.sql", Body=b"CREATE TABLE a (id INT PRIMARY KEY);")
    file = StoredFile(shop.bucket, "a.sql", None)
    import_load.import_file(file, find_primary(ClusterHandle(kube, shop.name)), import_load.Request(schema="imported"))


def run_recovery(shop, kube):
    shop.catch_up()
    with suppress(Refused):  # It has got the lock, and has then found that the cluster is not empty.
        recovery.recover(find_primary(ClusterHandle(kube, shop.name)), shop.plan())


def run_follower(shop, kube):
    with control_primary(ClusterHandle(kube, shop.name), is_follower=True):
        pass


def run_swap(shop, kube):
    short_locks.with_short_locks(
        find_primary(ClusterHandle(kube, shop.name)), ["shop"], lambda connection: query(connection, "DO 0")
    )


@pytest.mark.variation
@pytest.mark.parametrize(
    ("lock", "work"),
    [
        ("restore", run_restore),
        ("restore.swap", run_swap),
        ("restore", run_import),
        ("recovery", run_recovery),
        ("standby", run_follower),
    ],
)
def test_advice_ends_a_foreign_holder(shop, kube, sessions, monkeypatch, tmp_path, lock, work):
    monkeypatch.setenv("STEP_OUTPUTS", str(tmp_path))
    for module in (load, import_load, recovery):
        monkeypatch.setattr(module, "LOCK_SECONDS", 0)
    if work is run_swap:
        monkeypatch.setattr(short_locks, "IDLE_SECONDS", 5)
    holder = sessions.hold(shop.primary, f"DO GET_LOCK('tiphys.{lock}', 0)", conn_attrs={WORKFLOW_ATTRIBUTE: "a"})
    with pytest.raises(Temporary, match=f"tiphys.{lock} is held by session {holder.connection_id} of app@") as caught:
        work(shop, kube)
    follow_cure(*caught.value.advice)
    work(shop, kube)


def begin_undo(connection):
    undo.Server(connection, "undo-1").take_over(undo.WRITER_LOCK)


def lock_ledger(connection):
    with ledger._exclusive(connection):
        pass


@pytest.mark.variation
@pytest.mark.parametrize(("lock", "module", "work"), [("undo", undo, begin_undo), ("ledger", ledger, lock_ledger)])
def test_foreign_holder_is_named_and_not_killed(shop, sessions, log_in, monkeypatch, lock, module, work):
    holder = sessions.hold(shop.primary, f"DO GET_LOCK('tiphys.{lock}', 0)")
    root = log_in()
    with monkeypatch.context() as patch, pytest.raises(Temporary, match=f"{holder.connection_id} of app") as caught:
        patch.setattr(module, "_LOCK_SECONDS", 0)
        work(root)
    assert holder.is_connected()
    query(root, caught.value.advice[0].manual.splitlines()[1])
    work(root)


@pytest.mark.variation
def test_holder_with_our_account_is_waited_for(shop, sessions, log_in):
    sessions.hold(shop.primary, "DO GET_LOCK('step', 0)", **AS_STEP)
    sessions.hold(shop.primary, "DO GET_LOCK('person', 0)", user=ROOT.user, password=ROOT.password)
    root = log_in()
    for connection, lock in ((root, "step"), (log_in(user="app", password=PASSWORD), "person")):
        with pytest.raises(Temporary, match=r"^Busy\.$"):
            take_named_lock(connection, lock, 0, "Busy.")
    with pytest.raises(Temporary, match="of root@") as caught:
        take_named_lock(root, "person", 0, "Busy.")
    query(root, caught.value.advice[0].manual.splitlines()[1])
    take_named_lock(root, "person", 20, "Busy.")


@pytest.mark.variation
def test_move_ends_only_its_own_dead_sessions_on_the_source(shop, kube, enter_pod, log_in):
    def source(secret):
        values = secret_for(MEMBER, ROOT)
        kube.create("secrets", object_of("Secret", secret, stringData=values))
        return SourceServer.read(kube, secret)

    ours = source("ours")
    pod = enter_pod()
    lost = log_in(ours.credentials)
    of_another_site = log_in(source("theirs").credentials)
    kube.delete("pods", pod)
    enter_pod()
    live = log_in(ours.credentials)
    ours.end_dead_sessions(kube)
    assert [each.is_connected() for each in (lost, of_another_site, live)] == [False, True, True]
