"""Tests of which backups satisfy the requirement for a recent backup before an upgrade."""

from datetime import UTC, datetime, timedelta

import pytest

from steps.backups.catalog.model import Backup, Catalog
from steps.clients.mysql.version import parse_version
from steps.runbooks.upgrade_cluster.preflight import _backup, parse_request

NOW = datetime(2026, 12, 27, tzinfo=UTC)


def backup(method, version, hours):
    at = NOW - timedelta(hours=hours)
    return Backup(f"{method}-{hours}", "db", "team", at, at, None, 1, method, None, version, "")


def check(current, *backups):
    request = parse_request("9.7.4", "24h", False, None, False, allow_outage=False, sync_paused=False)
    return _backup("db", "team", request, Catalog(NOW, list(backups)), parse_version(current))


@pytest.mark.parametrize(("made_by", "current"), [("8.4.6", "8.4.6"), ("8.4.2-1+b1", "8.4.6"), ("8.0.33", "8.0.33")])
def test_physical_backup_counts_if_the_old_version_can_restore_it(made_by, current):
    assert check(current, backup("physical", made_by, 3), backup("tiphys", current, 100)) == ("physical-3, 3 h old", "")


@pytest.mark.parametrize(("made_by", "current"), [("9.7.4", "8.4.6"), ("8.0.40", "8.4.6"), ("8.0.33", "8.0.36")])
def test_physical_backup_is_ignored_if_the_old_version_cannot_restore_it(made_by, current):
    physical = backup("physical", made_by, 3)
    assert check(current, physical, backup("tiphys", "8.0.33", 5)) == ("tiphys-5, 5 h old", "")
    assert f"no good full backup of db that {current} can restore" in check(current, physical)[1]
