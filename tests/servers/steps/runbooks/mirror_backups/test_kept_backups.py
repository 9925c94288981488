"""Tests that a kept backup survives the pruning of its own bucket and of the mirror."""

import shlex
from contextlib import closing, nullcontext
from datetime import UTC, datetime, timedelta

import pytest
from click.testing import CliRunner

from steps.backups.catalog.keep import Keep, keep_backup, keep_key, release_backup, write_keep
from steps.backups.catalog.listing import find_backup, finished_backups, read_catalog
from steps.backups.pruning.removal import remove
from steps.backups.status.backups import backup_status, judge_backups, judge_idle_backups
from steps.cluster.model.resource import Cluster
from steps.core.caveats import take_caveats
from steps.core.errors import StepError
from steps.runbooks.prune_backups.step import prune_backups
from steps.runbooks.restore.step import RestoreRun, RestoreStepOptions
from tests.help.backups.mirror import ONLY_NEWEST
from tests.help.s3.pieces import GeneratedArchive
from tiphys.cli import cli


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


def advised_commands(bucket):
    shop = Cluster(metadata={"name": "shop", "namespace": "tiphys", "labels": {"tiphys.dev/backups": "on"}})
    findings = judge_backups(backup_status(shop, read_catalog(bucket)))
    advice = [each for finding in findings if finding.check == "earlier-cluster" for each in finding.advice]
    return [each.manual.splitlines()[-1] for each in advice]


@pytest.mark.slow
def test_last_backup_of_an_earlier_cluster_stays_until_it_is_released(site, prune, monkeypatch):
    monkeypatch.setattr("tiphys.clients.location.open_location", lambda *_: nullcontext(site.source))
    earlier = GeneratedArchive(site.source, cluster="shop", days=30).add(3)
    older_key = f"backups/{earlier.back_up(2)}/tiphys.json"
    older_manifest = site.source.get(older_key)
    last = earlier.back_up(3)
    *_, newest = (site.back_up() for _ in range(4))
    site.mirror(min_age_days=0, **ONLY_NEWEST)
    assert prune() == site.listed() == [newest, last]
    assert not site.source.keys(site.made.archive.manifest_key(1))

    keep, release = advised_commands(site.source)
    assert find_backup(site.source, "latest", "shop", "tiphys").prefix == f"backups/{newest}/"
    assert take_caveats()[-1].manual.endswith(f"\n{release}")
    options = RestoreStepOptions(namespace="tiphys", cluster="shop", backup="latest", create=True, chosen=newest)
    last_step = RestoreRun(options)
    with closing(last_step.bucket):
        last_step.choose()
    assert take_caveats()[-1].manual.endswith(f"\n{release}")
    site.source.put(older_key, older_manifest)  # It must not take the place of the released backup.
    for command in (keep, release):
        assert CliRunner().invoke(cli, shlex.split(command)[1:]).exit_code == 0
        assert not advised_commands(site.source)
    assert prune() == [newest]

    site.copy.put(f"verifications/{last}/released", b"")
    site.mirror()
    assert site.listed() == [newest]


@pytest.mark.slow
@pytest.mark.parametrize("is_kept", [False, True])
def test_advised_release_of_an_idle_group_frees_its_binlogs(site, prune, monkeypatch, is_kept):
    monkeypatch.setattr("tiphys.clients.location.open_location", lambda *_: nullcontext(site.source))
    made = GeneratedArchive(site.source, cluster="shop", interval=timedelta(days=30)).add(6)
    one_off = made.back_up(1, exclude=["logs"])
    newest = made.back_up(6)
    if is_kept:
        for command in ("keep", "release", "keep"):  # This release only withdraws the request.
            assert CliRunner().invoke(cli, ["backups", command, one_off, "-n", "tiphys"]).exit_code == 0
    take_caveats()
    assert prune() == [newest, one_off] and site.source.keys(made.archive.manifest_key(2))
    [finding] = judge_idle_backups(read_catalog(site.source), "shop", "tiphys")
    assert list(finding.advice) == take_caveats()

    refused = CliRunner().invoke(cli, ["backups", "release", newest, "-n", "tiphys", "--group"])
    assert refused.exit_code and "no newer good backup" in refused.output
    release = finding.advice[0].manual.splitlines()[-1]
    assert CliRunner().invoke(cli, shlex.split(release)[1:]).exit_code == 0
    assert not judge_idle_backups(read_catalog(site.source), "shop", "tiphys")
    assert prune() == ([newest, one_off] if is_kept else [newest])
    assert not site.source.keys(made.archive.manifest_key(2))
