"""Tests that the Sensors fit in the variable in which Argo Events passes them."""

from dataclasses import replace
from itertools import cycle, islice

import pytest

from eventsources.triggerable import Runbook, triggerable
from sensors import alerts, github, runbooks
from sensors.size import LIMIT, size_of
from tests.help.workflows.github import DELIVERY, dispatch
from tiphys import rendering
from tiphys.install.shared_bus import move_to_shared_bus
from tiphys.local.events.triggers import trigger_letters, trigger_workflows

# The parameters get other names, so that the copies cannot share their rules.
SIXTY = [
    Runbook(f"{each.name}-{n}", tuple(replace(p, name=f"{p.name}-{n}", default="1") for p in each.parameters))
    for n, each in enumerate(islice(cycle(triggerable()), 60))
]


def sixty(module, monkeypatch):
    monkeypatch.setattr(module, "triggerable", lambda: SIXTY)
    sensors = module.build_all()
    assert len({each["metadata"]["name"] for each in sensors}) == len(sensors) > 1
    assert all(size_of(each) < LIMIT * 5 / 8 for each in move_to_shared_bus(sensors, "n" * 30, "argo-events"))
    return [each | {"metadata": each["metadata"] | {"namespace": "tiphys"}} for each in sensors]


def test_sixty_webhooks_fit_and_keep_their_routes_and_run_names(monkeypatch):
    sensors = sixty(runbooks, monkeypatch)
    for each in SIXTY:
        [fired] = trigger_workflows(sensors, "runbooks", each.name, {"header": {"Idempotency-Key": ["k"]}, "body": {}})
        assert fired.workflow["metadata"]["name"] == f"{each.name}-k"


def test_github_delivery_is_handled_by_one_of_several_sensors(monkeypatch):
    sensors = sixty(github, monkeypatch)

    def handled(by, name, payload):
        body = dispatch(name, payload, "your-organization/your-repository")
        body |= {"X-GitHub-Event": "repository_dispatch", "X-GitHub-Delivery": DELIVERY}
        return len(list(by(sensors, "github", "dispatch", {"body": body})))

    for name in (SIXTY[0].name, SIXTY[-1].name):
        assert (handled(trigger_workflows, name, {}), handled(trigger_letters, name, {})) == (1, 0)
        assert handled(trigger_letters, name, {"extra": 1}) == 1
    assert handled(trigger_letters, "unknown", {}) == 1


def test_rendering_fails_above_three_quarters(monkeypatch):
    monkeypatch.setattr(rendering, "PACKAGES", ("sensors",))
    monkeypatch.setattr(
        alerts, "build", lambda: {"kind": "Sensor", "metadata": {"name": "alerts"}, "spec": "<" * 12300}
    )
    with pytest.raises(ValueError, match=r"Sensor alerts has 98\d+ bytes.* 75%"):
        list(rendering.built())


def test_kubelet_would_expand_nothing_in_the_scripts():
    for variable in runbooks.build()["spec"]["template"]["container"]["env"]:
        assert "$(" not in variable["value"] and "$$" not in variable["value"]
