"""Tests of set-topology against a real group, a Router in front of it, and the real API server."""

import json
import re
import threading
import time
from collections.abc import Iterator
from dataclasses import replace
from typing import Any

import mysql.connector
import pytest

from steps.clients.mysql.connection import close, query
from steps.cluster.locks import cluster_lock, multi_primary
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.operations.group_mode import plan as topology_plan
from steps.cluster.operations.group_mode import switch as mode_switch
from steps.cluster.operations.group_mode.plan import Server as Said
from steps.cluster.operations.group_mode.plan import numbering
from steps.cluster.state import waiting
from steps.cluster.state.operator.handler_record import CREATION_ANNOTATION
from steps.cluster.state.topology import read_topology
from steps.cluster.state.waiting import ClusterSnapshot, read_settled_cluster
from steps.core.errors import BadParameters, Refused, StepError, Temporary
from steps.core.outputs import UNCHANGED
from steps.drills.facts import DrillFacts
from steps.runbooks.load_sample_data import load as sample_data
from steps.runbooks.load_sample_data.data import DDL, MIN_ROWS
from steps.runbooks.load_sample_data.load import DataSet
from steps.runbooks.load_sample_data.step import fill
from steps.runbooks.reap.step import reap
from steps.runbooks.recover_table.step import recover_preflight
from steps.runbooks.scale_cluster.step import scale_cluster
from steps.runbooks.set_topology import step as set_topology_step
from steps.runbooks.set_topology.rollback import topology_undo
from steps.runbooks.set_topology.step import SetTopologyOutputs, parse_lifetime, set_topology
from steps.runbooks.switch_primary.step import switch_primary
from tests.help.cluster.group_cluster import kube as kube  # Imported as a pytest fixture.
from tests.help.cluster.group_cluster import place as place  # Imported as a pytest fixture.
from tests.help.cluster.group_cluster import run
from tests.help.cluster.group_cluster import servers as servers  # Imported as a pytest fixture.
from tests.help.mysql.group import REPLICATION, ROOT, Server
from tests.help.runbooks.approval import ask_and_approve
from tests.help.waiting import eventually
from tiphys.local.innodbcluster.accounts import Account
from tiphys.local.operator import group

NUMBERS = "SELECT @@global.auto_increment_increment, @@global.auto_increment_offset"
PERSISTED = "SELECT variable_name FROM performance_schema.persisted_variables WHERE variable_name LIKE 'auto_inc%'"
ALL = "demo-0,demo-1,demo-2"
SEEN_AFTER_SECONDS = 0.3
"""Time to wait until a transaction is visible in `innodb_trx`, which InnoDB refreshes at most every 0.1 s."""


def change(mode: str, **given: Any) -> SetTopologyOutputs:
    values = {"workflow": "run-1", "primary": None, "lifetime": None, "accept": None, "dry_run": False, **given}
    outputs = set_topology.call(namespace="tiphys", cluster="demo", mode=mode, timeout_seconds=60, **values)
    assert isinstance(outputs, SetTopologyOutputs)
    return outputs


def refused_dry(mode: str) -> str:
    """Return the summary of a dry run that is refused."""
    with pytest.raises(Refused) as refused:
        change(mode, dry_run=True)
    outputs = refused.value.outputs
    assert isinstance(outputs, SetTopologyOutputs)
    return outputs.summary


def undo(workflow: str) -> None:
    topology_undo.function(namespace="tiphys", cluster="demo", workflow=workflow)


def primaries(kube: Kube) -> str:
    return ",".join(item.pod for item in read_topology(ClusterHandle(kube, "demo")).members if item.role == "PRIMARY")


def mode_record(kube: Kube) -> multi_primary.MultiPrimaryMode | None:
    return multi_primary.read(kube.cluster("demo"))


@pytest.fixture(autouse=True)
def single(kube: Kube) -> Iterator[None]:
    """Restore single-primary mode after each test."""
    yield
    change("single-primary", primary="demo-0")


