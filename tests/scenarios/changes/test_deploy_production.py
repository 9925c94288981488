"""A new production cluster is protected without any further command."""

import pytest

from tests.help.scenarios.platform_run import UNSYNCED, wait_for
from tests.scenarios.conformance.conformance_cluster import Subject

pytestmark = pytest.mark.variation


def test_archive_and_first_backup_start_and_drills_are_refused(platform, request):
    kube = platform.kube
    cluster = Subject(platform, bucket=None, prefix="production")
    request.addfinalizer(lambda: platform.run_schedule("schedule-binlogs"))  # This stops the archiver.
    request.addfinalizer(cluster.delete)
    defaults = {"drills": "keep", "backups": "keep"}
    small = {"servers": 1, "routers": 0, "mycnf": UNSYNCED}
    platform.succeeds("deploy-cluster", cluster=cluster.name, environment="production", **small, **defaults)

    def runs_of(template):
        return kube.all("workflows", f"tiphys.dev/cluster={cluster.name},tiphys.dev/template={template}")

    [backup] = runs_of("backup")
    done = platform.ended(backup["metadata"]["name"])
    assert done.phase == "Succeeded", platform.logs(done)
    wait_for(lambda: runs_of("archive-binlogs"), "the archiver")
    assert kube.cluster(cluster.name).labels["tiphys.dev/protected"] == "on"
    drill = platform.run("failover-drill", cluster=cluster.name, fault="crash", dry_run="true")
    assert "does not allow drills" in platform.logs(drill)
