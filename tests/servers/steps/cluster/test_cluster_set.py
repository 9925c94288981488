"""Tests of runbooks on a real group whose metadata makes it the primary or a replica cluster of a ClusterSet."""

import signal

import pytest

from steps.backups.loading.rows import Target
from steps.backups.physical.seeding import recipient
from steps.backups.restoring.primary import find_primary
from steps.clients.mysql.connection import session
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.operator.names import METADATA
from steps.cluster.operations.restarts.refusals import restart_refusals
from steps.cluster.operations.restarts.set_primary import require_settled
from steps.cluster.state.cluster_set import ClusterSet, read_cluster_set, require_writable
from steps.cluster.state.facts.read_facts import read_facts
from steps.cluster.state.operator.accounts import foreign_accounts
from steps.cluster.state.topology import read_topology
from steps.cluster.state.waiting import read_settled_cluster
from steps.core.errors import Refused, StepError, Temporary
from steps.drills import guards
from steps.drills.faults.registry import FAULTS
from steps.orchestration.inspection.judge import judge_facts
from steps.runbooks.archive_binlogs import step as archive_step
from steps.runbooks.load_sample_data.step import load_sample_data
from steps.runbooks.set_config.step import set_config
from steps.runbooks.set_topology.step import set_topology
from tests.help.backups.binlogs import sql
from tests.help.drills.journal import make_book
from tests.help.local.apiserver import object_of
from tests.help.mysql.group import GROUP, ROOT, as_new, register

ACTION = "'mysql_disable_super_read_only_if_primary', 'AFTER_PRIMARY_ELECTION'"
REPLICA = "demo is a read-only replica cluster of a ClusterSet whose primary cluster is east"


@pytest.fixture(scope="module")
def cluster(server, kube):
    """The Kubernetes objects of a cluster with one server."""
    make_book(kube)
    kube.create("secrets", object_of("Secret", "demo-secret", stringData={"rootPassword": ROOT.password}))
    spec = {"secretName": "demo-secret", "instances": 1, "router": {"instances": 0}}
    kube.create("configmaps", object_of("ConfigMap", "demo-initconf", data={"99-extra.cnf": ""}))
    labels = {"tiphys.dev/binlogs": "on"}
    kube.create("innodbclusters", object_of("InnoDBCluster", "demo", "mysql.oracle.com/v2", labels=labels, spec=spec))
    labels = {"mysql.oracle.com/cluster": "demo", "component": "mysqld"}
    containers = [{"name": "mysql", "image": "localhost/host:1"}]
    kube.create("pods", object_of("Pod", "demo-0", labels=labels, spec={"containers": containers}))
    status = {"phase": "Running", "podIP": server.address, "conditions": [{"type": "Ready", "status": "True"}]}
    kube.patch("pods", "demo-0", {"status": status}, subresource="status")
    return kube


@pytest.fixture
def join(server, cluster):
    """Return a function that gives the group a role in a ClusterSet, whose other cluster is named east."""

    def join_as(role):
        other = "REPLICA" if role == "'PRIMARY'" else "PRIMARY"
        sql(
            server,
            f"CREATE OR REPLACE VIEW {METADATA}.v2_cs_members (cluster_id, cluster_name, member_role) AS"
            f" SELECT '{GROUP}', 'demo', {role} UNION SELECT 'other', 'east', '{other}'",
            f"SET GLOBAL super_read_only = {int(other == 'PRIMARY')}",
        )

    handler = signal.getsignal(signal.SIGTERM)
    register([server])
    yield join_as
    signal.signal(signal.SIGTERM, handler)
    sql(server, "SET GLOBAL read_only = OFF", "RESET PERSIST", f"DROP SCHEMA {METADATA}")
    as_new(server)


def role_of(server):
    with session(server.address, 3306, ROOT) as connection:
        return read_cluster_set(connection)


def run(step, *arguments):
    """Run a step's function with the defaults of its options."""
    options = step.make_context(step.name, ["--namespace=tiphys", "--cluster=demo", "--workflow=run", *arguments])
    return step.call(**options.params)


@pytest.mark.variation
@pytest.mark.parametrize(
    ("role", "expected"),
    [
        ("'PRIMARY'", ClusterSet("primary", "demo", 2)),
        ("'REPLICA'", ClusterSet("replica", "east", 2)),
        ("NULL", ClusterSet("replica", "east", 2)),
    ],
)
def test_role_is_read_from_the_metadata(server, join, role, expected):
    assert role_of(server) == ClusterSet()
    join(role)
    assert role_of(server) == expected


def test_primary_cluster_is_writable_but_cannot_become_multi_primary(cluster, join):
    join("'PRIMARY'")
    require_writable(read_topology(ClusterHandle(cluster, "demo")), ROOT)
    with pytest.raises(Refused, match="a ClusterSet supports only single-primary mode"):
        run(set_topology, "--mode=multi-primary")


