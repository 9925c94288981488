"""Tests of the rendered Sensor filters, run in the gateway's Lua sandbox with valid and invalid bodies."""

import copy
import json
import re
from typing import Any

import pytest
import yaml

from eventsources.github import build as build_github_source
from eventsources.nulls import GITHUB_PARAMETERS, WEBHOOK_PARAMETERS, nullable_parameters
from eventsources.runbooks import build as build_event_source
from eventsources.triggerable import NARROWED, Runbook, runbook_of, triggerable
from sensors.calendar import build as build_calendar
from sensors.github import build as build_github
from sensors.lua import lua_class, shared_environment, transform
from sensors.runbooks import build as build_sensor
from sensors.runbooks import sensor
from steps.clients.kube.workflows import arguments_of
from steps.core.parameters import CLUSTER_NAME, NAMESPACE_NAME, OBJECT_NAME, Parameter, Text
from steps.core.runbook import declarations, priority_of
from steps.runbooks.reap.dead_letters import LABEL, matches_run, read
from tests.help import PROJECT
from tests.help.local.gateway import DRILL, template
from tests.help.workflows.rendered_templates import built
from tests.help.workflows.withheld import WITHHELD
from tiphys.commands.runs import NAME
from tiphys.local.events.check import alternatives, check
from tiphys.local.events.delivery import Backoff
from tiphys.local.events.lua import ScriptError, run
from tiphys.local.events.triggers import EventRefused, trigger_workflows
from tiphys.runs.keys import normalize_key

BASE = PROJECT / "manifests/base"
RUNBOOKS = [*triggerable(), DRILL]
SENSOR = sensor(RUNBOOKS)
SENSOR["metadata"]["namespace"] = "tiphys"
EACH = pytest.mark.parametrize("runbook", RUNBOOKS, ids=lambda runbook: runbook.name)


def good_value(parameter: Parameter) -> Any:
    if parameter.name == "allow-outage":
        return "false"
    if parameter.enum:
        return parameter.enum[0]
    if parameter.kind in ("integer", "number"):
        return parameter.minimum if parameter.minimum is not None else 1
    if parameter.text:
        examples = {"duration": "1h", "size": "5Gi", "version": "9.7.4"}
        return examples.get(parameter.form, parameter.text.first[0] + parameter.text.last[-1])
    return "a text"


def good_body(runbook: Runbook, everything: bool = False) -> dict[str, Any]:
    return {p.name: good_value(p) for p in runbook.parameters if everything or p.default is None}


def event(body: Any, key: str | None = None) -> dict[str, Any]:
    header = {"Content-Type": ["application/json"], **({"Idempotency-Key": [key]} if key is not None else {})}
    return {"header": header, "body": body}


def started(runbook: Runbook, body: Any, key: str | None = None) -> dict[str, Any]:
    """Return the Workflow that a webhook request with this body starts."""
    (fired,) = trigger_workflows([SENSOR], "runbooks", runbook.name, event(body, key))
    return fired.workflow


def reason(runbook: Runbook, body: Any, key: str | None = None) -> str:
    with pytest.raises(EventRefused) as refusal:
        started(runbook, body, key)
    return refusal.value.reason


@EACH
def test_a_good_body_becomes_the_templates_workflow(runbook: Runbook) -> None:
    for everything in (False, True):
        body = good_body(runbook, everything)
        workflow = started(runbook, body)
        assert workflow["spec"]["workflowTemplateRef"] == {"name": runbook.name}
        assert workflow["metadata"]["generateName"] == f"{runbook.name}-" and "name" not in workflow["metadata"]
        got = {p["name"]: p["value"] for p in workflow["spec"]["arguments"]["parameters"]}
        assert list(got) == [p.name for p in runbook.parameters]
        for parameter in runbook.parameters:
            given = parameter.name in body
            expected = str(body[parameter.name]) if given else parameter.default
            assert got[parameter.name] == expected or float(got[parameter.name]) == float(expected)


@EACH
def test_idempotency_key_is_the_suffix_of_the_run_name(runbook: Runbook) -> None:
    workflow = started(runbook, good_body(runbook), "2026-11-a1")
    assert workflow["metadata"]["name"] == f"{runbook.name}-2026-11-a1"
    assert len(f"{runbook.name}-") + 40 <= 63