def test_mode_switch_is_idempotent_and_sets_and_restores_auto_increment(kube: Kube, servers: list[Server]) -> None:
    outputs = change("multi-primary")
    assert (outputs.mode, outputs.primaries, primaries(kube)) == ("multi-primary", ALL, ALL) and not outputs.goes_back
    assert "a write through demo-router-a was accepted by demo-" in outputs.summary
    assert "Oracle's operator cannot read the status of a multi-primary group" in " ".join(outputs.summary.split())
    assert [run(server, NUMBERS)[0] for server in servers] == [(7, 1), (7, 2), (7, 3)]
    run(servers[0], "CREATE SCHEMA IF NOT EXISTS there")
    run(servers[0], "CREATE TABLE there.a (id BIGINT AUTO_INCREMENT PRIMARY KEY, who INT)")
    run(servers[0], "INSERT INTO there.a (who) VALUES (9)")
    for server in servers:
        _wait_for_value(server, "SELECT COUNT(*) FROM there.a", 1)
    # Insert on all three members before committing on any of them.
    # If two members generated the same ID, the group would roll back one of the transactions.
    open_ = [server.connect() for server in servers]
    for number, connection in enumerate(open_):
        query(connection, "BEGIN")
        query(connection, f"INSERT INTO there.a (who) VALUES ({number})")
    for connection in open_:
        query(connection, "COMMIT")
        close(connection)
    assert "multi-primary (unchanged)" in change("multi-primary").summary, "a second run changes nothing"
    record = mode_record(kube)
    assert record is not None and record.state == multi_primary.SETTLED
    assert record.numbers == {"demo-0": [1, 1], "demo-1": [1, 1], "demo-2": [1, 1]}, (
        "the values from before the first run are kept"
    )
    undo("run-1")
    assert primaries(kube) == ALL, "a mode without a lifetime is not undone"

    outputs = change("single-primary", primary="demo-1")
    assert (outputs.mode, outputs.primaries, primaries(kube)) == ("single-primary", "demo-1", "demo-1")
    assert [run(server, NUMBERS)[0] for server in servers] == [(1, 1)] * 3
    assert [run(server, PERSISTED) for server in servers] == [[]] * 3
    assert mode_record(kube) is None and "single-primary (unchanged)" in change("single-primary").summary
    run(servers[1], "DROP SCHEMA there")
    assert run(servers[1], "SELECT 1 FROM information_schema.schemata WHERE schema_name = 'tiphys'") == []


def _wait_for_value(server: Server, sql: str, wanted: int) -> None:
    eventually(lambda: run(server, sql)[0][0] == wanted)


@pytest.mark.variation
@pytest.mark.parametrize("is_recorded", [True, False])
def test_recover_table_is_refused_in_multi_primary_mode(kube: Kube, servers: list[Server], is_recorded: bool) -> None:
    if is_recorded:
        change("multi-primary")
    else:
        run(servers[0], "SELECT group_replication_switch_to_multi_primary_mode()")
    options = {"tables": "shop.orders", "until": "latest", "replace": True, "dry_run": False, "backup": "latest"}
    with pytest.raises(Refused, match="multi-primary") as refused:
        recover_preflight.call(namespace="tiphys", cluster="demo", workflow="run-2", **options)
    (advice,) = refused.value.advice
    assert (advice.runbook, advice.parameters["cluster"]) == ("set-topology", "demo")
    assert change(advice.parameters["mode"]).primaries == primaries(kube) != ALL


@pytest.mark.variation
def test_other_runbooks_are_refused_in_multi_primary_mode(kube: Kube) -> None:
    change("multi-primary")
    with pytest.raises(Refused, match="mode=single-primary"):
        switch_primary.call(
            namespace="tiphys", cluster="demo", workflow="switch-1", to=None, measure=False, dry_run=False,
            transaction_seconds=20, timeout_seconds=30, app_url=None, app_verify_tls=True,
        )  # fmt: skip
    with pytest.raises(Refused, match="mode=single-primary"):
        scale_cluster.call(
            namespace="tiphys", cluster="demo", servers=None, routers=2, delete_claims=False, allow_outage=False,
            dry_run=False, timeout_seconds=30,
        )  # fmt: skip
    # A drill cannot take the cluster lock, even if it passed its safety checks before the switch to multi-primary mode.
    with pytest.raises(Refused, match="is in multi-primary mode"):
        cluster_lock.acquire(
            ClusterHandle(kube, "demo"), cluster_lock.ClusterLock("drill-1", "kill", cluster_lock.now())
        )
    assert DrillFacts.__dataclass_fields__["lock"], "drills' guards read the same annotation"
    found = cluster_lock.read(kube.cluster("demo"))
    assert (
        found is not None
        and found.operation == multi_primary.NAME
        and cluster_lock.read_annotation(kube.cluster("demo")) is None
    )


