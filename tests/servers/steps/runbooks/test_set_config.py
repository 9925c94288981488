"""Tests of set-config on a real group, with a real API server and a thread that simulates the kubelet."""

import signal
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from steps.clients.mysql.connection import close, query
from steps.clients.mysql.option_file import settings_of
from steps.cluster.health.config_drift import judge_members_settings
from steps.cluster.locks import cluster_lock
from steps.cluster.locks.waiting_rollback import after_rebuild
from steps.cluster.model.client import Kube
from steps.cluster.model.config.stored import EXTRA_KEY, StoredConfig, read
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.operations.restarts import down_members
from steps.cluster.state.facts.read_servers import read_servers
from steps.cluster.state.topology import read_topology, server_addresses
from steps.core.errors import BadParameters, Incomplete, Refused, StepError
from steps.orchestration.rollback import step as undo
from steps.runbooks.set_config import step
from steps.runbooks.set_config.apply import SettingRejected
from steps.runbooks.set_config.step import SetConfigOutputs, set_config
from tests.help.cluster.group_kubelet import Kubelet, leave, primary, started
from tests.help.local.apiserver import ApiServer, object_of
from tests.help.mysql.group import ROOT, SETTINGS, Server
from tests.help.waiting import eventually

RUN = "set-config-1"
MYCNF = "# the shop's\n[mysqld]\nlong_query_time = 10\n"
FILES = StoredConfig(MYCNF, f"# from spec.mycnf\n{MYCNF}")

pytestmark = pytest.mark.timeout(900)


class Pods(Kubelet):
    """A fake kubelet that starts each new pod's server with the ConfigMap's settings and reports startup failures."""

    def __init__(self, kube: Kube, servers: list[Server], home: Path) -> None:
        super().__init__(kube, servers)
        self.home, self.ends = home, dict.fromkeys(self.servers, 0)

    def run(self) -> None:
        while not self._over.wait(0.25):
            for pod in self.kube.servers("demo"):
                name, server = str(pod["metadata"]["name"]), self.servers[str(pod["metadata"]["name"])]
                assert server.process is not None
                if pod["metadata"].get("deletionTimestamp"):
                    if server.process.poll() is None:
                        leave(server)
                    self.kube.delete("pods", name, grace_seconds=0)
                    text = self.kube.get("configmaps", "demo-initconf")["data"][EXTRA_KEY]
                    (server.folder / "my.cnf").write_text(SETTINGS + text)
                    self.ends[name] = 0
                    self.create_pod(name)
                    self.start_or_report_crash(name)
                elif server.process.poll() is not None:
                    self.start_or_report_crash(name)

    def start_or_report_crash(self, name: str) -> None:
        server = self.servers[name]
        (server.folder / "error.log").unlink(missing_ok=True)
        server.start()
        try:
            server.wait()
        except AssertionError:
            self.ends[name] += 1
            pod = self.kube.get("pods", name)
            folder = self.home / "pods" / pod["metadata"]["uid"]
            folder.mkdir(parents=True, exist_ok=True)
            for file in ("mysql.log", "mysql.prev.log"):
                (folder / file).write_text((server.folder / "error.log").read_text())
            ended = {"terminated": {"exitCode": 1}}
            waits = {"waiting": {"reason": "CrashLoopBackOff"}}
            status = {"name": "mysql", "restartCount": self.ends[name], "state": waits, "lastState": ended}
            held = [{"type": "Ready", "status": "False"}]
            self.kube.patch(
                "pods",
                name,
                {"status": {"conditions": held, "containerStatuses": [{**status, "containerID": "x"}]}},
                subresource="status",
            )
            return
        self.report_running(name)
        server.join()


@pytest.fixture
def pods(group: list[Server], kube: Kube, api: ApiServer) -> Iterator[Pods]:
    simulator = Pods(kube, group, api.home)
    if kube.find("innodbclusters", "demo") is None:
        kube.create("configmaps", object_of("ConfigMap", "demo-initconf", data={EXTRA_KEY: FILES.config_map}))
        simulator.create_cluster(mycnf=MYCNF)
    for name in simulator.servers:
        simulator.report_running(name)
    simulator.start()
    before = signal.getsignal(signal.SIGTERM)
    yield simulator
    signal.signal(signal.SIGTERM, before)
    eventually(lambda: read_topology(ClusterHandle(kube, "demo")).is_whole, "all members to be ONLINE", interval=0.2)
    simulator.stop()
    cluster_lock.release(ClusterHandle(kube, "demo"), RUN)
    kube.patch("innodbclusters", "demo", {"spec": {"mycnf": MYCNF}})
    kube.patch("configmaps", "demo-initconf", {"data": {EXTRA_KEY: FILES.config_map}})
    for name in simulator.servers:
        sql(simulator, name, "RESET PERSIST", "SET GLOBAL max_connections = 151", "SET GLOBAL long_query_time = 10")


