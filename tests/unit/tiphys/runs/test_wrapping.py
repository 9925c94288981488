"""Tests that `tiphys backups show` fits a terminal."""

import shlex

from tiphys.runs.labelled_lines import fitted

COMMAND = "tiphys submit verify-backup -n orders -p cluster=shop -p backup=shop-20261231-135249 --wait"


def test_values_and_commands_stay_whole():
    lines = [f"  gtids      {'a' * 150}", f"  verified   never: {COMMAND}"]
    assert list(fitted(lines, 0)) == lines
    shown = list(fitted(lines, 80))
    assert max(map(len, shown)) <= 80
    values, command = "\n".join(shown).split("never:")
    assert "a" * 150 in values.replace("\n" + " " * 13, "")
    assert shlex.split(command.replace("\\\n", "")) == COMMAND.split()
