"""Tests of the resize-storage step against the local API server and controllers. No MySQL server runs."""

import itertools
import subprocess
import sys
from contextlib import suppress
from dataclasses import replace

import pytest

from steps.clients.kube.api import ExecResult
from steps.clients.kube.errors import error_for_status
from steps.cluster.locks import cluster_lock
from steps.cluster.locks.waiting_rollback import waiting
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.operator.data_volumes import size_in_spec, size_request, spec_with_size
from steps.cluster.model.operator.names import POD_FINALIZERS
from steps.cluster.model.spec.innodbcluster import ClusterRequest, new_cluster
from steps.cluster.operations.restarts.down_members import wait_for_members
from steps.core import advice
from steps.core.errors import Incomplete, Refused, StepError, TimedOut
from steps.orchestration.frame import definition
from steps.orchestration.rollback.step import roll_back
from steps.runbooks.resize_storage import growth, step
from steps.runbooks.resize_storage.sizes import plain_size
from steps.runbooks.resize_storage.stateful_set import saved_name, template_size
from tests.help.killing import Killed
from tests.help.mysql.login import login_as
from tests.help.runbooks.approval import ask_and_approve
from tests.help.runbooks.automatic import mark_automatic
from tests.help.waiting import eventually
from tests.help.workflows.roles import may
from tiphys.local.api.client import Kube as LocalKube
from tiphys.local.innodbcluster.spec import parse
from tiphys.local.operator.ensure import ensure_objects
from tiphys.local.operator.workloads import stateful_set

NUMBERS = itertools.count()
RUNNING = {"name": "mysql", "containerID": "c", "state": {"running": {"startedAt": "2026-01-01T00:00:00Z"}}}
CRASHED = {"name": "mysql", "state": {"terminated": {"exitCode": 1}}}


@pytest.fixture(scope="module")
def kube(api):
    command = [sys.executable, "-m", "tiphys.local.controllers", "--home", str(api.home)]
    with (
        api.connect() as connected,
        pytest.MonkeyPatch.context() as patch,
        subprocess.Popen(command, stderr=subprocess.DEVNULL) as controllers,
    ):
        try:
            patch.setattr(definition, "stop_on_sigterm", lambda: lambda: "")
            patch.setattr(growth, "INTERVAL", 0.05)
            connected.create("configmaps", {"metadata": {"name": "tiphys-drills"}})
            yield connected
        finally:
            controllers.terminate()


class Servers:
    """A cluster of three pods that are never scheduled, with its own storage class."""

    def __init__(self, kube, expansion="online", allowed=True):
        self.kube, self.name = kube, f"db{next(NUMBERS)}"
        storage_class = {
            "metadata": {"name": self.name},
            "allowVolumeExpansion": allowed,
            "parameters": {"expansion": expansion},
        }
        kube._call("POST", "/apis/storage.k8s.io/v1/storageclasses", "create", body=storage_class)
        manifest = new_cluster(self.name, ClusterRequest(3, 0, storage="5Gi"))
        manifest["spec"]["datadirVolumeClaimTemplate"]["storageClassName"] = self.name
        kube.create("statefulsets", stateful_set(parse(kube.create("innodbclusters", manifest)), 0))
        eventually(lambda: self.capacities() == ["5Gi"] * 3 and len(self.pods()) == 3)

    def resize(self, storage="20Gi", **options):
        values = {"timeout_seconds": 60, "restart_after_seconds": 600, "allow_outage": False, "dry_run": False}
        return step.resize_storage.call(
            namespace="tiphys", cluster=self.name, workflow=self.name, storage=storage, **values | options
        )

    def capacities(self):
        claims = self.kube.all("persistentvolumeclaims", f"mysql.oracle.com/cluster={self.name}")
        return [claim.get("status", {}).get("capacity", {}).get("storage") for claim in claims]

    def pods(self):
        return [pod["metadata"]["uid"] for pod in self.kube.servers(self.name)]

    def stateful_set(self):
        return self.kube.get("statefulsets", self.name)

    def sizes(self):
        """Return the sizes in the claim template and in the spec."""
        return template_size(self.stateful_set()), size_in_spec(self.kube.cluster(self.name))

    def lock(self):
        return cluster_lock.read(self.kube.cluster(self.name))

    def set_status(self, ordinal, container, ready):
        status = {"containerStatuses": [container], "conditions": [{"type": "Ready", "status": str(ready)}]}
        self.kube.patch("pods", f"{self.name}-{ordinal}", {"status": status}, subresource="status")

    def expand_claims(self):
        """Request 20Gi for each claim, and wait until the controller has responded."""
        for ordinal in range(3):
            name = f"datadir-{self.name}-{ordinal}"
            status = self.kube.patch("persistentvolumeclaims", name, {"spec": size_request("20Gi")})["status"]
            eventually(
                lambda name=name, status=status: self.kube.get("persistentvolumeclaims", name)["status"] != status
            )

    def pause_update(self, strategy):
        template = {"metadata": {"annotations": {"changed": "yes"}}}
        self.kube.patch("statefulsets", self.name, {"spec": {"updateStrategy": strategy, "template": template}})
        eventually(lambda: self.stateful_set()["status"].get("observedGeneration") == 2)


