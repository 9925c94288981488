"""Tests of every command for a user who has only the Role tiphys-viewer."""

import json
import re
from datetime import timedelta

import click
import pytest

from steps.backups.status.backups import BackupStatus
from steps.orchestration.inspection.outputs import cluster_metrics
from tests.help.tiphys.fleet import HOURLY, add_cluster, finished_run
from tests.help.tiphys.install import tiphys
from tests.help.tiphys.rbac_proxy import acting_as
from tests.help.workflows.rendered_templates import built
from tests.help.workflows.roles import documents
from tiphys.cli import COMMANDS, GROUPS, cli

pytestmark = pytest.mark.variation

(ROLE,) = documents("viewer.yaml")
BINDING = {
    "kind": "RoleBinding",
    "metadata": {"name": "viewers"},
    "roleRef": {"kind": "Role", "name": "tiphys-viewer"},
    "subjects": [{"name": "ann"}],
}
BUCKET = "Its keys can delete every backup, so ask an administrator to run this command"
TOKEN = "`get` on secrets named tiphys-webhook in namespace tiphys"
START = "`create` on workflows.argoproj.io in namespace tiphys"
PATCH = "`patch` on workflows.argoproj.io named waiting in namespace tiphys"
ALLOWED = {"runbooks": "backup", "templates": "", "runs": "", "wait": "done", "logs": "done", "clusters": "shop"}
DENIED = {
    "submit": ("backup -c shop", START),
    "trigger": ("backup -c shop --url {url}", TOKEN),
    "import": ("dump.sql -c shop", "`get` on secrets"),
    "report": ("done", BUCKET),
    "history": ("", BUCKET),
    "resume": ("waiting", PATCH),
    "stop": ("waiting", PATCH),
    "terminate": ("waiting", PATCH),
    "sessions": ("-c shop", "`get` on secrets"),
    "backups list": ("", BUCKET),
    "backups show": ("shop-20260101-000000", BUCKET),
    "backups keep": ("shop-20260101-000000", BUCKET),
    "backups release": ("shop-20260101-000000", BUCKET),
    "binlogs export": ("-c shop --to out", BUCKET),
    "binlogs list": ("-c shop", BUCKET),
    "binlogs show": ("-c shop 3e11fa47-71ca-11e1-9e33-c80aa9429562:1", BUCKET),
    "binlogs status": ("", BUCKET),
    "token": ("", TOKEN),
    "undelivered": ("", "`list` on configmaps in namespace tiphys"),
    "notify test": ("", START),
    "doctor": ("", "`create` on pods in namespace tiphys"),
    "install": ("", "`get` on configmaps named tiphys-install"),
    "uninstall": ("--yes", "`get` on configmaps named tiphys-install"),
}


def commands():
    for name in sorted(COMMANDS.keys() - GROUPS["Local platform"].keys() - {"render"}):
        command = cli.get_command(click.Context(cli), name)
        yield from [f"{name} {each}" for each in command.commands] if isinstance(command, click.Group) else [name]


@pytest.fixture(scope="module", autouse=True)
def namespace(kube):
    for name in ("backup", "import-sql", "notify-test"):
        kube.create("workflowtemplates", built(name))
    for name in ("shop", "stock"):
        add_cluster(kube, name, backups="on", binlogs="on")
    status = BackupStatus(True, False, timedelta(days=9), newest=timedelta(hours=5), cluster="", namespace="")
    metrics = cluster_metrics([], [], {"shop": status, "stock": status})
    outputs = {"clusters": "shop=ok stock=warning", "cluster-metrics": metrics, "summary": "stock: disk: 91% full"}
    done = finished_run("check-all-clusters-once", outputs, labels=HOURLY)
    done["metadata"]["name"] = "done"
    report = {"artifacts": [{"name": "report", "s3": {"key": "runs/done/report.json"}}]}
    done["status"]["nodes"] = node("done", type="Pod", phase="Succeeded", outputs=report)
    kube.create("workflows", done)
    waiting = {"phase": "Running", "nodes": node("waiting", type="Suspend", phase="Running")}
    kube.create("workflows", finished_run("backup", {}) | {"metadata": {"name": "waiting"}, "status": waiting})


def node(name, **fields):
    return {name: {"id": name, "name": name, "displayName": name, "templateName": "step", **fields}}


@pytest.fixture(autouse=True)
def viewer(api, tmp_path, monkeypatch):
    monkeypatch.setenv("TIPHYS_HOME", str(tmp_path))
    monkeypatch.chdir(tmp_path)
    (tmp_path / "dump.sql").write_text("CREATE DATABASE shop;\n")
    with acting_as(api, "ann", [ROLE, BINDING]) as account:
        yield account
    assert account.writes == []


def test_role_has_no_secrets_and_no_writes():
    for rule in ROLE["rules"]:
        assert set(rule["verbs"]) <= {"get", "list", "watch"}
        assert not {"*", "secrets", "pods/exec", "pods/portforward"} & set(rule["resources"])


def test_every_command_has_a_case():
    assert set(commands()) == {*ALLOWED, *DENIED}


@pytest.mark.parametrize("command", ALLOWED)
def test_command_works(viewer, command):
    assert "(403)" not in tiphys(f"{command} {ALLOWED[command]}")
    assert [path for _, path in viewer.denied if "/secrets/" not in path] == []


@pytest.mark.parametrize("command", DENIED)
def test_command_names_the_missing_right(api, command):
    arguments, right = DENIED[command]
    text = tiphys(f"{command} {arguments.format(url=api.settings.api_url)}", code=31 if command == "doctor" else 1)
    assert right in " ".join(text.split())
    assert "secrets named tiphys-s3" not in " ".join(text.split())


def test_clusters_shows_the_last_check_and_a_command_that_a_viewer_can_run():
    text = tiphys("clusters")
    assert re.search(r"^shop +[\d.]+ +ok \w+ +5h +none +unknown +unknown$", text, re.MULTILINE)
    assert re.search(r"backups are as of the check \w+ ago", text)
    assert max(map(len, text.splitlines())) <= 80
    assert "91% full" in tiphys(re.findall(r"stock: see `tiphys (.+)`", text)[0])
    assert re.search("Binlog archive +on, its records cannot be read", tiphys("clusters shop"))
    row = json.loads(tiphys("clusters shop --json"))
    assert row["as_of"] == row["health"]["at"]
