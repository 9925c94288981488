"""The WorkflowTemplate that runs when a MySQL server fails. It has no mutex, so a storm of alerts cannot delay it."""

from hera.workflows import WorkflowTemplate

from steps.runbooks.dispatch_failure.step import dispatch_failure
from workflows.building.dispatching import dispatcher


def build() -> WorkflowTemplate:
    summary = "Starts a report if a server failed unexpectedly."
    return dispatcher(dispatch_failure, title="Dispatch a failure", summary=summary)