def sql(pods: Pods, pod: str, *statements: str) -> list[tuple[Any, ...]]:
    connection = pods.servers[pod].connect()
    try:
        return [query(connection, statement) for statement in statements][-1]
    finally:
        close(connection)


def run(settings: str | None, *, dry_run: bool = False, workflow: str = RUN) -> SetConfigOutputs:
    done = set_config.call(
        namespace="tiphys",
        cluster="demo",
        workflow=workflow,
        settings=settings,
        member_timeout_seconds=0,
        dry_run=dry_run,
    )
    assert isinstance(done, SetConfigOutputs)
    assert all(len(line) <= 80 for line in done.summary.splitlines()), done.summary
    return done


def full_state(pods: Pods) -> dict[str, Any]:
    """Return all state that set-config can change: variables, persisted variables, stored configuration and lock."""
    table = "SELECT * FROM performance_schema.{} ORDER BY 1"
    own = ("gtid_", "super_read_only", "read_only", "server_uuid", "pid_file", "group_replication_")
    found: dict[str, Any] = {
        f"{pod}.{name}.{row[0]}": row[1]
        for pod in pods.servers
        for name in ("global_variables", "persisted_variables")
        for row in sql(pods, pod, table.format(name))
        if not row[0].startswith(own)
    }
    return {
        **found,
        "files": read(ClusterHandle(pods.kube, "demo")),
        "note": cluster_lock.read(pods.kube.cluster("demo")),
    }


def values_on_members(pods: Pods, name: str) -> list[Any]:
    return [sql(pods, pod, f"SELECT @@GLOBAL.{name}")[0][0] for pod in sorted(pods.servers)]


def test_dynamic_setting_is_applied_and_stored_without_a_restart(pods: Pods) -> None:
    before, servers = full_state(pods), started(pods)
    planned = run("max_connections=300", dry_run=True)
    assert full_state(pods) == before
    assert "max_connections dynamic demo-0, demo-1, 151 300 at once demo-2" in " ".join(planned.summary.split())

    done = run("[mysqld]\nmax-connections = 300  # the shop's pool\n")

    assert done.changed == "max_connections" and done.restarted == ""
    assert values_on_members(pods, "max_connections") == [300, 300, 300]
    assert read(ClusterHandle(pods.kube, "demo")) == StoredConfig(
        f"{MYCNF}max_connections=300\n", f"{FILES.config_map}max_connections=300\n"
    )
    for pod in pods.servers:
        persisted = sql(pods, pod, "SELECT * FROM performance_schema.persisted_variables")
        assert persisted == [("max_connections", "300")]
    assert started(pods) == servers and cluster_lock.read(pods.kube.cluster("demo")) is None
    again = run("max_connections=300")
    assert again.changed == "" and "already applied" in again.summary

    pods.kube.patch("configmaps", "demo-initconf", {"data": {"00-basics.cnf": "[mysqld]\nsync_binlog=1\n"}})
    with pytest.raises(BadParameters, match="sync_binlog=DEFAULT: 00-basics.cnf in the cluster's ConfigMap sets it"):
        run("max_connections=DEFAULT; sync_binlog=DEFAULT")
    back = run("max_connections=DEFAULT")
    assert back.changed == "max_connections" and back.restarted == ""
    assert "note: max_connections: a restarted container reads its pod's old copy" in " ".join(back.summary.split())
    assert (
        values_on_members(pods, "max_connections") == [151, 151, 151]
        and read(ClusterHandle(pods.kube, "demo")) == FILES
    )
    for pod in pods.servers:
        assert sql(pods, pod, "SELECT * FROM performance_schema.persisted_variables") == []


