"""Tests that a kept backup survives the pruning of its own bucket and of the mirror."""

from datetime import UTC, datetime, timedelta

import pytest

from steps.backups.catalog.keep import Keep, keep_backup, keep_key, release_backup, write_keep
from steps.backups.catalog.listing import finished_backups
from steps.backups.pruning.removal import remove
from steps.core.errors import StepError
from steps.runbooks.prune_backups.step import prune_backups
from tests.help.backups.mirror import ONLY_NEWEST


@pytest.fixture
def prune(site, tmp_path, monkeypatch):
    monkeypatch.setenv("STEP_OUTPUTS", str(tmp_path))

    def remaining():
        prune_backups.call(namespace="tiphys", cluster="shop", dry_run=False, max_count=1, **ONLY_NEWEST)
        return [each.name for each in finished_backups(site.source)]

    return remaining


@pytest.mark.slow
def test_kept_backup_stays_in_both_buckets_without_its_binlogs(site, prune):
    kept, expired, _, newest = (site.back_up() for _ in range(4))
    keep_backup(site.source, kept, "tiphys", 1, "audit")
    write_keep(site.source, expired, "tiphys", Keep(datetime.now(UTC) - timedelta(minutes=1)))
    site.mirror()
    assert prune() == [newest, kept]
    site.mirror(min_age_days=0, **ONLY_NEWEST)
    assert site.listed() == [newest, kept] and site.check_restorable() == site.made.last.newest
    assert not any(bucket.keys(site.made.archive.manifest_key(1)) for bucket in (site.source, site.copy))

    release_backup(site.source, kept)
    assert prune() == [newest]
    site.mirror()
    assert site.listed() == [newest, kept]


@pytest.mark.variation
def test_mirror_copies_a_backup_again_that_it_pruned_before_the_request(site):
    old, newest = site.back_up(), site.back_up()
    assert site.mirror(min_age_days=0, **ONLY_NEWEST).removed == 1
    keep_backup(site.source, old, "tiphys", 1, "")
    assert [site.mirror().copied for _ in range(2)] == [1, 0]
    assert site.listed() == [newest, old] and site.check_restorable()


@pytest.mark.slow
def test_request_that_is_late_or_damaged_still_protects(site, prune):
    late, damaged, gone, newest = (site.back_up() for _ in range(4))
    keep_backup(site.source, late, "tiphys", 1, "")
    site.source.put(keep_key(damaged), b"{")
    assert [remove(site.source, name) for name in (late, damaged, gone)] == [False, False, True]
    assert prune() == [newest, damaged, late]
    with pytest.raises(StepError, match="delete"):
        keep_backup(site.source, gone, "tiphys", 1, "")
