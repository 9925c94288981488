"""Tests that a mistaken key or a stopped schedule is reported, and that the printed commands correct it."""

import json
import os
import re
import subprocess
from pathlib import Path
from unittest.mock import Mock

import pytest
from click.testing import CliRunner

from eventsources import calendar
from steps.backups.status.last_run import check_last_backup
from steps.clients.kube import errors
from steps.clients.kube.errors import Forbidden
from steps.cluster.health.declared import judge_declaration
from steps.cluster.model.labels import BACKUPS_LABEL
from steps.cluster.model.policy.declared import Declarations, with_declared
from steps.orchestration.manifest import run_manifest
from steps.orchestration.schedules.start import select_clusters
from steps.orchestration.schedules.status import check_schedules
from tests.help.programs.needed_programs import require
from tests.help.server_fixtures import own_kube as own_kube  # Imported as a pytest fixture.
from tests.help.tiphys.fleet import add_cluster, finished_run
from tiphys.cli import cli
from tiphys.clients.objects import ObjectClient
from tiphys.clients.user import address
from tiphys.doctor import check_schedules as doctor
from workflows import backup, nightly_backup, reap


@pytest.fixture(autouse=True)
def objects(kube):
    kube.create("workflowtemplates", backup.build().to_dict())
    for module in (reap, nightly_backup):
        kube.create("cronworkflows", module.build().to_dict())


def findings(kube):
    cluster = kube.cluster("db")
    return [*judge_declaration(Declarations(), cluster), *check_schedules(kube, with_declared(kube, cluster))]


def run_in_shell(commands):
    path = f"{Path(require('kubectl')).parent}:{os.environ['PATH']}"
    subprocess.run(["sh", "-ec", "\n".join(commands)], check=True, env=os.environ | {"PATH": path}, timeout=60)


def follow(found):
    run_in_shell(line for each in found for line in each.advice[0].manual.splitlines()[1:])


def shown(*arguments):
    return CliRunner().invoke(cli, ["clusters", *arguments], catch_exceptions=False).output


def test_commands_correct_mistaken_keys(kube):
    add_cluster(kube, "db", backups="true", binlog="on", enviroment="production", **{"auto-repair": "repair-cluster"})
    kube.annotate("innodbclusters", "db", {"tiphys.dev/protected": "on", "tiphys.dev/backup-shedule": "0 * * * *"})
    assert Declarations().may_protect(kube.cluster("db"))
    assert select_clusters(kube, BACKUPS_LABEL)[0] and not select_clusters(kube, BACKUPS_LABEL, for_pruning=True)[0]
    assert len(found := findings(kube)) == 6
    assert "tiphys.dev/enviroment" in shown()
    follow(found)
    assert findings(kube) == [] and select_clusters(kube, BACKUPS_LABEL, for_pruning=True)[0]
    labels = {"backups": "on", "binlogs": "on", "environment": "production", "protected": "on"}
    assert kube.cluster("db").labels == {f"tiphys.dev/{name}": value for name, value in labels.items()}
    assert kube.cluster("db").annotations["tiphys.dev/backup-schedule"] == "0 * * * *"


def test_next_backup_is_promised_only_if_it_can_start(kube):
    def next_backup():
        return json.loads(shown("db", "--json")).get("next_backup")

    add_cluster(kube, "db", backups="on")
    kube.annotate("innodbclusters", "db", {"tiphys.dev/backup-schedule": "*/5 * * * *"})
    assert next_backup() and findings(kube) == []
    for text, cause in (("paralel=8", "paralel"), ("parallel=many", "invalid parallel")):
        kube.annotate("innodbclusters", "db", {"tiphys.dev/backup": text})
        (finding,) = findings(kube)
        assert cause in finding.seen and not next_backup()
    kube.annotate("innodbclusters", "db", {"tiphys.dev/backup": "parallel=8"})
    for name in ("reap", "nightly-backup"):
        kube.patch("cronworkflows", name, {"spec": {"suspend": True}})
    assert [each.seen for each in findings(kube)] == ["the CronWorkflow reap is suspended"] and not next_backup()
    kube.annotate("innodbclusters", "db", {"tiphys.dev/weekly-backup": "day=sunday"})
    assert len(found := findings(kube)) == 2
    follow(found)
    assert next_backup() and findings(kube) == []


@pytest.mark.parametrize(("key", "text"), [("prune-backups", "keep-dayly=3"), ("weekly-backup", "day=someday")])
def test_invalid_parameter_is_a_finding(kube, key, text):
    add_cluster(kube, "db", backups="on")
    kube.annotate("innodbclusters", "db", {f"tiphys.dev/{key}": text})
    (finding,) = findings(kube)
    assert f"tiphys.dev/{key} has" in finding.seen and finding.severity == "warning"


