"""Tests of the hourly check's test event, through the local gateway."""

import pytest

from eventsources import watch
from eventsources.runbooks import event_source
from sensors import alerts, calendar, runbooks
from steps.orchestration.inspection import triggers
from steps.orchestration.inspection.outputs import cluster_metrics
from tests.help.local.apiserver import pod
from tests.help.local.gateway import DRILL, create, running_gateway, secret, with_webhook_port
from tests.help.waiting import eventually

pytestmark = pytest.mark.variation

CONFIG_MAP = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": triggers.CONFIG_MAP}}


def add_pod(kube, name, labels):
    manifest = pod(name, "tiphys")
    manifest["metadata"]["labels"] = labels
    kube.create("pods", manifest)


def test_probe_passes_only_while_events_reach_every_sensor(api, kube, monkeypatch):
    def problem():
        with monkeypatch.context() as patch:
            patch.setattr(triggers, "SECONDS", 1)
            found = triggers.check(kube, "check")
        assert cluster_metrics([], found, {}) == "[]", "the triggers are not a cluster"
        ((name, finding),) = found
        assert (name, finding.severity) == ("argo-events", "critical")
        return finding

    add_pod(kube, "check-1", {"workflows.argoproj.io/workflow": "check"})
    assert triggers.check(kube, "check") == [], "the events part is not installed"
    kube.create("configmaps", CONFIG_MAP)
    assert "-n BUS_NAMESPACE rollout restart deployment -l tiphys.dev/team=tiphys" in problem().run

    settings = with_webhook_port(api)
    sources, sensors = [watch.build(), event_source([DRILL])], [item.build() for item in (alerts, calendar, runbooks)]
    create(settings.home, {"secrets": [secret()], "eventsources": sources, "sensors": sensors})
    with running_gateway(settings):
        eventually(lambda: "watch-started" in (settings.home / "gateway.log").read_text())
        assert triggers.check(kube, "check") == []
        assert kube.all("workflows") == []
        add_pod(kube, "webhook", {"eventsource-name": "runbooks"})
        assert "the EventSource runbooks has no ready pod" in problem().seen
        kube.delete("pods", "webhook", grace_seconds=0)

    kube.patch("configmaps", triggers.CONFIG_MAP, {"data": {"alerts": "1", "calendar": "9" * 10, "runbooks": "1"}})
    finding = problem()
    assert finding.seen == "a test event did not reach these Sensors: alerts, runbooks"
    assert "kubectl -n tiphys rollout restart deployment -l tiphys.dev/part=events" in finding.run
