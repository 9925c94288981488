"""Tests that check-cluster finds each injected fault in a real group, and finds nothing in a healthy one.

Each fault is evaluated a second time with its check disabled. It must then go undetected, which proves that no other
check found it.
"""

import json
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, ExitStack, closing, contextmanager
from dataclasses import asdict, dataclass, replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID

from steps.backups.status.backups import read_backups
from steps.clients.kube import cordon
from steps.clients.mysql import reserved
from steps.clients.mysql.connection import close, query, session
from steps.cluster.health import servers
from steps.cluster.health.finding import CRITICAL, OK, UNKNOWN, WARNING, health
from steps.cluster.locks import cluster_lock, multi_primary
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.operator.data_volumes import spec_with_size
from steps.cluster.state.activity.read import read_group_action
from steps.cluster.state.facts import read_facts
from steps.cluster.state.login import find_login
from steps.core.errors import FoundCritical
from steps.orchestration.diagnosis.diagnose import Diagnosis
from steps.orchestration.inspection import examine, judge
from steps.orchestration.inspection.examine import inspect_cluster
from steps.runbooks.check_all_clusters.step import check_all_clusters
from steps.runbooks.check_cluster.step import check_cluster
from steps.runbooks.incident_report.step import incident_report
from tests.help.drills.journal import make_book
from tests.help.local.apiserver import object_of
from tests.help.local.platform import own_subnet
from tests.help.mysql.group import REDO_LOG, ROOT, Server, mysql_group
from tests.help.waiting import eventually

NET = own_subnet(89)
ADDRESSES = {f"demo-{number}": f"{NET}.{41 + number}" for number in range(3)}
LABELS = {"mysql.oracle.com/cluster": "demo", "component": "mysqld"}
MYCNF = "[mysqld]\nmax_connections=151\nlong-query-time = 10\n"
LOCK_INSTRUMENT = "UPDATE performance_schema.setup_instruments SET enabled = '{}' WHERE name LIKE '%/sql/mdl'"
READY = [{"type": "Ready", "status": "True"}]
ONLINE = {"cluster": {"status": "ONLINE", "onlineInstances": 3}}

pytestmark = pytest.mark.timeout(900)


@dataclass
class World:
    """A healthy cluster: a group of three real servers and their Kubernetes objects."""

    kube: Kube
    servers: dict[str, Server]

    def sql(self, pod: str, *statements: str) -> list[tuple[Any, ...]]:
        connection = self.servers[pod].connect()
        try:
            return [query(connection, statement) for statement in statements][-1]
        finally:
            close(connection)

    def pod(self, name: str, node: str, image: str = "x/community-server:9.7.4", **labels: str) -> None:
        router = "router" in image
        container = {"name": "router" if router else "mysql", "image": image}
        claim = {"name": "datadir", "persistentVolumeClaim": {"claimName": f"datadir-{name}"}}
        spec = {"containers": [container], "nodeName": node, "volumes": [] if router else [claim]}
        labels = {**LABELS, **({"component": "mysqlrouter"} if router else {}), **labels}
        self.kube.create("pods", object_of("Pod", name, labels=labels, spec=spec))
        status = {"phase": "Running", "podIP": ADDRESSES.get(name, f"{NET}.99"), "conditions": READY}
        self.kube.patch("pods", name, {"status": status}, subresource="status")

    def move(self, name: str, node: str) -> None:
        self.kube.delete("pods", name, grace_seconds=0)
        self.pod(name, node)

    def budget(self) -> None:
        spec = {"maxUnavailable": 1, "selector": {"matchLabels": LABELS}}
        self.kube.create("poddisruptionbudgets", object_of("PodDisruptionBudget", "demo-pdb", "policy/v1", spec=spec))

    def build(self) -> None:
        kube = self.kube
        make_book(kube)
        login = {"rootUser": "root", "rootPassword": ROOT.password}
        kube.create("secrets", object_of("Secret", "demo-secret", stringData=login))
        kube.create("configmaps", object_of("ConfigMap", "demo-initconf", data={"99-extra.cnf": f"# made\n{MYCNF}"}))
        spec = {"secretName": "demo-secret", "instances": 3, "router": {"instances": 0}, "mycnf": MYCNF}
        spec |= spec_with_size("5Gi")
        kube.create("innodbclusters", object_of("InnoDBCluster", "demo", "mysql.oracle.com/v2", spec=spec))
        kube.patch("innodbclusters", "demo", {"status": ONLINE}, subresource="status")
        for number, name in enumerate(self.servers, 1):
            kube.create("nodes", object_of("Node", f"node-{number}"))
            resources = {"requests": {"storage": "5Gi"}}
            claim = {"accessModes": ["ReadWriteOnce"], "resources": resources}
            kube.create("persistentvolumeclaims", object_of("PersistentVolumeClaim", f"datadir-{name}", spec=claim))
            self.pod(name, f"node-{number}")
        # A read replica may share a node with a member, and is not expected in the group.
        self.pod("demo-reports-0", "node-1", **{"mysql.oracle.com/instance-type": "read-replica"})
        self.budget()

    def inspect(self) -> judge.Inspection:
        return inspect_cluster(
            ClusterHandle(self.kube, "demo"), read_backups([self.kube.cluster("demo")]), timeout=20, last_runs=None
        )


