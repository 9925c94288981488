"""Metrics are emitted only if they have a value, are consistent across templates and appear on the dashboard."""

import json
import re
from collections import defaultdict
from typing import Any

import pytest

from tests.help.workflows.rendered_templates import manifests
from tiphys.monitoring.alerts import ALERTS
from tiphys.monitoring.dashboard import PANELS, Panel, dashboard
from tiphys.monitoring.page import metrics_page
from tiphys.monitoring.queries import series
from workflows.building.metrics import PREFIX
from workflows.building.released_help import RELEASED_HELP

NAME = re.compile(rf"{PREFIX}(tiphys_\w+)(?:\{{(.*?)\}})?(?=[\s\[),]|$)")
RESULT = re.compile(r"outputs\?\.parameters\?\.\['([\w-]+)'\]")
PARAMETER = re.compile(r"workflow\.parameters\.([\w-]+)")


def specs() -> dict[str, dict[str, Any]]:
    """Return the spec of every WorkflowTemplate by its name."""
    return {name: manifest["spec"] for name, manifest in manifests("WorkflowTemplate").items()}


def metrics_of(name: str) -> list[dict[str, Any]]:
    metrics: list[dict[str, Any]] = specs()[name].get("metrics", {}).get("prometheus", [])
    return metrics


def all_metrics() -> list[dict[str, Any]]:
    return [each for name in specs() for each in metrics_of(name)]


def step_metrics() -> list[dict[str, Any]]:
    templates = [item for spec in specs().values() for item in spec["templates"]]
    return [each for item in templates for each in item.get("metrics", {}).get("prometheus", [])]


def labels() -> dict[str, set[str]]:
    """Return the label keys of each emitted metric."""
    return {each["name"]: {label["key"] for label in each["labels"]} for each in all_metrics() + step_metrics()}


@pytest.mark.parametrize("name", sorted(specs()))
def test_metrics_refer_only_to_existing_outputs_and_parameters(name: str) -> None:
    spec = specs()[name]
    parameters = {each["name"] for each in (spec.get("arguments") or {}).get("parameters", [])}
    outputs = [each for item in spec["templates"] for each in item.get("outputs", {}).get("parameters", [])]
    text = json.dumps(metrics_of(name))
    assert set(RESULT.findall(text)) <= {each["globalName"] for each in outputs if "globalName" in each}
    assert set(PARAMETER.findall(text)) <= parameters
    assert ("tiphys_runs_total" in text) == ("cluster" in parameters)
    on_steps = [each for item in spec["templates"] for each in item.get("metrics", {}).get("prometheus", [])]
    assert not any("counter" in each for each in on_steps), "a retried step would be counted twice"


def test_absent_output_causes_no_metrics_error() -> None:
    """Argo substitutes all expressions before it evaluates `when`, and records an error for each missing value."""
    always = {
        "{{workflow.namespace}}",
        "{{workflow.parameters.cluster}}",
        "{{workflow.parameters.fault}}",
        "{{workflow.parameters.template}}",
        "{{status}}",
    }
    for each in all_metrics():
        kind = each.get("gauge") or each["counter"]
        for text in (kind["value"], each.get("when", ""), *(label["value"] for label in each["labels"])):
            if "{{" in text and text not in always:
                # Each metric expression must check Argo's `status` variable, which is set only when the run ends.
                # While the run is in progress, Argo would treat a missing output as an empty string.
                assert re.fullmatch(r"\{\{=status (==|!=) '' [^{}]+\}\}", text), text
        found = RESULT.findall(kind["value"])
        assert all(f"'{result}'" in each["when"] for result in found), "an empty string must not be used as a number"
        # A metric with a `verdict` label needs a `when` condition, so that the label is never empty.
        assert "when" in each or "verdict" not in {label["key"] for label in each["labels"]}


def test_metric_has_the_same_definition_in_all_templates() -> None:
    """Argo rejects a metric whose help text or type differs from an earlier metric with the same name."""
    meanings = defaultdict(set)
    for each in all_metrics() + step_metrics():
        keys = tuple(label["key"] for label in each["labels"])
        meanings[each["name"]].add((each["help"], "gauge" in each, keys))
        assert re.fullmatch(r"tiphys_[a-z_]+", each["name"]) and each["help"].endswith(".")
        assert each["name"].endswith("_total") == ("counter" in each)
        of_namespace = each["name"].startswith(
            ("tiphys_binlog_", "tiphys_schedule_", "tiphys_check_", "tiphys_mirror", "tiphys_standby")
        )
        assert keys[0] == "cluster_namespace" and ("cluster" in keys) != of_namespace
    assert {name: found for name, found in meanings.items() if len(found) > 1} == {}


