"""Tests that the operator takes over servers with data from an earlier cluster without losing transactions."""

import os
import subprocess
from collections.abc import Iterator, Sequence
from types import SimpleNamespace
from typing import Any, cast

import mysql.connector
import pytest

from steps.clients.kube.api import ExecResult
from steps.clients.mysql.connection import query
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.operator.names import CONFIGURED_CONDITION
from steps.cluster.model.resource import Cluster
from steps.cluster.operations.creation.old_server import OldServer
from steps.cluster.operations.creation.old_volumes import OldVolumes, newest, refusal
from steps.cluster.state.topology import Member, Topology
from steps.cluster.state.waiting import ClusterSnapshot
from steps.core.errors import Refused, Temporary
from steps.runbooks.scale_cluster import step as scale
from steps.runbooks.scale_cluster.plan import Action
from tests.help.local.platform import own_subnet
from tests.help.mysql.group import ROOT, SCHEMA, Server, mysql_group
from tests.help.mysql.login import login_as
from tests.help.waiting import eventually
from tiphys.local.mysql import packages as mysql_packages

HOST = own_subnet(85)
OPERATOR = login_as("mysqladmin", "new 'for' \\ this cluster")
PODS = ["demo-0", "demo-1"]


class FakeKube:
    """Runs container commands locally and records their arguments."""

    namespace = "tiphys"

    def __init__(self, servers: list[Server]) -> None:
        self.servers = dict(zip(PODS, servers, strict=True))
        self.arguments: list[str] = []
        self.spec: dict[str, Any] = {}

    def cluster(self, name: str) -> Cluster:
        return Cluster(metadata={"name": name}, spec=self.spec)

    def execute(self, pod: str, container: str, command: Sequence[str], *, timeout: float, stdin: str) -> ExecResult:
        assert container == "mysql"
        self.arguments += command
        mysql = mysql_packages.find()
        argv = [*mysql.command(command[0]), *command[1:], f"--socket={self.servers[pod].folder / 's'}"]
        with subprocess.Popen(
            argv,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
            env={**os.environ, **mysql.environment},
        ) as process:
            assert process.stdin and process.stdout and process.stderr
            process.stdin.write(stdin)
            process.stdin.flush()  # Leave stdin open, as an exec over a WebSocket does.
            code = process.wait(timeout)
            return ExecResult(code, process.stdout.read(), process.stderr.read())

    def get(self, resource: str, name: str) -> dict[str, Any]:
        return self.find(resource, name)

    def find(self, resource: str, name: str) -> dict[str, Any]:
        return {"metadata": {"name": name}}

    def secret(self, name: str) -> dict[str, str]:
        assert name == "demo-privsecrets"
        return {"clusterAdminUsername": OPERATOR.user, "clusterAdminPassword": OPERATOR.password}


def snapshot(first_host: int = 1, *, is_configured: bool = True) -> ClusterSnapshot:
    conditions = [{"type": CONFIGURED_CONDITION, "status": str(is_configured)}]
    pods = [
        {"metadata": {"name": pod}, "status": {"podIP": f"{HOST}.{number}", "conditions": conditions}}
        for number, pod in enumerate(PODS, start=first_host)
    ]
    return cast(ClusterSnapshot, SimpleNamespace(servers=pods, topology=SimpleNamespace(members=())))


def run_sql(server: Server, *statements: str) -> list[tuple[Any, ...]]:
    connection = server.connect()
    try:
        return [query(connection, statement) for statement in statements][-1]
    finally:
        connection.close()


