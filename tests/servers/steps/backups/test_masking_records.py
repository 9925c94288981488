"""Tests of the record of known columns, and of the search for unmasked data under a cluster's name."""

import base64
from datetime import UTC, datetime

import pytest

from steps.backups.binlogs.archive.documents import FOLDER, History, encode
from steps.backups.catalog.listing import finished_backups
from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.manifest import MANIFEST, Manifest
from steps.backups.masking import known_columns
from steps.backups.masking.backup_mark import was_unmasked_later
from steps.backups.masking.empty_cluster import trace_in_bucket
from steps.backups.masking.known_columns import MAX_COLUMNS, remember_columns, require_known_columns
from steps.core.errors import Refused
from tests.help.backups.masks import dump_of, masked_plan
from tests.help.server_fixtures import cleared_bucket as cleared_bucket  # Imported as a pytest fixture.
from tests.help.server_fixtures import own_kube as own_kube  # Imported as a pytest fixture.

pytestmark = pytest.mark.variation

RECORD = "tiphys-columns-masks"
BY_TYPE = "keep-types: [number]\n"
FIRST = {"shop.a": {"id": "int", "salary": "int"}, "crm.b": {"id": "int"}}
GROUP = "aaaaaaaa-aaaa-aaaa-aaaa-aaaaaaaaaaaa"


def test_record_fits_a_secret_with_thousands_of_tables(kube):
    columns = {f"{'c' * 60}{number}": "int" for number in range(14)}
    tables = {f"tenant_{number // 12}.table_{number}": columns for number in range(3600)}
    remember_columns(kube, masked_plan(dump_of(tables), BY_TYPE))
    size = sum(map(len, kube.secret(RECORD).values()))
    assert size * MAX_COLUMNS / (3600 * 14) < 2**20
    tables["tenant_7.table_90"] = columns | {"tax_id": "bigint"}
    with pytest.raises(Refused, match=r"1 column for the first time: tenant_7.table_90.tax_id"):
        require_known_columns(kube, masked_plan(dump_of(tables), BY_TYPE))


def test_more_columns_than_the_record_can_hold_are_refused(kube, monkeypatch):
    monkeypatch.setattr(known_columns, "MAX_COLUMNS", 2)
    with pytest.raises(Refused, match="at most 2 columns"):
        require_known_columns(kube, masked_plan(dump_of(FIRST), BY_TYPE))


def test_column_whose_mask_was_removed_is_not_left_to_keep_types(kube):
    remember_columns(kube, masked_plan(dump_of(FIRST), '"*": keep\nshop.a: {salary: hash}'))
    remember_columns(kube, masked_plan(dump_of(FIRST), BY_TYPE + "shop.a: {salary: hash}"))
    with pytest.raises(Refused, match="1 column for the first time: shop.a.salary"):
        remember_columns(kube, masked_plan(dump_of(FIRST), BY_TYPE))


def test_restore_of_another_schema_does_not_accept_a_new_column(kube):
    remember_columns(kube, masked_plan(dump_of(FIRST), BY_TYPE))
    later = dump_of(FIRST | {"crm.new": {"id": "int"}})
    remember_columns(kube, masked_plan(dump_of({"shop.a": FIRST["shop.a"]}), BY_TYPE, later))
    with pytest.raises(Refused, match="1 column for the first time: crm.new.id"):
        require_known_columns(kube, masked_plan(later, BY_TYPE))


@pytest.mark.parametrize("damage", [{"columns": None}, {"columns": b"short"}, {"columns": b"\xff"}, {"format": b"2"}])
def test_record_that_cannot_be_read_refuses(kube, damage):
    plan = masked_plan(dump_of(FIRST), BY_TYPE)
    remember_columns(kube, plan)
    data = {key: value and base64.b64encode(value).decode() for key, value in damage.items()}
    kube.patch("secrets", RECORD, {"data": data})
    with pytest.raises(Refused, match="cannot be read") as caught:
        remember_columns(kube, plan)
    assert caught.value.advice[0].manual.endswith(f"kubectl delete secret {RECORD} -n tiphys")
    kube.delete("secrets", RECORD)
    remember_columns(kube, plan)


def store_backup(bucket, day, masked, namespace="tiphys", group=GROUP):
    name, time = f"staging-202701{day:02}-000000", f"2027-01-{day:02}T00:00:00+00:00"
    spec = {"name": "staging", "spec": {}, "masked": masked}
    gtids = f"{group}:1-{day}"
    manifest = Manifest(name, "staging", namespace, "", "", "9.7.4", gtids, time, time, {}, cluster_spec=spec)
    bucket.put(backup_prefix(name) + MANIFEST, manifest.dump())
    return name


def test_name_with_backups_is_free_only_if_all_are_masked(bucket):
    store_backup(bucket, 2, "", namespace="other")
    store_backup(bucket, 3, "masks")
    assert trace_in_bucket(bucket, "tiphys", "staging") == ""
    name = store_backup(bucket, 1, "")
    assert f"{name}, which is not recorded as masked" in trace_in_bucket(bucket, "tiphys", "staging")
    bucket.put(backup_prefix(name) + MANIFEST, b"{}")
    assert f"{name}, which cannot be read" in trace_in_bucket(bucket, "tiphys", "staging")
    assert trace_in_bucket(bucket, "tiphys", "stag") == ""


def test_name_with_an_archive_is_free_only_if_that_belongs_to_a_masked_backup(bucket):
    created = datetime(2027, 1, 1, tzinfo=UTC)
    history = History(namespace="tiphys", cluster="staging", id="20270101-000000-a", group=GROUP, created=created)
    key = f"{FOLDER}/{history.name}/history.json"
    bucket.put(key, encode(history.document()))
    store_backup(bucket, 2, "masks", group=GROUP.replace("a", "b"))
    assert "belongs to no masked backup" in trace_in_bucket(bucket, "tiphys", "staging")
    store_backup(bucket, 3, "masks")
    assert trace_in_bucket(bucket, "tiphys", "staging") == ""
    bucket.put(key, b"{")
    assert "archive that cannot be read" in trace_in_bucket(bucket, "tiphys", "staging")


def test_binlogs_after_a_masked_backup_are_unmasked_if_a_later_backup_is(bucket):
    store_backup(bucket, 1, "masks")
    [backup] = finished_backups(bucket)
    store_backup(bucket, 2, "masks")
    store_backup(bucket, 3, "", group=GROUP.replace("a", "b"))
    assert not was_unmasked_later(bucket, backup, None)
    store_backup(bucket, 4, "")
    assert was_unmasked_later(bucket, backup, None)
