"""Tests of a mirror's own retention."""

import json
from contextlib import closing
from datetime import UTC, datetime

import pytest

from steps.backups.catalog.listing import finished_backups, read_catalog
from steps.backups.mirror.location import Location
from steps.backups.pruning.ownership import Ownership
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.retry import StorageFull
from steps.core.advice import Risk
from tests.help.backups.mirror import ONLY_NEWEST
from tests.help.s3.faults import Fault


def record_pass(bucket, backup):
    verdict = {"verdict": "PASS", "at": datetime.now(UTC).isoformat()}
    bucket.put(f"verifications/{backup}/run.json", json.dumps(verdict).encode())


@pytest.mark.quick_cases("to_bucket")
@pytest.mark.parametrize("direction", ["to_bucket", "from_bucket"])
@pytest.mark.slow
def test_flood_of_backups_does_not_displace_recent_or_verified_ones(site):
    _, good = site.back_up(), site.back_up()
    site.mirror(**ONLY_NEWEST)
    location = Location("tiphys", site.parameters.get("to_bucket"), "tiphys")
    with closing(Bucket.from_environment()) as own, closing(location.open()) as backups:
        record_pass(location.verdict_store(own, backups), good)
    flood = [site.back_up() for _ in range(3)]
    record_pass(site.source, flood[1])
    assert site.mirror().removed == 0
    keeping, pruning = site.mirror(dry_run=True), site.mirror(min_age_days=0, dry_run=True)
    assert (keeping.removed, keeping.risk) == (0, Risk.NONE)
    assert (pruning.removed, pruning.risk) == (3, Risk.DATA_LOSS)
    assert site.mirror(min_age_days=0).removed == 3
    assert site.mirror().copied == 0
    assert site.listed() == [flood[-1], good]
    assert site.check_restorable() == site.made.last.newest
    assert not site.copy.keys(site.made.archive.manifest_key(0))


@pytest.mark.variation
def test_full_mirror_is_pruned(site):
    _, kept = site.back_up(), site.back_up()
    site.mirror()
    site.back_up()
    site.proxy.meet(Fault("PUT", site.copy.name, times=10**6, answer=(507, "Full")))
    with pytest.raises(StorageFull):
        site.mirror(min_age_days=0, **ONLY_NEWEST)
    assert site.listed() == [kept]


@pytest.mark.parametrize("direction", ["to_bucket", "from_bucket"])
@pytest.mark.variation
def test_local_cluster_with_the_same_name_does_not_own_the_copies(site):
    site.back_up()
    site.mirror()
    whole = site.copy.root(site.copy.name)
    ownership = Ownership(whole, read_catalog(whole), "tiphys", "shop")
    assert site.listed() and not [each for each in finished_backups(whole) if not ownership.why_backup_kept(each)]
