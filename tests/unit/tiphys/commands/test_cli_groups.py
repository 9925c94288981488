"""Tests of the command groups in `tiphys --help`."""

import importlib
import pkgutil

import click
import pytest
from click.testing import CliRunner

from tiphys import commands
from tiphys.cli import GROUPS, cli


@pytest.fixture
def help_text() -> str:
    return CliRunner().invoke(cli, ["--help"], prog_name="tiphys", terminal_width=80).output


def listed_commands(help_text: str) -> dict[str, list[str]]:
    """Return the first word of each line under each heading."""
    sections = [section.splitlines() for section in help_text.split("\n\n")]
    groups = [lines for lines in sections if lines[0].removesuffix(":") in GROUPS]
    return {heading: [line.split()[0] for line in lines] for heading, *lines in groups}


def defined_commands() -> set[str | None]:
    """Return the names of the top-level commands that the modules in `tiphys.commands` define."""
    names = [module.name for module in pkgutil.iter_modules(commands.__path__, "tiphys.commands.")]
    values = [value for name in names for value in vars(importlib.import_module(name)).values()]
    defined = {value for value in values if isinstance(value, click.Command)}
    nested = {child for group in defined if isinstance(group, click.Group) for child in group.commands.values()}
    return {command.name for command in defined - nested}


def test_every_command_is_listed_in_one_group_on_one_line(help_text: str) -> None:
    listed = [name for names in listed_commands(help_text).values() for name in names]
    assert sorted(listed) == sorted(defined_commands())


def test_daily_commands_come_first_and_the_local_platform_last(help_text: str) -> None:
    first, *_, last = listed_commands(help_text).values()
    assert {"submit", "runs", "logs"} <= set(first)
    assert {"up", "down"} <= set(last)


def test_help_fits_80_columns(help_text: str) -> None:
    assert max(map(len, help_text.splitlines())) <= 80
