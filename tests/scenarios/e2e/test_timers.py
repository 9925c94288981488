"""Runs take the shortcuts past the operator's timers, and the application notices no difference."""

import itertools
import os
from concurrent.futures import ThreadPoolExecutor

import pytest

from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import has_condition, is_terminating, name_of
from steps.clients.kube.workflows import NOT_COMPLETED
from steps.cluster.model.policy.declaration import JOIN_GUARD
from steps.cluster.state.operator.handler_record import HandlerRecord
from tests.help.scenarios.cluster_health import join_guards, topology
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


def leave_alone(subject):
    """Let the restart run without a disturbance."""


def evict_step(subject, *options):
    """Delete the step's pod while the first server stops."""
    kube = subject.kube
    wait_for(lambda: any(map(is_terminating, kube.servers(subject.name))), "a deleted server", RUN_SECONDS)
    [run] = kube.all("workflows", f"tiphys.dev/template=rolling-restart,{NOT_COMPLETED}")
    [step] = kube.all("pods", f"workflows.argoproj.io/workflow={name_of(run)}", "status.phase=Running")
    subject.platform.kubectl("delete", "pod", name_of(step), *options)


def kill_step(subject):
    evict_step(subject, "--now")


INTERRUPTIONS = (evict_step, kill_step)


def stop_operator(subject):
    """Stop the operator while it postpones the first new pod, and start it when that server could join."""

    def new_pods():
        return [pod for pod in subject.kube.servers(subject.name) if HandlerRecord.of(pod)]

    wait_for(new_pods, "a new server", RUN_SECONDS)
    with subject.platform.without_operator():
        wait_for(lambda: all(has_condition(pod, "ContainersReady") for pod in new_pods()), "its probes", RUN_SECONDS)


def restart_all(runs, disturb):
    subject = runs.subject
    with runs.beside_application(busy_cases.all_members(subject)), ThreadPoolExecutor() as pool:
        disturbance = pool.submit(disturb, subject)
        done = runs.run("rolling-restart", is_interrupted=disturb in INTERRUPTIONS)
        disturbance.result(timeout=0)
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


def test_no_server_waits_for_a_timer(runs, options):
    subject, platform = runs.subject, runs.platform
    assert count(platform, subject.deployment.name, "operator-woken")

    subject.kube.label("innodbclusters", subject.name, {JOIN_GUARD: None})  # Its run would compete for the shortcuts.
    wait_for(lambda: not join_guards(subject.kube, subject.name), "the join guard to end")
    disturbances = [leave_alone, *INTERRUPTIONS, *([stop_operator] if options.may_stop_operator else [])]
    for disturb in itertools.islice(itertools.cycle(disturbances), RESTARTS):
        restart = restart_all(runs, disturb)
        # A killed step takes its log with it, and the first server's hook may end before the retry starts.
        assert count(platform, restart, "server-stopped-early") in ((2, 3) if disturb in INTERRUPTIONS else (3,))
        assert count(platform, restart, "operator-woken")

    subject.kube.label("innodbclusters", subject.name, {JOIN_GUARD: "on"})
    platform.run_schedule("schedule-binlogs")
    [guard] = map(Meta, wait_for(lambda: join_guards(subject.kube, subject.name), "the join guard"))
    wait_for(lambda: count(platform, guard.name, "join-guard-started"), "the join guard to start")
    delete_secondary(runs)
    assert count(platform, guard.name, "server-stopped-early") == 1

    deletion = platform.succeeds("delete-cluster", RUN_SECONDS, cluster=subject.name, dry_run=False, make_backup=False)
    assert count(platform, deletion.name, "server-stopped-early") == 3
