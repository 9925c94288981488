"""The commands that listings print."""

from steps.core.advice import Advice


def submit_command(runbook: str, namespace: str, /, **parameters: str) -> str:
    """Return the command without checking it, because importing the runbook's steps would slow a listing down."""
    return Advice(reason="", runbook=runbook, parameters=parameters).command(namespace)
