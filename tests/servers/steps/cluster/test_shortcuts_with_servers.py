"""Tests of the shortcuts past the operator's timers, with real servers and no operator."""

import pytest

from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.operator.names import CONFIGURED_CONDITION, KOPF_FINALIZER, admin_secret
from steps.cluster.operations.join_guard import guarding_joins
from steps.cluster.operations.shortcuts.early_shutdown import shut_down
from steps.cluster.operations.shortcuts.watch import MAX_WAKES, Shortcuts
from steps.cluster.state.operator.accounts import ADMIN_KEYS
from steps.cluster.state.operator.handler_record import CREATION_ANNOTATION, DELETION_ANNOTATION, HandlerRecord
from tests.help.backups.binlogs import sql
from tests.help.cluster.operator_pods import kopf_record, server_pod
from tests.help.cluster.own_group import own_group, write_outside_group
from tests.help.local.apiserver import object_of
from tests.help.server_fixtures import own_kube as own_kube  # Imported as the pytest fixture `kube`.
from tests.help.waiting import eventually

ONLINE = "SELECT 1 FROM performance_schema.replication_group_members WHERE member_state = 'ONLINE'"

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]


@pytest.fixture
def servers(kube, tmp_path):
    with own_group(kube, tmp_path, 2) as group:
        yield group


def replace_pod(kube, pod):
    name = pod["metadata"]["name"]
    kube.delete("pods", name, grace_seconds=0)
    kube.create("pods", pod)
    return kube.patch("pods", name, {"status": pod["status"]}, subresource="status")


def test_server_is_shut_down_only_when_it_is_released_and_out_of_the_group(kube, servers):
    cluster, (primary, leaving) = ClusterHandle(kube, "demo"), servers
    shortcuts = Shortcuts(cluster)

    def keeps_running():
        shortcuts.take()
        return sql(leaving, "SELECT 1") and "Received SHUTDOWN" not in leaving.errors()

    def set_finalizers(*finalizers):
        kube.patch("pods", "demo-1", {"metadata": {"finalizers": finalizers}})

    with guarding_joins(cluster) as online_members:
        eventually(lambda: online_members() == 2)
        replace_pod(kube, server_pod("demo-1", address=leaving.address))
        kube.delete("pods", "demo-1", grace_seconds=600)
        earlier = kube.get("pods", "demo-1")
        assert keeps_running(), "the operator has failed to remove the member"

        sql(leaving, "STOP GROUP_REPLICATION")
        eventually(lambda: online_members() == 1)
    replace_pod(kube, server_pod("demo-1", address=leaving.address))
    assert not shut_down(cluster, earlier), "a new pod has the address"

    set_finalizers(KOPF_FINALIZER)
    kube.delete("pods", "demo-1", grace_seconds=600)
    assert keeps_running(), "the operator is not done"

    set_finalizers()
    shortcuts.take()
    eventually(lambda: "Shutdown complete" in leaving.errors())
    assert sql(primary, "SELECT @@super_read_only") == [(0,)]


def test_member_of_a_deleted_cluster_is_shut_down_only_if_no_other_could_be_elected(kube, servers):
    cluster, (primary, secondary) = ClusterHandle(kube, "demo"), servers
    replace_pod(kube, server_pod("demo-0", address=primary.address))
    kube.delete("pods", "demo-0", grace_seconds=600)
    pod = kube.get("pods", "demo-0")
    with guarding_joins(cluster):
        sql(secondary, "STOP GROUP_REPLICATION")
        assert not shut_down(cluster, pod), "the only server of a cluster keeps serving"
        sql(secondary, "START GROUP_REPLICATION")
    eventually(lambda: len(sql(primary, ONLINE)) == 2)

    kube.patch_cluster("demo", {"metadata": {"finalizers": [KOPF_FINALIZER]}})
    kube.delete("innodbclusters", "demo")
    assert not shut_down(cluster, pod), "the secondary would accept writes"
    sql(secondary, "STOP GROUP_REPLICATION")
    eventually(lambda: shut_down(cluster, pod))
    eventually(lambda: "Shutdown complete" in primary.errors())


def test_operator_is_woken_only_for_a_server_that_it_can_add_without_a_loss(kube, servers):
    cluster, (primary, joining) = ClusterHandle(kube, "demo"), servers
    sql(primary, "CREATE USER operator IDENTIFIED BY 'secret'", "GRANT ALL ON *.* TO operator")
    eventually(lambda: sql(joining, "SELECT 1 FROM mysql.user WHERE user = 'operator' AND select_priv = 'Y'"))
    sql(joining, "STOP GROUP_REPLICATION")

    def set_password(password):
        kube.patch("secrets", admin_secret("demo"), {"stringData": {ADMIN_KEYS[1]: password}})

    def is_woken(name, shortcuts=None):
        kube.annotate("pods", name, {CREATION_ANNOTATION: kopf_record()})
        (shortcuts or Shortcuts(cluster)).take()
        record = HandlerRecord.of(kube.get("pods", name))
        kube.annotate("pods", name, {CREATION_ANNOTATION: None})
        return record.is_due

    kube.create("secrets", object_of("Secret", admin_secret("demo"), stringData={ADMIN_KEYS[0]: "operator"}))
    set_password("secret")
    for number, server in enumerate(servers):
        replace_pod(kube, server_pod(f"demo-{number}", address=server.address))
    assert not is_woken("demo-1"), "the group is created on demo-0"
    assert not is_woken("demo-0"), "an old volume is adopted first"
    kube.patch_cluster(
        "demo", {"spec": {"initDB": {"clone": {"donorUrl": "root@donor", "secretKeyRef": {"name": "x"}}}}}
    )
    assert is_woken("demo-0") and not is_woken("demo-1")

    kube.patch("innodbclusters", "demo", {"status": {"createTime": "2027-01-01T00:00:00Z"}}, subresource="status")
    shortcuts = Shortcuts(cluster)
    set_password("before the clone")
    assert not is_woken("demo-1", shortcuts), "the server rejects the operator"
    set_password("secret")
    assert all(is_woken("demo-1", shortcuts) for _ in range(MAX_WAKES))
    assert not is_woken("demo-1", shortcuts), "the operator keeps failing"

    replace_pod(kube, server_pod("demo-1", address=joining.address, conditions=[CONFIGURED_CONDITION]))
    assert is_woken("demo-1"), "a server with its data needs no readiness probe"
    write_outside_group(joining, "RESET BINARY LOGS AND GTIDS")
    assert not is_woken("demo-1"), "a rebuild may be about to clone into it"
    replace_pod(kube, server_pod("demo-1", address=joining.address))
    assert is_woken("demo-1")

    write_outside_group(joining, "CREATE SCHEMA errant")
    assert not is_woken("demo-1"), "the operator would overwrite that schema"


def test_operator_is_woken_for_a_removal_unless_it_would_attempt_a_repair(kube, servers):
    def is_woken():
        kube.annotate("pods", "demo-1", {DELETION_ANNOTATION: kopf_record()})
        Shortcuts(ClusterHandle(kube, "demo")).take()
        return HandlerRecord.of(kube.get("pods", "demo-1")).is_due

    held = {"metadata": {"finalizers": [KOPF_FINALIZER]}}
    kube.patch("pods", "demo-1", held)
    kube.delete("pods", "demo-1", grace_seconds=600)
    assert is_woken()

    for server in reversed(servers):
        sql(server, "STOP GROUP_REPLICATION")
    assert not is_woken()

    kube.patch_cluster("demo", held)
    kube.delete("innodbclusters", "demo")
    assert is_woken()