@pytest.fixture(scope="module")
def world(kube: Kube, tmp_path_factory: pytest.TempPathFactory) -> Iterator[World]:
    # The shared group is not used, because an errant GTID cannot be removed from it again.
    with (
        pytest.MonkeyPatch.context() as patch,
        mysql_group(tmp_path_factory.mktemp("g"), list(ADDRESSES.values())) as group,
    ):
        patch.setattr(read_facts, "ERRANT_SECONDS", 0.5)
        patch.setattr(servers, "LAG_SECONDS", 0.5)
        patch.delenv("S3_BUCKET", raising=False)
        world = World(kube, dict(zip(ADDRESSES, group, strict=True)))
        world.build()
        yield world


def problems(inspection: judge.Inspection) -> dict[str, str]:
    """Return the worst severity of each check that found something."""
    found: dict[str, str] = {}
    for finding in judge.judge_all(inspection):
        if finding.severity in (WARNING, CRITICAL):
            assert finding.means and finding.run, finding
            found[finding.check] = CRITICAL if CRITICAL in (finding.severity, found.get(finding.check)) else WARNING
    return found


def observations(inspection: judge.Inspection, check: str) -> str:
    return "; ".join(
        finding.seen for finding in judge.judge_all(inspection) if finding.check == check and finding.severity != OK
    )


@contextmanager
def out_of_the_group(world: World) -> Iterator[None]:
    world.sql("demo-2", "STOP GROUP_REPLICATION")
    yield
    world.servers["demo-2"].join()


@contextmanager
def errant(world: World) -> Iterator[None]:
    with out_of_the_group(world):
        before = world.sql("demo-2", "SELECT @@global.gtid_executed")[0][0]
        world.sql("demo-2", "SET GLOBAL super_read_only = 0", "CREATE SCHEMA mine", "SET GLOBAL super_read_only = 1")
        errant_gtid = world.sql("demo-2", f"SELECT GTID_SUBTRACT(@@global.gtid_executed, '{before}')")[0][0]
        yield
        world.sql("demo-2", "SET GLOBAL super_read_only = 0", "SET sql_log_bin = 0", "DROP SCHEMA mine")
        world.sql("demo-0", f"SET gtid_next = '{errant_gtid}'", "BEGIN", "COMMIT", "SET gtid_next = AUTOMATIC")


@contextmanager
def sql(world: World, pods: str, make: str, undo: str) -> Iterator[None]:
    names = [f"demo-{number}" for number in pods]
    for pod in names:
        world.sql(pod, make)
    yield
    for pod in names:
        world.sql(pod, undo)


