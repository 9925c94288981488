"""Tests of planning rolling restarts: order, completed restarts, the next primary and refusals."""

from datetime import UTC, datetime
from typing import Any

import pytest

from steps.cluster.model.operator.server_container import last_failure
from steps.cluster.operations.restarts.restart_plan import (
    Method,
    RestartOptions,
    RestartPlan,
    ServerInstance,
    ceil_to_second,
    parse_since,
    plan,
    preferred_primary,
    reasons_not_to_stop,
    require_past,
    restart_order,
    server_instance,
)
from steps.core.errors import BadParameters
from steps.core.timestamps import format_time
from steps.runbooks.rolling_restart.step import rolling_restart
from tests.help.cluster.topology import topology

NOON = datetime(2026, 11, 21, 12, tzinfo=UTC)
EARLY, LATE = "2026-11-21T11:00:00Z", "2026-11-21T12:00:03Z"


def pod(name: str = "demo-0", *, ready: bool = True, grace: int | None = 120, **server: Any) -> dict[str, Any]:
    """Return a server pod. `server` overrides fields of its container status."""
    running = {"state": {"running": {"startedAt": LATE}}, "containerID": "c2", **server}
    return {
        "metadata": {"name": name, "uid": f"uid-{name}", "creationTimestamp": EARLY},
        "spec": {} if grace is None else {"terminationGracePeriodSeconds": grace},
        "status": {
            "phase": "Running",
            "containerStatuses": [{"name": "sidecar", "containerID": "other"}, {"name": "mysql", **running}],
            "conditions": [{"type": "Ready", "status": str(ready)}],
        },
    }


def instance(name: str, created: str = EARLY, started: str = EARLY) -> ServerInstance:
    return ServerInstance(name, f"uid-{name}", created, f"c-{name}", started, 120)


def test_lowest_weight_restarts_first_and_the_primary_last() -> None:
    pods = [f"demo-{number}" for number in range(3)]
    assert restart_order(pods, topology(*["ONLINE"] * 3, primary=1), {}) == ["demo-2", "demo-0", "demo-1"]
    assert restart_order(pods, topology(*["ONLINE"] * 3), {"demo-2": 90, "demo-1": 80}) == [
        "demo-1",
        "demo-2",
        "demo-0",
    ]
    assert restart_order(pods, topology(*["ONLINE"] * 3), {"demo-0": 0})[-1] == "demo-0", "regardless of its weight"
    many = [f"demo-{number}" for number in (2, 10, 9, 1)]
    assert restart_order(many, topology(*["ONLINE"] * 3), {}) == ["demo-10", "demo-9", "demo-2", "demo-1"]


def test_next_primary_is_chosen_by_weight_and_backlog() -> None:
    others = topology(*["ONLINE"] * 3).secondaries
    assert preferred_primary(others, {"demo-2": 51}, {"u2": 100}) == "demo-2"
    assert preferred_primary(others, {"demo-2": 51}, {"u2": 1000}) == "demo-1"
    assert preferred_primary(others, {}, {"u1": 3}) == "demo-2"
    assert preferred_primary(others, {}, {}) == "demo-1"
    assert preferred_primary([], {}, {}) == ""


def test_changed_identity_counts_as_restarted_regardless_of_time() -> None:
    options = RestartOptions(original_identities={"demo-0": "uid-demo-0", "demo-1": "another"}, since=NOON)
    assert not options.is_restarted(instance("demo-0", created=LATE))
    assert options.is_restarted(instance("demo-1", created=EARLY))
    gone = ServerInstance("demo-1")
    assert not options.is_restarted(gone), "a missing pod has not finished restarting"


def test_since_applies_to_the_pod_or_the_server_by_method() -> None:
    younger = instance("demo-0", created=EARLY, started=LATE)
    assert not RestartOptions(Method.POD, NOON).is_restarted(younger) and RestartOptions(
        Method.SERVER, NOON
    ).is_restarted(younger)
    assert not RestartOptions(Method.SERVER, NOON).is_restarted(instance("demo-0", started="")), (
        "the server is not running"
    )
    assert RestartOptions(since=parse_since(EARLY)).is_restarted(younger), "the comparison is inclusive"
    assert not RestartOptions().is_restarted(younger), "since is not set"
    assert not RestartOptions(since=NOON).is_restarted(instance("demo-0", created="2026-11-21T12:59:59+02:00"))


def test_start_time_is_rounded_up_to_a_second() -> None:
    began = ceil_to_second(datetime(2026, 11, 21, 12, 0, 2, 1, tzinfo=UTC))
    assert format_time(began) == LATE and parse_since(format_time(began)) == began
    assert ceil_to_second(began) == began


