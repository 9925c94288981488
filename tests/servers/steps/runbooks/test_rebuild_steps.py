"""Tests of the steps of rebuild-member with a real group and API server. The tests play the part of the controllers."""

import signal
from contextlib import contextmanager, suppress
from unittest.mock import Mock

import pytest

from steps.clients.kube.errors import NotFound
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import is_terminating
from steps.clients.mysql import held_gtids
from steps.clients.mysql.connection import query
from steps.clients.mysql.gtid import GtidSet
from steps.cluster.destruction.proofs import AcceptedLoss
from steps.cluster.destruction.removal_record import RemovalRecord, removed_gtids, write_removal
from steps.cluster.locks import cluster_lock, journal
from steps.cluster.locks.waiting_rollback import waiting
from steps.cluster.model.client import CLUSTER_LABEL, Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.unconfigured import REBUILT, unconfigured_annotation, unconfigured_servers
from steps.cluster.operations.creation import cloned_servers
from steps.cluster.state import clone_status, divergence, member_progress
from steps.cluster.state.facts import read_facts
from steps.core.errors import Refused, StepError, Temporary, TimedOut, VerdictFail
from steps.orchestration.inspection.examine import examine
from steps.orchestration.rollback.step import roll_back_run
from steps.runbooks.reap.step import reap
from steps.runbooks.rebuild_member import step as rebuild_step
from steps.runbooks.rebuild_member import survey, volume
from steps.runbooks.rebuild_member.clone import Clone
from steps.runbooks.rebuild_member.step import rebuild_member, rebuild_preflight
from steps.runbooks.scale_cluster import step as scale_step
from steps.runbooks.scale_cluster.removal import delete_claim
from tests.help.backups.binlogs import sql
from tests.help.cluster.approval import approve
from tests.help.cluster.group_cluster import READY, make_cluster
from tests.help.killing import Killed
from tests.help.local.apiserver import object_of
from tests.help.mysql.divergence import catch_up, commit_empty, insert, next_gtid, on_secondary, purge, shop, stopped
from tests.help.mysql.group import FORGET, GROUP, REGISTER, THREE
from tests.help.workflows.roles import may

__all__ = ["shop"]
pytestmark = pytest.mark.timeout(900)
POD, CLAIM, CLAIMS = "demo-2", "datadir-demo-2", "persistentvolumeclaims"
TARGET = {"namespace": "tiphys", "cluster": "demo", "workflow": "rebuild-1"}
SOURCE = "bbbbbbbb-bbbb-bbbb-bbbb-bbbbbbbbbbbb"


@pytest.fixture(scope="module")
def kube(group, kube):
    make_cluster(kube)
    for number in (0, 1):
        make_claim(kube, f"datadir-demo-{number}")
    return kube


@pytest.fixture(autouse=True)
def fresh(kube, group, shop, monkeypatch):
    monkeypatch.setattr(read_facts, "ERRANT_SECONDS", 0.0)  # No client writes during these tests.
    # Nothing would restart these servers after a clone. The scenarios test it.
    monkeypatch.setattr(Clone, "advance", lambda clone, _: setattr(clone, "is_complete", True))
    cluster_lock.release(ClusterHandle(kube, "demo"), "rebuild-1")
    cluster_lock.release(ClusterHandle(kube, "demo"), "failed-1")
    kube.label("innodbclusters", "demo", {"tiphys.dev/environment": None})
    kube.annotate("innodbclusters", "demo", {unconfigured_annotation(POD): None})
    replace_volume(kube)
    catch_up(group)


def make_claim(kube, name):
    spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    kube.create(CLAIMS, object_of("PersistentVolumeClaim", name, spec=spec))
    kube.patch(CLAIMS, name, {"metadata": {"finalizers": ["kubernetes.io/pvc-protection"]}})