@contextmanager
def keyless(world: World) -> Iterator[None]:
    world.sql("demo-0", "CREATE SCHEMA k", "CREATE TABLE k.heap (id INT)")
    yield
    world.sql("demo-0", "DROP SCHEMA k")


@contextmanager
def lagging(world: World) -> Iterator[None]:
    holder = world.servers["demo-1"].connect()
    world.sql("demo-0", "CREATE SCHEMA l", "CREATE TABLE l.l (id INT PRIMARY KEY)")
    replicated = "SELECT 1 FROM information_schema.tables WHERE table_schema = 'l'"
    eventually(lambda: world.sql("demo-1", replicated), "the table to reach demo-1")
    query(holder, "FLUSH TABLES WITH READ LOCK")
    world.sql("demo-0", "INSERT INTO l.l VALUES (1)")
    time.sleep(1)
    yield
    query(holder, "UNLOCK TABLES")
    close(holder)
    world.sql("demo-0", "DROP SCHEMA l")


@contextmanager
def pending_switch(world: World) -> Iterator[None]:
    promote = "SELECT group_replication_set_as_primary(@@server_uuid)"
    primary = world.servers["demo-0"]
    with ThreadPoolExecutor(1) as pool, closing(primary.connect()) as idle, closing(primary.connect()) as admin:
        query(idle, "BEGIN")
        query(idle, "SELECT * FROM sys.sys_config")
        switch = pool.submit(world.sql, "demo-1", promote)
        eventually(lambda: read_group_action(admin))
        yield
        oldest = "SELECT trx_mysql_thread_id FROM information_schema.innodb_trx ORDER BY trx_started"
        query(admin, f"KILL {query(admin, oldest)[0][0]}")
        switch.result()
    world.sql("demo-0", promote)


@contextmanager
def short_certificate(world: World) -> Iterator[None]:
    folder = world.servers["demo-1"].folder / "data"
    kept = {name: (folder / name).read_bytes() for name in ("server-cert.pem", "server-key.pem", "ca.pem")}
    sign(folder, days=5)
    world.sql("demo-1", "ALTER INSTANCE RELOAD TLS")
    yield
    for name, data in kept.items():
        (folder / name).write_bytes(data)
    world.sql("demo-1", "ALTER INSTANCE RELOAD TLS")


def sign(folder: Path, days: int) -> None:
    """Write a self-signed certificate that expires in `days` days, with its key and CA file."""
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "demo-1")])
    now = datetime.now(UTC)
    builder = x509.CertificateBuilder().subject_name(name).issuer_name(name).public_key(key.public_key())
    builder = (
        builder.serial_number(7).not_valid_before(now - timedelta(days=1)).not_valid_after(now + timedelta(days=days))
    )
    builder = builder.add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
    pem = builder.sign(key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM)
    plain, pkcs8 = serialization.NoEncryption(), serialization.PrivateFormat.PKCS8
    (folder / "server-key.pem").write_bytes(key.private_bytes(serialization.Encoding.PEM, pkcs8, plain))
    for file in ("server-cert.pem", "ca.pem"):
        (folder / file).write_bytes(pem)


@contextmanager
def many_connections(world: World) -> Iterator[None]:
    # Stay well below the critical connection count, because an earlier check's connections may still be closing.
    opened = [world.servers["demo-1"].connect() for _ in range(33)]
    world.sql("demo-1", "SET GLOBAL max_connections = 40")
    yield
    world.sql("demo-1", "SET GLOBAL max_connections = 151")
    for each in opened:
        close(each)


@contextmanager
def patched(world: World, resource: str, name: str, patch: Any, undo: Any, sub: str | None = None) -> Iterator[None]:
    world.kube.patch(resource, name, patch, subresource=sub)
    yield
    world.kube.patch(resource, name, undo, subresource=sub)


