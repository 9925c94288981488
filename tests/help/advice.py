"""Checks printed commands against the runbooks that they submit."""

import shlex

from steps.core.submission import submit


def parse_command(command):
    """Return the namespace and the advice of a `tiphys submit` command. Fail if its runbook would reject it."""
    program, verb, runbook, option, namespace, *words, wait = shlex.split(command)
    assert (program, verb, option, wait) == ("tiphys", "submit", "-n", "--wait") and set(words[::2]) == {"-p"}
    return namespace, submit(runbook, "", **dict(word.split("=", 1) for word in words[1::2]))