def make_pod(kube, name, labels):
    spec = {
        "containers": [{"name": "mysql", "image": "localhost/host:1"}],
        "nodeName": "node-2",
        "volumes": [{"name": "datadir", "persistentVolumeClaim": {"claimName": CLAIM}}],
    }
    kube.create("pods", object_of("Pod", name, labels=labels, spec=spec))
    set_address(kube, name, THREE[2])


def set_address(kube, pod, address):
    status = {"phase": "Running", "podIP": address, "conditions": READY}
    kube.patch("pods", pod, {"status": status}, subresource="status")


def replace_volume(kube):
    """Replace the member's volume claim and pod, as Kubernetes would. The MySQL server is not touched."""
    kube.delete("pods", POD, grace_seconds=0)
    with suppress(NotFound):
        kube.delete(CLAIMS, CLAIM)
        kube.patch(CLAIMS, CLAIM, {"metadata": {"finalizers": None}})
    make_claim(kube, CLAIM)
    make_pod(kube, POD, {CLUSTER_LABEL: "demo", "component": "mysqld"})


def deleted(kube):
    return [item["metadata"]["name"] for item in [*kube.all(CLAIMS), *kube.all("pods")] if is_terminating(item)]


def is_locked(kube):
    return cluster_lock.read(kube.cluster("demo")) is not None or journal.entries(kube) != []


def preflight(member="2", accept=None, dry_run=False):
    return rebuild_preflight.call(**TARGET, member=member, accept=accept, dry_run=dry_run)


def rebuild(plan, accept=None, seconds=0):
    planned = {"claim_uid": plan.claim_uid, "errant_gtids": plan.errant_gtids}
    return rebuild_member.call(**TARGET, member=POD, accept=accept, timeout_seconds=seconds, **planned)


def killed(monkeypatch, plan, resource):
    """Run the step, and kill it just before it deletes an object of the type `resource`."""
    real = Kube.delete

    def delete(self, kind, name, **options):
        if kind == resource:
            raise Killed
        real(self, kind, name, **options)

    with monkeypatch.context() as patch, pytest.raises(Killed):
        patch.setattr(Kube, "delete", delete)
        rebuild(plan)


@contextmanager
def errant(group, gtid):
    """Commit an errant transaction on the third server, which must have left the group.

    On exit, the primary commits the same GTID, so that the transaction is no longer errant.
    """
    on_secondary(group[2], *commit_empty(gtid))
    try:
        yield
    finally:
        sql(group[0], *commit_empty(gtid))


@pytest.mark.variation
def test_dry_run_shows_the_plan_and_only_a_real_run_in_production_needs_approval(kube):
    assert not preflight().needs_approval
    kube.create(
        "configmaps", object_of("ConfigMap", "tiphys-clusters", data={"demo": "labels: {environment: production}"})
    )
    try:
        dry, real = preflight(dry_run=True), preflight()
    finally:
        kube.delete("configmaps", "tiphys-clusters")
    assert (dry.go, dry.needs_approval, real.go, real.needs_approval) == (False, False, True, True)
    assert f"delete the claim {CLAIM}" in dry.plan and "demo-0, demo-1 agree" in dry.plan
    assert deleted(kube) == [] and not is_locked(kube)


def test_only_the_members_claim_and_pod_are_deleted_within_the_role(kube, monkeypatch):
    requests, real = [], Kube._call

    def call(self, method, path, *rest, **extra):
        requests.append((method, path, extra.get("body")))
        return real(self, method, path, *rest, **extra)

    uids = [kube.get(CLAIMS, CLAIM)["metadata"]["uid"], kube.get("pods", POD)["metadata"]["uid"]]
    monkeypatch.setattr(Kube, "_call", call)
    message = r"old claim datadir-demo-2 has not been removed.*would delete the new volume"
    with pytest.raises(TimedOut, match=message) as error:
        rebuild(preflight())
    assert "resumes" not in str(error.value), "a new run starts over"
    roll_back_run.function(**TARGET, keep_ledger=True)
    assert [each for each in requests if not may("tiphys-rebuilds", *each[:2])] == []
    assert [body["preconditions"]["uid"] for method, _, body in requests if method == "DELETE"] == uids
    assert deleted(kube) == [CLAIM, POD] and not is_locked(kube)


