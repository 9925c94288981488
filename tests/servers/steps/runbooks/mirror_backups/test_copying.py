"""Tests of what a mirror copies, in which order, and what it refuses."""

import json
import random
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest

from steps.backups.binlogs.archive.documents import Fork, Gap, Piece, iso
from steps.backups.binlogs.archive.layout import Archive, archives_of
from steps.backups.dump_format.manifest import BaseReference
from steps.core.errors import BadParameters, FoundCritical, Refused, StepError
from steps.runbooks.archive_binlogs.bundler import Bundler
from tests.help.backups.mirror import ONLY_NEWEST
from tests.help.backups.server import clear_bucket
from tests.help.s3.faults import Fault
from tests.help.s3.second_bucket import bucket_secret, secret_values


def interrupted(site, writes, **options):
    """Let no write after the first `writes` take effect, as if the step had been killed."""
    stop = {"times": 10**6, "answer": (400, "Killed")}
    site.proxy.meet(Fault("PUT", skip=writes, **stop), Fault("DELETE", skip=writes, **stop))
    with suppress(StepError):
        site.mirror(**options)
    site.proxy.meet()


def edit(bucket, key, change):
    document = json.loads(bucket.get(key))
    bucket.put(key, json.dumps(document | change(document)).encode())


@pytest.mark.quick_cases("from_bucket")
@pytest.mark.parametrize("direction", ["to_bucket", "from_bucket"])
def test_copy_equals_the_source_which_is_only_read(site):
    site.back_up(25 << 20)
    site.made.add(100).add(size=2 << 20)
    Bundler(site.made.archive).write_missing()
    assert site.mirror(dry_run=True).copied == 1 and not site.copy.keys("")
    outputs = site.mirror()
    assert outputs.recoverable_until == iso(site.check_restorable()) == iso(site.made.last.newest)
    copied = site.contents(site.copy)
    assert [
        key.rpartition("/")[2] for key, content in site.contents(site.source).items() if copied[key] != content
    ] == ["status.json"]
    writes = [each.target for each in site.proxy.requests if each.method != "GET" and site.source.name in each.target]
    assert len(writes) == ("to_bucket" in site.parameters)  # A mirror that pushes stores its status there.


@pytest.mark.variation
def test_requests_of_an_idle_pass_do_not_grow_with_the_archive(site):
    site.back_up()
    counts = []
    for pieces in (5, 250):
        site.made.add(pieces)
        site.mirror()
        site.proxy.meet()
        assert site.mirror().copied == 0
        counts.append(len(site.proxy.requests))
    assert counts[0] == counts[1]


@pytest.mark.variation
def test_base_arrives_before_its_differential(site):
    physical = {"method": "physical", "physical": {"blocks": 1}, "encryption": {"mac": "1"}}
    base = site.back_up(base_reason="first", **physical)
    differential = site.back_up(base=BaseReference(base, "1", 100), **physical)
    original = site.source.get(f"backups/{base}/rows.zst")
    site.source.put(f"backups/{base}/rows.zst", bytes(100))
    with pytest.raises(FoundCritical, match="does not have its base"):
        site.mirror()
    assert site.listed() == []
    site.source.put(f"backups/{base}/rows.zst", original)
    site.mirror(min_age_days=0, **ONLY_NEWEST)
    assert site.listed() == [differential, base]


@pytest.mark.quick_cases("whole", "parts")
@pytest.mark.parametrize("size", [100, 2 << 20, 25 << 20], ids=["small", "whole", "parts"])
def test_file_with_a_wrong_hash_is_not_stored(site, size):
    good, bad = site.back_up(), site.back_up(size)
    site.source.put(f"backups/{bad}/rows.zst", bytes(size))
    with pytest.raises(FoundCritical, match="does not match the hash"):
        site.mirror()
    assert site.listed() == [good] and not site.copy.keys(f"backups/{bad}/rows")