def test_replica_cluster_refuses_writes_and_planned_switches(cluster, join):
    join("'REPLICA'")
    snapshot = read_settled_cluster(ClusterHandle(cluster, "demo", ROOT))
    watch = archive_step._ClusterWatch(cluster, snapshot.cluster, str)
    for refused in (
        lambda: require_writable(snapshot.topology, ROOT),
        lambda: find_primary(ClusterHandle(cluster, "demo")),
        lambda: load_sample_data.call(
            namespace="tiphys", cluster="demo", schema="s", rows=10, seed=1, parallel=1, replace=False
        ),
        lambda: require_settled(snapshot, "demo-0"),
        lambda: archive_step._archive(cluster, None, watch, None, 1),
        lambda: run(set_config, "--settings=group_replication_transaction_size_limit=1000000"),
        lambda: guards.require_safe(guards.read_facts(ClusterHandle(cluster, "demo"), "run")[0], FAULTS["delete-pod"]),
    ):
        with pytest.raises(Refused, match=REPLICA):
            refused()
    reasons = restart_refusals(snapshot, ROOT, ["demo-0"], allow_outage=True)
    assert any(REPLICA in reason for reason in reasons)


def test_routes_of_a_replica_cluster_are_not_judged(cluster, join):
    join("'REPLICA'")
    cluster.patch("innodbclusters", "demo", {"spec": {"router": {"instances": 1}}})
    try:
        findings = judge_facts(read_facts(ClusterHandle(cluster, "demo")))
    finally:
        cluster.patch("innodbclusters", "demo", {"spec": {"router": {"instances": 0}}})
    (route,) = [finding for finding in findings if finding.check in ("writes", "reads")]
    assert route.severity == "ok" and REPLICA in route.seen


def test_accounts_of_the_other_clusters_are_not_foreign(server, join):
    sql(server, "CREATE USER `mysqlrouter-0123456789`", f"GRANT SELECT ON {METADATA}.* TO `mysqlrouter-0123456789`")
    with session(server.address, 3306, ROOT) as connection:
        assert foreign_accounts(connection, ["own"]) == [("mysqlrouter-0123456789", "%")]
        join("'PRIMARY'")
        assert foreign_accounts(connection, ["own"]) == []


def test_clone_of_a_replica_cluster_becomes_writable_and_forgets_its_source(server, join):
    sql(
        server,
        f"SELECT group_replication_disable_member_action({ACTION})",
        "SELECT asynchronous_connection_failover_add_managed('clusterset_replication', 'GroupReplication',"
        " 'aaaaaaaa-aaaa-aaaa-aaaa-aaaaaaaaaaaa', '127.0.0.1', 1, '', 80, 60)",
        "SET GLOBAL super_read_only = ON",
    )
    with session(server.address, 3306, ROOT) as connection:
        recipient.undo_replica_role(connection)
    recipient.remove_source_state(Target(server.address, ROOT), type("Manifest", (), {"physical": None}))
    assert sql(server, "SELECT @@read_only, MIN(enabled) FROM mysql.replication_group_member_actions") == [(0, 1)]
    assert not sql(server, "TABLE mysql.replication_asynchronous_connection_failover")
    assert not sql(server, "TABLE mysql.replication_asynchronous_connection_failover_managed")


@pytest.mark.parametrize("in_cluster_set", [True, False])
def test_physical_restore_keeps_skip_replica_start_only_in_a_cluster_set(server, join, in_cluster_set):
    if in_cluster_set:
        join("'PRIMARY'")
    sql(server, "SET PERSIST_ONLY skip_replica_start = ON")
    recipient.remove_source_state(Target(server.address, ROOT), type("Manifest", (), {"physical": None}))
    persisted = dict(sql(server, "TABLE performance_schema.persisted_variables"))
    assert ("skip_replica_start" in persisted) == in_cluster_set


def test_archiver_waits_for_its_login_only_until_the_cluster_is_created(cluster):
    cluster.create("secrets", object_of("Secret", "new-secret", stringData={"rootPassword": "not set yet"}))
    resource = cluster.cluster("demo")
    resource["spec"]["secretName"] = "new-secret"
    watch = archive_step._ClusterWatch(cluster, resource, str)
    with pytest.raises(Temporary, match="has not created the cluster yet"):
        archive_step._archive(cluster, None, watch, None, 1)
    cluster.patch("innodbclusters", "demo", {"status": {"createTime": "2026-01-01T00:00:00Z"}}, subresource="status")
    with pytest.raises(StepError, match="denied access") as raised:
        archive_step._archive(cluster, None, watch, None, 1)
    assert not isinstance(raised.value, Temporary)
