"""The public API for building WorkflowTemplates from steps. docs/python-api.md describes it."""

from workflows.building.containers import call, container
from workflows.building.pack import runbook, workflow_parameters

__all__ = ["call", "container", "runbook", "workflow_parameters"]