def test_server_instance_is_read_from_the_pod() -> None:
    found = server_instance(pod())
    assert (found.uid, found.created, found.container, found.started, found.grace_seconds) == (
        "uid-demo-0",
        EARLY,
        "c2",
        LATE,
        120,
    )
    assert server_instance(pod(grace=None)).grace_seconds == 30 and server_instance(pod(grace=0)).grace_seconds == 0
    ended = server_instance(pod(state={"terminated": {"exitCode": 0}}))
    assert (ended.container, ended.started, ended.identity(Method.SERVER)) == ("", "", "")
    assert ended.identity(Method.POD) == "uid-demo-0"


def test_last_failure_gives_exit_code_and_restart_count() -> None:
    assert last_failure(pod()) == "" == last_failure(pod(lastState={"terminated": {"exitCode": 0}}))
    waiting = {"waiting": {"reason": "CrashLoopBackOff"}}
    failure = last_failure(pod(state=waiting, lastState={"terminated": {"exitCode": 1}}, restartCount=3))
    assert failure == "its mysqld exited with code 1 and was restarted 3 times"


@pytest.mark.parametrize(
    ("states", "message"),
    [
        (("ONLINE", "ONLINE", "RECOVERING"), "degraded (2/3 ONLINE, 1 RECOVERING"),
        (("ONLINE", "ONLINE"), "the group loses quorum while one of its 2 servers is down (2 are required)"),
        (("ONLINE",), "only one server"),
    ],
)
def test_each_quorum_risk_is_reported(states: tuple[str, ...], message: str) -> None:
    (risk,) = reasons_not_to_stop(topology(*states), [pod(f"demo-{number}") for number in range(len(states))])
    assert message in risk


def test_unready_pod_is_a_risk_and_a_healthy_cluster_has_none() -> None:
    pods = [pod(f"demo-{number}") for number in range(3)]
    assert reasons_not_to_stop(topology(*["ONLINE"] * 3), pods) == []
    (risk,) = reasons_not_to_stop(topology(*["ONLINE"] * 3), [*pods[:2], pod("demo-2", ready=False)])
    assert risk.startswith("pod demo-2 ")
    assert "no majority view" in reasons_not_to_stop(topology(*["ONLINE"] * 3, quorum=False), pods)[0]


def make_plan(options: RestartOptions) -> RestartPlan:
    return plan([instance(f"demo-{number}") for number in range(3)], topology(*["ONLINE"] * 3), {}, options)


def test_plan_lists_each_step_with_its_timeout() -> None:
    assert make_plan(RestartOptions()).steps() == [
        "restart demo-2 (evict its pod; at most 720 s without progress)",
        "restart demo-1 (evict its pod; at most 720 s without progress)",
        "switch the primary from demo-0 to the best secondary",
        "restart demo-0 (evict its pod; at most 720 s without progress)",
    ]
    assert "at most 7 s" in str(make_plan(RestartOptions(Method.SERVER, member_seconds=7))) and "mysqld" in str(
        make_plan(RestartOptions(Method.SERVER))
    )
    assert make_plan(RestartOptions(original_identities={"demo-0": "was"})).steps() == [
        "skip demo-0, which has already been restarted",
        "restart demo-2 (evict its pod; at most 720 s without progress)",
        "restart demo-1 (evict its pod; at most 720 s without progress)",
    ], "a primary that has been restarted stays primary"
    assert str(make_plan(RestartOptions(since=datetime(2020, 1, 1, tzinfo=UTC)))).startswith("skip demo-0")


@pytest.mark.parametrize("given", ["yesterday", "2026-11-21T12:00:00", "2026-13-21T12:00:00Z"])
def test_invalid_time_or_missing_zone_is_rejected(given: str) -> None:
    with pytest.raises(BadParameters, match="not a time with a time zone"):
        parse_since(given)


def test_since_in_the_future_is_rejected() -> None:
    now = datetime(2026, 11, 22, 0, 30, tzinfo=UTC)
    assert require_past(None, now) is None
    assert require_past(ceil_to_second(now), now) == now, "the time that a finished run reports is accepted"
    with pytest.raises(
        BadParameters, match="2036-11-22T00:00:00Z is in the future.* The current time is 2026-11-22T00:30:00Z"
    ):
        require_past(parse_since("2036-11-22T00:00:00Z"), now)
    with pytest.raises(BadParameters, match="in the future"):
        rolling_restart.call(
            namespace="tiphys",
            cluster="demo",
            workflow="",
            method="pod",
            since="9999-01-01T00:00:00Z",
            member_timeout_seconds=0,
            measure=False,
            app_url=None,
            app_verify_tls=True,
            dry_run=True,
        )