def test_schedule_that_cannot_create_its_run_is_a_finding(kube):
    add_cluster(kube, "db", backups="on")
    condition = {"type": "SubmissionError", "status": "True", "message": "exceeded quota"}
    kube.patch("cronworkflows", "nightly-backup", {"status": {"conditions": [condition]}})
    (finding,) = findings(kube)
    assert finding.seen.endswith("could not create its run: exceeded quota")
    follow([finding])


def test_commands_in_the_view_of_one_cluster_turn_everything_on(kube):
    def safeguards():
        return json.loads(shown("db", "--json"))["safeguards"]

    add_cluster(kube, "db")
    add_cluster(kube, "other")
    kube.create("workflows", finished_run("auto-repair", {}, cluster="other"))
    assert {(each["on"], each["last_worked"]) for each in safeguards().values()} == {(False, None)}
    view = shown("db")
    print(view)
    assert max(map(len, view.splitlines())) <= 80 and "other" not in view
    run_in_shell(re.findall(r"^  kubectl (?:.*\\\n)*.*", view, re.MULTILINE))
    kube.create("workflows", finished_run("auto-repair", {}, cluster="db"))
    assert [each["on"] for each in safeguards().values()] == [True] * 6
    assert safeguards()["automatic_repairs"]["last_worked"] and "kubectl" not in shown("db")
    assert "has no cluster 'nope'" in shown("nope")


@pytest.mark.parametrize(("code", "is_reported"), [(1, True), (10, False)])
def test_failed_backup_is_reported_until_one_succeeds(kube, code, is_reported):
    def backup_run(name, phase, hour):
        node = {"type": "Pod", "name": name, "phase": phase, "message": f"Error (exit code {code}): It does not fit."}
        run = run_manifest(name, "backup", "cli", {"cluster": "db"}, None)
        run["metadata"]["labels"]["workflows.argoproj.io/workflow-template"] = "backup"
        status = {"phase": phase, "finishedAt": f"2026-01-01T0{hour}:00:00Z", "nodes": {name: node}}
        kube.create("workflows", run | {"status": status})

    add_cluster(kube, "db", backups="on")
    backup_run("first", "Failed", 1)
    seen = [each.seen for each in check_last_backup(kube, kube.cluster("db"), last_runs=None)]
    assert seen == (["the last backup, first, failed: It does not fit"] if is_reported else [])
    backup_run("second", "Succeeded", 2)
    assert check_last_backup(kube, kube.cluster("db"), last_runs=None) == []


def add_calendar(kube, entries):
    source = calendar.build()
    source["spec"]["calendar"][calendar.WEEKLY_GAME_DAY]["exclusionDates"] = entries
    kube.create("eventsources", source)


def doctor_findings(sources=()):
    return list(doctor.calendar(ObjectClient(address(None, "tiphys")), list(sources)))


def test_commands_correct_exclusion_dates(kube):
    add_cluster(kube, "db", **{"game-day": "on"})
    assert findings(kube) == doctor_findings() == []
    add_calendar(kube, ["2027-01-06", "EXDATE:20270113T000000Z", "EXDATE:2027-01-20"])
    ignored, invalid = found = findings(kube)
    assert "can start on that date" in ignored.means and "starts no game days" in invalid.means
    assert [each.fix[0] for each in doctor_findings()] == [each.run for each in found]
    follow(found)
    assert findings(kube) == doctor_findings() == []
    entries = kube.get("eventsources", "calendar")["spec"]["calendar"][calendar.WEEKLY_GAME_DAY]["exclusionDates"]
    assert entries == [f"EXDATE:202701{day}T000000Z" for day in ("06", "13", "20")]


def test_calendar_does_not_concern_a_cluster_without_game_days(kube):
    add_cluster(kube, "db")
    add_calendar(kube, ["2027-01-06"])
    assert findings(kube) == []


def test_unreadable_calendar_is_reported(kube, monkeypatch):
    add_cluster(kube, "db", **{"game-day": "on"})
    monkeypatch.setattr(type(kube), "find", Mock(side_effect=Forbidden("denied")))
    monkeypatch.setattr(ObjectClient, "get", Mock(side_effect=errors.Forbidden("denied")))
    assert [each.severity for each in check_schedules(kube, kube.clusters()[0])] == ["unknown"]
    assert [each.level for each in doctor_findings([calendar.build()])] == ["warning"]
    assert doctor_findings() == [], "an installation without Argo Events has no calendar"
