"""A member's data is lost during its clone, and a whole cluster is lost with its volumes."""

import secrets
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import pytest

from steps.clients.mysql.connection import ROUTER_RO_PORT, ROUTER_RW_PORT, SERVER_PORT, query, session
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.labels import BACKUPS_LABEL, BINLOGS_LABEL
from steps.cluster.state.operator.accounts import operator_login
from steps.cluster.state.topology import server_addresses
from steps.core.errors import StepError
from steps.drills.faults.fault import KILL
from tests.help.application.clients import Application, Habit
from tests.help.application.schema import SCHEMA, install_statements
from tests.help.scenarios.busy_cluster import assert_event_runs, wait_for_writes
from tests.help.scenarios.schedules import EVERY_MINUTE, rescheduled
from tests.help.waiting import eventually
from tests.scenarios.conformance.conformance_cluster import RUN_SECONDS

pytestmark = [pytest.mark.kubernetes, pytest.mark.timeout(3600)]

COPYING = "SELECT 1 FROM performance_schema.clone_progress WHERE stage = 'FILE COPY' AND state = 'In Progress' AND data"


def kill_during_clone(subject, pod):
    """Slow down the next clone into a pod, and kill its server while it receives files."""
    kube = subject.kube
    login = operator_login(ClusterHandle(kube, subject.name), root_credentials(kube, kube.cluster(subject.name)))

    def pid_file_of_recipient():
        if not (address := server_addresses(kube.servers(subject.name)).get(pod)):
            return None
        with suppress(StepError), session(address, SERVER_PORT, login, timeout=2) as connection:
            query(connection, "SET GLOBAL clone_max_data_bandwidth = 2")
            return query(connection, COPYING) and query(connection, "SELECT @@pid_file")[0][0]
        return None

    pid_file = eventually(pid_file_of_recipient, "the clone to copy files", RUN_SECONDS, interval=0.2)
    assert kube.execute(pod, "mysql", ["sh", "-c", f"pid=$(cat {pid_file}) && {KILL}"], timeout=30).exit_code == 0


def test_rebuild_survives_a_kill_during_its_clone(runs, subject):
    pod = subject.wait_until_healthy().secondaries[0].pod
    # Without the old binary logs, a new server must be cloned.
    subject.everywhere("FLUSH LOCAL BINARY LOGS")
    subject.everywhere("PURGE BINARY LOGS BEFORE NOW() + INTERVAL 1 DAY")
    with runs.beside_application([pod] * 2), ThreadPoolExecutor() as pool:
        killed = pool.submit(kill_during_clone, subject, pod)
        runs.run("rebuild-member", {"member": pod})
        killed.result(timeout=0)


def test_lost_cluster_is_restored_with_the_defaults(platform, subject):
    kube, name = subject.kube, subject.name
    subject.is_reusable = False
    password = secrets.token_hex()
    for statement in install_statements(password):
        subject.shop.commit(statement)
    kube.label("innodbclusters", name, {BACKUPS_LABEL: "on"})
    platform.succeeds("backup", cluster=name)
    subject.shop.archive("on")
    before = kube.cluster(name)
    router = kube.service_address(name)
    application = Application([(router, ROUTER_RW_PORT)], [(router, ROUTER_RO_PORT)], password, habits={Habit.EVENT})
    with application.running():
        wait_for_writes(application, 50)
        archived = set(application.history.acknowledged)
        subject.shop.wait_until_archived()
        subject.delete()

    done = platform.succeeds("restore", RUN_SECONDS, cluster=name, create="true", backup="latest")
    group = subject.wait_until_healthy()
    restored = [{number for (number,) in rows} for rows in subject.everywhere(f"SELECT id FROM {SCHEMA}.ledger")]
    acknowledged = set(application.history.acknowledged)
    print(f"{done.outputs['summary']} It lacks {len(acknowledged - restored[0])} of {len(acknowledged)} writes.")
    assert len(restored) == before.server_count and all(archived <= rows for rows in restored)
    assert_event_runs(application, group)
    after = kube.cluster(name)
    assert (after.labels[BACKUPS_LABEL], after.labels[BINLOGS_LABEL]) == ("on", "on")
    with rescheduled(kube, EVERY_MINUTE, "nightly-backup"):
        scheduled = platform.ended(platform.next_run("backup"))
    assert scheduled.outputs["backup"].startswith(name), platform.logs(scheduled)