def intercept(monkeypatch, before):
    """Call `before(method, path, query)` before each Kubernetes request."""
    real = Kube._call

    def call(self, method, path, *rest, **extra):
        before(method, path, extra.get("query") or {})
        return real(self, method, path, *rest, **extra)

    monkeypatch.setattr(Kube, "_call", call)


def test_resize_changes_only_the_sizes_and_needs_only_its_role(kube, monkeypatch):
    servers = Servers(kube)
    kube.patch_cluster(servers.name, {"spec": {"instances": 2}})
    kube.patch("statefulsets", servers.name, {"spec": {"replicas": 2}})
    eventually(lambda: len(servers.pods()) == 2)
    old, pods, requests = servers.stateful_set(), servers.pods(), []
    planned = servers.resize("20G", dry_run=True)
    assert "20G (20,000,000,000 bytes, 18.63 GiB)" in " ".join(planned.summary.split())
    assert planned.risk is advice.Risk.DOWNTIME
    assert servers.sizes() == ("5Gi", "5Gi") and servers.capacities() == ["5Gi"] * 3
    with monkeypatch.context() as patch:
        intercept(patch, lambda method, path, _: requests.append((method, path)))
        servers.resize()
    assert [request for request in requests if not may("tiphys-resizes", *request)] == []
    eventually(lambda: servers.capacities() == ["20Gi"] * 3)
    new = servers.stateful_set()
    old["spec"]["volumeClaimTemplates"][0]["spec"]["resources"]["requests"]["storage"] = "20Gi"
    assert new["spec"] == old["spec"] and new["metadata"]["ownerReferences"] == old["metadata"]["ownerReferences"]
    assert servers.pods() == pods and servers.sizes() == ("20Gi", "20Gi") and servers.lock() is None
    servers.resize()
    assert servers.stateful_set()["metadata"]["uid"] == new["metadata"]["uid"]
    assert servers.resize(dry_run=True).risk is advice.Risk.NONE


@pytest.mark.variation
def test_approval_covers_a_grown_claim_but_not_another_claim(kube, monkeypatch):
    servers = Servers(kube)
    planned = ask_and_approve(kube, servers.name, monkeypatch, servers.resize)
    assert f"expand datadir-{servers.name}-0 from 5Gi" in planned.summary
    assert servers.sizes() == ("5Gi", "5Gi")
    kube.patch("persistentvolumeclaims", f"datadir-{servers.name}-0", {"spec": size_request("10Gi")})
    eventually(lambda: servers.capacities()[0] == "10Gi")
    servers.resize()

    ask_and_approve(kube, servers.name, monkeypatch, lambda: servers.resize("30Gi"))
    kube.patch_cluster(servers.name, {"spec": {"instances": 4}})
    kube.patch("statefulsets", servers.name, {"spec": {"replicas": 4}})
    eventually(lambda: servers.capacities() == ["20Gi"] * 4)
    with pytest.raises(Refused, match=f"does not cover this: expand datadir-{servers.name}-3 "):
        servers.resize("30Gi")


