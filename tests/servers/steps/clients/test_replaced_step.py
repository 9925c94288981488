"""Tests that the clients of a step send nothing after its pod has been deleted."""

import os
from contextlib import closing
from uuid import uuid4

import pytest

from steps.clients.kube import heartbeat
from steps.clients.mysql.connection import SERVER_PORT, connect, query, session
from steps.core.activity import take_activity
from steps.core.declare import step
from steps.core.own_pod import VARIABLES
from steps.core.polling import poll
from tests.help.cluster.step_pods import create_pod, pod_on, running_status
from tests.help.mysql.group import ROOT
from tests.help.server_fixtures import own_kube as own_kube  # Imported as a pytest fixture.

POD = pod_on("n3", "step", running_status())


class Exited(BaseException):
    pass


@pytest.fixture
def in_step(kube, monkeypatch, tmp_path):
    """A function that runs another one as a step in the pod `POD`. Only the clients verify that pod."""
    metadata = create_pod(kube, POD)["metadata"]
    for field, variable in VARIABLES.items():
        monkeypatch.setenv(variable, metadata[field])
    monkeypatch.setenv("STEP_OUTPUTS", str(tmp_path))
    monkeypatch.setattr(heartbeat, "VERIFY_SECONDS", 3600)

    def exit_process(code):
        raise Exited(code)

    monkeypatch.setattr(os, "_exit", exit_process)
    return lambda function: step("test")(function).main([], standalone_mode=False)


@pytest.fixture
def writers(server, bucket, kube):
    """For each client, functions that create something by name and that look for it."""

    def on_new_connection(sql):
        with session(server.address, SERVER_PORT, ROOT) as other:
            return query(other, sql)

    def has_schema(name):
        return on_new_connection(f"SHOW SCHEMAS LIKE '{name}'")

    small = bucket.for_small_objects("")
    with closing(connect(server.address, SERVER_PORT, ROOT)) as connection:
        yield {
            "open session": (lambda name: query(connection, f"CREATE SCHEMA {name}"), has_schema),
            "new session": (lambda name: on_new_connection(f"CREATE SCHEMA {name}"), has_schema),
            "s3": (lambda name: bucket.put(name, b"x"), bucket.keys),
            "small object": (lambda name: small.put(name, b"x"), bucket.keys),
            "kubernetes": (
                lambda name: kube.create(
                    "configmaps", {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}}
                ),
                lambda name: kube.find("configmaps", name),
            ),
        }


@pytest.mark.parametrize("client", ["open session", "new session", "s3", "small object", "kubernetes"])
def test_step_that_was_replaced_during_a_partition_writes_nothing(client, writers, in_step, kube, fast_clock):
    write, exists = writers[client]
    before, after = (f"a{uuid4().hex}" for _ in range(2))

    def work():
        fast_clock.sleep(120)
        write(before)
        kube.delete("pods", "step", grace_seconds=0)
        if client == "new session":
            create_pod(kube, POD)  # Argo reuses the name of a pod that it saw only as Pending.
        fast_clock.sleep(120)
        write(after)

    with pytest.raises(Exited, match="75"):
        in_step(work)
    assert exists(before)
    assert not exists(after)


def test_step_continues_without_the_api_server(writers, in_step, own_api, fast_clock):
    names = {client: f"a{uuid4().hex}" for client in ("open session", "new session", "s3", "small object")}

    def work():
        for client, name in names.items():
            fast_clock.sleep(3600)
            writers[client][0](name)

    own_api.stop()
    try:
        in_step(work)
    finally:
        own_api.start()
    assert all(writers[client][1](name) for client, name in names.items())


def test_long_statement_is_reported_as_activity_and_a_ping_is_not(server, in_step, monkeypatch, capsys):
    monkeypatch.setattr(heartbeat, "VERIFY_SECONDS", 0.01)
    monkeypatch.setattr(heartbeat, "REPORT_SECONDS", 0)
    with session(server.address, SERVER_PORT, ROOT) as connection:
        take_activity()
        assert connection.is_connected()
        assert not take_activity()

        def work():
            for _ in poll(60, interval=0):
                query(connection, "DO SLEEP(0.2)")
                if capsys.readouterr().err.count('"step-active"') > 2:
                    return
            pytest.fail("no activity was reported during a statement")

        in_step(work)