@pytest.mark.variation
@pytest.mark.parametrize("resource", [pytest.param(CLAIMS, marks=pytest.mark.soak), "pods"])
def test_step_that_was_killed_before_a_deletion_resumes(kube, monkeypatch, resource):
    plan = preflight()
    killed(monkeypatch, plan, resource)
    assert deleted(kube) == ([CLAIM] if resource == "pods" else []) and is_locked(kube)
    with pytest.raises(TimedOut):
        rebuild(plan)
    assert deleted(kube) == [CLAIM, POD]


@pytest.mark.variation
def test_retry_after_the_lock_was_released_verifies_and_keeps_the_new_volume(kube, group):
    plan = preflight()
    replace_volume(kube)
    volume.delete(ClusterHandle(kube, "demo"), POD, plan.claim_uid, AcceptedLoss({"yes": "all"}, ["yes"]))
    sql(group[0], "SET GLOBAL partial_revokes = ON")
    try:
        outputs = rebuild(plan, seconds=120)
        assert sql(group[2], "SELECT @@partial_revokes") == [(1,)]
    finally:
        for server in group:
            sql(server, "RESET PERSIST IF EXISTS partial_revokes", "SET GLOBAL partial_revokes = OFF")
    assert outputs.server_uuid == sql(group[2], "SELECT @@server_uuid")[0][0]
    assert "demo-0, demo-2 agree" in outputs.summary
    assert deleted(kube) == [] and not is_locked(kube)


@pytest.mark.variation
def test_pod_that_the_operator_left_offline_is_deleted_only_after_a_clone(kube, group, monkeypatch):
    """Operator 9.3 logged `JOINED shop-2: ('', '', 'OFFLINE', ...)` after a clone of one second, and did no more."""
    plan = preflight()
    replace_volume(kube)
    monkeypatch.setattr(cloned_servers, "GRACE_SECONDS", 0.0)
    with stopped(group, 2):
        with pytest.raises(TimedOut, match=r"demo-2 is joining the group \(OFFLINE"):
            rebuild(plan, seconds=2)
        assert deleted(kube) == []
        monkeypatch.setattr(cloned_servers, "JUST_CLONED_SQL", "SELECT 1")
        with pytest.raises(TimedOut):
            rebuild(plan, seconds=2)
    assert deleted(kube) == [POD]


@pytest.mark.parametrize("record", [REBUILT, None])
def test_second_run_keeps_the_volume_only_during_the_clone_of_a_rebuild(kube, monkeypatch, record):
    monkeypatch.setattr(survey, "operator_login", lambda _cluster, root: root)
    kube.annotate("innodbclusters", "demo", {unconfigured_annotation(POD): record})
    uid = kube.get(CLAIMS, CLAIM)["metadata"]["uid"]
    assert preflight().claim_uid == uid
    with monkeypatch.context() as patch:
        patch.setattr(clone_status, "_STATUS_SQL", "SELECT 'In Progress', 'donor:3306', 7, 0, ''")
        patch.setattr(member_progress, "_STAGE_SQL", "SELECT 'FILE COPY', 1, 2")
        plan = preflight()
    assert ("keep the volume of demo-2" in plan.plan, plan.claim_uid != uid) == (bool(record), bool(record))
    if record:
        rebuild(plan, seconds=120)  # The clone has ended since the plan.
        assert deleted(kube) == [] and unconfigured_servers(kube.cluster("demo")) == {}


def test_new_claim_with_the_old_data_fails(kube, monkeypatch):
    plan = preflight()
    killed(monkeypatch, plan, "pods")
    replace_volume(kube)
    with pytest.raises(StepError, match="old data was not erased"):
        rebuild(plan, seconds=120)