def test_shrinking_is_refused(kube):
    with pytest.raises(Refused, match=r"cannot shrink, and 5G \(5,000,000,000 bytes, 4.66 GiB\) is less than"):
        Servers(kube).resize("5G")


def test_fraction_of_a_byte_is_rounded_up():
    assert [plain_size(size) for size in ("1.5Gi", "1.1Gi", "20G", "2e9")] == ["1.5Gi", "1127Mi", "20G", "1908Mi"]


def test_class_without_expansion_changes_the_template_and_advises_rebuilds(kube):
    servers = Servers(kube, allowed=False)
    with pytest.raises(Incomplete, match="have kept their size") as raised:
        servers.resize()
    assert servers.lock() is None
    assert servers.sizes() == ("20Gi", "20Gi") and servers.capacities() == ["5Gi"] * 3
    assert [each.parameters["member"] for each in raised.value.advice] == raised.value.outputs.needs_rebuild.split(",")


def test_timeout_leaves_the_new_size_which_can_be_corrected(kube):
    servers = Servers(kube, "never")
    for size in ("200Gi", "20Gi"):
        with pytest.raises(TimedOut, match=f"has 5Gi .no volume driver.*template and the spec already have {size}"):
            servers.resize(size, timeout_seconds=0)
        assert servers.sizes() == (size, size) and servers.lock() is None


@pytest.mark.parametrize(("resource", "size"), [("persistentvolumeclaims", "5Gi"), ("statefulsets", "20Gi")])
def test_rejected_dry_run_stops_only_what_it_must(kube, monkeypatch, resource, size):
    def reject(method, path, query):
        if resource in path and query.get("dryRun"):
            raise error_for_status(403, "exceeded quota", "write")

    servers = Servers(kube)
    intercept(monkeypatch, reject)
    with pytest.raises(StepError, match="exceeded quota") as raised:
        servers.resize()
    assert isinstance(raised.value, Refused) == (size == "5Gi")
    assert servers.sizes() == ("5Gi", "5Gi") and servers.capacities() == [size] * 3


@pytest.mark.variation
@pytest.mark.parametrize("recovery", ["retry", "reap"])
def test_kill_before_any_write_is_recovered(kube, monkeypatch, recovery):
    servers, was_missing = Servers(kube), False
    pods = servers.pods()
    for point in itertools.count():
        size, writes, requests = f"{6 + point}Gi", itertools.count(), []

        def kill(method, path, query, point=point, writes=writes):
            if method != "GET" and not query.get("dryRun") and next(writes) == point:
                raise Killed

        with monkeypatch.context() as patch, suppress(Killed):
            intercept(patch, kill)
            servers.resize(size)
            break
        was_missing |= kube.find("statefulsets", servers.name) is None
        if recovery == "retry":
            servers.resize(size)
            assert servers.sizes() == (size, size) and servers.capacities() == [size] * 3
        elif lock := servers.lock():
            with monkeypatch.context() as patch:
                intercept(patch, lambda method, path, _, requests=requests: requests.append((method, path)))
                roll_back(kube, kube.cluster(servers.name), lock)
            assert all(may("tiphys-reap", *request) for request in requests)
        assert len(set(servers.sizes())) == 1 and servers.pods() == pods and servers.lock() is None
        assert kube.find("configmaps", saved_name(servers.name)) is None
    assert was_missing


