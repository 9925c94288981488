"""The WorkflowTemplate that handles alerts posted to `/alertmanager`."""

from hera.workflows import WorkflowTemplate

from steps.runbooks.dispatch_alerts.step import dispatch_alerts
from workflows.building.dispatching import dispatcher


def build() -> WorkflowTemplate:
    summary = "Starts a report or a mapped runbook for firing alerts."
    return dispatcher(dispatch_alerts, title="Dispatch alerts", summary=summary)