@pytest.mark.variation
@pytest.mark.parametrize("cleanup", ["drill-undo", pytest.param("reap", marks=pytest.mark.soak)])
def test_cleanup_between_the_deletions_keeps_the_pod_and_a_new_run_finishes(kube, monkeypatch, capsys, cleanup):
    monkeypatch.setenv("TIPHYS_WORKFLOW", "rebuild-1")
    killed(monkeypatch, preflight(), "pods")
    reap.function(namespace="tiphys") if cleanup == "reap" else roll_back_run.function(**TARGET, keep_ledger=True)
    assert deleted(kube) == [CLAIM] and not is_locked(kube) and "rebuild-unfinished" in capsys.readouterr().err
    if cleanup == "reap":
        (finding,) = (
            f
            for f in examine(ClusterHandle(kube, "demo"), "no bucket", timeout=20).findings
            if f.check == "deleted claim"
        )
        assert f"-p cluster=demo -p member={POD} --wait" in finding.run
    with pytest.raises(TimedOut):
        rebuild(preflight())
    assert deleted(kube) == [CLAIM, POD]
    assert unconfigured_servers(kube.cluster("demo")) == {POD: REBUILT}


@pytest.mark.variation
def test_member_that_becomes_the_primary_during_the_checks_is_kept(kube, group, monkeypatch):
    plan, real = preflight(), survey.with_comparisons
    promote = "SELECT group_replication_set_as_primary(@@server_uuid)"

    def compare_then_fail_over(*arguments):
        facts = real(*arguments)
        sql(group[2], promote)
        return facts

    monkeypatch.setattr(survey, "with_comparisons", compare_then_fail_over)
    try:
        with pytest.raises(Refused, match="nothing was changed: demo-2 is the primary"):
            rebuild(plan)
    finally:
        sql(group[0], promote)
    assert deleted(kube) == [] and not is_locked(kube)


@pytest.mark.slow
def test_errant_transactions_are_discarded_only_as_far_as_the_plan_named_them(kube, group):
    with stopped(group, 2), errant(group, f"{SOURCE}:1"):
        with pytest.raises(Refused, match=rf"demo-2 has 1 transaction \({SOURCE}:1\)"):
            preflight()
        plan = preflight(accept="errant-transactions")
        with errant(group, f"{SOURCE}:2"), pytest.raises(Refused, match=rf"{SOURCE}:2\).*the plan did not name"):
            rebuild(plan, accept="errant-transactions")
        assert deleted(kube) == []
        with pytest.raises(TimedOut):
            rebuild(plan, accept="errant-transactions")
        assert deleted(kube) == [CLAIM, POD]


@pytest.mark.variation
def test_extra_gtid_on_an_online_member_is_found_in_a_donor_and_in_the_result(kube, monkeypatch):
    # An ONLINE member would replicate a real transaction to the group, so inject the extra GTID into the query result.
    real, extra = held_gtids.query, [(f"{SOURCE}:9",)]

    def with_extra(connection, statement, *parameters):
        reads_rebuilt_member = connection.server_host == THREE[2] and "@@global.gtid_executed" in statement
        return real(connection, statement, *parameters) + (extra if reads_rebuilt_member else [])

    plan = preflight()
    monkeypatch.setattr(held_gtids, "query", with_extra)
    with pytest.raises(Refused, match="transactions of demo-2 differ"):
        preflight(member="demo-1", accept="errant-transactions")
    replace_volume(kube)
    with pytest.raises(VerdictFail, match=f"{SOURCE}:9"):
        rebuild(plan, accept="errant-transactions", seconds=120)


