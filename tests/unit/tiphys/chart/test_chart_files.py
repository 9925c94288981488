"""Tests of the chart's generated files. tests/servers/tiphys/chart/test_chart.py renders them with Helm."""

import re
from pathlib import Path

import yaml

from tests.help import PROJECT
from tiphys.chart import files
from tiphys.rendering import Rendering


def test_new_objects_and_settings_need_no_change_to_the_generator() -> None:
    variable = {"name": "NEW", "valueFrom": {"configMapKeyRef": {"name": "tiphys-settings", "key": "new-setting"}}}
    template = {"kind": "WorkflowTemplate", "metadata": {"name": "new"}, "spec": {"env": [variable]}}
    role = {"kind": "ClusterRole", "metadata": {"name": "new", "labels": {"tiphys.dev/part": "nodes"}}}
    documents = files.documents([template, role])
    objects = {path: item for path, item in documents.items() if "kind" in item and "/delegation/" not in path}
    assert {path: item["metadata"]["name"] for path, item in objects.items()} == {
        "charts/objects/kit/workflowtemplate-new.yaml": "new",
        "charts/objects/nodes/clusterrole-new.yaml": "new-@NAMESPACE@",
    }
    assert "new-setting" in documents["values.schema.json"]["properties"]["settings"]["properties"]


def test_a_chart_object_without_a_source_is_reported_and_deleted(tmp_path: Path) -> None:
    base = tmp_path / "manifests" / "base"
    stale = tmp_path / "charts" / "tiphys" / "charts" / "objects" / "kit" / "role-old.yaml"
    for folder in (base, stale.parent):
        folder.mkdir(parents=True)
    stale.write_text("kind: Role\n")
    rendering = Rendering(base, {}, {})
    (difference,) = rendering.differences()
    assert difference.endswith("role-old.yaml: is no longer generated")
    rendering.write()
    assert not stale.exists()


def test_schema_defaults_and_manual_list_the_same_values() -> None:
    def names(tree: dict) -> set[str]:
        mappings = {name: keys for name, keys in tree.items() if isinstance(keys, dict)}
        nested = {name: keys for name, keys in mappings.items() if keys and name not in ("settings", "resources")}
        return (tree.keys() - nested.keys()) | {f"{name}.{key}" for name, keys in nested.items() for key in keys}

    schema = files.documents([])["values.schema.json"]["properties"]
    set_by_helm = {"global", "enabled", "objects"}
    declared = names({name: value.get("properties") for name, value in schema.items()}) - set_by_helm
    assert names(yaml.safe_load((PROJECT / "charts" / "tiphys" / "values.yaml").read_text())) == declared
    table = (PROJECT / "docs" / "settings.md").read_text().split("## Chart values")[1].split("\n## ")[0]
    assert set(re.findall(r"^\| `([\w.]+)` \|", table, re.MULTILINE)) == declared
