"""Tests of the dead letters that the Sensors write for invalid events."""

import json

import pytest

from sensors import alerts, github, runbooks
from steps.runbooks.reap.dead_letters import read
from tests.help.workflows.github import DELIVERY, dispatch
from tiphys.local.events.triggers import trigger_letters
from tiphys.runs.undelivered import lines

SENSORS = [each.build() | {"metadata": {"name": "s", "namespace": "tiphys"}} for each in (runbooks, github, alerts)]
REPOSITORY = "your-organization/your-repository"


def letters(body, key="k", route="failover-drill", source="runbooks"):
    event = {"header": {"Idempotency-Key": [key]}, "body": body}
    found = [each.workflow for each in trigger_letters(SENSORS, source, route, event)]
    assert "hunter2" not in json.dumps(found) and len(json.dumps(found)) < 3000
    assert all(isinstance(value, str) for each in found for value in each["data"].values())
    return [read(each | {"metadata": each["metadata"] | {"name": "x"}}) for each in found]


@pytest.mark.parametrize(
    ("body", "reason"),
    [
        ({"clutser": "hunter2"}, "unknown parameter 'clutser' (did you mean 'cluster'?)"),
        ({"cluster": "a", "dryRun": "hunter2"}, "(did you mean 'dry-run'?)"),
        ({"cluster": "a", "password": "hunter2"}, "unknown parameter 'password'; this runbook takes: cluster"),
        ({f"{n}{'x' * 99}": 1 for n in range(500)}, "unknown parameter"),
        ({'{"password": "hunter2"}': [""]}, "send Content-Type: application/json"),
        ({"cluster": {"password": "hunter2"}}, "must be a single value"),
        ({"cluster": "a" + "é" * 30_000}, "too long"),
        ({"cluster": '\x1b[2K"\\\n'}, "cannot contain"),
        ({}, "'cluster' is missing"),
        (["hunter2"], "not a list"),
        ("hunter2", "must be a JSON object"),
        (None, "must be a JSON object"),
    ],
    ids=range(12),
)
def test_invalid_body_leaves_its_reason_but_no_secret_or_command(body, reason):
    [letter] = letters(body)
    assert reason in letter.reason
    assert (letter.template, letter.workflow, letter.origin) == ("failover-drill", "failover-drill-k", "webhook")
    assert all(line.isprintable() and "tiphys submit" not in line for line in lines([letter]))


def test_known_values_stay_text_and_are_cut():
    [letter] = letters({"cluster": "x" * 99, "fault": '{{a}}"\\\nb'})
    assert letter.parameters == {"cluster": "x" * 60 + "...", "fault": '{{a}}"\\\nb'}


def test_invalid_key_names_no_run():
    [letter] = letters({"cluster": "a"}, key="Not Valid", route="backup")
    assert "Idempotency-Key" in letter.reason and not letter.workflow


def test_valid_event_and_resolved_alert_leave_no_letter():
    assert letters({"cluster": "a"}, route="backup") == letters({"alerts": []}, route="alertmanager") == []
    assert "no list `alerts`" in letters({"text": "hunter2"}, route="alertmanager")[0].reason


@pytest.mark.parametrize(
    ("kind", "body", "reasons"),
    [
        ("repository_dispatch", dispatch("backup", {"token": "hunter2"}, REPOSITORY), ["unknown parameter 'token'"]),
        ("repository_dispatch", dispatch("repair-cluster", {"a": "hunter2"}, REPOSITORY), ["the event type is not"]),
        ("repository_dispatch", dispatch("backup", {"cluster": "a"}, "other/repository"), ["the delivery is not"]),
        ("push", {}, ["the delivery is not"]),
        ("ping", {}, []),
    ],
)
def test_github_delivery_that_starts_nothing(kind, body, reasons):
    found = letters(body | {"X-GitHub-Event": kind, "X-GitHub-Delivery": DELIVERY}, route="dispatch", source="github")
    assert all(each.reason.startswith(reason) for each, reason in zip(found, reasons, strict=True))
