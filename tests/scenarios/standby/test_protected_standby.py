"""Creating a protected standby needs an approval."""

import pytest

from steps.cluster.model.policy import approved_plan
from tests.help.local.apiserver import object_of
from tests.help.scenarios.two_sites import Site

pytestmark = [pytest.mark.variation, pytest.mark.timeout(1800)]


def test_approval_of_a_protected_standby_covers_its_plan(platform, new_sites, request):
    source = new_sites().primary
    protected = Site(platform, f"{source.name}2")
    entry = {protected.name: 'labels: {protected: "on"}'}
    platform.kube.create("configmaps", object_of("ConfigMap", "tiphys-clusters", data=entry))
    request.addfinalizer(lambda: platform.kube.delete("configmaps", "tiphys-clusters"))
    done = protected.approves("create-standby", from_cluster=source.name, servers=1, routers=1)
    outputs = {each["name"]: each.get("value") for each in done.workflow["status"]["outputs"]["parameters"]}
    assert outputs[approved_plan.APPROVED].startswith("v1,")
    protected.assert_equals(source)