@contextmanager
def shared_node(world: World) -> Iterator[None]:
    world.move("demo-1", "node-3")
    yield
    world.move("demo-1", "node-2")


@contextmanager
def no_budget(world: World) -> Iterator[None]:
    world.kube.delete("poddisruptionbudgets", "demo-pdb")
    yield
    world.budget()


@contextmanager
def stale_lock(world: World) -> Iterator[None]:
    cluster_lock.acquire(
        ClusterHandle(world.kube, "demo"), cluster_lock.ClusterLock("drill-gone", "crash", cluster_lock.now())
    )
    yield
    cluster_lock.release(ClusterHandle(world.kube, "demo"), "drill-gone")


@contextmanager
def stale_cordon(world: World) -> Iterator[None]:
    world.kube.create("nodes", object_of("Node", "node-9"))
    cordon.cordon(world.kube, "node-9", cordon.Cordon("drain-gone", "tiphys", cluster_lock.now()))
    yield
    world.kube.delete("nodes", "node-9")


@contextmanager
def routers_differ(world: World) -> Iterator[None]:
    for name, tag in (("r-0", "9.6.0"), ("r-1", "9.7.4")):
        world.pod(name, "node-1", f"x/community-router:{tag}")
    yield
    for name in ("r-0", "r-1"):
        world.kube.delete("pods", name, grace_seconds=0)


def on_cluster(patch: Any, undo: Any, sub: str | None = None) -> Callable[[World], AbstractContextManager[None]]:
    return lambda world: patched(world, "innodbclusters", "demo", patch, undo, sub)


def capacity(size: str) -> dict[str, Any]:
    return {"status": {"capacity": {"storage": size}}}


@dataclass(frozen=True)
class Fault:
    """A fault, the context manager that injects it, the expected finding, and other checks that may also fire."""

    name: str
    make: Callable[[World], AbstractContextManager[None]]
    check: str
    subject: str
    severity: str
    message: str
    also: frozenset[str] = frozenset()