@pytest.mark.parametrize("key", ["72D3162E-CC78-11E3-81AB-4C9367DC0958", "Release_1.2", f'"{"a" * 40}"'])
def test_sensor_and_command_line_give_a_key_the_same_name(key: str) -> None:
    longest = max(RUNBOOKS, key=lambda runbook: len(runbook.name))
    name = started(longest, good_body(longest), key)["metadata"]["name"]
    assert name == f"{longest.name}-{normalize_key(key)}" and NAME.fullmatch(name)


@pytest.mark.parametrize(("number", "text"), [(1, "true"), (0, "false")])
def test_one_and_zero_are_booleans(number: int, text: str) -> None:
    assert arguments_of(started(DRILL, {"cluster": "demo", "dry-run": number}))["dry-run"] == text
    assert "is not one of" in reason(DRILL, {"cluster": "demo", "dry-run": number + 2})


def test_event_sources_drop_null_before_any_change() -> None:
    routes = build_event_source()["spec"]["webhook"]
    for name in routes.keys() & declarations().keys():
        if declarations()[name].dry_run or declarations()[name].needs_approval:
            nullable = nullable_parameters(routes[name]["filter"], WEBHOOK_PARAMETERS)
            assert set(nullable) == set(declarations()[name].webhook) - {"dry-run"}, name
    assert "filter" not in routes["backup"] and "filter" not in routes["alertmanager"]
    nullable = nullable_parameters(build_github_source()["spec"]["github"]["dispatch"]["filter"], GITHUB_PARAMETERS)
    assert "routers" in nullable and "dry-run" not in nullable


@EACH
@pytest.mark.parametrize("key", ["", "-a", "a-", "a.", "a b", "a\n", "ä", '"a', '""', "x" * 41, "{{workflow.name}}"])
def test_a_bad_key_is_refused(runbook: Runbook, key: str) -> None:
    assert "Idempotency-Key" in reason(runbook, good_body(runbook), key)


@EACH
@pytest.mark.parametrize("key", [None, pytest.param("k", marks=pytest.mark.variation)])
def test_bad_bodies_are_refused(runbook: Runbook, key: str | None) -> None:
    good = good_body(runbook, everything=True)
    assert started(runbook, good, key)
    for parameter in runbook.parameters:
        if parameter.default is None:
            assert f"{parameter.name!r} is missing" in reason(runbook, {**good, parameter.name: None}, key)
            missing = {name: value for name, value in good.items() if name != parameter.name}
            assert f"{parameter.name!r} is missing" in reason(runbook, missing, key)
        for bad in ("{{workflow.name}}", "{{=sprig.env('HOME')}}", {"a": 1}, ["a"], {}, []):
            assert f"parameter {parameter.name!r}: " in reason(runbook, {**good, parameter.name: bad}, key)
        if parameter.kind != "text":
            for bad in ("no-such-value", "{{", "1; rm", "0x10", "1e3", "nan", "inf", "1 1", "é" * 80):
                assert f"parameter {parameter.name!r}: " in reason(runbook, {**good, parameter.name: bad}, key)
        if parameter.kind in ("integer", "number"):
            assert parameter.name in reason(runbook, {**good, parameter.name: True}, key)
        if parameter.kind == "text":
            assert parameter.name in reason(runbook, {**good, parameter.name: 5}, key)
    assert "unknown parameter 'clutser'" in reason(runbook, {**good, "clutser": "demo"}, key)
    assert "unknown parameter 'x" in reason(runbook, {**good, "x" * 100: 1}, key)
    for bad in (["a"], [], {}, "text", 5, None, True):
        assert reason(runbook, bad, key)


@EACH
def test_body_can_set_only_parameter_values(runbook: Runbook) -> None:
    good = good_body(runbook, everything=True)
    names = ["spec", "metadata", "namespace", "serviceAccountName", "image", "entrypoint", "workflowTemplateRef"]
    names += ["template", "run", "body", "header", "name", "generateName", "labels", "podSpecPatch", "arguments"]
    names += [
        "spec.serviceAccountName",
        "metadata.name",
        "Cluster",
        "cluster ",
        "cluster\0",
        "cluster.x",
        "0",
        "",
        "@this",
    ]
    for name in names:
        if name not in good:
            assert "unknown parameter" in reason(runbook, {**good, name: "x"}, "k"), name
    plain, chosen = started(runbook, good_body(runbook), "k"), started(runbook, good, "k")
    for workflow in (plain, chosen):
        for parameter in workflow["spec"]["arguments"]["parameters"]:
            assert set(parameter) == {"name", "value"} and isinstance(parameter["value"], str)
            parameter["value"] = ""
    assert plain == chosen


