"""Tests of the findings about a standby."""

import json
from dataclasses import replace

import pytest

from steps.cluster.health.finding import health
from steps.cluster.health.standby import judge_role
from steps.cluster.model import standby_role
from steps.cluster.model.policy.auto_repair import CURES
from steps.cluster.model.resource import Cluster
from steps.cluster.state import follower
from steps.core.runbook import declarations
from steps.orchestration.manifest import run_manifest
from steps.runbooks.follow_archive.step import _promotes_to_target

NOW = 1_800_000_000
EARLIER = NOW - 3600
GTID = "3e11fa47-71ca-11e1-9e33-c80aa9429562:7"
SUCCESSOR = {"standby_id": "12-34", "since": EARLIER, "cluster": "a/west"}


def standby(delay_seconds=0, uid="u", skipped="", **reported):
    stored = standby_role.Role(
        uid=uid, phase="standby", standby_id="ab-cd", history="a/shop/1", delay_seconds=delay_seconds
    )
    current = dict.fromkeys(("written", "until", "archived_until", "last_commit"), NOW) | {"standby_id": "ab-cd"}
    annotations = {
        standby_role.ANNOTATION: replace(stored, skipped=skipped).stored(),
        follower.ANNOTATION: json.dumps(current | reported),
    }
    return Cluster(metadata={"name": "copy", "uid": "u", "annotations": annotations})


@pytest.mark.parametrize(
    ("state", "severity", "text"),
    [
        ({"last_commit": EARLIER}, "ok", "has been idle"),
        ({"last_commit": EARLIER, "archived_until": EARLIER, "until": EARLIER}, "warning", "has not advanced"),
        ({"until": EARLIER}, "warning", "backlog"),
        ({"until": EARLIER, "delay_seconds": 3600}, "ok", "60 min old (delay 60 min)"),
        ({"written": EARLIER, "until": EARLIER}, "warning", "60 min old; its follower does not report"),
        ({"standby_id": "earlier"}, "warning", "does not report"),
        ({"failure": "a gap"}, "critical", "a gap"),
        ({"local_writes": "a row"}, "critical", "diverged"),
        ({"risks": [["no Secret", "copy it"]]}, "warning", "no Secret"),
        ({"skipped": GTID}, "warning", GTID),
        ({"successor": SUCCESSOR}, "critical", "a/west"),
        ({"successor": SUCCESSOR | {"cluster": ""}}, "critical", "the standby 12-34"),
        ({"successor": SUCCESSOR | {"is_followed": True}}, "ok", "its own lag adds"),
    ],
)
def test_findings(state, severity, text):
    findings = judge_role(standby(**state), NOW)
    assert health(findings) == severity and text in findings[-1].seen


def test_role_without_skips_is_stored_as_in_0_6():
    assert list(json.loads(standby_role.Role(uid="u").stored()))[-1] == "last_commit"


@pytest.mark.parametrize(
    ("changes", "phase", "holds"),
    [
        ({}, "", True),
        ({"before-gtid": "", "until": "2027-01-01T10:00Z", "dry-run": " No"}, "Running", True),
        ({"before-gtid": "", "until": "Latest "}, "Running", False),
        ({"dry-run": ""}, "Running", False),
        ({"cluster": "other"}, "Running", False),
        ({}, "Failed", False),
    ],
)
def test_only_a_real_promotion_with_a_target_holds_the_follower(changes, phase, holds):
    arguments = {"cluster": "copy", "before-gtid": GTID, "dry-run": "false"} | changes
    run = run_manifest("forced", standby_role.PROMOTE, "cli", arguments, None) | {"status": {"phase": phase}}
    assert _promotes_to_target(run, "copy") == holds


def test_copy_of_the_resource_is_not_the_same_standby():
    assert not standby_role.role_of(standby(uid="another")).standby_id


@pytest.mark.parametrize("text", ["{", "[]", '{"uid": "u", "phase": "later"}'])
def test_unreadable_role_counts_as_fenced(text):
    assert not standby_role.role_of(
        Cluster(metadata={"uid": "u", "annotations": {standby_role.ANNOTATION: text}})
    ).is_primary


@pytest.mark.parametrize("runbook", [standby_role.CREATE, standby_role.DEMOTE, standby_role.PROMOTE])
def test_only_a_person_can_change_a_role(runbook):
    assert declarations()[runbook].webhook is None and runbook not in CURES
