"""Tests that each command that can change something names its target first."""

import json
from pathlib import Path

import click
import pytest
from click.testing import CliRunner

from tiphys import target
from tiphys.cli import cli
from tiphys.clients.user import Address, UserClient
from tiphys.errors import ToolError
from tiphys.runs.webhook import post

READING = {
    *("runbooks", "templates", "runs", "wait", "logs", "clusters", "sessions", "token", "status", "kubeconfig"),
    *("history", "backups list", "backups show", "binlogs list", "binlogs show", "binlogs status"),
    # These write only files on the user's machine.
    *("report", "render", "binlogs export"),
}
ARGUMENTS = {
    "backups keep": ["a"],
    "backups release": ["a"],
    "import": [__file__, "-c", "demo"],
    "resume": ["run"],
    "stop": ["run"],
    "terminate": ["run"],
}
SERVER = "https://kim:hunter2@127.0.0.1:6443"


def leaves(group, prefix=""):
    context = click.Context(group)
    for name in group.list_commands(context):
        command = group.get_command(context, name)
        yield from leaves(command, f"{prefix}{name} ") if isinstance(command, click.Group) else [prefix + name]


def write_kubeconfig(path, context="prod"):
    document = {
        "current-context": context,
        "contexts": [{"name": context, "context": {"cluster": "c", "user": "u", "namespace": "orders"}}],
        "clusters": [{"name": "c", "cluster": {"server": SERVER}}],
        "users": [{"name": "u", "user": {"token": "t"}}],
    }
    path.write_text(json.dumps(document))
    return path


@pytest.fixture
def home(tmp_path, monkeypatch) -> Path:
    """A local platform's folder, and a kubeconfig of another cluster in KUBECONFIG."""
    home = tmp_path / "home"
    home.mkdir()
    write_kubeconfig(home / "kubeconfig", "tiphys")
    monkeypatch.setenv("TIPHYS_HOME", str(home))
    monkeypatch.setenv("KUBECONFIG", str(write_kubeconfig(tmp_path / "config")))
    return home


@pytest.fixture
def run(home, monkeypatch):
    """Run a command whose own work is replaced by one line on each stream."""

    def work(**_):
        click.echo("result")
        click.echo("progress", err=True)

    def replace_work(command, name):
        if not isinstance(command, click.Group):
            monkeypatch.setattr(command, "callback", work)
        return naming_target(command, name)

    naming_target = target.naming_target
    monkeypatch.setattr(target, "naming_target", replace_work)
    monkeypatch.setattr("tiphys.cli.naming_target", replace_work)

    def invoke(name, *options):
        result = CliRunner().invoke(cli, [*name.split(), *ARGUMENTS.get(name, []), *options], catch_exceptions=False)
        assert result.stdout == "result\n"
        return result.stderr.removesuffix("progress\n")

    return invoke


def test_every_command_is_classified_once():
    assert sorted(leaves(cli)) == sorted([*READING, *target.ON_CLUSTER, *target.ON_PLATFORM])


@pytest.mark.parametrize("name", sorted(target.ON_CLUSTER))
def test_command_names_the_context_or_the_local_platform(run, home, monkeypatch, name):
    verb = "Checking" if name == "doctor" else "Using"
    default = "tiphys" if name in ("install", "uninstall") else "orders"
    assert run(name) == f"{verb} context prod, namespace {default}\n"
    monkeypatch.delenv("KUBECONFIG")
    assert run(name, "-n", "crm") == f"{verb} local platform {home}, namespace crm\n"


@pytest.mark.parametrize("name", sorted(target.ON_PLATFORM))
def test_platform_command_names_the_platform_despite_kubeconfig(run, home, name):
    assert run(name) == f"Using local platform {home}\n"


def test_reading_command_names_nothing(run):
    assert run("runs") == run("backups list") == ""


def test_help_names_nothing(home):
    assert CliRunner().invoke(cli, ["submit", "--help"]).stderr == ""


@pytest.mark.parametrize("text", ["", "a: [", "- 1", "current-context: gone"])
def test_unusable_kubeconfig_gives_only_the_error(home, tmp_path, text):
    (tmp_path / "config").write_text(text)
    assert CliRunner().invoke(cli, ["stop", "run"]).stderr.startswith("Error: ")


def test_credentials_in_urls_are_not_printed(run, tmp_path):
    assert run("trigger", "--url", SERVER) == "Using context prod, namespace orders, webhook 127.0.0.1:6443\n"
    assert UserClient(Address(tmp_path / "config", None, None)).host == "https://127.0.0.1:6443"
    with pytest.raises(ToolError, match=r"^the webhook URL must not contain a user name or password; [^@]*$"):
        post(SERVER, "backup", {}, token="t", key="k")