def test_failed_creation_keeps_the_lock_for_the_rollback(kube, monkeypatch):
    def reject(method, path, query):
        if method == "POST" and path.endswith("statefulsets") and not query:
            raise error_for_status(403, "denied", "create")

    servers = Servers(kube)
    with monkeypatch.context() as patch, pytest.raises(StepError, match="denied"):
        intercept(patch, reject)
        servers.resize()
    roll_back(kube, kube.cluster(servers.name), servers.lock())
    assert servers.sizes() == ("20Gi", "20Gi")


def test_partition_postpones_the_template_but_not_the_claims(kube):
    servers = Servers(kube)
    servers.pause_update({"rollingUpdate": {"partition": 3}})
    with pytest.raises(StepError, match="paused rolling update holds back"):
        servers.resize()
    assert servers.sizes() == ("5Gi", "5Gi") and servers.capacities() == ["20Gi"] * 3


def test_restart_never_applies_a_paused_update(kube):
    servers = Servers(kube, "offline")
    servers.pause_update({"type": "OnDelete", "rollingUpdate": None})
    servers.set_status(0, CRASHED, ready=False)
    pods = servers.pods()
    servers.expand_claims()
    with pytest.raises(TimedOut, match="would apply an unfinished update"):
        servers.resize(timeout_seconds=0, restart_after_seconds=0)
    assert servers.pods() == pods and servers.stateful_set()["spec"]["updateStrategy"] == {"type": "OnDelete"}


@pytest.mark.variation
def test_only_the_crashed_member_is_restarted_at_once(kube):
    servers = Servers(kube, "offline")
    for ordinal, container in enumerate((RUNNING, RUNNING, CRASHED)):
        servers.set_status(ordinal, container, ready=container is RUNNING)
    pods = servers.pods()
    servers.expand_claims()
    with pytest.raises(TimedOut, match="FileSystemResizePending") as raised:
        servers.resize(timeout_seconds=0)
    assert raised.value.outputs.restarted == f"{servers.name}-2"
    eventually(lambda: servers.capacities() == ["5Gi", "5Gi", "20Gi"])
    assert servers.pods()[:2] == pods[:2]


def test_file_system_that_stays_small_is_reported(kube, monkeypatch):
    servers = Servers(kube)
    servers.set_status(0, RUNNING, ready=True)
    usage = ExecResult(0, "Filesystem\n/dev/sdb 5242880 4194304 1048576 80% /var/lib/mysql", "")
    monkeypatch.setattr(Kube, "execute", lambda *_, **__: usage)
    servers.expand_claims()
    with pytest.raises(TimedOut, match=r"has 20Gi, but its server sees only 5\.00 GiB"):
        servers.resize(timeout_seconds=0)


def test_running_servers_are_not_restarted_without_a_view_of_the_group(kube):
    servers = Servers(kube, "offline")
    for ordinal in range(3):
        servers.set_status(ordinal, RUNNING, ready=True)
    servers.expand_claims()
    pods = servers.pods()
    with pytest.raises(TimedOut, match=r"A restart is needed, but .*secrets"):
        servers.resize(timeout_seconds=0, restart_after_seconds=0)
    assert servers.pods() == pods and servers.sizes() == ("20Gi", "20Gi")


def test_policy_that_would_change_the_pod_template_is_a_refusal(kube, monkeypatch):
    servers = Servers(kube)
    servers.expand_claims()
    monkeypatch.setattr(Kube, "create", lambda *_, **__: {"spec": {"template": {}}})
    with pytest.raises(Refused, match="would restart all servers"):
        servers.resize()


async def test_local_operator_ignores_edits_and_creates_no_missing_stateful_set(api, kube):
    async def reconcile():
        async with LocalKube.from_home(api.home) as local:
            await ensure_objects(local, parse(kube.cluster(servers.name)), 0)

    servers = Servers(kube)
    before = servers.stateful_set()["spec"]
    kube.patch_cluster(servers.name, {"spec": {"podSpec": {"priorityClassName": "high"}, **spec_with_size("9Gi")}})
    kube.patch("innodbclusters", servers.name, {"status": {"createTime": "2026-01-01T00:00:00Z"}}, subresource="status")
    await reconcile()
    assert servers.stateful_set()["spec"] == before
    kube.delete("statefulsets", servers.name, orphan=True)
    eventually(lambda: kube.find("statefulsets", servers.name) is None)
    await reconcile()
    with pytest.raises(StepError, match="is missing or being deleted"):
        servers.resize()
    assert servers.capacities() == ["20Gi"] * 3


