"""Tests that a mirror, and the checks of the first bucket, report what their bucket holds."""

import json
import random
from datetime import UTC, datetime

import pytest

from steps.backups.binlogs.archive.documents import iso
from steps.backups.catalog.listing import finished_backups
from steps.backups.dump_format.manifest import BaseReference
from steps.backups.mirror.checks import judge_mirrors
from steps.backups.mirror.status import FOLDER, MirrorStatus, read_statuses
from steps.backups.status.backups import backup_status, judge_backups, read_backups
from steps.backups.status.binlog_checks import judge_archiving, read_archiving
from steps.clients.s3.inventory import delete_objects, server_time
from steps.clients.s3.retry import StorageFull
from steps.cluster.model.resource import Cluster
from steps.core.errors import BadParameters, FoundCritical
from steps.runbooks.mirror_backups.buckets import Sides
from steps.runbooks.mirror_backups.mirror import Mirror, Policy
from tests.help.backups.mirror import ONLY_NEWEST
from tests.help.s3.faults import ALWAYS, Fault
from tests.help.s3.pieces import GeneratedArchive
from tests.help.waiting import eventually
from tiphys.binlogs.status import as_stored, backup_spans


def delete(bucket, prefix):
    delete_objects(bucket, list(bucket.keys(prefix)))


def truncate(bucket, key):
    bucket.put(key, bucket.get(key)[:-10])


def status_of(site):
    [status] = read_statuses(site.source, "tiphys", "shop").values()
    return status


def data_of(site):
    return {key: size for key, size in site.copy.keys("b").items() if not key.endswith("status.json")}


def open_mirror(site):
    return Mirror(Sides(site.source, site.copy, "tiphys", "shop"), Policy(), status_of(site))


def test_lost_file_is_copied_again_or_reported(site):
    rows = f"backups/{site.back_up()}/rows.zst"
    reachable = site.made.add().last.newest
    site.made.add()
    site.mirror()
    site.copy.delete(rows)
    for bucket in (site.source, site.copy):
        bucket.delete(site.made.last.file)
    with pytest.raises(FoundCritical, match="has lost") as raised:
        site.mirror()
    assert raised.value.outputs.recoverable_until == iso(reachable)
    assert site.copy.get(rows) == site.source.get(rows)


@pytest.mark.variation
@pytest.mark.parametrize(("damage", "direction"), [(delete, "from_bucket"), (truncate, "to_bucket")])
def test_each_object_is_copied_again(site, damage):
    site.back_up(2 << 20)
    site.made.add(2)
    until = site.mirror(min_age_days=0).recoverable_until
    before = data_of(site)
    for key in site.copy.keys("b"):
        damage(site.copy, key)
        assert site.mirror().recoverable_until == until, key
        assert data_of(site) == before, key
    assert iso(site.check_restorable()) == until


@pytest.mark.variation
@pytest.mark.parametrize("damage", [delete, truncate])
@pytest.mark.parametrize("kind", ["rows.zst", "tiphys.json", "file", "manifest", "last-manifest"])
def test_loss_on_both_sides_is_critical_until_a_new_backup(site, damage, kind):
    backup = site.back_up()
    previous, piece = site.made.add().last, site.made.add().last
    site.made.add(0 if kind == "last-manifest" else 1)
    site.mirror()
    manifest = site.made.archive.manifest_key(piece.number)
    key = {"file": piece.file, "manifest": manifest, "last-manifest": manifest}.get(kind, f"backups/{backup}/{kind}")
    copied = server_time(site.copy)
    eventually(lambda: (server_time(site.copy) - copied).total_seconds() > 1, "a later modification time", 30)
    damage(site.copy, key)
    site.source.delete(key)
    for _ in range(2):
        with pytest.raises(FoundCritical):
            site.mirror()
        status = status_of(site)
        assert status.lost and (status.until is None if backup in key else status.until <= previous.newest)
    findings = judge_mirrors({status.name: status}, "", datetime.now(UTC))
    assert any(each.severity == "critical" and "take a new backup" in each.run for each in findings)
    site.made.add()
    site.back_up()
    site.made.add()
    site.prune_source()
    assert site.mirror().recoverable_until == iso(site.made.last.newest)