@pytest.fixture(scope="module")
def servers(tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[Server]]:
    """The servers of a deleted cluster. The second server stopped last and has one more row than the first."""
    with mysql_group(tmp_path_factory.mktemp("group"), [f"{HOST}.1", f"{HOST}.2"]) as found:
        for server in found:
            make = (
                "CREATE USER localroot@localhost",
                "GRANT ALL ON *.* TO localroot@localhost WITH GRANT OPTION",
                "CREATE USER mysqladmin@'%' IDENTIFIED BY 'of the earlier cluster'",
                "GRANT ALL ON *.* TO mysqladmin@'%' WITH GRANT OPTION",
            )
            off = ("SET sql_log_bin=0", "SET @was=@@super_read_only", "SET GLOBAL super_read_only=OFF")
            # Only root@localhost can grant PROXY, which the operator gives to localroot.
            proxy = "GRANT PROXY ON ''@'' TO localroot@localhost WITH GRANT OPTION"
            with mysql.connector.connect(unix_socket=str(server.folder / "s"), user="root", use_pure=True) as root:
                for statement in (*off, *make, proxy, "SET GLOBAL super_read_only=@was"):
                    query(root, statement)
        first, last = found
        run_sql(
            first, "CREATE SCHEMA kept", "CREATE TABLE kept.t (id INT PRIMARY KEY)", "INSERT INTO kept.t VALUES (1)"
        )
        run_sql(first, "STOP GROUP_REPLICATION")
        run_sql(
            last, "DO SLEEP(1)", f"UPDATE {SCHEMA}.instances SET attributes='{{}}'", "INSERT INTO kept.t VALUES (2)"
        )
        run_sql(last, "STOP GROUP_REPLICATION")
        # Simulate a run that was killed while copying transactions and left its replication channel and account behind.
        channel = "FOR CHANNEL 'tiphys_old_volumes'"
        run_sql(last, f"CHANGE REPLICATION SOURCE TO SOURCE_HOST='{HOST}.1', SOURCE_AUTO_POSITION=1 {channel}")
        run_sql(last, "SET sql_log_bin=0", "SET GLOBAL super_read_only=OFF", "CREATE USER tiphys_old_volumes@'%'")
        yield found


def test_servers_of_a_cluster_that_was_just_deleted_are_left_alone() -> None:
    """They keep running during the operator's preStop hook, but their pods are about to be replaced."""
    ending = snapshot()
    ending.servers[1]["metadata"]["deletionTimestamp"] = "2027-01-04T10:00:00Z"
    unusable = cast(Kube, object())
    assert (
        OldVolumes(ClusterHandle(unusable, "demo"), ROOT, PODS).adopt(ending)
        == "waiting for the earlier pod of demo-1 to end"
    )


def test_operator_gets_access_after_all_servers_have_caught_up(servers: list[Server]) -> None:
    kube = FakeKube(servers)
    old = OldVolumes(ClusterHandle(cast(Kube, kube), "demo"), ROOT, PODS)
    assert old.adopt(snapshot()) == "copying transactions from demo-1 to demo-0"
    assert old.adopted == [] and run_sql(servers[0], "SELECT id FROM kept.t") == [(1,), (2,)]
    kube.spec["initDB"] = {"clone": {"donorUrl": "root@elsewhere"}}
    with pytest.raises(Refused, match="spec.initDB"):
        old.adopt(snapshot())
    assert old.adopted == []
    del kube.spec["initDB"]
    assert old.adopt(snapshot()).startswith("waiting for the operator to add")
    assert old.adopted == ["demo-1", "demo-0"], (
        "pod 0 must be last, because the operator bootstraps the group there at once"
    )
    assert old.adopt(snapshot()) == ""
    for server in servers:
        assert run_sql(server, f"SHOW SCHEMAS LIKE '{SCHEMA}'") == []
        channels = "SELECT channel_name FROM performance_schema.replication_connection_configuration"
        assert all(name.startswith("group_replication_") for (name,) in run_sql(server, channels)), (
            "a channel was left behind"
        )
        assert run_sql(server, "SELECT 1 FROM mysql.user WHERE user LIKE 'tiphys%'") == []
    first, last = (run_sql(server, "SELECT @@gtid_executed")[0][0] for server in servers)
    assert run_sql(servers[0], f"SELECT GTID_SUBTRACT('{last}', '{first}')") == [("",)]
    # Check that dropping the deleted cluster's metadata was written to the binary log.
    # If the drop were not logged, a server with a new volume would recreate the old metadata from the binary log.
    assert run_sql(servers[0], f"SELECT GTID_SUBTRACT('{first}', '{last}') <> ''") == [(1,)]
    assert not any(OPERATOR.password in argument or ROOT.password in argument for argument in kube.arguments)


