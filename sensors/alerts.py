"""The Sensor for alerts and failed servers.

A trigger creates one object and cannot read the cluster's state, so each event starts a short run that decides which
runbooks to start. These runs have generated names, so a repeated event does not cause a name conflict.
"""

from pathlib import Path
from typing import Any

from eventsources import runbooks as webhook
from eventsources import watch
from eventsources.manifest import manifest
from eventsources.triggerable import Runbook
from sensors.delivery import with_rejections
from sensors.expiry import with_expiry
from sensors.probe import with_probe
from sensors.runbooks import SERVICE_ACCOUNT, trigger
from steps.core.declare import StepCommand
from steps.orchestration.manifest import TEMPLATE_LABEL
from steps.runbooks.dispatch_alerts import step as dispatch_alerts
from steps.runbooks.dispatch_failure import step as dispatch_failure
from workflows.building.security import events_pod

FILTER = "reason = event.problem\nreturn event.body ~= nil\n"
"""Lua filter that accepts an event if the transform script has stored the run's parameters in `body`.

If the filter rejects the event, the local gateway returns `reason` to the caller.
"""


def build() -> dict[str, Any]:
    sensor = _sensor()
    from_webhook = [each for each in sensor["spec"]["dependencies"] if each["eventName"] == webhook.ALERTS]
    return with_probe(with_rejections(sensor, from_webhook, dispatch_alerts.TRIGGER))


def _sensor() -> dict[str, Any]:
    return manifest(
        "Sensor",
        "alerts",
        template=events_pod(SERVICE_ACCOUNT),
        dependencies=[
            _dependency(dispatch_alerts.NAME, webhook.NAME, webhook.ALERTS, "alerts.lua"),
            _dependency(dispatch_failure.NAME, watch.NAME, watch.EVENT, "failure.lua"),
        ],
        triggers=[
            # An alert may be mapped to a disruptive runbook. A failure starts only a report, whose repairs follow from
            # the cluster's present state.
            with_expiry(_trigger(dispatch_alerts.dispatch_alerts, dispatch_alerts.TRIGGER), dispatch_alerts.NAME),
            _trigger(dispatch_failure.dispatch_failure, dispatch_failure.TRIGGER),
        ],
    )


def _dependency(name: str, source: str, event: str, script: str) -> dict[str, Any]:
    return {
        "name": name,
        "eventSourceName": source,
        "eventName": event,
        "transform": {"script": Path(__file__).with_name(script).read_text()},
        "filters": {"script": FILTER},
    }


def _trigger(command: StepCommand, origin: str) -> dict[str, Any]:
    result = trigger(Runbook(str(command.name), tuple(command.parameters)), origin)
    result["template"]["k8s"]["source"]["resource"]["metadata"]["labels"][TEMPLATE_LABEL] = command.name
    return result
