"""Servers restart while the operator is down, as after the reboot of a node or a power cut."""

import time

import pytest

from steps.clients.kube.pods import has_condition, name_of
from steps.cluster.model.operator.server_container import server_status
from steps.cluster.model.policy.auto_repair import RUNBOOKS
from steps.drills.faults.fault import KILL
from tests.help.scenarios.busy_cluster import wait_for_writes
from tests.help.scenarios.cluster_health import topology
from tests.help.scenarios.operator_states import assert_state_as_recorded
from tests.help.scenarios.platform_run import wait_for
from tests.scenarios.conformance import busy_cases
from tests.scenarios.conformance.conformance_cluster import RUN_SECONDS

pytestmark = [pytest.mark.variation, pytest.mark.timeout(2400)]


@pytest.fixture
def patience(options):
    """Return the seconds after which the operator would have acted."""
    if not options.may_stop_operator:
        pytest.skip("stopping the operator needs STOP_OPERATOR=yes")
    return 60 if options.kubeconfig else 10


def restart_without_operator(subject, pods):
    """Kill servers, and start the operator when their containers are ready again. Return when they first answered."""
    kube = subject.kube
    pid_files = dict(zip(busy_cases.all_members(subject), subject.everywhere("SELECT @@pid_file"), strict=True))

    def restarts():
        return {name_of(pod): server_status(pod)["restartCount"] for pod in kube.servers(subject.name)}

    with subject.platform.without_operator():
        before = restarts()
        for pod in pods:
            [(pid_file,)] = pid_files[pod]
            kube.execute(pod, "mysql", ["sh", "-c", f"pid=$(cat {pid_file}) && {KILL}"], timeout=30)
        wait_for(lambda: all(restarts()[pod] > before[pod] for pod in pods), "the containers to restart", RUN_SECONDS)
        wait_for(lambda: set(pods) <= set(topology(subject.platform, subject.name).views), "the servers to answer")
        answered_at = time.monotonic()
        wait_for(lambda: all(has_condition(pod, "ContainersReady") for pod in kube.servers(subject.name)), "the probes")
    return answered_at


def last_server_as_secondary(subject):
    subject.platform.succeeds("switch-primary", cluster=subject.name, to=f"{subject.name}-0")
    subject.wait_until_healthy()
    return f"{subject.name}-2"


def follow_advice(subject):
    platform = subject.platform
    advice = platform.run("check-cluster", cluster=subject.name).next[0]
    assert (advice.get("runbook"), advice["risk"]) == ("repair-cluster", "none"), advice
    done = platform.follow(advice)
    assert done.phase == "Succeeded", platform.logs(done)


def test_advice_rejoins_a_forgotten_member(patience, runs, subject):
    pod = last_server_as_secondary(subject)
    with runs.beside_application([pod]):
        restart_without_operator(subject, [pod])
        wait_for(lambda: len(topology(subject.platform, subject.name).members) == 2, "the member to be expelled")
        time.sleep(patience)
        assert_state_as_recorded(subject.kube, subject.name, "forgotten-member")
        follow_advice(subject)


def test_automatic_repair_rejoins_a_forgotten_member(patience, runs, subject, request):
    platform, kube = subject.platform, subject.kube
    pod = last_server_as_secondary(subject)
    kube.annotate("innodbclusters", subject.name, {RUNBOOKS: "repair-cluster"})
    runs.cleanup.callback(kube.annotate, "innodbclusters", subject.name, {RUNBOOKS: None})
    platform.run_schedule("schedule-binlogs")  # It starts the join guard.
    with runs.beside_application([pod]):
        answered_at = restart_without_operator(subject, [pod])
        wait_for(lambda: topology(platform, subject.name).is_whole, "the member to be ONLINE")
        request.node.user_properties.append(("ONLINE after it answered", round(time.monotonic() - answered_at)))


def test_advice_starts_the_group_after_a_power_cut(patience, runs, subject):
    members = busy_cases.all_members(subject)
    with runs.beside_application(members, members):
        wait_for_writes(runs.application, 50)
        restart_without_operator(subject, members)
        time.sleep(patience)
        assert_state_as_recorded(subject.kube, subject.name, "power-cut")
        follow_advice(subject)
