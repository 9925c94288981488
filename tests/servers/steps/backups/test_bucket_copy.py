"""Tests of restoring from a bucket that lacks objects because it was copied while Tiphys wrote, with real S3."""

import json
from dataclasses import replace
from datetime import timedelta
from types import SimpleNamespace

import pytest

from steps.backups.binlogs.archive.bundles import bundle_key, write_bundle
from steps.backups.binlogs.archive.documents import DamagedArchive, iso
from steps.backups.binlogs.archive.layout import Archive, archives_of
from steps.backups.catalog.listing import find_backup, read_catalog
from steps.backups.dump_format.manifest import BaseReference, File, Manifest
from steps.backups.physical.seeding.choice import NewCluster
from steps.backups.pruning.binlogs import prune_binlogs
from steps.backups.recovery import target as recovery_target
from steps.clients.s3.bucket import Bucket
from steps.cluster.model import client
from steps.cluster.model.handle import ClusterHandle
from steps.core.advice import take_offered
from steps.core.errors import Refused, StepError
from steps.runbooks.restore import find_backup as find_step
from steps.runbooks.restore import request
from tests.help.backups.bucket_copy import advised_parameters, advised_plan, plan_restore
from tests.help.s3.pieces import GeneratedArchive
from tests.help.tiphys.binlogs_cli import bucket as bucket  # Imported as a pytest fixture.
from tests.help.tiphys.binlogs_cli import run
from tiphys.binlogs.status import backup_spans

NO_CLUSTERS = SimpleNamespace(namespace="tiphys", find_cluster=lambda _: None, clusters=list, all=lambda _: [])


@pytest.fixture
def shop(bucket, monkeypatch):
    """An archive with the pieces 0 to 6, and a backup of piece 1."""
    monkeypatch.setattr(recovery_target, "ARCHIVER_SECONDS", 0)
    generated = GeneratedArchive(bucket).add(6)
    generated.name, generated.backup = generated.cluster, generated.back_up(1)
    return generated


@pytest.fixture
def find(shop, monkeypatch):
    """A function that runs find-backup for `latest`. It returns only the name of a physical backup."""
    monkeypatch.setattr(client, "connect", lambda _namespace: NO_CLUSTERS)
    monkeypatch.setattr(Bucket, "from_environment", lambda connections: shop.bucket)
    monkeypatch.setattr(Bucket, "close", lambda self: None)
    monkeypatch.setattr(NewCluster, "check", lambda *_: None)
    monkeypatch.setattr(find_step, "_physical_outputs", lambda _, name, **__: find_step.FindBackupOutputs(name, ""))

    def found(*options):
        arguments = ["--cluster=copy", "--namespace=tiphys", "--backup=latest", f"--from-cluster={shop.name}", *options]
        with find_step.find_backup.make_context("find-backup", arguments) as context:
            return find_step.find_backup.call(**context.params).found

    return found


def lose(shop, kind, *numbers):
    for number in numbers:
        (key,) = shop.bucket.keys(shop.archive.key_prefix(kind, number))
        shop.bucket.delete(key)


def time_of(shop, number):
    return shop.created + number * shop.interval


def gtid_of(shop, number):
    return next(iter(shop.gtids(number)))


def plan(shop, **target):
    return plan_restore(shop.bucket, shop.name, **target)


def advice(shop):
    with pytest.raises(StepError) as error:
        plan(shop)
    return advised_parameters(error.value)


def back_up(shop, number, stored, **fields):
    """Store a backup with one file of 4 bytes. `stored` is what has arrived of that file."""
    name = shop.back_up(number)
    manifest = Manifest.parse(shop.bucket.get(key := f"backups/{name}/tiphys.json"))
    shop.bucket.put(key, replace(manifest, files={"data": File(4, "")}, **fields).dump())
    if stored:
        shop.bucket.put(f"backups/{name}/data", stored)
    return name


def physical(shop, number):
    return {"method": "physical", "physical": {"streams": 1}, "gtid_after": str(shop.gtids(0, number))}


def resolve(shop):
    options = {"backup": "latest", "from_cluster": None, "schemas": None, "tables": None}
    return request.resolve(ClusterHandle(NO_CLUSTERS, shop.name), shop.bucket, **options).name


def skipped(capsys):
    lines = [json.loads(line) for line in capsys.readouterr().err.splitlines() if line.startswith("{")]
    return [line["backup"] for line in lines if line["event"] == "backup-passed-over"]


