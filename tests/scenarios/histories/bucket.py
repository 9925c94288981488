"""Reads the dumps in the bucket as docs/formats.md describes them."""

import hashlib
import json
from collections import defaultdict
from compression import zstd
from dataclasses import dataclass

import boto3

from tests.scenarios.histories.ledger import values_in

MANIFEST = "tiphys.json"


@dataclass(frozen=True)
class Dump:
    name: str
    cluster: str
    values: frozenset[str]
    """The planted values in its rows."""


class Bucket:
    def __init__(self, secret):
        self._name = secret["bucket"]
        self._client = boto3.client(
            "s3",
            endpoint_url=secret["endpoint"],
            region_name=secret["region"],
            aws_access_key_id=secret["accessKey"],
            aws_secret_access_key=secret["secretKey"],
        )
        self._read_dumps = {}

    def close(self):
        self._client.close()

    def restorable_dumps(self, prefix):
        """Return the dumps whose names have this prefix, and that have every file of their manifest, undamaged."""
        folders = defaultdict(dict)
        for item in self._objects(f"backups/{prefix}"):
            _, name, file = item["Key"].split("/", 2)
            folders[name][file] = item["ETag"]
        dumps = []
        for name, files in sorted(folders.items()):
            state = (name, *files.items())
            if state not in self._read_dumps:
                self._read_dumps[state] = self._read_dump(name, files)
            dumps.append(self._read_dumps[state])
        return [dump for dump in dumps if dump]

    def remove_backups(self, prefix):
        for folder in ("backups", "verifications"):
            for item in self._objects(f"{folder}/{prefix}"):
                self._client.delete_object(Bucket=self._name, Key=item["Key"])

    def _read_dump(self, name, files):
        if MANIFEST not in files:
            return None
        manifest = json.loads(self._read(name, MANIFEST))
        assert not manifest["encryption"], "Histories need a platform without a backup key."
        values = set()
        for file, entry in manifest["files"].items():
            if file not in files:
                return None
            content = self._read(name, file)
            if hashlib.sha256(content).hexdigest() != entry["sha256"]:
                return None
            if file.endswith(".tsv.zst") and content:
                values |= values_in(zstd.decompress(content))
        return Dump(name, manifest["cluster"], frozenset(values))

    def _read(self, backup, file):
        return self._client.get_object(Bucket=self._name, Key=f"backups/{backup}/{file}")["Body"].read()

    def _objects(self, prefix):
        pages = self._client.get_paginator("list_objects_v2").paginate(Bucket=self._name, Prefix=prefix)
        return [item for page in pages for item in page.get("Contents", [])]
