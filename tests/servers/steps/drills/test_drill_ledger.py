"""Tests that compare the write outcomes recorded by a drill's clients with the rows on a real MySQL server."""

import os
import signal
import subprocess
import sys
import time
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

import pytest

from steps.clients.mysql.connection import close
from steps.cluster.state import ledger as ledger_table
from steps.drills.workload import write_clients
from steps.drills.workload.attempts import Attempt, Outcome
from steps.drills.workload.clock import Clock, Heartbeat
from steps.drills.workload.downtime import Downtime, downtime
from steps.drills.workload.write_clients import (
    ANSWER_SECONDS,
    LAST_CALL_SECONDS,
    ClientRecord,
    Endpoint,
    WorkloadClients,
)
from tests.help.mysql.group import MEMBER, ROOT, Server
from tests.help.waiting import eventually


@pytest.fixture(autouse=True)
def long_timeouts(monkeypatch: pytest.MonkeyPatch) -> None:
    """Raise the timeouts so that a slow machine leaves no writes in doubt. The timeout tests restore the defaults."""
    for name in ("CONNECT_SECONDS", "ANSWER_SECONDS", "LAST_CALL_SECONDS"):
        monkeypatch.setattr(write_clients, name, 120)


@pytest.fixture
def connection(server: Server) -> Iterator[Any]:
    opened = server.connect()
    yield opened
    close(opened)


def ledger(run: str, clock: Clock, *, writers: int = 4, readers: int = 2, port: int = 3306) -> WorkloadClients:
    endpoint = Endpoint(MEMBER, port, ROOT)
    return WorkloadClients(run, endpoint, endpoint, clock, interval=0.02, writers=writers, readers=readers)


def writes(records: list[ClientRecord], outcome: Outcome) -> set[tuple[int, int]]:
    return {
        (record.client, attempt.sequence)
        for record in records
        if record.kind == "write"
        for attempt in record.attempts
        if attempt.outcome is outcome
    }


def acknowledged(records: list[ClientRecord], kind: str = "write") -> list[float]:
    attempts: list[Attempt] = [a for record in records if record.kind == kind for a in record.attempts]
    return [a.end for a in attempts if a.outcome is Outcome.ACKNOWLEDGED and a.end is not None]


def in_doubt(clients: WorkloadClients) -> list[Attempt]:
    return [a for attempts in clients.attempts("write") for a in list(attempts) if a.outcome is Outcome.IN_DOUBT]


def settle(clients: WorkloadClients, clock: Clock) -> float:
    """Wait until every writer has had a new write acknowledged, and return the time."""
    started = clock()

    def served(attempts: Sequence[Attempt]) -> bool:
        return any(a.outcome is Outcome.ACKNOWLEDGED and a.start > started for a in list(attempts))

    eventually(lambda: all(served(attempts) for attempts in clients.attempts("write")))
    return clock()


def check_length(measured: Downtime, length: float) -> None:
    """Check that the longest outage has the given length, allowing for delays on a loaded machine."""
    assert measured.worst is not None and length - 0.1 - measured.baseline_interval <= measured.longest <= length + 5


def test_table_contains_exactly_the_acknowledged_writes(connection: Any) -> None:
    ledger_table.prepare(connection, "calm")
    clock = Clock()
    clients = ledger("calm", clock)
    clients.start()
    eventually(lambda: all(clients.attempts("read")) and all(len(each) > 5 for each in clients.attempts("write")))
    records = clients.stop()
    assert [record.died for record in records] == [""] * 6
    written = writes(records, Outcome.ACKNOWLEDGED)
    assert len(written) > 20
    assert written == ledger_table.ids(connection, "calm")
    assert not writes(records, Outcome.IN_DOUBT) and not writes(records, Outcome.REFUSED)
    assert acknowledged(records, "read")
    # Each client keeps one connection, because a handshake would add to the latency of a write.
    assert all(sum(a.connected is not None for a in record.attempts) == 1 for record in records)


