"""Tests that a backup's age counts from the time of its data."""

import json
from datetime import UTC, datetime, timedelta

import pytest

from steps.backups.catalog.listing import parse_backup
from steps.backups.catalog.model import Catalog
from steps.backups.dump_format.manifest import Manifest
from steps.backups.scratch.records import VerificationRequest
from steps.backups.status.backups import backup_status
from steps.cluster.model.resource import Cluster
from steps.runbooks.start_for_clusters.step import age_problem
from steps.runbooks.upgrade_cluster.preflight import _backup, parse_request
from steps.runbooks.verify_backup.step import with_manifest

NOW = datetime(2026, 5, 5, tzinfo=UTC)
HOUR = timedelta(hours=1)


@pytest.mark.parametrize(("complete_until", "hours"), [(None, 1), (NOW - 50 * HOUR, 50), (NOW, 1)])
def test_guards_and_rpo_use_the_time_of_the_data(complete_until, hours):
    begin = (NOW - HOUR).isoformat()
    stored = Manifest("b", "db", "team", "", "", "9.7.4", "", begin, begin, {}, complete_until=complete_until).dump()
    assert (b"completeUntil" in stored) == bool(complete_until)
    catalog = Catalog(NOW, [parse_backup("b", json.loads(stored))])
    assert backup_status(Cluster({"metadata": {"name": "db", "namespace": "team"}}), catalog).newest == hours * HOUR
    assert bool(age_problem(catalog, catalog.backups, "backup", 24 * HOUR, False, namespace="")) == (hours > 24)
    upgrade = parse_request("9.7.4", "24h", False, None, False, allow_outage=False, sync_paused=False)
    assert bool(_backup("db", "team", upgrade, catalog, upgrade.version)[1]) == (hours > 24)
    request = VerificationRequest(
        run="r", namespace="team", cluster="db", backup="b", place="", mode="full", started_at=NOW.isoformat()
    )
    assert with_manifest(request, Manifest.parse(stored)).age_seconds == hours * 3600
