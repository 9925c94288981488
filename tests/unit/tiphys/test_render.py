"""Tests of manifest rendering: unambiguous YAML strings, deterministic output and detection of outdated files."""

import functools
import itertools
import random
from pathlib import Path

import pytest
import yaml
from click.testing import CliRunner

from tests.help import PROJECT
from tiphys.cli import cli
from tiphys.commands.render import render
from tiphys.rendering import Rendering, built, not_honoured
from tiphys.yaml_text import as_yaml


@pytest.mark.parametrize(
    "text",
    [
        "on",
        "off",
        "no",
        "No",
        "y",
        "N",
        "yes",
        "true",
        "null",
        "~",
        "",
        "1",
        "1.5",
        "1e3",
        "0x1f",
        "0o7",
        "1_000",
        "=",
        "<<",
    ]
    + [
        "2026-11-21",
        "12:30:45",
        ".5",
        "-1",
        "+1",
        "- a",
        "a: b",
        "#a",
        "{{x}}",
        "*a",
        "&a",
        "a\nb\n",
        " a",
        "a ",
        "é",
        "'",
    ],
)
def test_ambiguous_string_round_trips_as_a_string(text: str) -> None:
    written = as_yaml({"key": text, text: "value"})
    assert yaml.safe_load(written) == {"key": text, text: "value"}
    if text.isalnum() and text.isascii() and text != "é":
        assert f'"{text}": value' in written and f'key: "{text}"' in written


def test_output_is_independent_of_key_order() -> None:
    value = {"b": 1, "a": [{"z": 1, "x": 2}], "kind": "K", "apiVersion": "v", "metadata": {"name": "m"}}
    texts = set()
    for keys in itertools.islice(itertools.permutations(value), 20):
        texts.add(as_yaml({key: value[key] for key in keys}))
    assert len(texts) == 1
    assert texts.pop().startswith("apiVersion: v\nkind: K\nmetadata:\n  name: m\na:\n  - x: 2\n")


def test_shared_values_are_written_without_anchors() -> None:
    shared = {"name": "secret"}
    assert "&" not in as_yaml([shared, shared])


def test_multiline_strings_use_block_style() -> None:
    assert "script: |\n  local a = 1\n  return a\n" in as_yaml({"script": "local a = 1\nreturn a\n"})


def test_every_module_builds_an_object_of_its_name() -> None:
    names = [(package, manifest["kind"], manifest["metadata"]["name"]) for package, _, manifest in built()]
    assert ("workflows", "WorkflowTemplate", "failover-drill") in names
    assert ("eventsources", "EventSource", "runbooks") in names and ("sensors", "Sensor", "runbooks") in names


def test_committed_manifests_match_the_rendered_output() -> None:
    CliRunner().invoke(cli, ["--help"])  # Click adds -h at the first call, which `tiphys render` has made by then.
    rendering = Rendering.of_project(PROJECT / "manifests" / "base")
    assert rendering.differences() == []
    assert not_honoured(rendering.objects) == []


def test_the_kustomization_lists_every_file() -> None:
    base = PROJECT / "manifests" / "base"
    listed = set(yaml.safe_load((base / "kustomization.yaml").read_text())["resources"])
    assert listed == {str(path.relative_to(base)) for path in base.rglob("*.yaml")} - {"kustomization.yaml"}


@pytest.mark.variation
def test_check_reports_changed_missing_and_stale_files(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    base = tmp_path / "base"
    base.mkdir()
    (base / "mine.yaml").write_text("apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: mine\n")
    tool = CliRunner()
    first = tool.invoke(render, ["--out", str(tmp_path)])
    assert first.exit_code == 0, first.output
    # Two renderings are enough to prove that the output is deterministic, so cache the second one to save time.
    monkeypatch.setattr(Rendering, "of_project", functools.cache(Rendering.of_project))
    assert "mine.yaml" in yaml.safe_load((base / "kustomization.yaml").read_text())["resources"]
    assert tool.invoke(render, ["--check", "--out", str(tmp_path)]).exit_code == 0
    again = {path: path.read_bytes() for path in base.rglob("*.yaml")}
    assert "0 changed" in tool.invoke(render, ["--out", str(tmp_path)]).output
    assert {path: path.read_bytes() for path in base.rglob("*.yaml")} == again

    changed, missing, stale = base / "sensors/runbooks.yaml", base / "workflows/reap.yaml", base / "workflows/old.yaml"
    changed.write_text(changed.read_text() + "# by hand\n")
    missing.unlink()
    stale.write_text("kind: Workflow\n")
    result = tool.invoke(render, ["--check", "--out", str(tmp_path)])
    assert result.exit_code == 1
    assert f"{changed}: is out of date" in result.output and f"{missing}: is missing" in result.output
    assert f"{stale}: is no longer generated" in result.output and "3 problems; run `tiphys render`" in result.output
    assert "3 changed" in tool.invoke(render, ["--out", str(tmp_path)]).output
    assert not stale.exists() and tool.invoke(render, ["--check", "--out", str(tmp_path)]).exit_code == 0


@pytest.mark.variation
def test_rendering_fails_on_an_unsupported_field(tmp_path: Path) -> None:
    base = tmp_path / "base"
    base.mkdir()
    (base / "dag.yaml").write_text(
        as_yaml(
            {
                "apiVersion": "argoproj.io/v1alpha1",
                "kind": "WorkflowTemplate",
                "metadata": {"name": "dag"},
                "spec": {"entrypoint": "a", "templates": [{"name": "a", "dag": {"tasks": []}}]},
            }
        )
    )
    result = CliRunner().invoke(render, ["--out", str(tmp_path)])
    assert result.exit_code == 1 and "dag.yaml#0: spec.templates[0].dag" in result.output


def test_random_strings_round_trip() -> None:
    choose = random.Random(5)
    letters = "yn0123456789.:-+e_ ~#{}[]'\"\\\nonf"
    for _ in range(300):
        text = "".join(choose.choice(letters) for _ in range(choose.randint(0, 8)))
        assert yaml.safe_load(as_yaml({"a": text, "b": [text]})) == {"a": text, "b": [text]}