@pytest.mark.slow
def test_binlogs_that_were_pruned_before_the_copy_are_a_reported_gap(site):
    site.back_up()
    site.made.add(3)
    before = site.mirror().recoverable_until
    site.made.add(5)
    site.back_up()
    site.made.add(3)
    site.prune_source()
    outputs = site.mirror()
    assert before in outputs.gaps and len(site.listed()) == 2
    assert outputs.recoverable_until == iso(site.check_restorable()) == iso(site.made.last.newest)
    continued = site.made.last.file
    site.back_up()
    site.made.add(2)
    assert not site.mirror(min_age_days=0, **ONLY_NEWEST).gaps
    assert site.check_restorable() == site.made.last.newest and not site.copy.keys(continued)


@pytest.mark.variation
def test_gap_and_fork_of_the_source_are_copied(site):
    site.back_up()
    made = site.made.add(2)
    site.mirror()
    last = made.last
    gap = Gap(made.gtids(last.number + 1), last.newest, last.newest + made.interval)
    made.archive.append(Piece(number=last.number + 1, known=last.known | gap.gtids, newest=last.newest, gaps=(gap,)))
    ended = replace(made.archive.history, ended_by=Fork(after=gap.found, found=gap.found, reason="lost"))
    Archive(site.source, ended).save_history()
    outputs = site.mirror()
    assert "a gap in the source" in outputs.gaps and outputs.recoverable_until == iso(last.newest)
    assert archives_of(site.copy, "tiphys", "shop")[0].history == ended


@pytest.mark.slow
def test_future_commit_is_copied_and_is_not_progress(site, capsys):
    site.back_up()
    made = site.made.add(clock_error=timedelta(days=30)).add()
    assert site.mirror().recoverable_until == iso(made.now)
    assert "ahead of the archiver's clock" in capsys.readouterr().err
    change_history(site, ended_by=Fork(after=made.now, found=made.now, reason="lost"))
    assert site.mirror().recoverable_until == iso(made.now)


def overwrite_everything(site, _=None):
    for key, size in site.source.keys("").items():
        site.source.put(key, bytes(size))


def change_history(site, **changes):
    Archive(site.source, replace(site.made.archive.history, **changes)).save_history()


def add_piece_outside(site, backup):
    key, other = site.made.archive.manifest_key(site.made.add().last.number), "backups/other/file"
    site.source.put(other, site.source.get(site.made.last.file))
    edit(site.source, key, lambda piece: {"name": other, "files": {other: piece["files"][piece["name"]]}})


def add_backup_outside(site, _):
    name = site.made.back_up(2, files={"file": b"x"})
    edit(site.source, f"backups/{name}/tiphys.json", lambda old: {"files": {"../x/file": old["files"]["file"]}})


def end_history_early(site, _):
    change_history(site, ended_by=Fork(after=site.made.created, found=datetime.now(UTC), reason=""))


def add_overlapping_history(site, _):
    history = replace(
        site.made.archive.history, id="20990101-000000-0", created=site.made.created + timedelta(minutes=1)
    )
    Archive(site.source, history).append(site.made.archive.piece(0))
    Archive(site.source, history).save_history()


DAMAGE = {
    "deleted": (lambda site, _: clear_bucket(site.source), "no longer has"),
    "overwritten": (overwrite_everything, "differs from its copy"),
    "file": (lambda site, name: site.source.put(f"backups/{name}/rows.zst", bytes(100)), "rows.zst differs"),
    "old-binlog": (lambda site, _: site.source.put(site.made.archive.piece(2).file, b"x"), "binlog.zst differs"),
    "group": (lambda site, _: change_history(site, group="other"), "contradicts"),
    "excluded-backup": (lambda site, name: change_history(site, foreign_backups=(name,)), "contradicts"),
    "early-fork": (end_history_early, "contradicts"),
    "overlap": (add_overlapping_history, "in the middle"),
    "start": (lambda site, _: site.made.archive.save_start(99), "is missing"),
    "piece-path": (add_piece_outside, "outside its folder"),
    "backup-path": (add_backup_outside, "has the file name"),
}


