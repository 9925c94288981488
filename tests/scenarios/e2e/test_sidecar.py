"""The operator's sidecar leaves a session after a clone, and keeps exiting if it cannot set up its server."""

from contextlib import suppress

import pytest

from steps.clients.kube.errors import NotFound
from steps.cluster.model.spec.innodbcluster import ClusterRequest, new_cluster, new_password, root_secret
from tests.help.mysql.releases import INSTALLED
from tests.help.scenarios.operator_states import assert_state_as_recorded
from tests.help.scenarios.platform_run import UNSYNCED
from tests.scenarios.conformance.conformance_cluster import RUN_SECONDS, Subject
from tests.scenarios.conformance.conformance_situations import QUICK_DRILL

pytestmark = [pytest.mark.variation, pytest.mark.timeout(2400)]


def test_cluster_from_a_physical_backup_can_be_drilled_and_deleted(backup_key, runs, platform, subject):
    backup = platform.succeeds("backup", cluster=subject.name, method="physical").outputs["backup"]
    copy = subject.sibling(runs.cleanup)
    new = {"cluster": copy.name, "create": True, "profile": subject.name, "servers": 3, "routers": 1, "storage": "2Gi"}
    platform.succeeds("restore", RUN_SECONDS, backup=backup, from_cluster=subject.name, drills="allowed", **new)
    assert copy.wait_until_healthy().primary.pod == f"{copy.name}-0"
    assert_state_as_recorded(copy.kube, copy.name, "cloned")

    platform.succeeds("failover-drill", cluster=copy.name, fault="delete-pod", dry_run=True, **QUICK_DRILL)
    platform.succeeds("delete-cluster", RUN_SECONDS, cluster=copy.name, make_backup=False, dry_run=False)
    assert copy.kube.find_cluster(copy.name) is None


def test_failing_sidecar_ends_the_deployment(platform, version):
    cluster = Subject(platform, bucket=None)
    kube, name = platform.kube, cluster.name
    manifest = new_cluster(name, ClusterRequest(1, 0, version or INSTALLED, UNSYNCED, "1Gi"))
    manifest["spec"]["initDB"] = {"clone": {"donorUrl": "root@127.0.0.1:1", "secretKeyRef": {"name": f"{name}-root"}}}
    kube.create("secrets", root_secret(name, new_password()))
    kube.create("innodbclusters", manifest)
    try:
        done = platform.run("deploy-cluster", RUN_SECONDS, cluster=name)
        log = " ".join(platform.logs(done).split())
        assert done.phase == "Failed" and "Timed out" not in log, log
        assert f"cannot start: the sidecar of {name}-0 keeps exiting with MySQL error" in log, log
        command = log.partition("(see kubectl ")[2].partition(")")[0]
        assert " Error (" in platform.kubectl(*command.split())

        checked = platform.run("check-cluster", cluster=name)
        assert f"the sidecar of {name}-0 keeps exiting" in " ".join(platform.logs(checked).split())
    finally:
        kube.delete("innodbclusters", name)
        with suppress(NotFound):  # Operator 9.3 and the stand-in keep a cluster that never started until this is gone.
            kube.delete("statefulsets", name)
        cluster.delete()