@EACH
def test_numbers_outside_their_limits_are_rejected(runbook: Runbook) -> None:
    for parameter in runbook.parameters:
        good = good_body(runbook)
        if parameter.minimum is not None:
            assert "less than" in reason(runbook, {**good, parameter.name: parameter.minimum - 1})
            assert "less than" in reason(runbook, {**good, parameter.name: str(int(parameter.minimum) - 1)})
        if parameter.maximum is not None:
            assert "more than" in reason(runbook, {**good, parameter.name: parameter.maximum + 1})
            assert started(runbook, {**good, parameter.name: parameter.maximum})
        if parameter.kind == "integer":
            assert "not a valid integer" in reason(runbook, {**good, parameter.name: (parameter.minimum or 0) + 0.5})
            assert "than" in reason(runbook, {**good, parameter.name: 1e300})


@pytest.mark.parametrize(
    "text", [CLUSTER_NAME, OBJECT_NAME, NAMESPACE_NAME, Text("odd", "a-z0-9_.:/%+-", 9, last="a-z")]
)
def test_filter_and_step_accept_the_same_strings(text: Text) -> None:
    runbook = Runbook("r", (Parameter("t", "", None, (), "text", text=text),))
    filter_only = """
        local rules = loadstring(os.getenv("TIPHYS_RULES"))().r
        for key, value in pairs(rules[1].text) do rules[1][key] = value end
        return (loadstring(os.getenv("TIPHYS_FILTER"))(event, rules))
    """
    tried = ["a", "ab", "a-b", "-a", "a-", "a.b", "9a", "a9", "A", "a b", "a\n", "", "é", "a%b", "a_b", "a/b:c", "a+b"]
    tried += ["a" * n for n in (text.max_length - 1, text.max_length, text.max_length + 1)]
    for value in tried:
        passes = run(filter_only, event({"t": value}), shared_environment([runbook])).value
        assert passes is bool(re.fullmatch(text.regex[1:-1], value, re.DOTALL)), value


@EACH
def test_no_webhook_allows_an_outage(runbook: Runbook) -> None:
    for value in (True, "true", " Yes"):
        assert "allow-outage" in reason(runbook, {**good_body(runbook), "allow-outage": value})


def test_lua_character_classes_are_escaped() -> None:
    assert lua_class("a-z0-9.%-") == "a-z0-9%.%%%-"


def run_triggers(manifest: dict[str, Any]) -> list[dict[str, Any]]:
    return [
        trigger for trigger in manifest["spec"]["triggers"] if trigger["template"]["name"] not in ("probe", "rejected")
    ]


@EACH
def test_targets_have_no_fallback_anywhere(runbook: Runbook) -> None:
    body = good_body(runbook, everything=True)
    for name in body.keys() & {"cluster", "namespace", "backup"}:
        assert "is missing" in reason(runbook, body | {name: None})
    spec = started(runbook, body)["spec"]
    del spec["workflowTemplateRef"], spec["arguments"]
    assert json.dumps(spec) == json.dumps(priority_of(runbook.name))


def test_every_trigger_has_retries_a_rate_limit_and_a_dead_letter() -> None:
    triggers = [each for build in (build_sensor, build_calendar, build_github) for each in run_triggers(build())]
    assert len(triggers) == 3
    for trigger in triggers:
        last = trigger["dlqTrigger"]
        assert trigger["atLeastOnce"] and last["atLeastOnce"], "without atLeastOnce, Argo Events tries only once"
        assert trigger["rateLimit"]["requestsPerUnit"] >= 1 and trigger["retryStrategy"]["steps"] > 1
        assert sum(Backoff.of({**last["retryStrategy"], "jitter": 0}).pauses()) > 300, (
            "retries must outlast an API server outage"
        )
        letter, workflow = (item["template"]["k8s"]["source"]["resource"] for item in (last, trigger))
        assert LABEL in letter["metadata"]["labels"] and "name" not in letter["metadata"]
        assert letter["data"]["template"] == workflow["spec"]["workflowTemplateRef"]["name"]
        copies = [item["src"] for item in last["template"]["k8s"]["parameters"] if "dataKey" in item["src"]]
        assert {source["dependencyName"] for source in copies} == set(alternatives(trigger))