@pytest.mark.variation
def test_mode_with_a_lifetime_is_reverted_by_undo_or_reap(kube: Kube) -> None:
    outputs = change("multi-primary", lifetime="30m")
    assert outputs.goes_back and outputs.expires and primaries(kube) == ALL
    undo("run-2")
    assert primaries(kube) == ALL, "the undo of another workflow changes nothing"
    undo("run-1")  # Simulate the exit handler, which runs after Stop.
    assert primaries(kube) == "demo-0" and mode_record(kube) is None
    undo("run-1")

    workflow = {"apiVersion": "argoproj.io/v1alpha1", "kind": "Workflow", "metadata": {"name": "run-1"}, "spec": {}}
    kube.create("workflows", workflow)
    kube.patch("workflows", "run-1", {"status": {"phase": "Running"}})
    change("multi-primary", lifetime="30m")
    assert reap.function(namespace="tiphys").reaped == 0 and primaries(kube) == ALL
    # Simulate Terminate, which skips the exit handler.
    kube.patch("workflows", "run-1", {"status": {"phase": "Failed"}})
    assert reap.function(namespace="tiphys").reaped == 1
    assert primaries(kube) == "demo-0" and mode_record(kube) is None
    kube.delete("workflows", "run-1")


@pytest.mark.variation
def test_interrupted_switch_is_undone(kube: Kube) -> None:
    previous = primaries(kube)
    change("multi-primary")
    record = mode_record(kube)
    assert record is not None
    values = {**json.loads(kube.cluster("demo")["metadata"]["annotations"][multi_primary.ANNOTATION])}
    values["state"] = multi_primary.SWITCHING
    patch = {"metadata": {"annotations": {multi_primary.ANNOTATION: json.dumps(values)}}}
    kube.patch("innodbclusters", "demo", patch)
    undo("run-1")
    assert primaries(kube) == previous and mode_record(kube) is None


def fail_switch_to_multi(monkeypatch, error):
    """Run the step, and make it fail after it has changed the auto-increment settings and the mode."""
    wait = mode_switch._wait

    def wait_and_fail(*arguments):
        topology = wait(*arguments)
        if topology.primary is None:
            raise error("injected.")
        return topology

    with monkeypatch.context() as patch, pytest.raises(error, match="injected") as raised:
        patch.setattr(mode_switch, "_wait", wait_and_fail)
        change("multi-primary")
    return raised.value


@pytest.mark.variation
def test_failed_switch_is_rolled_back_with_its_auto_increment_settings(kube, servers, monkeypatch):
    before = primaries(kube)
    assert f"rolled back, and {before} is the only primary" in str(fail_switch_to_multi(monkeypatch, StepError))
    assert primaries(kube) == before and mode_record(kube) is None
    assert [run(server, PERSISTED) for server in servers] == [[]] * 3


@pytest.mark.variation
def test_refusal_skips_the_exit_handler_unless_an_earlier_attempt_started_the_switch(kube, monkeypatch, tmp_path):
    def refusal_skips_the_handler():
        (tmp_path / UNCHANGED).unlink(missing_ok=True)
        with monkeypatch.context() as patch, pytest.raises(Refused, match="injected"):
            patch.setenv("TIPHYS_WORKFLOW", "run-1")
            patch.setenv("STEP_OUTPUTS", str(tmp_path))
            patch.setattr(set_topology_step.SetTopology, "lock_refusals", lambda *_: ["injected"])
            change("multi-primary")
        return (tmp_path / UNCHANGED).exists()

    assert refusal_skips_the_handler()
    fail_switch_to_multi(monkeypatch, Temporary)
    assert not refusal_skips_the_handler()


@pytest.mark.variation
def test_approval_covers_another_table_but_not_another_finding(kube, servers, monkeypatch):
    def to_multi():
        return change("multi-primary", lifetime="30m", accept="tables-without-key")

    before = primaries(kube)
    writer = servers[int(before[-1])]
    planned = ask_and_approve(kube, "demo", monkeypatch, to_multi)
    assert not planned.goes_back and primaries(kube) == before
    run(writer, "CREATE SCHEMA later")
    try:
        run(writer, "CREATE TABLE later.a (id INT)")
        with pytest.raises(Refused, match="does not cover this: accept tables-without-key"):
            to_multi()
        ask_and_approve(kube, "demo", monkeypatch, to_multi)
        run(writer, "CREATE TABLE later.b (id INT)")
        assert to_multi().primaries == ALL
    finally:
        monkeypatch.undo()
        run(writer, "DROP SCHEMA later")