@pytest.mark.soak
def test_divergence_under_equal_gtid_sets_is_found_in_the_member_a_donor_and_the_result(kube, group):
    plan = preflight()
    with stopped(group, 2):
        on_secondary(group[2], *commit_empty(next_gtid(group[0])))
        sql(group[0], insert())
        catch_up(group)
        with pytest.raises(Refused, match=f"demo-2 differs from the primary.*{GROUP}.*accept=divergence"):
            preflight()
    assert "accepted loss: demo-2 differs" in preflight(accept="divergence").plan
    with pytest.raises(Refused, match="transactions of demo-2 differ"):
        preflight(member="1")
    replace_volume(kube)
    with pytest.raises(VerdictFail, match="the members have diverged"):
        rebuild(plan, seconds=120)


@pytest.mark.variation
def test_member_that_stops_responding_after_the_plan_is_refused(kube):
    plan = preflight()
    set_address(kube, POD, None)
    with pytest.raises(Refused, match="accept=unreachable"):
        rebuild(plan)
    assert deleted(kube) == []


def test_accepted_loss_that_the_approved_plan_did_not_show_is_refused(kube, group, monkeypatch, tmp_path):
    kube.label("innodbclusters", "demo", {"tiphys.dev/environment": "production"})
    plan = approve(monkeypatch, tmp_path, lambda: preflight(accept="unreachable"))
    with stopped(group, 2):
        set_address(kube, POD, None)
        with pytest.raises(Refused, match="does not cover this: the loss accept=unreachable on demo-2"):
            rebuild(plan, accept="unreachable")
    assert deleted(kube) == [] and not is_locked(kube)


@pytest.mark.variation
def test_approval_still_holds_after_more_transactions(kube, group, monkeypatch, tmp_path):
    kube.label("innodbclusters", "demo", {"tiphys.dev/environment": "production"})
    plan = approve(monkeypatch, tmp_path, preflight)
    sql(group[0], insert())
    catch_up(group)
    with pytest.raises(TimedOut):
        rebuild(plan)
    assert deleted(kube) == [CLAIM, POD]


@pytest.mark.variation
def test_stop_signal_ends_the_step_before_the_deletion(monkeypatch):
    before = signal.getsignal(signal.SIGTERM)

    def delete(*_):
        assert signal.getsignal(signal.SIGTERM) is before
        raise Killed

    monkeypatch.setattr(volume, "delete", delete)
    with pytest.raises(Killed):
        rebuild(preflight())


def test_claim_that_another_pod_uses_is_refused(kube):
    make_pod(kube, "debug", {})
    try:
        with pytest.raises(Refused, match="pod debug also uses the claim"):
            preflight()
    finally:
        kube.delete("pods", "debug", grace_seconds=0)


@pytest.mark.variation
@pytest.mark.parametrize("fault", ["does not list demo-2", "still lists the old server"])
def test_ready_pod_and_online_member_are_not_enough_without_correct_metadata(kube, group, fast_clock, fault):
    plan = preflight()
    replace_volume(kube)
    own = [THREE[2], sql(group[2], "SELECT @@server_uuid")[0][0], THREE[2]]
    forget, register = (FORGET, own[1:2]), (REGISTER, own)
    stale = (REGISTER, ["demo-2.demo-instances:3306", SOURCE, "demo-2.demo-instances:3306"]), (FORGET, [SOURCE])
    damage, repair = (forget, register) if "not list" in fault else stale
    with group[0].connect() as connection:
        query(connection, *damage)
        try:
            catch_up(group)
            with pytest.raises(TimedOut, match=fault):
                rebuild(plan, seconds=10)
        finally:
            query(connection, *repair)


def lock_for_rollback(kube, pods, others_done):
    lock = waiting(cluster_lock.ClusterLock("failed-1", "set-config", "then", {"a": 1}), pods, others_done=others_done)
    cluster_lock.acquire(ClusterHandle(kube, "demo"), lock)
    return lock