@pytest.mark.quick_cases("hole-and-status-ahead")
@pytest.mark.parametrize(
    ("kind", "numbers"),
    [("pieces", (4, 5, 6)), ("pieces", (4,)), ("pieces", (4, 6)), ("files", (4,)), ("files", (4, 5, 6))],
    ids=["status-ahead", "hole", "hole-and-status-ahead", "file", "last-files"],
)
def test_recovery_reaches_the_first_missing_object_and_no_further(shop, kind, numbers):
    lose(shop, kind, *numbers)
    assert plan(shop, until=time_of(shop, 2)).gtids == shop.gtids(2)
    assert plan(shop, before_gtid=gtid_of(shop, 3)).gtids == shop.gtids(2)
    assert advised_plan(shop.bucket, advice(shop)).gtids == shop.gtids(2, 3)
    for target in ({"until": time_of(shop, 5)}, {"until_gtid": gtid_of(shop, 4)}, {"skip": shop.gtids(2)}):
        with pytest.raises(DamagedArchive, match="missing") as error:
            plan(shop, **target)
        assert "tiphys submit" not in str(error.value)


def test_time_just_before_a_missing_file_is_reached(shop):
    lose(shop, "files", 4)
    assert plan(shop, until=time_of(shop, 4) - timedelta.resolution).gtids == shop.gtids(2, 3)


@pytest.mark.variation
def test_advice_starts_from_a_backup_after_the_hole(shop):
    newer = shop.back_up(4)
    lose(shop, "pieces", 3, 6)
    found = advised_plan(shop.bucket, advice(shop))
    assert (found.backup.name, found.gtids) == (newer, shop.gtids(5))


@pytest.mark.variation
@pytest.mark.parametrize("numbers", [(2,), (0, 1, 2), range(1, 7), range(7)], ids=["next", "first", "later", "all"])
def test_backup_alone_is_advised_if_nothing_can_be_replayed(shop, numbers):
    lose(shop, "pieces", *numbers)
    assert advice(shop) == {"cluster": "copy", "backup": shop.backup}


def test_advice_keeps_the_parameters_of_the_restore(shop, find):
    lose(shop, "pieces", 6)
    with pytest.raises(DamagedArchive, match=f"can be reached is {iso(time_of(shop, 5))}") as error:
        find("--until=latest", "--like=backup", "--keep-events-disabled=true")
    kept = {"cluster": "copy", "create": "true", "role": "successor", "like": "backup", "keep-events-disabled": "true"}
    assert advised_parameters(error.value) == {**kept, "backup": shop.backup, "until-gtid": str(gtid_of(shop, 5))}


@pytest.mark.variation
def test_successor_is_refused_with_both_choices_if_its_archive_cannot_be_replayed(shop, find):
    lose(shop, "pieces", 6)
    take_offered()
    with pytest.raises(Refused, match="cannot be replayed to its end"):
        find()
    partly, backup_only = take_offered()
    assert partly.parameters["until-gtid"] == str(gtid_of(shop, 5))
    assert backup_only.parameters["until"] == "backup" and backup_only.parameters["role"] == "successor"


def test_advice_keeps_the_arguments_for_the_new_cluster(shop, find, monkeypatch):
    given = {"storage": "80Gi", "routers": "1", "unknown": "x"}
    run = {"spec": {"arguments": {"parameters": [{"name": name, "value": value} for name, value in given.items()]}}}
    monkeypatch.setenv("TIPHYS_WORKFLOW", "restore-1")
    monkeypatch.setattr(NO_CLUSTERS, "find", lambda kind, name: run if kind == "workflows" else None, raising=False)
    lose(shop, "pieces", 6)
    with pytest.raises(DamagedArchive) as error:
        find("--until=latest")
    assert [advised_parameters(error.value).get(name) for name in given] == ["80Gi", "1", None]


@pytest.mark.variation
def test_bundle_replaces_missing_objects(shop):
    write_bundle(shop.archive, 0)
    lose(shop, "pieces", 3, 6)
    lose(shop, "files", 4, 6)
    assert plan(shop).gtids == shop.gtids(2, 6)
    shop.bucket.delete(bundle_key(shop.archive, 0))
    assert advised_plan(shop.bucket, advice(shop)).gtids == shop.gtids(2)


def test_older_history_without_pieces_does_not_affect_the_newest(shop):
    older = replace(shop.archive.history, id="0", created=shop.created - timedelta(days=1))
    Archive(shop.bucket, older).save_history()
    assert plan(shop).gtids == shop.gtids(2, 6)