@pytest.mark.variation
def test_incompatible_tables_are_refused_unless_accepted(kube: Kube, servers: list[Server]) -> None:
    first = servers[0]
    run(first, "CREATE SCHEMA wrong")
    run(first, "CREATE TABLE wrong.keyless (id INT)")
    run(first, "CREATE TABLE wrong.nullable (id INT, UNIQUE (id))")
    run(first, "CREATE TABLE wrong.unique_ok (id INT NOT NULL, UNIQUE (id))")
    run(first, "CREATE TABLE wrong.parent (id INT PRIMARY KEY)")
    run(first, "CREATE TABLE wrong.child (id INT PRIMARY KEY, p INT, CONSTRAINT c FOREIGN KEY (p)"
        " REFERENCES wrong.parent (id) ON DELETE CASCADE)")  # fmt: skip
    try:
        both = "tables-without-key,cascading-foreign-keys"
        summary = refused_dry("multi-primary")
        assert "wrong.keyless, wrong.nullable. " in summary and "wrong.child (c)" in summary
        assert "accept=cascading-foreign-keys" in summary and "unique_ok" not in summary
        with pytest.raises(Refused, match=r"cascading-foreign-keys: wrong\.child") as refused:
            change("multi-primary", accept="tables-without-key")
        assert "wrong.keyless" not in str(refused.value) and mode_record(kube) is None and primaries(kube) == "demo-0"
        assert "This would switch demo" in change("multi-primary", accept=both, dry_run=True).summary
        assert change("multi-primary", accept=both).primaries == ALL
        change("single-primary", primary="demo-0")

        run(first, "CREATE TABLE wrong.isam (id INT PRIMARY KEY) ENGINE=MyISAM")
        run(servers[2], "SET GLOBAL transaction_isolation = 'SERIALIZABLE'")
        with pytest.raises(Refused) as refused:
            change("multi-primary", accept=both)
        assert "wrong.isam (MyISAM)" in str(refused.value) and "SERIALIZABLE on demo-2" in str(refused.value)
        with pytest.raises(BadParameters, match="engines cannot be accepted"):
            change("multi-primary", accept="engines")
    finally:
        run(servers[2], "SET GLOBAL transaction_isolation = 'REPEATABLE-READ'")
        change("single-primary", primary="demo-0")
        run(first, "DROP SCHEMA wrong")


@pytest.mark.variation
def test_sample_data_of_an_older_release_is_compatible_after_a_reload(
    kube: Kube, servers: list[Server], monkeypatch: pytest.MonkeyPatch
) -> None:
    def load(replace: bool) -> str:
        topology = read_topology(ClusterHandle(kube, "demo"))
        return fill(topology, ROOT, "employees", DataSet(MIN_ROWS, 1), parallel=1, replace=replace).change

    older = {table: re.sub(r"employees \(emp_no\)$", r"\g<0> ON DELETE CASCADE", ddl) for table, ddl in DDL.items()}
    with monkeypatch.context() as patch:
        patch.setattr(sample_data, "DDL", older)
        assert load(False) == "made"
    try:
        assert load(False) == "nothing", "data loaded by an older release is kept"
        with pytest.raises(Refused, match=r"cascading-foreign-keys: employees\.salaries"):
            change("multi-primary")
        assert load(True) == "made"
        assert change("multi-primary").primaries == ALL
    finally:
        change("single-primary", primary="demo-0")
        run(servers[0], "DROP SCHEMA employees")