def test_root_password_is_reset_and_never_appears_in_errors(servers: list[Server]) -> None:
    kube = FakeKube(servers)
    old = OldVolumes(ClusterHandle(cast(Kube, kube), "demo"), login_as("nobody", "secret"), PODS)
    for server in servers:
        run_sql(server, "SET sql_log_bin=0", "ALTER USER mysqladmin@'%' IDENTIFIED BY 'once more an older one'")
    with pytest.raises(Temporary, match="ALTER USER failed for 'nobody'") as caught:
        while old.adopt(snapshot()):
            pass
    assert "secret" not in str(caught.value)
    for server in servers:
        run_sql(server, "SET sql_log_bin=0", "CREATE USER nobody@'%' IDENTIFIED BY 'older'")
    while old.adopt(snapshot()):
        pass
    assert old.adopted == ["demo-1", "demo-0"]
    for server in servers:
        server.connect().close()


def test_dissolved_servers_skip_the_setup_of_the_sidecar(servers: list[Server]) -> None:
    kube = FakeKube(servers)
    old = OldVolumes(ClusterHandle(cast(Kube, kube), "demo"), ROOT, PODS)
    executed = [run_sql(server, "SET GLOBAL super_read_only=ON", "SELECT @@gtid_executed") for server in servers]
    kube.spec["initDB"] = {"clone": {"donorUrl": "root@elsewhere"}}
    with pytest.raises(Refused, match="spec.initDB"):
        old.adopt(snapshot(is_configured=False))
    del kube.spec["initDB"]

    assert old.adopt(snapshot(is_configured=False)).startswith("waiting for the sidecar of demo-0, demo-1")
    for pod, server, before in zip(PODS, servers, executed, strict=True):
        assert run_sql(server, f"SELECT * FROM {SCHEMA}.schema_version")[0][0], "the sidecar asks this"
        assert run_sql(server, "SELECT @@gtid_executed") == before
        assert OldServer(cast(Kube, kube), pod, server.address).accepts_login(OPERATOR) is False
    while old.adopt(snapshot()):
        pass
    assert old.adopted == ["demo-1", "demo-0"]
    assert [run_sql(server, f"SHOW SCHEMAS LIKE '{SCHEMA}'") for server in servers] == [[], []]
    run_sql(servers[1], "SET GLOBAL super_read_only=OFF")


def test_diverged_servers_are_refused(servers: list[Server]) -> None:
    old = OldVolumes(ClusterHandle(cast(Kube, FakeKube(servers)), "demo"), ROOT, PODS)
    for number, server in enumerate(servers, start=10):
        run_sql(server, "SET sql_log_bin=0", "ALTER USER mysqladmin@'%' IDENTIFIED BY 'once more an older one'")
        run_sql(server, f"INSERT INTO kept.t VALUES ({number})")
    with pytest.raises(
        Refused, match="demo-1 has transactions that demo-0 lacks: .*demo-0 has transactions that demo-1 lacks"
    ):
        old.adopt(snapshot())
    assert old.adopted == []


@pytest.mark.variation
def test_scheduled_event_cannot_write_on_a_server_that_waits_for_the_group(servers: list[Server]) -> None:
    server = servers[1]
    event = "CREATE EVENT kept.tick ON SCHEDULE EVERY 1 SECOND DO INSERT INTO kept.t VALUES (UNIX_TIMESTAMP())"
    run_sql(server, "SET GLOBAL event_scheduler=ON", event, "SET GLOBAL super_read_only=ON")
    before = run_sql(server, "SELECT @@gtid_executed")
    OldServer(cast(Kube, FakeKube(servers)), PODS[1], "").let_operator_in(OPERATOR, starts_group=False)
    assert run_sql(server, "DO SLEEP(2)", "SELECT @@gtid_executed") == before
    run_sql(server, "SET GLOBAL super_read_only=OFF")
    eventually(lambda: run_sql(server, "SELECT @@gtid_executed") != before, "the event to run again")
    run_sql(server, "DROP EVENT kept.tick")


