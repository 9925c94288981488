"""Tests of the notify step and of the notifications that `reap` sends, with an API server and a local receiver."""

import threading
from datetime import UTC, datetime, timedelta

import pytest

from steps.cluster.model.labels import CHECK_LABEL
from steps.core.errors import StepError
from steps.orchestration.notify import delivery, state, sweep
from steps.orchestration.notify.step import STATUS_VARIABLE, notify
from steps.runbooks.notify_test.step import notify_test
from steps.runbooks.reap import step as reaping
from steps.runbooks.reap.step import reap
from tests.help.orchestration.notify import receiving, secret, workflow
from tests.help.waiting import eventually

FAILED = "backup on demo failed"


@pytest.fixture
def kube(own_api):
    with own_api.connect() as client:
        for name in (state.STATE_CONFIGMAP, "tiphys-drills"):
            client.create("configmaps", {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}})
        yield client


@pytest.fixture
def receiver():
    with receiving() as running:
        yield running


def add(kube, name, phase="Failed", minute=0, **fields):
    run = workflow(name, phase, minute, start=datetime.now(UTC), **fields)
    del run["metadata"]["uid"]
    kube.create("workflows", run)
    kube.patch("workflows", name, {"status": run["status"]})


def stored(kube):
    return state.load((kube.get("configmaps", state.STATE_CONFIGMAP).get("data") or {}).get(state.KEY, ""))


def test_without_the_secret_nothing_is_logged_or_stored(kube, capsys):
    add(kube, "b")
    notify.function("tiphys", "b")
    reap.function("tiphys")
    assert "notif" not in capsys.readouterr().err and stored(kube) == state.State()


@pytest.mark.variation
def test_destination_that_was_down_gets_its_messages_in_order_after_the_runs_are_gone(kube, receiver, capsys):
    kube.create("secrets", secret(f"{receiver.url('/up')}\nnope://s3cr3t\n{receiver.url('/s3cr3t')}"))
    receiver.down = {"/s3cr3t"}
    add(kube, "bad")
    notify.function("tiphys", "bad")
    assert receiver.titles("/up") == [FAILED]
    add(kube, "good", "Succeeded", 1)
    reap.function("tiphys")
    for name in ("bad", "good"):
        kube.delete("workflows", name)
    receiver.down = set()
    for _ in range(2):
        reap.function("tiphys")
    assert receiver.titles("/up") == receiver.titles("/s3cr3t") == [FAILED, "backup on demo works again"]
    log = capsys.readouterr().err
    assert '"line": 2, "service": "", "why": "not a valid Apprise URL"' in log and "HTTP status 503" in log
    assert "s3cr3t" not in log + stored(kube).dump()
    corrected = secret(f"{receiver.url('/up')}\n{receiver.url('/corrected')}")
    kube.patch("secrets", "tiphys-notify", {"data": corrected["data"]})
    reap.function("tiphys")
    assert receiver.titles("/corrected") == receiver.titles("/up") and stored(kube).queue == []


@pytest.mark.slow
def test_concurrent_hooks_and_sweep_send_each_message_once(kube, receiver, monkeypatch):
    kube.create("secrets", secret(receiver.url("/a")))
    monkeypatch.setenv(STATUS_VARIABLE, "Failed")
    names = [f"c{number}" for number in range(5)]
    for name in names:
        add(kube, name, cluster=name)
    threads = [threading.Thread(target=notify.function, args=("tiphys", name)) for name in names]
    for thread in threads:
        thread.start()
    reap.function("tiphys")
    for thread in threads:
        thread.join()
    assert sorted(receiver.titles("/a")) == [f"backup on {name} failed" for name in names]


def test_message_of_a_pod_that_died_is_sent_by_a_later_sweep(kube, receiver, monkeypatch):
    kube.create("secrets", secret(receiver.url("/a")))
    add(kube, "b")
    with monkeypatch.context() as patch:
        patch.setattr(delivery, "send", lambda _work: 1 / 0)
        notify.function("tiphys", "b")
    sweep.sweep(kube, list)
    assert receiver.accepted == []
    sweep.sweep(kube, list, datetime.now(UTC) + timedelta(minutes=5))
    assert receiver.titles("/a") == [FAILED]


def test_sweep_ignores_other_workflows_but_reports_an_invalid_run_of_ours(kube, receiver):
    kube.create("secrets", secret(receiver.url("/a")))
    for name, labels in (("backup", {"app.kubernetes.io/part-of": "tiphys"}), ("etl", {})):
        metadata = {"name": name, "labels": labels}
        kube.create(
            "workflowtemplates",
            {"apiVersion": "argoproj.io/v1alpha1", "kind": "WorkflowTemplate", "metadata": metadata, "spec": {}},
        )
        add(kube, name, template=name, labels={}, node={})
    add(kube, "template-check", labels={CHECK_LABEL: "schedules"}, node={}, cluster="other")
    reap.function("tiphys")
    assert receiver.titles("/a") == ["backup on demo could not start"]


def test_sweep_sends_while_the_cleanup_hangs_and_the_heartbeat_needs_both(kube, receiver, monkeypatch, capsys):
    kube.create("secrets", secret(receiver.url("/a"), receiver.url("/beat", "http")))
    add(kube, "b")

    def hang_then_fail(*_):
        eventually(lambda: receiver.titles("/a") == [FAILED], "the message")
        raise StepError("cleanup failed")

    with monkeypatch.context() as patch, pytest.raises(StepError, match="cleanup failed"):
        patch.setattr(reaping, "wait_for_pods", hang_then_fail)
        reap.function("tiphys")
    assert receiver.at("/beat") == []
    reap.function("tiphys")
    assert len(receiver.at("/beat")) == 1
    kube.delete("configmaps", state.STATE_CONFIGMAP)
    assert reap.function("tiphys").reaped == 0
    assert len(receiver.at("/beat")) == 1 and "tiphys-notify-state is missing" in capsys.readouterr().err


def test_renamed_secret_is_tested_line_by_line(kube, receiver):
    with pytest.raises(StepError, match="The Secret tiphys-notify does not exist"):
        notify_test.function("tiphys", "t")
    metadata = {"name": "tiphys-settings", "annotations": {"secrets.tiphys.dev/tiphys-notify": "ours"}}
    kube.create("configmaps", {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata})
    urls = [receiver.url("/a"), "typo", f"pagerduty://k?url={receiver.url('', 'http')}", receiver.url("/down")]
    kube.create("secrets", secret("\n".join(urls), receiver.url("/beat", "http"), "ours"))
    receiver.down = {"/down"}
    with pytest.raises(StepError) as raised:
        notify_test.function("tiphys", "t")
    assert raised.value.outputs.results.splitlines() == [
        "sent    line 1 (JSON)",
        "failed  line 2: not a valid Apprise URL",
        "sent    line 3 (PagerDuty)",
        "failed  line 4 (JSON): HTTP status 503",
        "sent    heartbeat-url",
    ]
    assert [event["event_action"] for event in receiver.at("/v2/enqueue")] == ["trigger", "resolve"]
