"""Tests of physical backups: retention, weekly schedules and details of the clone protocol."""

import struct
from datetime import UTC, datetime, timedelta

import pytest

from steps.backups.catalog.retention import Candidate, RetentionRules, decide
from steps.backups.physical import protocol
from steps.backups.physical.protocol import Kind, Locator, Stage, State, UnknownFormat
from steps.cluster.model.resource import Cluster
from steps.core.errors import BadParameters
from steps.orchestration.schedules.start import new_workflow, weekly_workflow
from tiphys.doctor.check_backup_key import with_physical_backups

NOW = datetime(2026, 12, 27, tzinfo=UTC)
SUNDAY, MONDAY = "20261227", "20261228"
TEMPLATE = {
    "metadata": {"name": "backup"},
    "spec": {"arguments": {"parameters": [{"name": name} for name in ("cluster", "method", "exclude")]}},
}


def cluster(nightly="method=physical", weekly=""):
    annotations = {"tiphys.dev/backup": nightly, "tiphys.dev/weekly-backup": weekly}
    return Cluster({"metadata": {"name": "shop", "labels": {"tiphys.dev/backups": "on"}, "annotations": annotations}})


def parameters(run):
    return {item["name"]: item["value"] for item in run["spec"]["arguments"]["parameters"]}


@pytest.mark.parametrize("rules", [RetentionRules(1, 0, 0, 0), RetentionRules(max_count=1, max_age_days=1)])
def test_pruning_keeps_the_newest_backup_of_each_kind(rules):
    backups = [Candidate(f"day{day}", NOW - timedelta(days=day), physical=day < 5) for day in range(2, 8)]
    assert [decision.name for decision in decide(backups, rules, NOW) if decision.keep] == ["day2", "day5"]


def test_weekly_backup_is_a_second_run_with_its_own_parameters():
    shop = cluster(weekly="exclude=logs")
    nightly, weekly = new_workflow(TEMPLATE, shop, SUNDAY), weekly_workflow(TEMPLATE, shop, SUNDAY)
    assert parameters(nightly) == {"cluster": "shop", "method": "physical"}
    assert parameters(weekly) == {"cluster": "shop", "exclude": "logs"}
    assert weekly["metadata"]["name"] == nightly["metadata"]["name"] + "-weekly"
    assert weekly_workflow(TEMPLATE, shop, MONDAY) is None
    assert weekly_workflow(TEMPLATE, cluster(), SUNDAY) is None


@pytest.mark.parametrize("day", ["monday", "Mon", "MO"])
def test_weekday_may_be_abbreviated_or_capitalized(day):
    shop = cluster(weekly=f"day={day}")
    assert weekly_workflow(TEMPLATE, shop, MONDAY) and not weekly_workflow(TEMPLATE, shop, SUNDAY)


@pytest.mark.parametrize("text", ["day=s", "day=someday", "day=", "metod=tiphys"])
def test_invalid_weekly_annotation_is_reported_on_any_day(text):
    with pytest.raises(BadParameters, match="weekly-backup"):
        weekly_workflow(TEMPLATE, cluster(weekly=text), MONDAY)


def test_doctor_finds_physical_backups_in_either_annotation():
    clusters = [cluster(), cluster("", "day=sun method='physical'"), cluster("exclude=physical")]
    assert [with_physical_backups([item]) for item in clusters] == [["shop"], ["shop"], []]


def test_partly_received_chunk_is_not_finished():
    progress = struct.pack(">IIIIII", 1, 2, 17, 2, 0b111, 0b1)
    assert Locator(1, Stage.FILE_COPY, True, progress).finished_chunks() == 1 << 1 | 1 << 3 | 1 << 33
    assert Locator(1, Stage.PAGE_COPY, True, progress).finished_chunks() == 0


@pytest.mark.parametrize(
    "payload",
    [
        State(2).encode() + b"\0",
        State(2).encode().replace(b"\x64", b"\x65"),
        protocol.descriptor(9, bytes(12)),
        protocol.descriptor(Kind.FILE, struct.pack(">IQQIIHIIIII", 2, 0, 0, 0, 0, 64, 0, 0, 0, 0, 0)),
        b"\x0a",
    ],
)
def test_unknown_descriptor_is_refused(payload):
    with pytest.raises(UnknownFormat):
        protocol.descriptor_kind(payload)