@pytest.mark.variation
def test_emptied_mirror_reports_what_only_it_had(site):
    old = site.back_up()
    site.back_up()
    site.made.add()
    site.mirror(keep_last=77)
    site.prune_source()
    delete(site.copy, "")
    with pytest.raises(FoundCritical, match=old):
        site.mirror()
    assert status_of(site).until == site.check_restorable() == site.made.last.newest
    assert open_mirror(site).sides.records.read().retention == {"keep-last": 77}


@pytest.mark.variation
@pytest.mark.parametrize("case", ["full", "start.json", "pieces/"])
def test_pruned_objects_are_not_copied_again(site, case):
    old = site.back_up()
    pruned = site.made.add().last.file
    site.back_up()
    site.mirror()
    if case == "full":
        site.proxy.meet(Fault("PUT", "start.json", times=ALWAYS, answer=(507, "Full")))
    site.mirror(min_age_days=0, **ONLY_NEWEST)
    assert not site.copy.keys(pruned)
    delete(site.copy, site.made.archive.prefix + case)
    site.proxy.meet()
    site.mirror(min_age_days=14)
    assert not site.copy.keys(pruned) and not site.copy.keys(f"backups/{old}/")


@pytest.mark.slow
def test_losses_do_not_make_pruning_delete_intact_data(site):
    intact = site.back_up()
    site.made.add(3)
    damaged = site.back_up()
    site.mirror()
    for bucket in (site.source, site.copy):
        bucket.delete(f"backups/{damaged}/rows.zst")
    delete_objects(site.copy, map(site.made.archive.manifest_key, range(3)))
    with pytest.raises(FoundCritical, match=damaged):
        site.mirror(min_age_days=0, **ONLY_NEWEST)
    assert intact in site.listed() and status_of(site).until == site.made.last.newest


@pytest.mark.variation
def test_bundles_and_pieces_restore_each_other_across_folders(site):
    delete(site.source, "")
    site.made = GeneratedArchive(site.source, first=995, cluster="shop", days=1)
    site.back_up()
    bundled = site.made.add().last.file
    site.made.add(5)
    site.mirror()
    before = data_of(site)
    for key in (f"{site.made.archive.prefix}bundles/", bundled):
        delete(site.source, key)
        delete(site.copy, key)
        site.copy.delete(site.made.last.file)
        site.mirror()
        assert data_of(site).keys() == before.keys()


@pytest.mark.variation
def test_differential_counts_again_after_its_base_is_repaired(site):
    physical = {"method": "physical", "physical": {"blocks": 1}, "encryption": {"mac": "1"}}
    base = site.back_up(base_reason="first", **physical)
    site.back_up(base=BaseReference(base, "1", 100), **physical)
    delete(site.source, "binlogs/")
    until = site.mirror().recoverable_until
    site.copy.delete(f"backups/{base}/rows.zst")
    assert site.mirror().recoverable_until == until


@pytest.mark.variation
def test_failed_repair_shrinks_the_recoverable_time(site):
    backup = site.back_up()
    site.mirror()
    site.copy.delete(f"backups/{backup}/rows.zst")
    site.proxy.meet(Fault("PUT", site.copy.name, times=ALWAYS, answer=(507, "Full")))
    with pytest.raises(StorageFull):
        site.mirror()
    assert status_of(site).until is None


@pytest.mark.variation
def test_following_mirror_refills_an_emptied_bucket(site):
    site.back_up()
    site.made.add(2)
    site.mirror()
    mirror = open_mirror(site)
    mirror.watch(3600)
    checked = mirror.status().checked
    mirror.watch(3600)
    assert mirror.status().checked == checked
    delete(site.copy, "")
    site.made.add()
    mirror.copy_binlogs()
    mirror.watch(3600)
    assert mirror.status().until == site.check_restorable() == site.made.last.newest
    site.copy.delete(site.made.last.file)
    mirror.watch(0)
    assert site.copy.keys(site.made.last.file) and mirror.status().checked > checked


