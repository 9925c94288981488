"""Tests that the catalog reads enough of a long manifest, and little more."""

import json

import pytest

from steps.backups.catalog import listing
from steps.backups.documents import InvalidDump, dumps
from steps.backups.dump_format.manifest import File, Manifest

TIME = "2027-01-01T01:30:00+00:00"


class OneObject:
    def __init__(self, content):
        self.content = content
        self.reads = []

    def head(self, key, size):
        self.reads.append(min(size, len(self.content)))
        return self.content[:size]

    def get(self, key):
        return self.head(key, len(self.content))


def manifest(tables=1, files=1):
    return Manifest(
        *("b", "shop", "orders", "s", "shop-0", "9.7.4", "u:1-5", TIME, TIME),
        tables={"shop": {f"table_{n}": 1 for n in range(tables)}},
        files={f"{n}.zst": File(1, "0" * 64) for n in range(files)},
        include=("shop.*",),
        exclude=("shop.log",),
        omitted=("shop.view",),
        method="operator",
        encryption={"key": "0123"},
    ).dump()


def in_released_order(content):
    """Up to 0.7.0, these fields followed the tables."""
    document = json.loads(content)
    last = {name: document.pop(name) for name in ("method", "encryption", "program", "files")}
    return dumps(document | last)


@pytest.mark.parametrize("content", [manifest(), in_released_order(manifest())], ids=["current", "released"])
def test_no_field_is_lost_wherever_the_first_read_ends(content, monkeypatch):
    whole = listing.parse_backup("b", json.loads(content))
    for size in range(1, len(content) + 2):
        monkeypatch.setattr(listing, "HEAD_BYTES", size)
        assert listing.parse_backup("b", listing.read_head(OneObject(content), "b")) == whole, size


@pytest.mark.parametrize(
    ("order", "tables", "requests"), [(bytes, 1000, 1), (in_released_order, 100, 1), (in_released_order, 1000, 2)]
)
def test_list_of_files_is_not_downloaded(order, tables, requests):
    bucket = OneObject(order(manifest(tables, files=3000)))
    assert listing.read_head(bucket, "b")["encryption"]
    assert len(bucket.reads) == requests and sum(bucket.reads) < len(bucket.content) / 2


def test_manifest_that_ends_within_the_listed_fields_is_damaged():
    with pytest.raises(InvalidDump):
        listing.read_head(OneObject(manifest().partition(b'"include"')[0]), "b")
