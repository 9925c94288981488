"""Tests of the GitHub Sensor and overlay. Deliveries are validated by the same rules as webhook requests."""

import base64
import json
from typing import Any

import pytest

from eventsources import github as source
from eventsources.triggerable import Runbook, triggerable
from sensors import github, runbooks
from tests.help import PROJECT
from tests.help.local.gateway import DRILL
from tests.help.workflows.github import DELIVERY, OURS, dispatch, good
from tests.help.workflows.withheld import WITHHELD
from tiphys.errors import ToolError
from tiphys.install import kustomize, pack
from tiphys.local.events import github as deliveries
from tiphys.local.events.check import check
from tiphys.local.events.triggers import EventIgnored, EventRefused, trigger_workflows


def in_namespace(sensor: dict[str, Any]) -> dict[str, Any]:
    sensor["metadata"]["namespace"] = "tiphys"
    return sensor


SENSOR = in_namespace(github.sensor([*triggerable(), DRILL], OURS))


def github_event(body: Any, kind: str = "repository_dispatch", delivery: str = DELIVERY) -> dict[str, Any]:
    headers = {"X-Github-Event": [kind], **({"X-Github-Delivery": [delivery]} if delivery else {})}
    return deliveries.event(json.dumps(body).encode(), "application/json", headers)


def started(event: dict[str, Any]) -> dict[str, Any]:
    (fired,) = trigger_workflows([SENSOR], "github", "dispatch", event)
    return fired.workflow


def outcome(sensor: dict[str, Any], source: str, name: str, event: dict[str, Any]) -> Any:
    """Return the workflow specs that an event starts, or the reason for its rejection."""
    try:
        return [fired.workflow["spec"] for fired in trigger_workflows([sensor], source, name, event)]
    except EventRefused as refusal:
        return refusal.reason


@pytest.mark.quick_cases("backup", "restore")
@pytest.mark.parametrize("runbook", [*triggerable(), DRILL], ids=lambda runbook: runbook.name)
def test_client_payload_is_handled_like_a_webhook_body(runbook: Runbook) -> None:
    webhook, by_github = (in_namespace(item) for item in (runbooks.sensor([runbook]), github.sensor([runbook], OURS)))
    needed = {p.name: "9.7" if p.form == "version" else good(p) for p in runbook.parameters if p.default is None}
    tried: list[Any] = [needed, {}, None, [], ["a"], "text", 5, {**needed, "clutser": "demo"}]
    tried += [{**needed, name: "x"} for name in WITHHELD.get(runbook.name, ())]
    for parameter in runbook.parameters:
        for value in (
            None,
            "",
            "{{workflow.name}}",
            "a; rm -rf /",
            {"a": 1},
            ["a"],
            " Yes ",
            True,
            7,
            -1,
            1e300,
            "é" * 80,
        ):
            tried.append({**needed, parameter.name: value})
    for body in tried:
        expected = outcome(webhook, "runbooks", runbook.name, {"header": {}, "body": body})
        assert outcome(by_github, "github", "dispatch", github_event(dispatch(runbook.name, body))) == expected, body
    assert isinstance(outcome(by_github, "github", "dispatch", github_event(dispatch(runbook.name, needed))), list)


def test_run_is_named_after_the_delivery_id() -> None:
    for delivery in (DELIVERY, DELIVERY.upper()):
        workflow = started(github_event(dispatch("test-drill", {"cluster": "demo"}), delivery=delivery))
        assert workflow["metadata"]["name"] == f"test-drill-{DELIVERY}"
        assert workflow["metadata"]["labels"]["tiphys.dev/trigger"] == "github"
    assert all(len(f"{runbook.name}-{DELIVERY}") <= 63 for runbook in triggerable())


@pytest.mark.parametrize("delivery", ["", "a b", "{{workflow.name}}", "x" * 41])
def test_invalid_delivery_id_is_rejected(delivery: str) -> None:
    with pytest.raises(EventRefused, match="must be 1 to 40 letters"):
        started(github_event(dispatch("test-drill", {"cluster": "demo"}), delivery=delivery))


