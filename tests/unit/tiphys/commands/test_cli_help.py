"""Tests of the `tiphys` help texts."""

import pytest
from click.testing import CliRunner

from tiphys.cli import COMMANDS, cli


def help_of(command: str) -> str:
    result = CliRunner().invoke(cli, [command, "--help"], prog_name="tiphys", terminal_width=80)
    assert result.exit_code == 0, result.output
    return result.output


@pytest.mark.parametrize("command", COMMANDS)
def test_help_fits_80_columns_and_shows_no_escape_sequence(command: str) -> None:
    text = help_of(command)
    assert max(map(len, text.splitlines())) <= 80
    assert "\\b" not in text and "\b" not in text


def test_example_command_is_on_its_own_line() -> None:
    assert "Example:\n    tiphys submit deploy-cluster -c demo --wait\n" in help_of("submit")