def test_binlogs_list_says_where_the_archive_stops(shop):
    lose(shop, "pieces", 5, 6)
    found = run(shop, "binlogs list", "--json")
    assert [item["gtid"] for item in found["transactions"]] == list(map(str, shop.gtids(1, 4)))
    stop = f"stops at {iso(time_of(shop, 4))} because {shop.archive.manifest_key(5)} is missing"
    assert stop in found["warnings"][0]
    status = run(shop, "binlogs status", "--json", code=1)
    assert stop in status["damage"][0] and status["histories"][0]["end"] == iso(time_of(shop, 4))


def test_archiver_and_pruning_do_not_take_a_missing_piece_for_the_end(shop):
    lose(shop, "pieces", 5, 6)
    (archive,) = archives_of(shop.bucket, "tiphys", shop.name)
    with pytest.raises(DamagedArchive, match="missing"):
        archive.extent()
    files = {key for key in shop.bucket.keys(f"{archive.prefix}files/") if key >= archive.key_prefix("files", 2)}
    prune_binlogs(shop.bucket, "tiphys", shop.name, created=shop.created, dry_run=False)
    assert len(files) == 5 and files <= set(shop.bucket.keys(archive.prefix))


@pytest.mark.parametrize("stored", [None, b"da"], ids=["missing", "truncated"])
def test_latest_skips_a_dump_that_lacks_files(shop, capsys, stored):
    intact, lacking = back_up(shop, 2, b"data"), back_up(shop, 4, stored)
    assert (resolve(shop), skipped(capsys)) == (intact, [lacking])
    assert (plan(shop).backup.name, skipped(capsys)) == (intact, [lacking])
    assert lacking in find_backup(shop.bucket, "latest", shop.name, "tiphys").prefix, "a verification must see it"


def test_recovery_skips_an_older_backup_that_lacks_files(shop, capsys):
    lacking, _ = back_up(shop, 2, None), back_up(shop, 5, b"data")
    assert (plan(shop, until=time_of(shop, 4)).backup.name, skipped(capsys)) == (shop.backup, [lacking])


def test_more_complete_backup_is_not_preferred_if_it_lacks_files(shop):
    back_up(shop, 2, None)
    scheduled = {"name": "shop", "spec": {}, "annotations": {"tiphys.dev/backup": "exclude=web.logs"}}
    fields = {"exclude": ("web.logs",), "gtid_executed": str(shop.gtids(0, 2)), "cluster_spec": scheduled}
    partial = back_up(shop, 3, b"data", **fields)
    assert resolve(shop) == partial


@pytest.mark.parametrize("options", [(), ("--until=latest",)], ids=["successor", "recovery"])
def test_replay_makes_up_for_a_physical_backup_that_lacks_files(shop, find, capsys, options):
    intact, lacking = back_up(shop, 2, b"data", **physical(shop, 2)), back_up(shop, 4, None, **physical(shop, 4))
    assert (find(*options), skipped(capsys)) == (intact, [lacking])


@pytest.mark.parametrize("hidden", [False, True], ids=["smaller", "same-total-size"])
def test_differential_whose_base_lacks_files_is_neither_chosen_nor_shown_as_recoverable(shop, find, hidden):
    intact = back_up(shop, 2, b"data", **physical(shop, 2))
    base = back_up(shop, 3, None, base_reason="first", encryption={"mac": "m"}, **physical(shop, 3))
    differential = back_up(shop, 4, b"data", base=BaseReference(base, "m", 4), **physical(shop, 4))
    if hidden:
        shop.bucket.put(f"backups/{base}/data.partial", b"data")
    backups = read_catalog(shop.bucket).of(shop.name, "tiphys")
    assert backups[0].base_problem == ("" if hidden else "lacks files")
    assert find() == find("--until=latest") == intact
    with pytest.raises(Refused, match=f"go back to {intact}, because the newer {differential}"):
        find("--until=backup")
    spans, damage = backup_spans(shop.bucket, backups, keys=None)
    assert intact in spans and differential not in spans and base not in spans
    assert differential in damage[0] and base in damage[0]


def test_latest_fails_if_every_backup_lacks_files(shop):
    with pytest.raises(StepError, match=f"lacks files: {back_up(shop, 1, None)}. .* finish copying it"):
        resolve(shop)
