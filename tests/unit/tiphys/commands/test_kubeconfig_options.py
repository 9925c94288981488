"""Tests --context and --kubeconfig, and that the commands in messages repeat them."""

import json
import shlex

import click
import pytest
from click.testing import CliRunner

from steps.clients.kube.errors import NotFound
from tiphys import kubeconfig_options
from tiphys.cli import GROUPS, cli
from tiphys.clients.user import UserClient
from tiphys.kubeconfig_options import with_options

RUN = {
    "metadata": {"name": "backup-1", "namespace": "orders"},
    "spec": {
        "workflowTemplateRef": {"name": "backup"},
        "arguments": {"parameters": [{"name": "cluster", "value": "a"}]},
    },
    "status": {"phase": "Failed", "message": "Run `tiphys submit check-cluster -c a`."},
}


@pytest.fixture
def hosts(tmp_path, monkeypatch):
    """Write two kubeconfigs, and collect the server of each request. Every Workflow is `RUN`."""
    for file in ("default", "my config"):
        names = ("prod", "staging")
        document = {
            "current-context": "prod",
            "contexts": [{"name": name, "context": {"cluster": name}} for name in names],
            "clusters": [{"name": name, "cluster": {"server": f"http://127.0.0.1/{file}/{name}"}} for name in names],
        }
        (tmp_path / file).write_text(json.dumps(document))
    seen = set()

    def call(cluster, method, path, *_, **__):
        seen.add(cluster.host.removeprefix("http://127.0.0.1/"))
        if path.endswith("/absent"):
            raise NotFound("absent")
        return RUN if path.endswith("/backup-1") else {"items": []}

    monkeypatch.setattr(UserClient, "_call", call)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("KUBECONFIG", "default")
    return seen


def run(line):
    return CliRunner().invoke(cli, shlex.split(line), prog_name="tiphys")


def commands_of(group):
    context = click.Context(group)
    for name in group.list_commands(context):
        command = group.get_command(context, name)
        for leaf in commands_of(command) if isinstance(command, click.Group) else [(name, command)]:
            yield name, leaf[1]


def test_every_command_for_a_cluster_has_both_options_and_is_recognized_in_messages():
    for name, command in commands_of(cli):
        uses_cluster = name not in (*GROUPS["Local platform"], "render")
        assert ({"context", "kubeconfig"} <= {each.name for each in command.params}) == uses_cluster, name
        assert (name in kubeconfig_options._TIPHYS_VERBS.split("|")) == uses_cluster, name


@pytest.mark.parametrize("line", ["runs {}", "{} runs", "--context prod runs {}"])
def test_suggested_command_goes_to_the_same_cluster(hosts, line):
    printed = run(line.format("--context staging --kubeconfig 'my config'")).output
    suggestion = printed.split("`")[1]
    assert suggestion == "tiphys --kubeconfig 'my config' --context staging runbooks"
    run(suggestion.removeprefix("tiphys"))
    assert hosts == {"my config/staging"}


def test_errors_and_results_repeat_the_options_but_json_does_not(hosts):
    assert "`tiphys --context staging install`" in run("runbooks absent --context staging").stderr
    assert "`tiphys --context staging submit check-cluster" in run("wait backup-1 --context staging").output
    assert json.loads(run("wait backup-1 --context staging -o json").stdout) == RUN


def test_target_line_names_the_selected_context(hosts):
    assert run("--context staging stop backup-1").stderr.startswith("Using context staging, namespace tiphys\n")


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("runs --context ''", "is a shell variable unset?"),
        ("--kubeconfig '' runs", "is a shell variable unset?"),
        ("runs --context stagin", "there is no context 'stagin'; the contexts are: prod, staging"),
    ],
)
def test_unknown_or_empty_selection_is_refused(hosts, line, message):
    assert message in run(line).stderr and not hosts


@pytest.mark.parametrize(
    "text",
    [
        "  kubectl@ -n tiphys logs pod | kubectl@ apply -f -",
        "TOKEN=$(kubectl@ -n tiphys get secret a \\\n  -o json)",
        "Next:\n\x1b[1m  tiphys@ submit backup\x1b[0m",
        "To find the cause: kubectl@ describe pod a; argo@ retry run",
        "Namespace tiphys runs nothing, as kubectl does. Start one with `tiphys up`.",
        "tiphys wait run --context other",
    ],
)
def test_only_commands_are_changed(text):
    assert with_options(text.replace("@", ""), {"context": "a b"}) == text.replace("@", " --context 'a b'")


def test_helm_has_its_own_name_for_the_context():
    assert with_options("`helm upgrade tiphys`", {"context": "a"}) == "`helm --kube-context a upgrade tiphys`"