FAULTS = [
    Fault("member gone", out_of_the_group, "members", "members", CRITICAL, "2/3 ONLINE", frozenset({"operator"})),
    Fault(
        "errant transaction",
        errant,
        "errant transactions",
        "replication",
        CRITICAL,
        "demo-2 has ",
        frozenset({"operator", "members"}),
    ),
    Fault(
        "secondary takes writes",
        lambda w: sql(w, "1", "SET GLOBAL super_read_only = 0", "SET GLOBAL super_read_only = 1"),
        "writers",
        "writers",
        CRITICAL,
        "demo-1: super_read_only is OFF",
    ),
    Fault(
        "locks are not instrumented",
        lambda w: sql(w, "0", LOCK_INSTRUMENT.format("NO"), LOCK_INSTRUMENT.format("YES")),
        "sessions",
        "sessions",
        WARNING,
        "the locks on the primary demo-0",
    ),
    Fault("pending switch", pending_switch, "group action", "group action", WARNING, "is pending (demo-0: "),
    Fault("lag", lagging, "lag", "lag", WARNING, "demo-1 is applying a transaction that is"),
    Fault("table without a key", keyless, "primary keys", "tables", WARNING, "k.heap"),
    Fault(
        "members differ",
        lambda w: sql(w, "1", "SET GLOBAL wait_timeout = 99", "SET GLOBAL wait_timeout = 28800"),
        "settings",
        "settings",
        WARNING,
        "wait_timeout: demo-1 has '99', the others '28800'",
    ),
    Fault(
        "differs from the spec",
        lambda w: sql(w, "012", "SET GLOBAL long_query_time = 2", "SET GLOBAL long_query_time = 10"),
        "configuration",
        "configuration",
        WARNING,
        "demo-2 runs with long_query_time=2.000000, not 10",
    ),
    Fault(
        "spec changed",
        on_cluster({"spec": {"mycnf": MYCNF.replace("151", "300")}}, {"spec": {"mycnf": MYCNF}}),
        "configuration",
        "configuration",
        WARNING,
        "max_connections: spec.mycnf has 300, the ConfigMap has 151",
    ),
    Fault(
        "setting waits for a restart",
        lambda w: sql(w, "2", "SET PERSIST_ONLY back_log = 77", "RESET PERSIST back_log"),
        "pending settings",
        "pending settings",
        WARNING,
        "demo-2: back_log=77",
    ),
    Fault(
        "connections exhausted",
        many_connections,
        "connections",
        "connections",
        WARNING,
        " of max_connections=40",
        frozenset({"settings", "configuration"}),
    ),
    Fault(
        "certificate expires",
        short_certificate,
        "certificates",
        "certificates",
        CRITICAL,
        "the certificate of demo-1 expires on",
    ),
    Fault(
        "claim too small",
        lambda w: patched(
            w, "persistentvolumeclaims", "datadir-demo-2", capacity(REDO_LOG), {"status": {"capacity": None}}, "status"
        ),
        "volume claims",
        "storage",
        CRITICAL,
        "claim datadir-demo-2: the server stores",
    ),
    Fault(
        "claims larger than the spec",
        lambda w: patched(
            w, "innodbclusters", "demo", {"spec": spec_with_size("3Gi")}, {"spec": spec_with_size("5Gi")}
        ),
        "claim sizes",
        "sizes",
        WARNING,
        "the largest claim has 5Gi, but the spec has 3Gi",
    ),
    Fault(
        "two on one node", shared_node, "spread", "spread", WARNING, "demo-1 and demo-2 are on the same node, node-3"
    ),
    Fault(
        "no budget",
        no_budget,
        "disruption budget",
        "disruption budget",
        WARNING,
        "no PodDisruptionBudget covers the servers",
    ),
    Fault("stale lock", stale_lock, "notes", "notes", WARNING, "lock for crash by drill-gone on cluster demo"),
    Fault("stale cordon", stale_cordon, "notes", "notes", WARNING, "a cordon by drain-gone on node node-9"),
    Fault(
        "manual cordon",
        lambda w: patched(w, "nodes", "node-2", {"spec": {"unschedulable": True}}, {"spec": {"unschedulable": None}}),
        "cordoned nodes",
        "cordoned nodes",
        WARNING,
        "node-2",
    ),
    Fault(
        "stale operator status",
        on_cluster(
            {"status": {"cluster": {"status": "ONLINE_PARTIAL", "onlineInstances": 2}}}, {"status": ONLINE}, "status"
        ),
        "operator",
        "operator",
        WARNING,
        "ONLINE_PARTIAL",
    ),
    Fault(
        "role label is wrong",
        lambda w: patched(
            w,
            "pods",
            "demo-1",
            {"metadata": {"labels": {"mysql.oracle.com/cluster-role": "PRIMARY"}}},
            {"metadata": {"labels": {"mysql.oracle.com/cluster-role": None}}},
        ),
        "role labels",
        "role labels",
        WARNING,
        "demo-1 is labelled PRIMARY but is SECONDARY",
    ),
    Fault(
        "Routers differ",
        routers_differ,
        "router versions",
        "router versions",
        WARNING,
        "r-0 9.6.0, r-1 9.7.4",
        frozenset({"routers"}),
    ),
    Fault(
        "no Router",
        on_cluster({"spec": {"router": {"instances": 1}}}, {"spec": {"router": {"instances": 0}}}),
        "routers",
        "routers",
        CRITICAL,
        "0 of 1 ready",
        frozenset({"writes", "reads"}),
    ),
    Fault(
        "no bucket for backups",
        on_cluster(
            {"metadata": {"labels": {"tiphys.dev/backups": "on"}}},
            {"metadata": {"labels": {"tiphys.dev/backups": None}}},
        ),
        "backups",
        "protection",
        WARNING,
        "could not be checked",
    ),
]


