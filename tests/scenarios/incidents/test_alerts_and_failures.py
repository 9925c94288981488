"""Tests that alerts and real failures start an incident report on the local platform, and that drills do not."""

from collections.abc import Callable, Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from steps.clients.kube.pods import name_of
from steps.clients.kube.workflows import is_over, outputs_of
from steps.clients.mysql.connection import SERVER_PORT, query, session
from steps.cluster.locks.record import SEEN_PRIMARY
from steps.cluster.model.credentials import root_credentials
from steps.cluster.state.topology import Member
from steps.orchestration.incidents.start import read_incident
from steps.orchestration.incidents.targets import INCIDENTS_LABEL
from steps.runbooks.dispatch_failure.step import STABLE, TOGETHER
from tests.help.orchestration.alerts import alertmanager
from tests.help.scenarios.cluster_health import wait_until_healthy
from tests.help.scenarios.platform_run import Finished, Platform, kill_server, wait_for

pytestmark = pytest.mark.soak


@pytest.fixture
def watched(platform: Platform, demo: str) -> Iterator[str]:
    platform.kube.label("innodbclusters", demo, {INCIDENTS_LABEL: "on"})
    yield demo
    platform.kube.label("innodbclusters", demo, {INCIDENTS_LABEL: None})
    # Remove the annotation that a health check may have added, or the chaos benchmark would report it as a leftover.
    platform.kube.annotate("innodbclusters", demo, {SEEN_PRIMARY: None})


def runs(platform: Platform, template: str) -> dict[str, dict]:
    return {name_of(run): run for run in platform.kube.all("workflows", f"tiphys.dev/template={template}")}


def reports_after(platform: Platform, cluster: str, dispatcher: str, act: Callable[[], object]) -> list[Finished]:
    """Call `act`, and return the incident reports that it triggers.

    Before collecting the reports, wait until the cluster is healthy again and all events have been handled.
    """
    reports, dispatches = set(runs(platform, "incident-report")), set(runs(platform, dispatcher))
    act()
    wait_for(lambda: set(runs(platform, dispatcher)) - dispatches, f"a run of {dispatcher}")
    wait_for(lambda: all(map(is_over, runs(platform, dispatcher).values())), f"{dispatcher} to finish")
    wait_until_healthy(platform, cluster, 300)
    wait_for(lambda: all(map(is_over, runs(platform, dispatcher).values())), f"{dispatcher} to finish")
    assert {run["status"]["phase"] for run in runs(platform, dispatcher).values()} == {"Succeeded"}
    return [platform.ended(name) for name in set(runs(platform, "incident-report")) - reports]


def primary_after_the_last_incident(platform: Platform, cluster: str) -> Member:
    """Wait until a new failure would count as a separate incident, and return the primary.

    A failure that occurs soon after the previous incident is merged into that incident.
    """
    primary = wait_until_healthy(platform, cluster).primary
    assert primary is not None
    conditions = platform.kube.get("pods", primary.pod)["status"]["conditions"]
    ready = next(datetime.fromisoformat(each["lastTransitionTime"]) for each in conditions if each["type"] == "Ready")
    incident = read_incident(platform.kube, cluster)
    if incident.run:
        end = max(ready + STABLE, incident.started + TOGETHER) + timedelta(seconds=2)
        wait_for(lambda: datetime.now(UTC) > end, "the end of the last incident")
    return primary


def test_alert_from_alertmanager_gives_one_report(platform: Platform, demo: str, tmp_path: Path) -> None:
    token, before = platform.tiphys("token", "--scope=alerts").stdout.strip(), len(runs(platform, "dispatch-alerts"))

    def fire() -> None:
        with alertmanager(tmp_path, platform.webhook_port, token) as post:
            post([{"labels": {"alertname": "MysqlDown", "namespace": "tiphys", "pod": f"{demo}-0"}}])
            wait_for(lambda: len(runs(platform, "dispatch-alerts")) >= before + 2, "the alert and its repeat")

    (report,) = reports_after(platform, demo, "dispatch-alerts", fire)
    assert report.phase == "Succeeded", platform.logs(report)
    assert report.workflow["metadata"]["labels"]["tiphys.dev/trigger"] == "alertmanager"
    assert platform.kube.all("configmaps", "tiphys.dev/undelivered") == []


def test_killed_primary_gives_one_report_of_the_kill(platform: Platform, watched: str) -> None:
    primary = primary_after_the_last_incident(platform, watched)
    credentials = root_credentials(platform.kube, platform.kube.cluster(watched))
    with session(primary.address, SERVER_PORT, credentials) as connection:
        ((pid_file,),) = query(connection, "SELECT @@pid_file")
    (report,) = reports_after(platform, watched, "dispatch-failure", lambda: kill_server(pid_file))
    assert (report.phase, report.outputs["cause"]) == ("Succeeded", "killed"), platform.logs(report)
    assert primary.pod in report.outputs["summary"]


def test_deleted_primary_gives_one_report_of_the_deletion(platform: Platform, watched: str) -> None:
    pod = primary_after_the_last_incident(platform, watched).pod
    (report,) = reports_after(platform, watched, "dispatch-failure", lambda: platform.kube.delete("pods", pod))
    assert (report.phase, report.outputs["cause"]) == ("Succeeded", "pod-deleted"), platform.logs(report)
    assert pod in report.outputs["summary"]


def test_drill_gives_no_report_from_the_watch_or_the_check(platform: Platform, watched: str) -> None:
    primary_after_the_last_incident(platform, watched)

    def drill_between_checks() -> None:
        platform.run("check-all-clusters-once")
        platform.succeeds("failover-drill", cluster=watched, fault="crash")
        platform.run("check-all-clusters-once")

    assert reports_after(platform, watched, "dispatch-failure", drill_between_checks) == []
    skipped = [outputs_of(run)["skipped"] for run in runs(platform, "dispatch-failure").values()]
    assert any(why.startswith("the run failover-drill-") for why in skipped)
