"""Tests of the recorded outages: what the local operator does, and what the runbooks advise."""

import json
from collections.abc import Iterator
from typing import Any

import pytest

from steps.clients.kube.pods import name_of, why_not_ready
from steps.clients.mysql.connection import SERVER_PORT, query, session
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.operator.names import data_claim
from steps.core import advice
from tests.help.local.damage import crash
from tests.help.scenarios.cluster_health import topology, wait_until_healthy
from tests.help.scenarios.operator_changes import Changes, recorded
from tests.help.scenarios.platform_run import Platform, wait_for
from tiphys.local.innodbcluster.names import LABEL_ROLE

pytestmark = [pytest.mark.soak, pytest.mark.timeout(1800)]
NAME = "dead"
PODS = [f"{NAME}-{ordinal}" for ordinal in range(3)]
SEED, DAMAGED = PODS[1], PODS[2]
COMMAND = f"tiphys submit repair-cluster -n tiphys -p cluster={NAME}"


@pytest.fixture(scope="module")
def history(platform: Platform) -> Iterator[Changes]:
    with recorded(platform.home, NAME) as found:
        platform.succeeds("deploy-cluster", cluster=NAME, routers=1)
        yield found
    platform.kube.delete("innodbclusters", NAME)
    wait_for(lambda: not platform.kube.servers(NAME), "the servers to be deleted")


def sql(platform: Platform, pod: str, *statements: str) -> list[tuple[Any, ...]]:
    credentials = root_credentials(platform.kube, platform.kube.cluster(NAME))
    address = platform.kube.get("pods", pod)["status"]["podIP"]
    with session(address, SERVER_PORT, credentials, read_timeout=120) as connection:
        return [query(connection, statement) for statement in statements][-1]


def operator_log(platform: Platform) -> str:
    return (platform.home / "logs/operator.log").read_text()


def assert_advice(platform: Platform, obstacle: str) -> dict[str, str]:
    """Assert that three runbooks advise the same repair. Return the outputs of the incident report."""
    runs = [
        platform.submit("check-cluster", cluster=NAME),
        platform.submit("incident-report", cluster=NAME, wait_seconds=0),
        platform.submit("rebuild-member", cluster=NAME, member=DAMAGED, accept="unreachable"),
    ]
    check, report, rebuild = (platform.ended(run).outputs for run in runs)
    (quorum,) = [finding for finding in json.loads(check["critical-findings"]) if finding["check"] == "quorum"]
    assert obstacle in quorum["means"] and obstacle in rebuild["plan"]
    [command] = {advice.loads(each["next"])[0].action("tiphys") for each in (check, report, rebuild)}
    assert command.startswith(COMMAND) and command in report["advice"]
    print(report["summary"])
    return report


def test_outage_with_a_damaged_member_lasts_until_someone_repairs_it(platform: Platform, history: Changes) -> None:
    kube = platform.kube
    wait_until_healthy(platform, NAME)
    since = len(history.lines)
    crash(kube, NAME, PODS, damaged=[DAMAGED])
    wait_for(lambda: "cluster status OFFLINE 0" in history.lines[since:], "the status OFFLINE")
    assert "InnoDB cannot read its data files" in assert_advice(platform, f"{DAMAGED} cannot start")["advice"]

    kube.delete("persistentvolumeclaims", data_claim(DAMAGED))
    kube.delete("pods", DAMAGED, grace_seconds=1)
    wait_for(lambda: "blocked by the finalizer" in why_not_ready(kube.get("pods", DAMAGED)), "the pod to be overdue")
    assert_advice(platform, f"{DAMAGED} is stuck in Terminating")
    history.assert_matches("damaged-member", since, DAMAGED)

    since = len(history.lines)
    kube.patch("pods", DAMAGED, {"metadata": {"finalizers": None}})
    wait_for(lambda: "51002" in operator_log(platform), "the reboot to fail")
    assert_advice(platform, f"{DAMAGED} is an empty server")
    assert not topology(platform, NAME).quorum

    bootstrap = "SET GLOBAL group_replication_bootstrap_group"
    sql(platform, SEED, f"{bootstrap} = ON", "START GROUP_REPLICATION", f"{bootstrap} = OFF")
    history.assert_matches("empty-server", since, DAMAGED)
    wait_for(lambda: "51606" in operator_log(platform), "the join to fail")
    roles = {name_of(pod): pod["metadata"]["labels"].get(LABEL_ROLE) for pod in kube.servers(NAME)}
    assert roles == {PODS[0]: "SECONDARY", SEED: "PRIMARY", DAMAGED: None}

    platform.succeeds("rebuild-member", cluster=NAME, member=DAMAGED, accept="uncompared")
    wait_until_healthy(platform, NAME)


def test_operator_restores_the_group_after_all_pods_are_deleted(platform: Platform, history: Changes) -> None:
    wait_until_healthy(platform, NAME)
    since = len(history.lines)
    for pod in PODS:
        platform.kube.delete("pods", pod)
    for pod in PODS:
        history.assert_matches("delete-all-pods", since, pod)
    wait_until_healthy(platform, NAME)
