"""Tests that the backup before an upgrade is of the kind that the cluster's schedule takes."""

import pytest

from steps.cluster.model.resource import Cluster
from steps.runbooks.upgrade_cluster.step import _backup_method
from tests.help.workflows.rendered_templates import built


@pytest.mark.parametrize(
    ("annotation", "method"),
    [
        ("", "tiphys"),
        ("exclude=logs.* method=operator", "tiphys"),
        ("parallel=8 method='physical' differential=true", "physical"),
        ("method='physical", "tiphys"),
    ],
)
def test_annotation_selects_the_method(annotation, method):
    assert _backup_method(Cluster(metadata={"annotations": {"tiphys.dev/backup": annotation}})) == method


def test_template_passes_the_method_and_releases_the_donor():
    templates = built("upgrade-cluster")["spec"]["templates"]
    steps = {step["name"]: step for each in templates for group in each.get("steps", []) for step in group}
    values = {each["name"]: each["value"] for each in steps["backup"]["arguments"]["parameters"]}
    assert "steps.check-upgrade.outputs.parameters.backup-method" in values["method"]
    assert values["exclude"] == ""
    assert "!= Succeeded" in steps["release-donor"]["when"]