@pytest.mark.quick_cases("overwritten", "early-fork", "piece-path", "backup-path")
@pytest.mark.parametrize("kind", DAMAGE)
@pytest.mark.slow
def test_damage_at_the_source_is_critical_and_leaves_the_copy(site, kind):
    site.made.interval = timedelta(hours=1)
    backup = site.back_up()
    site.made.add(3)
    until, before = site.mirror().recoverable_until, site.contents(site.copy)
    damage, message = DAMAGE[kind]
    damage(site, backup)
    with pytest.raises(FoundCritical, match=message) as raised:
        site.mirror()
    assert site.contents(site.copy) == before and raised.value.outputs.recoverable_until == until


@pytest.mark.variation
def test_first_copy_rejects_a_history_that_would_hide_another(site):
    site.made.interval = timedelta(hours=1)
    add_overlapping_history(site, site.back_up())
    with pytest.raises(FoundCritical, match="in the middle"):
        site.mirror()
    assert site.check_restorable() == site.made.last.newest


@pytest.mark.variation
def test_bad_requests_are_refused_before_anything_is_copied(site, kube, faulty):
    site.back_up()
    for options, message in (
        ({"from_bucket": "both"}, "Set either"),
        ({"to_bucket": "absent"}, "has no Secret absent"),
        ({"cluster": "shpo"}, "Clusters with backups: tiphys/shop"),
    ):
        with pytest.raises(BadParameters, match=message):
            site.mirror(**options)
    for changed, message in (
        ({"S3_BUCKET": site.copy.name, "AWS_SECRET_ACCESS_KEY": "wrong"}, "`secretKey`.* Secret bucket-"),
        ({"S3_ENDPOINT": "no URL"}, "bucket-.*, key endpoint"),
        ({"S3_BUCKET": site.source.name, "S3_PREFIX": "copy"}, "both sides"),  # Its address is not the proxy's.
    ):
        values = secret_values(faulty[0].environment(**changed))
        with bucket_secret(kube, values) as secret, pytest.raises(StepError, match=message):
            site.mirror(to_bucket=secret)
    assert not site.copy.keys("") and not site.source.keys("copy/")


@pytest.mark.variation
def test_backups_of_another_installation_need_an_adoption(site):
    first = site.back_up(owner="a" * 12)
    site.mirror()
    second = site.back_up(owner="b" * 12)
    with pytest.raises(Refused, match="adopt=bbbbbbbbbbbb"):
        site.mirror()
    assert site.listed() == [first]
    site.mirror(adopt="B" * 12)
    site.mirror()
    assert site.listed() == [second, first]


@pytest.mark.variation
def test_mirror_of_a_short_id_continues_with_the_first_installation_that_completes_it(site):
    short, ours, other = "a" * 12, "a" * 12 + "1" * 12, "a" * 12 + "2" * 12
    first = site.back_up(owner=short)
    site.mirror()
    second = site.back_up(owner=ours)
    site.mirror()
    assert site.listed() == [second, first]
    site.back_up(owner=other)
    with pytest.raises(Refused, match=f"adopt={other}"):
        site.mirror()


@pytest.mark.variation
@pytest.mark.parametrize("seed", [pytest.param(n, marks=[pytest.mark.soak] * (n > 2)) for n in range(1, 21)])
def test_all_that_is_listed_can_be_read_after_any_interruption(site, seed):
    chance = random.Random(seed)
    retention = {**ONLY_NEWEST, "keep_last": 3, "min_age_days": 0}
    site.back_up()
    for _ in range(8):
        for action in chance.choices(
            [site.back_up, site.prune_source, lambda: site.made.add(chance.randint(1, 9))], k=3
        ):
            action()
        interrupted(site, chance.randint(1, 35), **retention)
        site.check_restorable()
    assert site.mirror(**retention).recoverable_until == iso(site.made.last.newest)
    DAMAGE[chance.choice(["deleted", "overwritten"])][0](site, "")
    with pytest.raises(FoundCritical):
        site.mirror()
    assert site.check_restorable() == site.made.last.newest