def test_healthy_cluster_has_no_findings(world: World) -> None:
    inspection = world.inspect()
    assert problems(inspection) == {} and health(judge.judge_all(inspection)) == OK
    unknown = {finding.check for finding in judge.judge_all(inspection) if finding.severity == UNKNOWN}
    assert unknown == {"disk"}, "only disk usage is unknown, because the pods have no container to run df in"


@pytest.mark.quick_cases("errant-transaction", "stale-lock", "no-Router")
@pytest.mark.parametrize("fault", FAULTS, ids=lambda fault: fault.name.replace(" ", "-"))
def test_injected_fault_is_found_by_its_own_check(world: World, fault: Fault, monkeypatch: pytest.MonkeyPatch) -> None:
    with fault.make(world):
        inspection = world.inspect()
    found = problems(inspection)
    assert found.pop(fault.check, OK) == fault.severity and fault.message in observations(inspection, fault.check), (
        judge.judge_all(inspection)
    )
    assert set(found) <= fault.also
    for checks in ("BASIC", "DEEP"):
        kept = {key: value for key, value in getattr(judge, checks).items() if key != fault.subject}
        monkeypatch.setattr(judge, checks, kept)
    inspection = replace(inspection, diagnosis=Diagnosis())
    assert fault.check not in problems(inspection), "the fault must be missed without its check"


@contextmanager
def locked_by_run(world: World, operation: str, phase: str = "Running") -> Iterator[None]:
    spec = {"workflowTemplateRef": {"name": "any"}}
    world.kube.create("workflows", object_of("Workflow", "own", "argoproj.io/v1alpha1", spec=spec))
    world.kube.patch("workflows", "own", {"status": {"phase": phase}})
    cluster_lock.acquire(
        ClusterHandle(world.kube, "demo"), cluster_lock.ClusterLock("own", operation, cluster_lock.now())
    )
    yield
    cluster_lock.release(ClusterHandle(world.kube, "demo"), "own")
    world.kube.delete("workflows", "own")


@pytest.mark.variation
def test_scheduled_check_allows_for_a_planned_restart(world: World, tmp_path, monkeypatch) -> None:
    monkeypatch.setenv("STEP_OUTPUTS", str(tmp_path))

    def critical_checks(step, *arguments):
        try:
            outputs = step.function("tiphys", *arguments)
        except FoundCritical as error:
            outputs = error.outputs
        return [each["check"] for each in json.loads(outputs.critical_findings)]

    def scheduled_check_during(*run):
        with locked_by_run(world, *run):
            return critical_checks(check_all_clusters)

    with out_of_the_group(world):
        assert critical_checks(check_all_clusters) == ["members"]
        assert scheduled_check_during("rolling-restart") == scheduled_check_during("crash") == []
        assert "wait for the run own to end" in (tmp_path / "report.json").read_text()
        for run in (("rolling-restart", "Failed"), ("switch-primary",), ("rebuild-member",), ("custom-runbook",)):
            assert scheduled_check_during(*run) == ["members"], run
        with locked_by_run(world, "rolling-restart"):
            assert critical_checks(check_cluster, "demo", CRITICAL, False) == ["members"]
        world.sql("demo-1", "STOP GROUP_REPLICATION")
        assert scheduled_check_during("rolling-restart") == ["members"]
        world.servers["demo-1"].join()


@contextmanager
def full_primary(world: World) -> Iterator[None]:
    """Leave only the connection that is reserved for administrators."""
    with ExitStack() as stack:
        pool = [stack.enter_context(closing(world.servers["demo-0"].connect())) for _ in range(10)]
        for connection in pool:
            query(connection, "BEGIN")  # An unused pool would get other advice after a few seconds.
        ((_, connected),) = query(pool[0], "SHOW STATUS LIKE 'Threads_connected'")
        query(pool[0], f"SET GLOBAL max_connections = {connected}")
        stack.callback(query, pool[0], "SET GLOBAL max_connections = 151")
        yield


