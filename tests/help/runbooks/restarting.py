"""Runs set-resources, set-config and upgrade-cluster on the cluster of `tests.help.cluster.group_cluster`."""

import pytest

from steps.cluster.model.config.stored import EXTRA_KEY
from steps.cluster.operations.restarts.revisions import REVISION_LABEL
from tests.help.local.apiserver import object_of
from tests.help.mysql.releases import INSTALLED, PREVIOUS

RESOURCES = ("--memory=4Gi", "--measure=false")
UPGRADE = (f"--version={INSTALLED}", "--backup-max-age=0", "--measure=false")


def run_step(step, *arguments):
    arguments = ["--namespace=tiphys", "--cluster=demo", "--workflow=run-1", *arguments]
    return step.call(**step.make_context(step.name, arguments).params)


@pytest.fixture
def operator_objects(kube):
    """Add the StatefulSet and the ConfigMap that these runbooks read."""
    containers = [{"name": "mysql", "image": f"localhost/host:{PREVIOUS}"}]
    template = {"metadata": {"labels": {"a": "b"}}, "spec": {"containers": containers}}
    spec = {"selector": {"matchLabels": {"a": "b"}}, "serviceName": "demo", "template": template}
    kube.create("statefulsets", object_of("StatefulSet", "demo", "apps/v1", spec=spec))
    status = {"observedGeneration": 100, "updateRevision": "first"}
    kube.patch("statefulsets", "demo", {"status": status}, subresource="status")
    kube.create("configmaps", object_of("ConfigMap", "demo-initconf", data={EXTRA_KEY: "[mysqld]\n"}))
    for number in range(3):
        kube.label("pods", f"demo-{number}", {REVISION_LABEL: "first"})
    yield
    kube.delete("statefulsets", "demo")
    kube.delete("configmaps", "demo-initconf")