@pytest.mark.parametrize(
    "event",
    [
        github_event({"zen": "Keep it logically awesome.", "hook_id": 1, "repository": {"full_name": OURS}}, "ping"),
        # A GitHub App always receives installation events, regardless of its subscriptions.
        github_event(
            {"action": "created", "installation": {"id": 2}, "repositories": [{"full_name": OURS}]}, "installation"
        ),
        github_event(dispatch("test-drill", {"cluster": "demo"}), "push"),
        github_event(dispatch("test-drill", {"cluster": "demo"}), ""),
        github_event(dispatch("no-runbook", {"cluster": "demo"})),
        github_event(dispatch("reap", {})),
        github_event(dispatch(None, {"cluster": "demo"})),
        github_event(dispatch({"a": 1}, {"cluster": "demo"})),
        github_event(dispatch("test-drill", {"cluster": "demo"}, "dba/other")),
        github_event(dispatch("test-drill", {"cluster": "demo"}, "somebody/runbooks")),
        github_event({"action": "test-drill", "client_payload": {"cluster": "demo"}}),
        github_event({"action": "test-drill", "client_payload": {"cluster": "demo"}, "repository": OURS}),
    ],
    ids=range(12),
)
def test_unrelated_event_is_ignored(event: dict[str, Any]) -> None:
    with pytest.raises(EventIgnored):
        started(event)


def test_body_cannot_override_the_event_type_header() -> None:
    body = dispatch("test-drill", {"cluster": "demo"}) | {"X-GitHub-Event": "repository_dispatch"}
    with pytest.raises(EventIgnored):
        started(github_event(body, "push"))


def test_installed_overlay_serves_the_configured_repository() -> None:
    choice = pack.InstallOptions(("production", "github"), repository="DBA/Run.books_1")
    everything = pack.load(choice, "tiphys").objects
    named = {(item["kind"], item["metadata"]["name"]): item for item in everything}
    spec = named["EventSource", "github"]["spec"]["github"]["dispatch"]
    assert spec["repositories"] == [{"owner": "DBA", "names": ["Run.books_1"]}]
    assert spec["webhookSecret"] == {"name": "tiphys-github", "key": "secret"}
    wanted = named["Sensor", "github"]
    (fired,) = trigger_workflows(
        [wanted], "github", "dispatch", github_event(dispatch("check-cluster", {"cluster": "a"}, "dba/run.books_1"))
    )
    assert fired.workflow["metadata"]["name"] == f"check-cluster-{DELIVERY}"
    assert "your-" not in json.dumps([spec, wanted["spec"]])
    assert pack.InstallOptions.recall(choice.remembered()) == choice
    for label in ("eventsource-name", "sensor-name"):
        policies = [item for item in everything if item["kind"] == "NetworkPolicy"]
        (policy,) = [item for item in policies if item["spec"]["podSelector"].get("matchLabels") == {label: "github"}]
        assert policy["spec"]["policyTypes"] == ["Ingress", "Egress"]
        assert bool(policy["spec"]["ingress"]) is (label == "eventsource-name")


@pytest.mark.parametrize("repository", ["", "runbooks", "a/b/c", "a b/c", 'a/"b', "/b", "a/"])
def test_an_install_without_a_repository_is_refused(repository: str) -> None:
    with pytest.raises(ToolError, match="--github OWNER/NAME"):
        pack.load(pack.InstallOptions(("single-node", "github"), repository=repository), "tiphys")


def test_without_the_overlay_there_is_no_endpoint() -> None:
    for size in pack.SIZES:
        assert "github" not in {
            item["metadata"]["name"] for item in pack.load(pack.InstallOptions((size,)), "tiphys").objects
        }


def test_overlay_is_supported_and_fits_in_an_environment_variable() -> None:
    manifests = PROJECT / "manifests"
    built = {item["kind"]: item for item in kustomize.build(manifests / "overlays/github/component")}
    assert check(built["EventSource"]) == [] and check(built["Sensor"]) == []
    variable = base64.b64encode(json.dumps(built["Sensor"], separators=(",", ":")).encode())
    assert len(variable) < 116 * 1024, "Argo Events passes the Sensor in one variable, which Linux limits to 128 KiB"
    for item in built["Sensor"]["spec"]["template"]["container"]["env"]:
        assert "$(" not in item["value"] and "$$" not in item["value"], "the kubelet would expand it"


def test_event_source_with_an_invalid_secret_or_api_token_is_rejected() -> None:
    for change in ({}, {"name": "tiphys-github"}):
        wanted = source.build()
        wanted["spec"]["github"]["dispatch"]["webhookSecret"] = change
        assert any(fault.startswith("spec.github.dispatch.webhookSecret:") for fault in check(wanted))
    wanted = source.build()
    wanted["spec"]["github"]["dispatch"]["apiToken"] = {"name": "a", "key": "b"}
    assert check(wanted) == ["spec.github.dispatch.apiToken: not supported by the local gateway"]