def test_downtime_matches_the_time_the_server_was_frozen(server: Server, connection: Any) -> None:
    ledger_table.prepare(connection, "frozen")
    clock = Clock()
    clients = ledger("frozen", clock)
    heartbeat = Heartbeat(clock)
    heartbeat.start()
    clients.start()
    settle(clients, clock)
    time.sleep(0.5)
    assert server.process is not None
    os.kill(server.process.pid, signal.SIGSTOP)
    frozen_at = clock()
    try:
        time.sleep(1.0)
    finally:
        thawed_at = clock()
        os.kill(server.process.pid, signal.SIGCONT)
    until = settle(clients, clock)
    records = clients.stop()
    heartbeat.stop()
    measured = downtime(acknowledged(records), 0.0, frozen_at, until)
    check_length(measured, thawed_at - frozen_at)
    assert not measured.open and measured.worst in measured.outages
    # No client timed out, so the writes that the freeze delayed are recorded as acknowledged, with their full latency.
    late = [a for record in records for a in record.attempts if a.latency is not None and a.latency > 0.8]
    assert late and all(a.outcome is Outcome.ACKNOWLEDGED for a in late)
    assert writes(records, Outcome.ACKNOWLEDGED) == ledger_table.ids(connection, "frozen")


def test_response_after_the_timeout_is_recorded_with_its_actual_time(
    server: Server, connection: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(write_clients, "ANSWER_SECONDS", ANSWER_SECONDS)
    ledger_table.prepare(connection, "late")
    clock = Clock()
    clients = ledger("late", clock, writers=2, readers=0)
    clients.start()
    settle(clients, clock)
    assert server.process is not None
    os.kill(server.process.pid, signal.SIGSTOP)
    frozen_at = clock()
    try:
        eventually(lambda: len(in_doubt(clients)) == 2)
        given_up = in_doubt(clients)
    finally:
        thawed_at = clock()
        os.kill(server.process.pid, signal.SIGCONT)
    until = settle(clients, clock)
    records = clients.stop()
    assert len(given_up) == 2, "after the timeout a write is in doubt"
    late = [a for record in records for a in record.attempts if a.latency is not None and a.latency > ANSWER_SECONDS]
    assert len([a for a in late if a.outcome is Outcome.ACKNOWLEDGED and a.late and not a.served]) == 2
    assert not writes(records, Outcome.IN_DOUBT)
    check_length(downtime(acknowledged(records), 0.0, frozen_at, until), thawed_at - frozen_at)
    assert writes(records, Outcome.ACKNOWLEDGED) == ledger_table.ids(connection, "late")


def test_open_outage_counts_until_the_end_of_the_measurement(
    server: Server, connection: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(write_clients, "LAST_CALL_SECONDS", LAST_CALL_SECONDS)
    ledger_table.prepare(connection, "open")
    clock = Clock()
    clients = ledger("open", clock, writers=2, readers=0)
    clients.start()
    settle(clients, clock)
    assert server.process is not None
    os.kill(server.process.pid, signal.SIGSTOP)
    try:
        frozen_at = clock()
        time.sleep(0.6)
        until = clock()
        records = clients.stop()
    finally:
        os.kill(server.process.pid, signal.SIGCONT)
    measured = downtime(acknowledged(records), 0.0, frozen_at, until)
    assert measured.open
    check_length(measured, until - frozen_at)
    assert len(writes(records, Outcome.IN_DOUBT)) == 2, "each client had one write in flight"
    assert all(record.attempts[-1].end is None for record in records)
    present = _settled_ids(connection, "open")
    assert writes(records, Outcome.ACKNOWLEDGED) <= present
    assert present <= writes(records, Outcome.ACKNOWLEDGED) | writes(records, Outcome.IN_DOUBT)


def _settled_ids(connection: Any, run: str) -> set[tuple[int, int]]:
    """Return the row IDs in `tiphys.ledger` once they have stopped changing."""
    seen: set[tuple[int, int]] = set()
    for _ in range(20):
        now = ledger_table.ids(connection, run)
        if now and now == seen:
            return now
        seen = now
        time.sleep(0.1)
    return seen


def test_writes_to_a_read_only_server_or_closed_port_are_refused(connection: Any) -> None:
    ledger_table.prepare(connection, "refused")
    clock = Clock()
    cursor = connection.cursor()
    cursor.execute("SET GLOBAL super_read_only = ON")
    try:
        clients = ledger("refused", clock, writers=2, readers=1)
        clients.start()
        eventually(lambda: all(clients.attempts("write")))
        records = clients.stop()
    finally:
        cursor.execute("SET GLOBAL super_read_only = OFF")
        cursor.close()
    assert writes(records, Outcome.REFUSED) and not writes(records, Outcome.IN_DOUBT)
    assert {a.code for record in records if record.kind == "write" for a in record.attempts} == {1290}
    assert ledger_table.ids(connection, "refused") == set()
    closed_port = ledger("refused", clock, writers=1, readers=0, port=3399)
    closed_port.start()
    eventually(lambda: all(closed_port.attempts("write")))
    attempts = closed_port.stop()[0].attempts
    assert attempts and all(a.outcome is Outcome.REFUSED and a.code == 2003 for a in attempts)


def test_crashed_client_records_its_exception(server: Server) -> None:
    clock = Clock()
    broken = ledger("dies", clock, writers=1, readers=0)
    broken.clients[0]._interval = None  # type: ignore[assignment]
    broken.start()
    eventually(lambda: not broken.clients[0].is_alive())
    assert "TypeError" in broken.stop()[0].died


def test_table_is_cleared_and_kept(connection: Any) -> None:
    ledger_table.prepare(connection, "one")
    cursor = connection.cursor()
    cursor.executemany("INSERT INTO tiphys.ledger VALUES ('one', 0, %s)", [(n,) for n in range(6000)])
    cursor.execute("INSERT INTO tiphys.ledger VALUES ('two', 0, 1)")
    ledger_table.keep(connection, "two")
    assert ledger_table.ids(connection, "two") == {(0, 1)}
    assert "one" in ledger_table.runs(connection) and "two" not in ledger_table.runs(connection)
    assert ledger_table.clear(connection, "one") == 6000
    assert ledger_table.ids(connection, "two") == {(0, 1)}
    for run in {*ledger_table.runs(connection), "two"}:
        ledger_table.clear(connection, run)
    cursor.close()


def test_clear_all_drops_an_empty_table_and_tolerates_a_missing_one(
    connection: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    """`tiphys.ledger` is empty if a drill is killed before its first write, and missing if another drill drops it."""
    ledger_table.prepare(connection, "killed")
    assert ledger_table.runs(connection) == [] and ledger_table.clear_all(connection, []) == []
    assert not ledger_table.exists(connection)
    monkeypatch.setattr(ledger_table, "exists", lambda connection: True)
    assert ledger_table.clear_all(connection, ["killed"]) == []


HEARTBEAT_SCRIPT = """
import sys, threading, time
from steps.drills.workload.clock import Clock, Heartbeat
clock = Clock()
heartbeat = Heartbeat(clock)
heartbeat.start()
while not heartbeat.beats:
    time.sleep(0.01)
print(clock(), flush=True)
sys.stdin.readline()
seen = heartbeat.beats
while heartbeat.beats < seen + 3:
    time.sleep(0.01)
heartbeat.stop()
print(max(stall.overlap(0.0, clock()) for stall in heartbeat.stalls))
print(sum(thread.name == "heartbeat" for thread in threading.enumerate()))
"""


def test_heartbeat_detects_a_stalled_process() -> None:
    # Use a child process, because a shell would move a stopped pytest to the background.
    command = [sys.executable, "-c", HEARTBEAT_SCRIPT]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        try:
            assert process.stdout is not None and process.stdout.readline()
            process.send_signal(signal.SIGSTOP)
            time.sleep(0.6)
            process.send_signal(signal.SIGCONT)
            longest, threads = process.communicate("go on\n", timeout=60)[0].split()
        finally:
            process.kill()
    assert float(longest) > 0.5
    assert threads == "0", "the heartbeat's thread has ended"


def test_run_name_with_sql_is_rejected(tmp_path: Path) -> None:
    with pytest.raises(ValueError, match="Kubernetes name"):
        ledger("x'); DROP TABLE t; --", Clock())
