"""Tests of backups that were taken from diverged members."""

import json
from datetime import UTC, datetime

from steps.backups.catalog.listing import parse_backup
from steps.backups.catalog.model import Catalog
from steps.backups.catalog.retention import Candidate, RetentionRules, decide
from steps.backups.dump_format.manifest import Manifest

NOW = datetime(2026, 12, 27, tzinfo=UTC)


def manifest(name, diverged):
    time = NOW.isoformat()
    return Manifest(name, "shop", "tiphys", "uuid", "shop-1", "9.7.4", "", time, time, {}, diverged=diverged).dump()


def test_mark_is_an_optional_key_of_format_1():
    assert "diverged" not in json.loads(manifest("good", False))
    assert json.loads(manifest("marked", True))["format"] == 1 and Manifest.parse(manifest("marked", True)).diverged


def test_latest_skips_a_diverged_backup():
    marked, good = (parse_backup(name, json.loads(manifest(name, name == "marked"))) for name in ("marked", "good"))
    assert Catalog(NOW, [marked, good]).latest("shop", "tiphys") == [good]
    assert Catalog(NOW, [marked]).latest("shop", "tiphys") == []


def test_diverged_backup_does_not_displace_a_good_one():
    backups = [Candidate(f"day{day}", NOW.replace(day=day), diverged=day == 3) for day in (1, 2, 3)]
    decisions = decide(backups, RetentionRules(1, 0, 0, 0), NOW)
    assert [decision.name for decision in decisions if decision.keep] == ["day3", "day2"]


def test_backup_of_one_diverged_member_does_not_displace_that_of_another():
    backups = [Candidate(f"day{day}", NOW.replace(day=day), diverged=True, pod=f"shop-{day % 2}") for day in (1, 2, 3)]
    decisions = decide(backups, RetentionRules(1, 0, 0, 0), NOW)
    assert [decision.name for decision in decisions if decision.keep] == ["day3", "day2"]
