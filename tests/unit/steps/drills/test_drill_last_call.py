"""The outcome of the attempts that are under way when a measurement ends."""

import threading
from unittest.mock import Mock

import pytest

from steps.clients.mysql.connection import Credentials
from steps.drills.workload.attempts import Outcome
from steps.drills.workload.clock import Clock
from steps.drills.workload.write_clients import ANSWER_SECONDS, Endpoint, WorkloadClients


def writers(count):
    endpoint = Endpoint("unused", 6446, Credentials("root", ""))
    return WorkloadClients("run", endpoint, None, Clock(), interval=0.02, writers=count, readers=0)


def test_each_pending_write_gets_its_whole_time_to_be_answered(monkeypatch):
    monkeypatch.setattr("steps.drills.workload.write_clients.time", Mock(monotonic=lambda: 0))
    workload = writers(0)
    workload.clients = [Mock() for _ in range(4)]
    workload.stop()
    assert [client.finish.call_args.args for client in workload.clients] == [(ANSWER_SECONDS,)] * 4


@pytest.mark.parametrize(("hangs_in", "outcome"), [("login", Outcome.REFUSED), ("statement", Outcome.IN_DOUBT)])
def test_only_a_write_that_was_sent_is_in_doubt(hangs_in, outcome):
    hanging = threading.Event()
    released = threading.Event()

    def hang(*_):
        hanging.set()
        released.wait()
        return connection

    connection = Mock(cmd_query=Mock(side_effect=hang))
    [client] = writers(1).clients
    client._connect = hang if hangs_in == "login" else lambda: connection
    client.start()
    hanging.wait()
    client.stop()
    record = client.finish(0)
    released.set()
    client.join()
    assert [attempt.outcome for attempt in record.attempts] == [outcome]
    assert connection.cmd_query.called == (outcome is Outcome.IN_DOUBT)