def test_rejection_by_the_third_member_rolls_everything_back(pods: Pods) -> None:
    run("max_connections=222")
    first = primary(pods.kube)
    third = max(pods.servers)
    for pod in pods.servers:
        if pod != third:
            sql(
                pods,
                pod,
                "SET SESSION sql_log_bin = 0",
                "SET GLOBAL super_read_only = 0",
                "CREATE SCHEMA words",
                "CREATE TABLE words.stop (value VARCHAR(30) PRIMARY KEY) ENGINE = InnoDB",
                f"SET GLOBAL super_read_only = {int(pod != first)}",
            )
    before = full_state(pods)
    with pytest.raises(SettingRejected) as raised:
        run("max_connections=DEFAULT; innodb_ft_server_stopword_table=words/stop")
    assert str(raised.value).startswith(f"{third} rejected the settings: Variable 'innodb_ft_server_stopword_table'")
    assert "The change was rolled back" in str(raised.value) and raised.value.exit_code == 1
    assert full_state(pods) == before
    for pod in pods.servers:
        if pod != third:
            sql(
                pods,
                pod,
                "SET SESSION sql_log_bin = 0",
                "SET GLOBAL super_read_only = 0",
                "DROP SCHEMA words",
                f"SET GLOBAL super_read_only = {int(pod != first)}",
            )


@pytest.mark.variation
@pytest.mark.parametrize(
    ("settings", "message"),
    [
        ("max_conections=300", "this server has no variable max_conections (did you mean max_connections?)"),
        ("max_connections=300; innodb_ft_sort_pll_degree=17", "is out of range: expected 1 to 16"),
        ("group_replication_group_name=x", "the operator manages it"),
        ("binlog_format=STATEMENT", "Group Replication requires row-based logging"),
    ],
)
def test_invalid_setting_changes_nothing(pods: Pods, settings: str, message: str) -> None:
    before = full_state(pods)
    with pytest.raises(BadParameters, match="Nothing was changed") as raised:
        run(settings)
    assert message in str(raised.value)
    assert full_state(pods) == before


@pytest.mark.variation
def test_all_invalid_settings_are_reported_together(pods: Pods) -> None:
    wrong = "server_id=7; max_conections=300; sql_mode=NONSENSE; max_connections=1; long_query_time=2"
    before = full_state(pods)
    with pytest.raises(BadParameters) as raised:
        run(wrong)
    with pytest.raises(BadParameters) as dry:
        run(wrong, dry_run=True)
    assert str(dry.value) == str(raised.value) and raised.value.outputs is None
    for text in (" ".join(dry.value.outputs.summary.split()), str(raised.value)):
        for fragment in (
            "server_id must not",
            "did you mean max_connections?",
            "sql_mode=NONSENSE",
            "lock clients out",
        ):
            assert fragment in text, (fragment, text)
    assert dry.value.outputs.changed == "", "a refused run reports no changes"
    shown = [line.split()[0] for line in dry.value.outputs.summary.splitlines()]
    assert "long_query_time" in shown and "max_conections" not in shown, "unknown variables are not in the table"
    assert full_state(pods) == before


def test_run_and_dry_run_are_refused_if_a_member_is_unreachable(pods: Pods) -> None:
    away = max(set(pods.servers) - {primary(pods.kube)})
    gone = {"podIP": "127.0.0.9", "conditions": [{"type": "Ready", "status": "False"}]}
    pods.kube.patch("pods", away, {"status": gone}, subresource="status")
    try:
        for dry_run in (False, True):
            with pytest.raises(Refused, match=f"nothing was changed: .*{away}"):
                run("max_connections=300", dry_run=dry_run)
    finally:
        pods.report_running(away)