@pytest.mark.variation
def test_cure_suspends_a_rollback_but_not_an_active_run(kube):
    servers = Servers(kube)
    active = cluster_lock.ClusterLock("other", "set-config", cluster_lock.now(), expires=cluster_lock.now(3600))
    cluster_lock.acquire(ClusterHandle(kube, servers.name), active)
    with pytest.raises(Refused, match="is locked"):
        servers.resize()
    for size, lock in (("6Gi", waiting(active, ["db-2"], others_done=True)), ("7Gi", replace(active, expires=""))):
        cluster_lock.acquire(ClusterHandle(kube, servers.name), lock)
        servers.resize(size)
        assert servers.capacities() == [size] * 3 and servers.lock() == lock


def test_cure_restarts_nothing_after_an_error_on_the_node(kube):
    servers = Servers(kube, "never")
    servers.set_status(0, CRASHED, ready=False)
    status = {
        "conditions": [{"type": each, "status": "True"} for each in ("FileSystemResizePending", "NodeResizeError")]
    }
    kube.patch("persistentvolumeclaims", f"datadir-{servers.name}-0", {"status": status}, subresource="status")
    with pytest.raises(TimedOut, match="NodeResizeError") as raised:
        servers.resize(timeout_seconds=0, restart_after_seconds=0)
    assert raised.value.outputs.restarted == ""


def test_cure_quotes_a_driver_that_expands_only_detached_volumes(kube):
    servers = Servers(kube, "never")
    claim = {"kind": "PersistentVolumeClaim", "name": f"datadir-{servers.name}-0", "namespace": "tiphys"}
    event = {"involvedObject": claim, "type": "Warning", "message": "CSI driver only supports offline expansion"}
    kube.create("events", {"metadata": {"name": servers.name}, **event})
    with pytest.raises(TimedOut, match="only supports offline expansion") as raised:
        servers.resize(timeout_seconds=0)
    assert [each.runbook for each in raised.value.advice] == ["", *["rebuild-member"] * 3]


def test_cure_or_rollback_releases_only_deleted_and_stopped_pods(kube):
    servers = Servers(kube)
    for ordinal, container in enumerate((CRASHED, RUNNING, CRASHED)):
        servers.set_status(ordinal, container, ready=False)
        kube.patch(
            "pods", f"{servers.name}-{ordinal}", {"metadata": {"finalizers": [*POD_FINALIZERS, "example.com/x"]}}
        )
        if ordinal < 2:
            kube.delete("pods", f"{servers.name}-{ordinal}")
    wait_for_members(ClusterHandle(kube, servers.name, login_as("root", "")), 0)
    assert [len(pod["metadata"]["finalizers"]) for pod in kube.servers(servers.name)] == [1, 3, 3]


@pytest.mark.variation
def test_automatic_resize_keeps_its_limit_and_restarts_no_running_server(kube):
    servers = Servers(kube, "offline")
    mark_automatic(kube, servers.name, "resize-storage", servers.name)
    with pytest.raises(Refused, match="needs a maximum size"):
        servers.resize()
    kube.annotate("innodbclusters", servers.name, {"tiphys.dev/auto-repair-max-storage": "20 GiB"})
    with pytest.raises(Refused, match="21Gi is more than the 20Gi"):
        servers.resize("21Gi")
    assert servers.sizes() == ("5Gi", "5Gi")
    for ordinal in range(3):
        servers.set_status(ordinal, RUNNING, ready=True)
    servers.expand_claims()
    with pytest.raises(StepError, match="does not restart a running server"):
        servers.resize(restart_after_seconds=0, allow_outage=True)