def test_rollback_that_waits_for_another_member_blocks_the_rebuild(kube):
    lock_for_rollback(kube, ["demo-1"], True)
    with pytest.raises(Refused, match="Not ONLINE: demo-1"):
        preflight()


@pytest.mark.variation
@pytest.mark.parametrize("ending", ["failure", "kill"])
def test_unfinished_rebuild_gives_the_lock_back_to_the_rollback(kube, monkeypatch, ending):
    lock = lock_for_rollback(kube, [POD], True)
    if ending == "failure":
        with pytest.raises(TimedOut):
            rebuild(preflight())
    else:
        killed(monkeypatch, preflight(), CLAIMS)
        assert cluster_lock.read(kube.cluster("demo")).workflow == "rebuild-1"
        roll_back_run.function(**TARGET, keep_ledger=True)
    assert cluster_lock.read(kube.cluster("demo")) == lock


@pytest.mark.variation
@pytest.mark.parametrize(
    ("pods", "others_done", "left"), [([POD], True, None), ([POD], False, []), (["demo-1", POD], True, ["demo-1"])]
)
def test_rebuild_releases_the_lock_only_if_it_completes_the_rollback(kube, pods, others_done, left):
    lock = lock_for_rollback(kube, pods, others_done)
    plan = preflight()
    replace_volume(kube)
    summary = rebuild(plan, seconds=120).summary
    expected = None if left is None else waiting(lock, left, others_done=others_done)
    assert (cluster_lock.read(kube.cluster("demo")), journal.entries(kube)) == (expected, [])
    assert unconfigured_servers(kube.cluster("demo")) == {}
    assert ("failed-1 is complete" if left is None else "finished by reap") in summary


def scale_down(delete_claims=True, seconds=60, dry_run=False):
    return scale_step.scale_cluster.call(
        namespace="tiphys",
        cluster="demo",
        servers=2,
        routers=None,
        delete_claims=delete_claims,
        allow_outage=True,
        dry_run=dry_run,
        timeout_seconds=seconds,
        workflow="scale-1",
    )


@pytest.fixture
def applied(monkeypatch):
    """The actions that scale-cluster applies. They are recorded and not carried out."""
    actions = []
    monkeypatch.setattr(scale_step, "apply_action", lambda *args: actions.append(f"{args[1].kind} {args[1].pod}"))
    return actions


def removal_record(kube):
    return (kube.cluster("demo")["metadata"].get("annotations") or {}).get("tiphys.dev/removed-2")


@pytest.mark.variation
def test_scaling_down_waits_for_a_member_that_is_behind(kube, group, applied):
    with group[1].connect() as blocker:
        query(blocker, "FLUSH TABLES WITH READ LOCK")
        sql(group[0], insert())
        catch_up([group[0], group[2]])
        with pytest.raises(TimedOut, match="demo-2 are not yet applied on demo-1.*demo-2 was not removed"):
            scale_down(seconds=1)
    assert applied == []
    scale_down()
    assert applied == [f"remove-server {POD}", f"delete-claim {CLAIM}"]
    assert volume.find_claim(kube, POD)["metadata"]["uid"] in removal_record(kube)


@pytest.mark.variation
def test_claim_of_a_removed_server_stays_unless_the_group_still_has_its_transactions(kube, group, applied, request):
    cluster = ClusterHandle(kube, "demo")
    scale_down(delete_claims=False)
    with pytest.raises(Refused, match="added its server to demo again"):
        delete_claim(cluster, CLAIM)
    cluster.patch({"spec": {"instances": 2}})
    request.addfinalizer(lambda: cluster.patch({"spec": {"instances": 3}}))
    claim = Meta(volume.find_claim(kube, POD))
    held = removed_gtids(cluster.read(), claim)
    lost = GtidSet.parse("cccccccc-cccc-cccc-cccc-cccccccccccd:1")
    write_removal(cluster, POD, RemovalRecord(claim.uid, held | lost))
    with pytest.raises(Refused, match="that the group lacks"):
        delete_claim(cluster, CLAIM)
    kube.annotate("innodbclusters", "demo", {"tiphys.dev/removed-2": claim.uid})  # The record of release 0.10.0.
    with pytest.raises(Refused, match="never compared"):
        delete_claim(cluster, CLAIM)
    assert deleted(kube) == []
    write_removal(cluster, POD, RemovalRecord(claim.uid, held))
    delete_claim(cluster, CLAIM)
    assert deleted(kube) == [CLAIM]


