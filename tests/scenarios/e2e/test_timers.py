"""Runs take the shortcuts past the operator's timers, and the application notices no difference."""

import os

import pytest

from steps.clients.kube.metadata import Meta
from steps.cluster.model.policy.declaration import JOIN_GUARD
from tests.help.scenarios.cluster_health import topology
from tests.help.scenarios.local_platform import local_platform
from tests.help.scenarios.platform_run import REAL_TIMERS, wait_for
from tests.scenarios.conformance import busy_cases
from tests.scenarios.conformance.busy_runs import BusyRuns
from tests.scenarios.conformance.conformance_cluster import RUN_SECONDS
from tests.scenarios.e2e.deployed_cluster import SEED, DeployedCluster
from tiphys.clients.s3 import bucket_of

RESTARTS = int(os.environ.get("RESTARTS", "1"))
CRASH_RECOVERY = "SELECT data FROM performance_schema.error_log WHERE data LIKE 'Starting XA crash recovery%'"

pytestmark = [pytest.mark.variation, pytest.mark.timeout(1800 + RESTARTS * 900)]


@pytest.fixture(scope="module")
def timed_platform(request, options):
    """Return a platform whose operator has the real delays."""
    if options.kubeconfig:
        yield request.getfixturevalue("platform")
    else:
        with local_platform(timers=REAL_TIMERS) as running:
            yield running


@pytest.fixture
def runs(timed_platform, options, version):
    cluster = DeployedCluster(timed_platform, options, version)
    runs = BusyRuns(cluster, SEED)
    with runs.cleanup, bucket_of(timed_platform.api) as cluster.bucket:
        runs.cleanup.callback(cluster.delete)
        cluster.deploy(routers=1)
        yield runs


def count(platform, run, event):
    return platform.tiphys("logs", run).stdout.count(event)


def restart_all(runs):
    subject = runs.subject
    with runs.beside_application(busy_cases.all_members(subject)):
        done = runs.run("rolling-restart")
    assert not any(subject.everywhere(CRASH_RECOVERY))
    return done.name


def delete_secondary(runs):
    subject = runs.subject
    name = topology(subject.platform, subject.name).secondaries[0].pod
    uid = Meta(subject.kube.get("pods", name)).uid
    with runs.beside_application([name]):
        subject.kube.delete("pods", name)
        wait_for(lambda: Meta(subject.kube.find("pods", name) or {}).uid not in ("", uid), "a new pod", RUN_SECONDS)
    assert not any(subject.everywhere(CRASH_RECOVERY))


def test_no_server_waits_for_a_timer(runs):
    subject, platform = runs.subject, runs.platform
    assert count(platform, subject.deployment.name, "operator-woken")

    subject.kube.label("innodbclusters", subject.name, {JOIN_GUARD: None})  # Its run would compete for the shortcuts.
    guards = f"tiphys.dev/template=guard-joins,tiphys.dev/cluster={subject.name},workflows.argoproj.io/completed!=true"
    wait_for(lambda: not subject.kube.all("workflows", guards), "the join guard to end")
    for _ in range(RESTARTS):
        restart = restart_all(runs)
        assert count(platform, restart, "server-stopped-early") == 3
        assert count(platform, restart, "operator-woken")

    subject.kube.label("innodbclusters", subject.name, {JOIN_GUARD: "on"})
    platform.run_schedule("schedule-binlogs")
    [guard] = map(Meta, wait_for(lambda: subject.kube.all("workflows", guards), "the join guard"))
    wait_for(lambda: count(platform, guard.name, "join-guard-started"), "the join guard to start")
    delete_secondary(runs)
    assert count(platform, guard.name, "server-stopped-early") == 1

    deletion = platform.succeeds("delete-cluster", RUN_SECONDS, cluster=subject.name, dry_run=False, make_backup=False)
    assert count(platform, deletion.name, "server-stopped-early") == 3
