"""Tests that the clusters and the probe pod that Tiphys creates meet a ResourceQuota on requests and limits."""

import json
from typing import Any

import pytest

from steps.backups.scratch.cluster import create_or_resume, scratch_name
from steps.backups.scratch.records import VerificationRequest
from steps.clients.kube.api import Object
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.spec.innodbcluster import ClusterRequest, new_cluster
from steps.cluster.model.spec.source import SourceSpec
from steps.runbooks.deploy_cluster.step import create_or_update
from steps.runbooks.restore import create_copy
from tests.help.drills.journal import make_book
from tiphys.doctor import check_step_image
from tiphys.install import pack
from tiphys.local.innodbcluster.spec import merged


def test_deployed_restored_and_scratch_clusters_get_limits(kube: Kube, monkeypatch: pytest.MonkeyPatch) -> None:
    listed = {"resourcequotas": [{"spec": {"hard": {"limits.cpu": "9"}}}], "limitranges": []}
    real = Kube.all

    def with_quota(self: Kube, resource: str, *args: Any, **kwargs: Any) -> list[Object]:
        return listed[resource] if resource in listed else real(self, resource, *args, **kwargs)

    monkeypatch.setattr(Kube, "all", with_quota)
    make_book(kube)
    request = ClusterRequest(1, 1)
    source = kube.create("innodbclusters", new_cluster("old", request))
    scratch = scratch_name("old", "verify-1")
    order = VerificationRequest("verify-1", "tiphys", "old", "b", "s3://x", "full", "", scratch=scratch)

    create_or_update(ClusterHandle(kube, "new"), request, earlier=None)
    create_copy.create(ClusterHandle(kube, "copy"), SourceSpec("old", source["spec"]), request, 1)
    create_or_resume(kube, order, "verify-1")

    for name in ("new", "copy", scratch):
        pod = kube.get("innodbclusters", name)["spec"]["podSpec"]
        containers = [*pod["initContainers"], *pod["containers"]]
        assert len(containers) == 5 and all(each["resources"]["limits"]["cpu"] for each in containers), name
        in_stand_in = merged({"initContainers": [{"name": "initmysql"}]}, pod)["initContainers"]
        assert [each["name"] for each in in_stand_in] == ["initmysql"]
    assert create_or_update(ClusterHandle(kube, "new"), request, earlier=None) == "unchanged"


@pytest.mark.variation
def test_probe_pod_has_the_settings_of_the_steps() -> None:
    values = json.dumps({"nodeSelector": {"pool": "dba"}, "omitRunAsUser": True})
    image = check_step_image.of(pack.load(pack.InstallOptions(values=values), "tiphys").objects)
    assert image is not None
    spec = check_step_image.probe_pod(image, 60, has_account=False)["spec"]
    assert spec["nodeSelector"] == {"pool": "dba"} and "runAsUser" not in spec["securityContext"]
    assert set(spec["containers"][0]["resources"]["limits"]) == {"cpu", "memory"}