@pytest.mark.variation
def test_unreachable_server_is_removed_only_if_its_claim_is_kept(kube, group, applied):
    kube.annotate("innodbclusters", "demo", {"tiphys.dev/removed-2": "from-an-earlier-removal"})
    with stopped(group, 2):
        set_address(kube, POD, None)
        with pytest.raises(Refused, match="nothing was changed: demo-2 does not respond.*omit delete-claims"):
            scale_down()
        scale_down(delete_claims=False)
    assert (applied, removal_record(kube)) == ([f"remove-server {POD}"], None)


def test_scaling_down_refuses_a_diverged_server(group, applied):
    with stopped(group, 2):
        on_secondary(group[2], f"SET gtid_next = '{next_gtid(group[2])}'", insert(), "SET gtid_next = AUTOMATIC")
        sql(group[0], insert(2))
        with pytest.raises(Refused, match="nothing was changed: the members have diverged"):
            scale_down()
    assert applied == []


def test_scaling_down_refuses_a_server_with_errant_transactions(group, applied):
    gtid = "cccccccc-cccc-cccc-cccc-cccccccccccc:1"
    with stopped(group, 2):
        on_secondary(group[2], *commit_empty(gtid))
        try:
            with pytest.raises(Refused, match=f"demo-2 has transactions that the group lacks .{gtid}"):
                scale_down(delete_claims=False, dry_run=True)
        finally:
            sql(group[0], *commit_empty(gtid))
    assert applied == []


def test_unlogged_row_stops_the_rebuild_until_its_loss_is_accepted(kube, group):
    on_secondary(group[2], "SET sql_log_bin = 0", insert())
    plan = preflight()
    with pytest.raises(Refused, match=r"their rows differ in shop\.t.*accept=divergence") as refused:
        rebuild(plan)
    assert deleted(kube) == [] and not is_locked(kube)
    backup, again = refused.value.advice
    assert backup.parameters["server"] == POD
    with pytest.raises(TimedOut):
        rebuild(plan, accept=again.parameters["accept"])
    assert deleted(kube) == [CLAIM, POD]


@pytest.mark.variation
def test_member_outside_the_group_is_compared_until_it_falls_behind(kube, group):
    with stopped(group, 2):
        on_secondary(group[2], "SET sql_log_bin = 0", "INSERT INTO shop.t (id) VALUES (999)")
        with pytest.raises(Refused, match="their rows differ"):
            rebuild(preflight())
        sql(group[0], insert())
        with pytest.raises(Refused, match=r"rows cannot be compared.*accept=uncompared"):
            preflight()
        assert preflight(accept="unreachable").go
        with pytest.raises(TimedOut):
            rebuild(preflight(accept="uncompared"), accept="uncompared")
    assert deleted(kube) == [CLAIM, POD]


@pytest.mark.variation
def test_comparison_that_fails_is_refused_but_purged_logs_are_not(kube, group, monkeypatch):
    plan = preflight()
    for module, name in ((divergence, "read_recent_commits"), (rebuild_step, "compare")):
        with monkeypatch.context() as patch:
            patch.setattr(module, name, Mock(side_effect=Temporary("no answer")))
            with pytest.raises(Refused, match=r"no answer.*accept=uncompared"):
                rebuild(plan)
    assert deleted(kube) == []
    purge(group[2])
    with pytest.raises(TimedOut):
        rebuild(preflight())