@pytest.mark.variation
def test_lost_history_stays_critical_until_it_is_put_back(site):
    site.back_up()
    site.made.add()
    until = site.mirror().recoverable_until
    key = f"{site.made.archive.prefix}history.json"
    content = site.copy.get(key)
    delete(site.source, "binlogs/")
    truncate(site.copy, key)
    for _ in range(2):
        with pytest.raises(FoundCritical, match=key):
            site.mirror()
    site.copy.put(key, content)
    assert site.mirror().recoverable_until == until


@pytest.mark.variation
def test_forgotten_mirror_keeps_its_copies(site):
    site.back_up()
    site.mirror()
    copies = data_of(site)
    site.mirror(forget=True, dry_run=True)
    with pytest.raises(BadParameters, match=status_of(site).title):
        site.mirror(forget=True, to_bucket="mistyped")
    site.mirror(forget=True)
    assert not read_statuses(site.source, "tiphys", "shop") and data_of(site) == copies


def test_status_of_another_release_opens(site):
    now = datetime.now(UTC)
    document = {"name": "to-b", "written": iso(now), "until": None, "audited": {}, "unknown": 1}
    site.source.put(f"{FOLDER}/tiphys/shop/to-b.json", json.dumps(document).encode())
    assert status_of(site) == MirrorStatus(name="to-b", written=now)


@pytest.mark.variation
@pytest.mark.parametrize("check", ["backup-files", "binlog gap"])
def test_loss_in_the_first_bucket_is_critical_until_a_new_backup(site, check):
    labels = {"tiphys.dev/backups": "on", "tiphys.dev/binlogs": "on"}
    created = iso(site.made.created)
    cluster = Cluster(metadata={"name": "shop", "namespace": "tiphys", "labels": labels, "creationTimestamp": created})

    def severities():
        catalog = read_backups([cluster])
        status = backup_status(cluster, catalog)
        findings = [*judge_backups(status), *judge_archiving(read_archiving(cluster, catalog), status)]
        return [each.severity for each in findings if each.check == check]

    keys = {"backup-files": f"backups/{site.back_up()}/rows.zst", "binlog gap": site.made.add().last.file}
    site.made.add()
    assert severities() == []
    site.source.delete(keys[check])
    assert severities() == ["critical"]
    site.back_up()
    assert severities() == []


@pytest.mark.variation
def test_listed_periods_end_at_a_loss_in_the_first_bucket(site):
    older = site.back_up()
    before_loss, lost = site.made.add().last, site.made.add().last
    newest = site.back_up()
    site.made.add()
    backups, extent = finished_backups(site.source), site.made.archive.extent()
    site.source.delete(lost.file)
    assert not as_stored(extent, backups, [])[0].last.gaps
    assert [gap.gtids for gap in as_stored(extent, backups, [], check_all=True)[0].last.gaps] == [lost.gtids]
    site.source.delete(f"backups/{newest}/rows.zst")
    spans, [damage] = backup_spans(site.source, backups, keys=None)
    assert {name: span.end for name, span in spans.items()} == {older: before_loss.newest} and newest in damage


@pytest.mark.variation
@pytest.mark.parametrize("seed", [pytest.param(n, marks=[pytest.mark.soak] * (n != 5)) for n in range(1, 21)])
def test_after_any_loss_the_copy_is_whole_or_its_advice_makes_it_so(site, seed):
    chance = random.Random(seed)
    site.back_up()
    for _ in range(5):
        actions = [site.back_up, site.prune_source, lambda: site.made.add(chance.randint(1, 9))]
        for action in chance.choices(actions, k=3):
            action()
        site.mirror()
        before = data_of(site)
        lost = chance.sample(sorted(before), chance.choice([1, 1, 3, len(before)]))
        delete_objects(site.copy, lost)
        try:
            site.mirror()
        except FoundCritical:
            assert not all(map(site.source.keys, lost)), "the source still has everything"
            site.back_up()
            site.made.add()
            site.mirror()
            site.mirror(min_age_days=0, **ONLY_NEWEST)  # This removes what the finding has named.
            site.mirror(min_age_days=14)
        assert status_of(site).until == site.check_restorable() == site.made.last.newest, lost