@pytest.mark.variation
def test_drift_is_reported_and_reset_to_the_spec(pods: Pods) -> None:
    readers = values_on_members(pods, "super_read_only")
    sql(pods, "demo-1", "SET PERSIST long_query_time = 3")
    sql(pods, "demo-2", "SET GLOBAL long_query_time = 4")
    pods.kube.patch(
        "configmaps", "demo-initconf", {"data": {EXTRA_KEY: "[mysqld]\nlong_query_time=5\nmax_connections=9\n"}}
    )
    before = full_state(pods)
    shown = run(None, dry_run=True)
    assert full_state(pods) == before and shown.drift == 2
    for fragment in ("demo-1", "3.000000", "4.000000", "max_connections is removed from the ConfigMap"):
        assert fragment in shown.summary
    done = run(None)
    assert done.changed == "long_query_time,max_connections"
    assert values_on_members(pods, "long_query_time") == [10, 10, 10]
    assert read(ClusterHandle(pods.kube, "demo")) == StoredConfig(MYCNF, "[mysqld]\nlong_query_time=10\n")
    assert run(None).drift == 0
    for line, reason in (("no_such=1", "no variable no_such"), ("transaction_read_only=ON", "locks applications out")):
        pods.kube.patch("innodbclusters", "demo", {"spec": {"mycnf": f"{MYCNF}{line}\n"}})
        with pytest.raises(BadParameters, match=reason):
            run(None)
    mycnf = {"spec": {"mycnf": f"{MYCNF}super_read_only=ON\nloose_no_such=1\n"}}
    pods.kube.patch("innodbclusters", "demo", mycnf)
    shown = run(None, dry_run=True)
    assert shown.changed == "no_such,super_read_only", "in the ConfigMap"
    assert "stored, but not applied to any member: super_read_only must not be changed here" in " ".join(
        shown.summary.split()
    )
    assert run(None).restarted == "" and values_on_members(pods, "super_read_only") == readers, (
        "the primary stays writable"
    )


@pytest.mark.variation
def test_setting_that_prevents_startup_is_rolled_back(pods: Pods) -> None:
    before, pids = full_state(pods), started(pods)
    old = primary(pods.kube)
    with pytest.raises(SettingRejected) as raised:
        run("innodb_flush_method=O_NOTHING; max_connections=300")
    text = str(raised.value)
    assert f"{raised.value.pod} rejected the settings: mysqld does not start" in text and "O_NOTHING" in text
    assert "The change was rolled back" in text
    assert full_state(pods) == before
    after = started(pods)
    assert [pod for pod in pids if after[pod] != pids[pod]] == [raised.value.pod] != [old]


def interrupt_run(pods: Pods, monkeypatch: pytest.MonkeyPatch) -> None:
    """Interrupt set-config after the first member. Like a SIGKILL, this undoes nothing and leaves the lock held."""
    real = step.set_everywhere

    def dies(members: Any, settings: Any, static: Any, **more: Any) -> None:
        first = sorted(settings)[0]
        real(members, {first: settings[first]}, static, **more)
        raise KeyboardInterrupt

    with monkeypatch.context() as patch:
        patch.setattr(step, "set_everywhere", dies)
        with pytest.raises(KeyboardInterrupt):
            run("max_connections=300")
    assert values_on_members(pods, "max_connections") == [300, 151, 151]


@pytest.mark.variation
def test_killed_run_is_resumed(pods: Pods, monkeypatch: pytest.MonkeyPatch) -> None:
    interrupt_run(pods, monkeypatch)
    with pytest.raises(Refused, match="nothing was changed: .*is locked by workflow 'set-config-1'"):
        run("max_connections=400", workflow="another")
    run("max_connections=300")
    assert values_on_members(pods, "max_connections") == [300, 300, 300]
    assert cluster_lock.read(pods.kube.cluster("demo")) is None


@pytest.mark.variation
def test_killed_run_is_undone_by_the_exit_handler(pods: Pods, monkeypatch: pytest.MonkeyPatch) -> None:
    before = full_state(pods)
    interrupt_run(pods, monkeypatch)
    undo.roll_back_run.function(namespace="tiphys", cluster="demo", workflow=RUN, keep_ledger=True)
    assert full_state(pods) == before


@pytest.mark.variation
def test_rollback_restores_the_others_and_finishes_when_a_member_returns(
    pods: Pods, monkeypatch: pytest.MonkeyPatch
) -> None:
    before = full_state(pods)
    interrupt_run(pods, monkeypatch)
    sql(pods, "demo-2", "SET PERSIST max_connections = 300")
    pods.kube.patch("pods", "demo-2", {"status": {"podIP": None}}, subresource="status")
    for stall_seconds in (0.0, 3600.0):  # The second attempt does not wait again.
        monkeypatch.setattr(down_members, "STALL_SECONDS", stall_seconds)
        with pytest.raises(StepError, match="Not ONLINE: demo-2"):
            undo.roll_back_run.function(namespace="tiphys", cluster="demo", workflow=RUN, keep_ledger=True)
    assert (
        values_on_members(pods, "max_connections") == [151, 151, 300]
        and read(ClusterHandle(pods.kube, "demo")) == FILES
    )
    lock = cluster_lock.read(pods.kube.cluster("demo"))
    assert lock is not None and lock.waiting_for == ["demo-2"] and after_rebuild(lock, "demo-2") is None
    pods.report_running("demo-2")
    undo.roll_back_run.function(namespace="tiphys", cluster="demo", workflow=RUN, keep_ledger=True)
    assert full_state(pods) == before