@EACH
def test_dead_letter_matches_only_its_own_run(runbook: Runbook) -> None:
    wanted = sensor(RUNBOOKS)
    wanted["metadata"]["namespace"] = "tiphys"
    for everything in (False, True):
        (fired,) = trigger_workflows([wanted], "runbooks", runbook.name, event(good_body(runbook, everything), "k"))
        assert fired.dead_letter and matches_run(read({**fired.dead_letter, "metadata": {"name": "x"}}), fired.workflow)
        other = good_body(runbook, everything) | {runbook.parameters[0].name: "other"}
        (fired_other,) = trigger_workflows([wanted], "runbooks", runbook.name, event(other, "k"))
        assert not matches_run(read({**fired.dead_letter, "metadata": {"name": "x"}}), fired_other.workflow)


def test_filter_fails_without_its_validation_script() -> None:
    with pytest.raises(ScriptError, match="attempt to call a nil value"):
        run(transform(DRILL.name), event({"cluster": "demo"}))


def test_code_compiled_by_a_filter_stays_in_the_sandbox() -> None:
    for text in ("return io", "return loadfile", "return debug", "return os.execute"):
        assert run(f'return tostring(loadstring("{text}")())', {}).value == "nil"
    assert run('return tostring((loadstring("\\27Lua")))', {}).value == "nil"


@pytest.mark.parametrize("folder", ["eventsources", "sensors"])
def test_the_pods_of_argo_events_are_confined(folder: str) -> None:
    bus = yaml.load((BASE / "eventbus.yaml").read_text(), yaml.CSafeLoader)["spec"]["jetstream"]
    for file in (BASE / folder).glob("*.yaml"):
        if (manifest := yaml.load(file.read_text(), yaml.CSafeLoader))["kind"] == "ConfigMap":
            continue
        pod = manifest["spec"]["template"]
        assert pod["securityContext"] | {"fsGroup": 65532} == bus["securityContext"], (
            "the bus also needs fsGroup for its volume"
        )
        for part in ("containerTemplate", "metricsContainerTemplate", "reloaderContainerTemplate"):
            assert bus[part]["securityContext"] == pod["container"]["securityContext"]


def test_event_source_and_sensor_list_the_same_runbooks_and_are_supported() -> None:
    source, wanted = build_event_source(), build_sensor()
    assert check(source) == [] and check(wanted) == []
    names = {runbook.name for runbook in triggerable()}
    assert names == set(source["spec"]["webhook"]) - {"alertmanager"}
    assert names | {"probe"} == {dependency["eventName"] for dependency in wanted["spec"]["dependencies"]}
    assert "failover-drill" in names and "reap" not in names


def test_parameters_that_bypass_a_guard_are_rejected() -> None:
    runbooks = {runbook.name: runbook for runbook in triggerable()}
    for name, withheld in WITHHELD.items():
        for parameter in withheld:
            rejection = reason(runbooks[name], {**good_body(runbooks[name]), parameter: "x"})
            assert f"unknown parameter '{parameter}'" in rejection


def test_both_drills_withhold_the_same_parameters() -> None:
    drills = ("failover-drill", "node-drain-drill")
    withheld = frozenset().union(*(WITHHELD[name] for name in drills))
    for runbook in triggerable():
        if runbook.name in drills:
            assert not withheld & {parameter.name for parameter in runbook.parameters}, runbook.name


@pytest.mark.parametrize("location", ["s3://anybodys-bucket/dump/", "mysqlbackup/demo-1", "s3://x", "a/b"])
def test_webhook_restore_accepts_only_tiphys_backup_names(location: str) -> None:
    restore = next(runbook for runbook in triggerable() if runbook.name == "restore")
    assert "'backup'" in reason(restore, {"cluster": "demo", "backup": location})
    for name in ("latest", "demo-20261121-020000"):
        assert started(restore, {"cluster": "demo", "backup": name})


def test_every_narrowed_parameter_exists_in_its_template() -> None:
    runbooks = {runbook.name: runbook for runbook in triggerable()}
    for name, narrowed in NARROWED.items():
        known = {parameter.name: parameter for parameter in runbooks[name].parameters}
        assert all(known[parameter].text is text for parameter, text in narrowed.items())


def test_every_withheld_parameter_exists_and_has_a_default() -> None:
    for name, withheld in WITHHELD.items():
        known = {p["name"]: p for p in built(name)["spec"]["arguments"]["parameters"]}
        assert all("value" in known[parameter] for parameter in withheld)


def test_runbook_is_derived_from_the_template_parameters() -> None:
    result = runbook_of(template(DRILL))
    assert [p.name for p in result.parameters] == [p.name for p in DRILL.parameters]
    assert result.parameters[0].default is None and result.parameters[1].enum == ("crash", "delete-pod", "switchover")