def test_released_metrics_keep_their_names_and_help_texts() -> None:
    emitted = {(each["name"], each["help"]) for each in all_metrics() + step_metrics() if each["name"] in RELEASED_HELP}
    assert emitted == set(RELEASED_HELP.items())


def test_labels_have_bounded_cardinality() -> None:
    for each in all_metrics():
        for label in each["labels"]:
            assert "workflow.name}}" not in label["value"] and "uid" not in label["value"]
            assert label["key"] in {"cluster_namespace", "cluster", "runbook", "fault", "verdict", "phase", "severity"}


def test_run_emits_each_series_once() -> None:
    for name in specs():
        seen = [(each["name"], tuple(label["value"] for label in each["labels"])) for each in metrics_of(name)]
        assert len(set(seen)) == len(seen), name


def queried_labels(expressions: list[str]) -> dict[str, set[str]]:
    """Return the labels that the expressions use, by metric name."""
    found: dict[str, set[str]] = {}
    for expression in expressions:
        matches = NAME.findall(expression)
        assert len(matches) == expression.count(PREFIX), expression
        grouped = {label for group in re.findall(r"by \((.*?)\)", expression) for label in group.split(", ")}
        # Each label in a `by` clause must exist on at least one of the expression's metrics.
        assert grouped <= {label for name, _ in matches for label in labels()[name]}, expression
        for name, selector in matches:
            selected = {part.split("=")[0].rstrip("!") for part in selector.split(", ") if part}
            found.setdefault(name, set()).update(selected)
    return found


def test_dashboard_shows_exactly_the_emitted_metrics() -> None:
    parsed = json.loads(dashboard())
    shown = queried_labels([target["expr"] for panel in parsed["panels"] for target in panel["targets"]])
    assert set(shown) == set(labels())
    for name, wanted in shown.items():
        assert wanted <= labels()[name], name
    legends = [target["legendFormat"] for panel in parsed["panels"] for target in panel["targets"]]
    for panel in parsed["panels"]:
        for target in panel["targets"]:
            (name, *_) = NAME.findall(target["expr"])[0]
            assert set(re.findall(r"\{\{(\w+)\}\}", target["legendFormat"])) <= labels()[name]
    assert any(legends)
    for variable in parsed["templating"]["list"][1:]:
        assert "tiphys_runs_total" in queried_labels([variable["definition"]])


def test_dashboard_counts_the_first_run_of_a_series() -> None:
    """On a real Prometheus server, `increase` alone returned 0 for a counter that had recorded only one run."""
    expressions = [target["expr"] for panel in json.loads(dashboard())["panels"] for target in panel["targets"]]
    counted = [each for each in expressions if "_total" in each]
    assert len(counted) == 3
    for each in counted:
        selector = re.escape(re.findall(r"increase\((\S+\{.*?\})\[\$__range\]\)", each)[0])
        first = rf"\(min_over_time\({selector}\[\$__range\]\) unless {selector} offset \$__range\)"
        grown = rf"round\(increase\({selector}\[\$__range\]\)\)"
        assert re.search(rf"\(\({grown} \+ {first}\) or {first} or {grown}, ", each), each


def test_alerts_use_only_emitted_metrics_and_labels() -> None:
    for name, wanted in queried_labels([each.expression for each in ALERTS]).items():
        assert wanted <= labels()[name]


def test_dashboard_panels_do_not_overlap() -> None:
    taken: set[tuple[int, int]] = set()
    for panel in json.loads(dashboard())["panels"]:
        at = panel["gridPos"]
        cells = {(x, y) for x in range(at["x"], at["x"] + at["w"]) for y in range(at["y"], at["y"] + at["h"])}
        assert not cells & taken and at["x"] + at["w"] <= 24
        taken |= cells
    wrapped = json.loads(dashboard([Panel("one", "stat", [], width=16), Panel("two", "stat", [], width=12)]))
    assert [panel["gridPos"]["y"] for panel in wrapped["panels"]] == [0, 8]
    assert len({panel.title for panel in PANELS}) == len(PANELS)


def test_query_for_an_unknown_metric_or_label_is_rejected() -> None:
    with pytest.raises(ValueError, match="tiphys_rto"):
        series("tiphys_rto")
    with pytest.raises(ValueError, match="no label pod"):
        series("tiphys_lost_writes", pod='="x"')


def test_the_page_lists_every_metric_and_alert() -> None:
    page = metrics_page()
    assert [name for name in labels() if f"| `{PREFIX}{name}` |" not in page] == []
    assert [each.name for each in ALERTS if f"| `{each.name}` |" not in page] == []