def assert_incident_is_full_primary(folder: Path) -> None:
    result = CliRunner().invoke(
        incident_report, ["--namespace=tiphys", "--cluster=demo"], env={"STEP_OUTPUTS": str(folder)}
    )
    assert result.exit_code == 0, result.output
    report = json.loads((folder / "report.json").read_text())
    assert (report["cause"], report["health"], report["primary"]) == ("connections-full", CRITICAL, "demo-0")
    assert "SET GLOBAL max_connections" in report["advice"]


def test_full_primary_is_read_through_the_reserved_connection(world: World, tmp_path: Path) -> None:
    with full_primary(world):
        inspection = world.inspect()
        assert_incident_is_full_primary(tmp_path)
    findings = judge.judge_all(inspection)
    assert findings[0].severity == CRITICAL and findings[0].seen.startswith("demo-0 reached max_connections: ")
    assert {finding.check for finding in findings if finding.severity == UNKNOWN} == {"disk"}


def test_diagnosis_waits_until_the_reserved_connection_is_free(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(reserved, "_WAIT_SECONDS", 60)
    credentials = find_login(world.kube, world.kube.cluster("demo")).credentials
    with full_primary(world):
        threading.Timer(0.2, close, [world.servers["demo-0"].connect()]).start()
        with session(ADDRESSES["demo-0"], 3306, credentials) as connection:
            assert query(connection, "SELECT 1") == [(1,)]


@pytest.mark.variation
def test_losing_the_reserved_connection_during_the_check_is_critical(
    world: World, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    read_servers = examine.read_servers
    with full_primary(world), ExitStack() as stack:

        def take_reserved_first(addresses, credentials, timeout):
            stack.enter_context(session(ADDRESSES["demo-0"], 3306, credentials))
            monkeypatch.setattr(reserved, "_WAIT_SECONDS", 0)
            return read_servers(addresses, credentials, timeout)

        monkeypatch.setattr(examine, "read_servers", take_reserved_first)
        inspection = world.inspect()
        assert_incident_is_full_primary(tmp_path)
    assert problems(inspection)["connections"] == CRITICAL
    assert "SET GLOBAL max_connections" in inspection.diagnosis.advice[0].manual
    assert problems(replace(inspection, diagnosis=Diagnosis()))["connections"] == CRITICAL


def test_health_is_not_ok_if_a_reading_of_the_primary_failed(world: World) -> None:
    inspection = world.inspect()
    facts = inspection.facts
    silent = replace(inspection.servers[0], error="timed out")
    without_view = replace(facts.topology, unreachable={"demo-0": "timed out"})
    for unread in (
        replace(inspection, servers=[silent, *inspection.servers[1:]]),
        replace(inspection, facts=replace(facts, topology=without_view)),
        replace(inspection, facts=replace(facts, keyless=None)),
    ):
        assert problems(unread) == {"servers": WARNING}


@pytest.mark.variation
def test_multi_primary_mode_is_the_only_finding_while_it_is_on(world: World) -> None:
    mode = multi_primary.MultiPrimaryMode("set-topology-1", cluster_lock.now(), "demo-0", multi_primary.SETTLED)
    annotations = {multi_primary.ANNOTATION: json.dumps(asdict(mode))}
    primary_uuid = world.sql("demo-0", "SELECT @@server_uuid")[0][0]
    world.sql("demo-0", "SELECT group_replication_switch_to_multi_primary_mode()")
    try:
        world.kube.annotate("innodbclusters", "demo", annotations)
        assert problems(world.inspect()) == {"mode": WARNING}
    finally:
        world.sql("demo-0", f"SELECT group_replication_switch_to_single_primary_mode('{primary_uuid}')")
        world.kube.annotate("innodbclusters", "demo", dict.fromkeys(annotations))


@pytest.mark.variation
def test_cluster_is_healthy_after_all_faults_are_undone(world: World) -> None:
    assert len(FAULTS) >= 12
    assert problems(world.inspect()) == {}