@pytest.mark.parametrize(
    ("path", "change"),
    [
        ("spec.dependencies[0].filters.exprs", lambda s: s["dependencies"][0]["filters"].update(exprs=[])),
        ("spec.dependencies[0].transform.jq", lambda s: s["dependencies"][0]["transform"].update(jq=".")),
        ("spec.triggers[0].policy", lambda s: s["triggers"][0].update(policy={})),
        ("spec.triggers[0].template.conditions", lambda s: s["triggers"][0]["template"].update(conditions="a && b")),
        ("spec.triggers[0].template.conditions", lambda s: s["triggers"][0]["template"].pop("conditions")),
        ("spec.triggers[0].template.argoWorkflow", lambda s: s["triggers"][0]["template"].update(argoWorkflow={})),
        (
            "spec.triggers[0].template.k8s.operation",
            lambda s: s["triggers"][0]["template"]["k8s"].update(operation="delete"),
        ),
        (
            "spec.triggers[0].template.k8s.parameters[0].src.dataTemplate",
            lambda s: s["triggers"][0]["template"]["k8s"]["parameters"][0]["src"].update(dataTemplate="x"),
        ),
        (
            "spec.triggers[0].template.k8s.parameters[0].src.dataKey",
            lambda s: s["triggers"][0]["template"]["k8s"]["parameters"][0]["src"].update(dataKey="body.#.a"),
        ),
        (
            "spec.triggers[0].template.k8s.source.resource.metadata",
            lambda s: s["triggers"][0]["template"]["k8s"]["source"]["resource"].pop("metadata"),
        ),
        (
            "spec.template.container.env[0].valueFrom",
            lambda s: s["template"]["container"]["env"].insert(0, {"name": "A", "valueFrom": {}}),
        ),
        ("spec.errorOnFailedRound", lambda s: s.update(errorOnFailedRound=True)),
    ],
)
def test_unsupported_sensor_field_is_reported_with_its_path(path: str, change: Any) -> None:
    wanted = copy.deepcopy(sensor([DRILL]))
    change(wanted["spec"])
    faults = check(wanted)
    assert any(fault.startswith(f"{path}:") for fault in faults), faults


@pytest.mark.parametrize(
    ("path", "change"),
    [
        ("spec.gitlab", lambda s: s.update(gitlab={})),
        ("spec.webhook.failover-drill.filter", lambda s: s["webhook"]["failover-drill"].update(filter={})),
        ("spec.webhook.failover-drill.method", lambda s: s["webhook"]["failover-drill"].update(method="GET")),
        ("spec.webhook.failover-drill.authSecret", lambda s: s["webhook"]["failover-drill"].pop("authSecret")),
        (
            "spec.webhook.failover-drill.serverCertSecret",
            lambda s: s["webhook"]["failover-drill"].update(serverCertSecret={}),
        ),
        (
            "spec.webhook.failover-drill.maxPayloadSize",
            lambda s: s["webhook"]["failover-drill"].update(maxPayloadSize="x"),
        ),
        ("spec.webhook.failover-drill.endpoint", lambda s: s["webhook"]["failover-drill"].update(endpoint="/health")),
    ],
)
def test_unsupported_event_source_field_is_reported_with_its_path(path: str, change: Any) -> None:
    wanted = copy.deepcopy(build_event_source())
    change(wanted["spec"])
    faults = check(wanted)
    assert any(fault.startswith(f"{path}:") for fault in faults), faults


@pytest.mark.parametrize(
    "spec",
    [
        None,
        {"dependencies": [{}], "triggers": [{}]},
        {"dependencies": "x", "triggers": "y"},
        {"dependencies": [{"name": "a", "eventSourceName": "s", "eventName": "e"}], "triggers": [{"template": []}]},
        {"dependencies": [], "triggers": [{"template": {"name": "t", "conditions": "a", "k8s": "x"}}]},
    ],
)
def test_malformed_sensor_is_reported_without_an_exception(spec: Any) -> None:
    assert check({"kind": "Sensor", "spec": spec})


def test_malformed_event_source_is_reported_without_an_exception() -> None:
    assert check({"kind": "EventSource", "spec": {"webhook": {"a": "b"}}})
    assert check({"kind": "EventSource", "spec": {"webhook": {"a": {}}}})
    assert check({"kind": "EventSource", "spec": {"webhook": ["a"]}})