@pytest.mark.variation
def test_serializable_sessions_and_open_transactions_need_acceptance(
    kube: Kube, servers: list[Server], monkeypatch: pytest.MonkeyPatch
) -> None:
    strict, late = servers[1].connect(), servers[0].connect()
    try:
        query(strict, "SET SESSION transaction_isolation = 'SERIALIZABLE'")
        summary = " ".join(refused_dry("multi-primary").split())
        assert "serializable-sessions: 1 on demo-1." in summary and "would be refused" in summary
        assert "open-transactions" not in summary, "a recent transaction is not reported"
        monkeypatch.setattr(topology_plan, "OPEN_SECONDS", 0)
        query(late, "START TRANSACTION WITH CONSISTENT SNAPSHOT")
        time.sleep(SEEN_AFTER_SECONDS)
        summary = " ".join(refused_dry("multi-primary").split())
        assert (
            "open-transactions: demo-0: 1 open" in summary and "The switch may wait for these transactions" in summary
        )
        with pytest.raises(Refused, match="open-transactions") as refused:
            change("multi-primary", accept="serializable-sessions")
        reasons, _, hint = str(refused.value).partition(" (or set ")
        assert "serializable-sessions" not in reasons and primaries(kube) == "demo-0"
        assert hint == "accept=open-transactions,serializable-sessions)."
        query(late, "COMMIT")
        monkeypatch.setattr(topology_plan, "OPEN_SECONDS", 3600)
        done = change("multi-primary", accept="serializable-sessions")
        assert done.primaries == ALL and "accepted: serializable-sessions" in done.summary
        monkeypatch.setattr(topology_plan, "OPEN_SECONDS", 0)
        query(late, "START TRANSACTION WITH CONSISTENT SNAPSHOT")
        time.sleep(SEEN_AFTER_SECONDS)
        with pytest.raises(Refused, match=r"COMMIT fails \(error 1290\)"):
            change("single-primary", primary="demo-1")
    finally:
        close(strict)
        close(late)


@pytest.mark.variation
def test_switch_is_refused_during_another_group_action(
    kube: Kube, servers: list[Server], monkeypatch: pytest.MonkeyPatch
) -> None:
    # The metadata cannot be read during the switch, and each step would retry that read for ten seconds.
    monkeypatch.setattr(waiting, "METADATA_SECONDS", 1.0)
    holder = servers[0].connect(read_timeout=300)
    query(holder, "CREATE SCHEMA held")
    query(holder, "CREATE TABLE held.t (id INT PRIMARY KEY)")
    query(holder, "BEGIN")
    query(holder, "INSERT INTO held.t VALUES (1)")
    # Start a primary switch, which waits up to 600 s for the open transaction.
    ((other,),) = run(servers[1], "SELECT @@server_uuid")
    switch = f"SELECT group_replication_set_as_primary('{other}', 600)"
    switch_connection = servers[0].connect(read_timeout=300)
    switching = threading.Thread(target=query, args=(switch_connection, switch))
    switching.start()
    try:
        eventually(lambda: "running-action" in refused_dry("multi-primary"), interval=0.5)
        with pytest.raises(Refused, match="running-action: demo-1: .*Primary Switch"):
            change("multi-primary", accept="open-transactions")
    finally:
        query(holder, "COMMIT")
        close(holder)
        switching.join(120)
        close(switch_connection)
    assert mode_record(kube) is None and primaries(kube) == "demo-1"
    run(servers[1], "DROP SCHEMA held")


@pytest.mark.variation
def test_multi_primary_mode_is_refused_with_mixed_versions(kube: Kube, monkeypatch: pytest.MonkeyPatch) -> None:
    # Fake a different version for one member, because only one MySQL version is installed.
    def read(*given: Any) -> ClusterSnapshot:
        found = read_settled_cluster(*given)
        first, *others = found.topology.members
        members = (replace(first, version="8.4.0"), *others)
        return replace(found, topology=replace(found.topology, members=members))

    monkeypatch.setattr(set_topology_step, "read_settled_cluster", read)
    with pytest.raises(Refused, match=r"versions: members run 8\.4\.0, ") as refused:
        change("multi-primary")
    assert "finish the upgrade first" in str(refused.value) and mode_record(kube) is None
    assert "single-primary (unchanged)" in change("single-primary").summary


@pytest.mark.variation
def test_member_that_missed_the_switch_back_rejoins_only_in_the_new_mode(
    kube: Kube, servers: list[Server], monkeypatch: pytest.MonkeyPatch
) -> None:
    away, admin = servers[2], Account(ROOT.user, ROOT.password)
    change("multi-primary")
    run(away, "STOP GROUP_REPLICATION")
    change("single-primary", primary="demo-0")
    mode = "SELECT @@global.group_replication_single_primary_mode"
    assert run(away, mode) == [(0,)] and run(servers[0], mode) == [(1,)]
    with pytest.raises(mysql.connector.Error, match="not configured properly"):
        run(away, "START GROUP_REPLICATION")
    assert "single_primary_mode" in away.errors()
    monkeypatch.setattr(group, "seeds", lambda each: away.seeds)
    recovery = Account(REPLICATION.user, REPLICATION.password)
    group.join(away.address, admin, recovery, [servers[0].address], clone=False)
    assert run(away, mode) == [(1,)]
    _wait_for_value(
        servers[0], "SELECT COUNT(*) FROM performance_schema.replication_group_members WHERE member_state='ONLINE'", 3
    )


