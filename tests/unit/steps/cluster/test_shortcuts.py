"""Tests of the evidence in the pods on which the shortcuts past the operator's timers depend."""

import json

import pytest

from steps.clients.kube.pods import name_of
from steps.cluster.model.operator.names import KOPF_FINALIZER, POD_FINALIZERS
from steps.cluster.operations.shortcuts.early_retry import postponed_joins, postponed_removals
from steps.cluster.operations.shortcuts.early_shutdown import released_servers
from steps.cluster.state.operator.handler_record import CREATION_ANNOTATION, HandlerRecord
from steps.core.runbook import declarations
from tests.help.cluster.operator_pods import FUTURE, PAST, deleted_pod, kopf_record, new_pod


def released(*pods):
    return list(map(name_of, released_servers(pods)))


def postponed(*pods):
    return list(map(name_of, postponed_joins(pods)))


def test_server_is_released_only_without_the_operators_finalizers():
    assert released(deleted_pod("demo-1"), new_pod("demo-2")) == ["demo-1"]
    assert released(deleted_pod("demo-1", finalizers=["example.com/backup"])) == ["demo-1"]
    assert released(deleted_pod("demo-1", finalizers=POD_FINALIZERS)) == []
    assert released(deleted_pod("demo-1", finalizers=[KOPF_FINALIZER])) == []


def test_no_server_is_released_while_the_operator_holds_another_deleted_pod():
    assert released(deleted_pod("demo-0"), deleted_pod("demo-1", finalizers=[KOPF_FINALIZER])) == []


@pytest.mark.parametrize("hook", ["", "sleep 60 && /drain.sh && mysqladmin -ulocalroot shutdown", "sleep 60"])
def test_unknown_hook_is_left_to_finish(hook):
    assert released(deleted_pod("demo-1", hook=hook)) == []


def test_server_that_has_exited_is_not_contacted():
    pod = deleted_pod("demo-1")
    pod["status"]["containerStatuses"][0]["state"] = {"terminated": {"exitCode": 0}}
    assert released(pod) == []


def test_pod_is_postponed_once_it_is_configured():
    assert postponed(new_pod("demo-1")) == ["demo-1"]
    assert postponed(new_pod("demo-1", conditions=["ContainersReady"])) == []
    assert postponed(new_pod("demo-1", conditions=["mysql.oracle.com/configured"])) == ["demo-1"]


@pytest.mark.parametrize("next_attempt", [PAST, None])
def test_no_pod_is_postponed_while_the_operator_adds_another(next_attempt):
    assert postponed(new_pod("demo-1", record=kopf_record(next_attempt)), new_pod("demo-2")) == []


def test_pod_that_cannot_start_does_not_delay_the_others():
    assert postponed(new_pod("demo-1", conditions=[]), new_pod("demo-2")) == ["demo-2"]


@pytest.mark.parametrize(
    "record",
    [
        kopf_record(FUTURE, failure=True),
        kopf_record(None, success=True),
        "",
        "[]",
        '{"delayed": 5}',
        '{"delayed": "x"}',
    ],
)
def test_finished_or_unknown_record_is_left_alone(record):
    assert postponed(new_pod("demo-1", record=record), new_pod("demo-2")) == ["demo-2"]


def test_removals_are_postponed_only_while_the_operator_removes_no_other_server():
    waiting = [deleted_pod(name, record=kopf_record()) for name in ("demo-0", "demo-1")]
    assert list(map(name_of, postponed_removals([*waiting, new_pod("demo-2")]))) == ["demo-1", "demo-0"]
    assert postponed_removals([*waiting, deleted_pod("demo-2", record=kopf_record(PAST))]) == []


def test_time_without_a_zone_is_read():
    assert postponed(new_pod("demo-1", record=kopf_record(FUTURE.removesuffix("+00:00")))) == ["demo-1"]


def test_waking_removes_only_the_time():
    pod = new_pod("demo-1")
    before = json.loads(pod["metadata"]["annotations"][CREATION_ANNOTATION])
    assert json.loads(HandlerRecord.of(pod).without_delay()) | {"delayed": FUTURE} == before


def test_drills_take_no_shortcuts():
    runbooks = declarations()
    assert runbooks["rolling-restart"].skips_timers
    assert not runbooks["failover-drill"].skips_timers and not runbooks["node-drain-drill"].skips_timers
