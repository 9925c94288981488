"""Reads the advice that the command line has printed."""

import shlex


def next_command(output):
    """Return the arguments of the only command after `Next:`."""
    return shlex.split(output.partition("Next:")[2].partition(" tiphys ")[2].replace("\\\n", ""))