@pytest.mark.variation
def test_dry_run_warns_about_the_operator_and_a_missing_lifetime(kube: Kube) -> None:
    for lifetime, warned in ((None, True), ("30m", False)):
        summary = " ".join(change("multi-primary", lifetime=lifetime, dry_run=True).summary.split())
        assert "a restarted server does not rejoin it" in summary and "hangs in Terminating" in summary
        assert ("no lifetime was given" in summary) is warned
    assert "Terminating" not in change("single-primary", dry_run=True).summary


@pytest.mark.variation
def test_unready_pod_blocks_only_the_switch_to_multi_primary(kube: Kube) -> None:
    def ready(status: str) -> None:
        conditions = [{"type": "PodScheduled", "status": "True"}, {"type": "Ready", "status": status}]
        kube.patch("pods", "demo-2", {"status": {"conditions": conditions}}, subresource="status")

    ready("False")
    try:
        with pytest.raises(Refused, match=r"pods: demo-2 is Running \(unmet conditions: Ready") as refused:
            change("multi-primary")
        assert "accept=" not in str(refused.value) and mode_record(kube) is None and primaries(kube) == "demo-0"
        ready("True")
        change("multi-primary")
        ready("False")
        assert change("single-primary").primaries == "demo-0"
    finally:
        ready("True")


@pytest.mark.variation
def test_pending_operator_work_blocks_only_the_switch_to_multi_primary(
    kube: Kube, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setitem(waiting.read_settled_cluster.__kwdefaults__, "seconds", 0.0)
    kube.annotate("pods", "demo-1", {CREATION_ANNOTATION: "{}"})
    try:
        with pytest.raises(Refused, match="the operator has not finished setting up demo-1"):
            change("multi-primary")
        assert "single-primary (unchanged)" in change("single-primary").summary
    finally:
        kube.annotate("pods", "demo-1", {CREATION_ANNOTATION: None})


@pytest.mark.variation
def test_switch_is_refused_while_a_drill_holds_the_lock(kube: Kube) -> None:
    drill = {cluster_lock.ANNOTATION: json.dumps({"workflow": "drill-1", "fault": "kill", "since": cluster_lock.now()})}
    kube.patch("innodbclusters", "demo", {"metadata": {"annotations": drill}})
    try:
        with pytest.raises(Refused, match="drill-1"):
            change("multi-primary")
        with pytest.raises(Refused, match="drill-1"):
            multi_primary.write(ClusterHandle(kube, "demo"), multi_primary.MultiPrimaryMode("run-1", "", "demo-0"))
    finally:
        kube.patch("innodbclusters", "demo", {"metadata": {"annotations": {cluster_lock.ANNOTATION: None}}})
    assert mode_record(kube) is None and primaries(kube) == "demo-0"


@pytest.mark.variation
def test_only_colliding_auto_increment_settings_are_changed() -> None:
    plugin = {f"demo-{n}": Said(increment=7, offset=1000 + n) for n in range(3)}
    assert numbering(plugin) == {"demo-0": (7, 1), "demo-1": (7, 2), "demo-2": (7, 3)}, (
        "MySQL ignores an offset that exceeds the increment"
    )
    assert numbering({f"demo-{n}": Said(increment=10, offset=n + 1) for n in range(3)}) == {}
    assert numbering({f"demo-{n}": Said(increment=10, offset=1) for n in range(3)}) != {}


@pytest.mark.variation
def test_lifetime_is_parsed_and_range_checked() -> None:
    assert [parse_lifetime(each) for each in ("30m", "1h30m", "90s")] == [1800, 5400, 90]
    for wrong in ("30", "m30", "1y", "soon"):
        with pytest.raises(BadParameters, match="is not a duration"):
            parse_lifetime(wrong)
    for wrong in ("0m", "200h", "168h1s"):
        with pytest.raises(BadParameters, match=f"lifetime: {wrong} is out of range.*168h"):
            parse_lifetime(wrong)
