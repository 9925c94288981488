"""Tests of measuring a drill's impact on clients. Unverified results are reported as unknown."""

from dataclasses import dataclass, field, replace
from types import SimpleNamespace
from typing import Any, cast

import pytest

from steps.clients.mysql.connection import Credentials
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.resource import Cluster
from steps.cluster.operations.restarts.restart import RestartEvent
from steps.cluster.operations.restarts.restart_plan import Method, RestartPlan
from steps.cluster.operations.switching import routers
from steps.cluster.state.topology import Member
from steps.core.errors import BadParameters
from steps.drills.workload.app_endpoint import AppEndpoint
from steps.drills.workload.downtime import Downtime
from steps.drills.workload.http_clients import Request
from steps.drills.workload.http_summary import summarize
from steps.drills.workload.measure import MeasuredImpact, WorkloadMeasurement, endpoint_to_watch
from steps.drills.workload.verification import LostWrite, Verification
from steps.orchestration.measured import MeasuredRun
from steps.runbooks.switch_primary import step as switch_primary


def impact(**verified: Any) -> MeasuredImpact:
    found = Verification(expected=3, acknowledged=1200, **verified)
    return MeasuredImpact(Downtime(0.4, 0.4, 0.02), {}, found)


def test_zero_lost_writes_requires_checking_every_member() -> None:
    lost = [LostWrite(0, 7, ["demo-2"])]
    assert (impact().lost, impact(lost=lost).lost) == (0, 1)
    assert impact(unchecked=["demo-2: it did not answer"]).lost is None
    assert impact(unchecked=["demo-2: it did not answer"], lost=lost).lost == 1, "a confirmed loss is always reported"
    (line,) = (item for item in impact(unchecked=["no primary could be read"]).lines() if "lost" in item)
    assert "acknowledged, ? lost" in line


def test_resumed_run_reports_unknown_downtime_and_lost_writes() -> None:
    found = impact().resumed()
    assert found.lost is None and found.write_downtime is None and impact().write_downtime == 0.4
    assert any("earlier attempt" in line for line in found.lines())
    assert "longest write downtime: 0.400 s" in impact().lines()
    assert found.lines()[0] == "longest write downtime: unknown", "the second attempt covers only part of the run"


def test_application_impact_includes_failures_before_the_change() -> None:
    earlier = [Request(at / 10, at / 10 + 0.02, 200 if at != 3 else 503) for at in range(10)]
    later = [Request(1.0 + at / 10, 1.02 + at / 10, 503 if at < 5 else 200) for at in range(10)]
    found = replace(impact(), application=summarize("http://shop/", [*earlier, *later], 1.0, 2.0, 2.1))
    assert found.app_downtime == pytest.approx(0.5, abs=0.001) and found.resumed().app_downtime is None
    assert "longest application downtime: unknown" in found.resumed().lines()
    lines = found.lines()
    assert "longest application downtime: 0.500 s" in lines
    assert "application: 5 of 10 requests failed" in lines and "  before the change: 1 of 10 failed" in lines
    assert all(len(line) <= 56 for line in lines) and impact().app_downtime is None


def test_application_is_monitored_only_if_measure_is_set() -> None:
    annotated = {"metadata": {"name": "demo", "annotations": {"tiphys.dev/app-url": "http://10.1.2.3/"}}}
    kube = cast(
        Kube, SimpleNamespace(cluster=lambda name: Cluster(annotated), find=lambda *named: None, namespace="tiphys")
    )
    assert endpoint_to_watch(ClusterHandle(kube, "demo"), None, True, measure=True) == AppEndpoint("http://10.1.2.3/")
    assert endpoint_to_watch(ClusterHandle(kube, "demo"), None, True, measure=False) is None
    assert endpoint_to_watch(ClusterHandle(kube, "demo"), "none", True, measure=True) is None
    with pytest.raises(BadParameters, match="app-url requires measure=true"):
        endpoint_to_watch(ClusterHandle(kube, "demo"), "http://10.1.2.4/", True, measure=False)


@dataclass
class Run(MeasuredRun):
    resumed: bool
    writes: WorkloadMeasurement | None = None
    impact: MeasuredImpact | None = None
    events: list[RestartEvent] = field(default_factory=list)


@pytest.mark.parametrize("resumed", [False, True])
def test_resumed_restart_reports_no_totals(resumed: bool) -> None:
    """A resumed run has no measurements of the earlier attempt, so its totals could wrongly show no downtime."""
    writes = cast(WorkloadMeasurement, SimpleNamespace(finish=impact))
    run_summary = Run(resumed, writes)
    found = run_summary.measure()
    assert found is not None and found is run_summary.impact
    assert (found.write_downtime, found.lost) == ((None, None) if resumed else (0.4, 0))


def test_resumed_restart_counts_servers_stopped_by_the_first_attempt() -> None:
    plan = RestartPlan(("demo-2", "demo-0"), "demo-1", ("demo-1",), Method.POD, {"demo-2": 630, "demo-0": 630})
    run = Run(resumed=True)
    run.record(RestartEvent("restarted", "demo-2", "secondary", 1, 1, 9.0))
    assert "demo: 2 of 3 restarted" in run.restart_summary("demo", plan, ["demo-1"])
    assert run.restart_summary("demo", plan, ["demo-1", "demo-0"]).splitlines()[:3] == [
        "demo: 3 of 3 restarted (method pod)",
        "  demo-1 had already been restarted",
        "  demo-0 had already been restarted",
    ]


@pytest.mark.parametrize(("ready", "message"), [(True, "1 ready Router followed"), (False, "no Router was ready")])
def test_summary_counts_only_routers_that_were_checked(
    ready: bool, message: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    state = "True" if ready else "False"
    pod = {
        "metadata": {"name": "demo-router-0"},
        "status": {"podIP": "127.0.0.1", "conditions": [{"type": "Ready", "status": state}]},
    }
    monkeypatch.setattr(routers, "read_route", lambda *arguments: SimpleNamespace(server="u1", error=""))
    old, new = (Member(f"u{n}", f"h{n}", 3306, "ONLINE", "SECONDARY", "9.7.4", f"demo-{n}", "") for n in (0, 1))
    kube = cast(Kube, SimpleNamespace(routers=lambda cluster: [pod]))
    followed = routers.wait_for_routers(ClusterHandle(kube, "demo", Credentials("root", "x")), new, 60)
    assert message in switch_primary.describe_routers(followed)