@pytest.mark.variation
def test_group_is_stopped_only_if_the_operator_has_not_created_it(tmp_path) -> None:
    with mysql_group(tmp_path, [f"{HOST}.3", f"{HOST}.4"]) as group:
        run_sql(group[0], "CREATE USER localroot@localhost", "GRANT ALL ON *.* TO localroot@localhost")
        eventually(lambda: run_sql(group[1], "SELECT 1 FROM mysql.user WHERE user = 'localroot'"))
        kube = cast(Kube, FakeKube(group))
        seen: Any = snapshot(first_host=3)
        roles = zip(PODS, ["PRIMARY", "SECONDARY"], strict=True)
        members = tuple(Member(pod, pod, 3306, "ONLINE", role, "9.7.4", pod=pod) for pod, role in roles)
        seen.topology = Topology("demo", expected=2, members=members, primary=members[0])
        for status, keeps_running in (({"createTime": "2026-01-01T00:00:00Z"}, True), ({}, False)):
            seen.cluster = Cluster(status=status)
            OldVolumes(ClusterHandle(kube, "demo"), ROOT, PODS).adopt(seen)
            assert [OldServer(kube, pod, "").state()[1] for pod in PODS] == [keeps_running] * 2


def test_newest_server_has_the_transactions_of_all_others() -> None:
    lacks = {("a", "b"): "x:3", ("a", "c"): "x:3-4", ("b", "c"): "x:4"}
    assert newest(lacks, ["a", "b", "c"]) == "c"
    assert newest({}, ["a", "b"]) == "a", "pod 0 wins a tie"
    assert newest({("a", "b"): "x:3", ("b", "a"): "y:1"}, ["a", "b"]) == ""


def test_refusal_names_both_differences_and_the_volume_to_delete() -> None:
    message = str(refusal({("d-0", "d-1"): "x:3", ("d-1", "d-0"): "y:1"}, "d-0", ["d-1"], "here"))
    assert "d-1 has transactions that d-0 lacks: x:3; d-0 has transactions that d-1 lacks: y:1" in message
    assert "kubectl delete pvc datadir-d-1 -n here --wait=false; kubectl delete pod d-1 -n here" in message


def test_scale_cluster_adopts_a_server_added_on_an_old_volume(monkeypatch: pytest.MonkeyPatch) -> None:
    claims = [
        {"metadata": {"name": f"datadir-demo-{n}", "creationTimestamp": created}}
        for n, created in enumerate(["2026-02-01T00:00:00Z", "2026-01-01T00:00:00Z"])
    ]
    found = Cluster(metadata={"name": "demo", "creationTimestamp": "2026-02-01T00:00:00Z"}, spec={"instances": 1})
    found["status"] = {"createTime": "2026-02-01T00:01:00Z"}
    kube = SimpleNamespace(
        namespace="x", patch_cluster=lambda *_, **__: None, all=lambda _: claims, cluster=lambda _: found
    )
    kube.annotate = kube.patch_cluster
    group = Topology("demo", expected=1)
    alone = SimpleNamespace(topology=group, servers=[], cluster=Cluster(found, spec={"instances": 2}))
    waited = []
    monkeypatch.setattr(scale, "wait_until", lambda *given, **_: waited.append(given[1](alone)) or alone)
    monkeypatch.setattr(scale, "configure_server", lambda *_: None)
    monkeypatch.setattr(OldVolumes, "adopt", lambda old, _: f"the operator in {', '.join(old.pods)}")
    scale.apply_action(
        ClusterHandle(cast(Kube, kube), "demo", ROOT), Action("add-server", 2, "demo-1"), 60, stall_seconds=0
    )
    assert waited[0].startswith("the operator in demo-1; ")