@pytest.mark.soak
def test_static_setting_restarts_only_the_members_that_lack_it(pods: Pods) -> None:
    old = primary(pods.kube)
    done = run("back_log=200; max_connections=222")
    assert done.restarted.split(",")[-1] == old and len(done.restarted.split(",")) == 3
    assert values_on_members(pods, "back_log") == [200, 200, 200] and values_on_members(pods, "max_connections") == [
        222,
        222,
        222,
    ]
    pids = started(pods)
    sql(pods, "demo-2", "SET PERSIST_ONLY back_log = 77")
    assert run("back_log=200").restarted == "", "only the persisted value needs correction"
    assert sql(pods, "demo-2", "SELECT COUNT(*) FROM performance_schema.persisted_variables") == [(1,)]
    assert started(pods) == pids


@pytest.mark.variation
def test_variables_that_change_each_other_are_stored_and_removed_together(pods: Pods) -> None:
    def stored() -> dict[str, str]:
        return {
            name: value
            for name, value in settings_of(read(ClusterHandle(pods.kube, "demo")).config_map).items()
            if "_server" in name
        }

    before = full_state(pods)
    for contradiction in ("character_set_server=latin1", "character_set_server=DEFAULT"):
        with pytest.raises(BadParameters, match="change each other"):
            run(f"collation_server=utf8mb3_bin; {contradiction}")
    german = {"character_set_server": "latin1", "collation_server": "latin1_german2_ci"}
    for settings in ("collation_server=latin1_german2_ci", "character_set_server=latin1"):
        run(settings)
        assert stored() == german and values_on_members(pods, "collation_server") == ["latin1_german2_ci"] * 3
    with pytest.raises(SettingRejected):
        run("character_set_server=ascii; innodb_ft_server_stopword_table=no/table")
    assert stored() == german and values_on_members(pods, "collation_server") == ["latin1_german2_ci"] * 3
    run("character_set_server=ascii")
    assert stored() == {"character_set_server": "ascii", "collation_server": "ascii_general_ci"}
    run("collation_server=DEFAULT")
    assert full_state(pods) == before


@pytest.mark.variation
def test_setting_is_removed_while_a_member_is_unreachable(pods: Pods) -> None:
    before = full_state(pods)
    run("max_connections=300; collation_server=latin1_bin")
    away = max(set(pods.servers) - {primary(pods.kube)})
    gone = {"podIP": "127.0.0.9", "conditions": [{"type": "Ready", "status": "False"}]}
    pods.kube.patch("pods", away, {"status": gone}, subresource="status")
    try:
        with pytest.raises(Incomplete, match="no longer stored") as raised:
            run("max_connections=DEFAULT; character_set_server=DEFAULT")
    finally:
        pods.report_running(away)
    assert read(ClusterHandle(pods.kube, "demo")) == FILES
    run(raised.value.advice[-1].parameters["settings"])
    assert full_state(pods) == before


@pytest.mark.variation
def test_advice_removes_a_setting_that_only_one_member_has(pods: Pods) -> None:
    before = full_state(pods)
    sql(pods, "demo-1", "SET PERSIST time_zone = '+09:00', wait_timeout = 77")
    servers = read_servers(server_addresses(pods.kube.servers("demo")), ROOT, 30)
    [finding] = judge_members_settings(servers, MYCNF)
    run(finding.run.split("'")[1])
    assert full_state(pods) == before


@pytest.mark.variation
@pytest.mark.both_versions
def test_stored_option_that_is_not_a_variable_can_be_removed(pods: Pods) -> None:
    pods.kube.patch("innodbclusters", "demo", {"spec": {"mycnf": f"{MYCNF}mysql_native_password=ON\n"}})
    assert run("mysql_native_password=DEFAULT").changed == "mysql_native_password"
    assert read(ClusterHandle(pods.kube, "demo")) == FILES
