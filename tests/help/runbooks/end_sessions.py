"""Follows the advice to run `end-sessions`."""

from steps.runbooks.end_sessions.step import end_sessions
from tests.help.advice import parse_command


def follow_cure(advice):
    parse_command(advice.command("tiphys"))
    parameters = {"namespace": "tiphys", **advice.parameters}
    assert (advice.runbook, parameters.pop("dry-run")) == ("end-sessions", "false")
    words = [f"--{name}={value}" for name, value in parameters.items()]
    assert end_sessions.call(**end_sessions.make_context("step", words).params).ended == 1
