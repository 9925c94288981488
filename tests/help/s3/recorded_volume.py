"""Records and unpacks the backup volumes in tests/data/backup-volumes, one for each release of versitygw.

After a change of the pinned release, run this module with `python -m` to record the new one.
"""

import hashlib
import json
import os
import tarfile
import tempfile
from pathlib import Path
from typing import Any

from steps.clients.s3.bucket import Bucket
from steps.clients.s3.upload import Upload
from tests.help import PROJECT
from tests.help.backups.binlogs import Archived
from tests.help.mysql.group import MEMBER, Server, mysql_group
from tests.help.s3.volume import GatewayPod
from tiphys.local.s3 import build
from tiphys.local.s3.programs import find_versitygw

RECORDINGS = PROJECT / "tests/data/backup-volumes"
LAYOUTS = ("attributes", "files")
"""The two places in which versitygw can store metadata. A recording has a volume for each."""
CLUSTER = "shop"
MULTIPART = "other/multipart"
_ATTRIBUTE = "SCHILY.xattr."
"""Prefix of the tar headers for extended attributes, as written by `tar --xattrs`."""


def recording(version: str) -> Path:
    return RECORDINGS / f"versitygw-{version}.tar.xz"


def describe(bucket: Bucket) -> dict[str, dict[str, Any]]:
    """Return the listed properties of every object, and the digest of its content."""
    return {
        entry["Key"]: {
            "size": entry["Size"],
            "etag": entry["ETag"],
            "modified": entry["LastModified"].isoformat(),
            "sha256": hashlib.sha256(b"".join(bucket.stream(entry["Key"]))).hexdigest(),
        }
        for entry in bucket.entries("")
    }


def unpack(file: Path, layout: str, folder: Path) -> dict[str, Any]:
    """Create the volume `folder/layout`, and return what the recorded gateway and MySQL said about its content."""
    with tarfile.open(file) as archive:
        members = [member for member in archive if Path(member.name).parts[0] == layout]
        archive.extractall(folder, members, filter="data")
    for member in members:
        for header, value in member.pax_headers.items():
            if header.startswith(_ATTRIBUTE):
                os.setxattr(folder / member.name, header.removeprefix(_ATTRIBUTE), os.fsencode(value))
    return dict(json.loads((folder / layout / "expected.json").read_text()))


def _fill(bucket: Bucket, server: Server) -> dict[str, Any]:
    """Store a dump, archived binlogs, a multipart object and an unfinished upload."""
    cluster = Archived([server], bucket, CLUSTER)
    cluster.commit("DROP SCHEMA IF EXISTS app", "CREATE SCHEMA app", "CREATE TABLE app.item (id INT PRIMARY KEY)")
    cluster.commit("INSERT INTO app.item VALUES (1), (2), (3)")
    backup, dumped = cluster.back_up(), cluster.executed()
    for number in (4, 5, 6):
        cluster.commit(f"INSERT INTO app.item VALUES ({number})")
        cluster.catch_up()
    bucket.put_new("other/a b+é@@0.tsv", b"")
    finished, unfinished = Upload(bucket, MULTIPART), Upload(bucket, "other/unfinished")
    for upload in (finished, unfinished):
        upload.write(bytes(range(251)) * (bucket.part_bytes // 200))  # It compresses well, and its parts differ.
    finished.finish()
    return {"backup": backup, "later_gtids": str(cluster.executed() - dumped), "objects": describe(bucket)}


def record(file: Path) -> None:
    """Fill a volume of each layout through the gateway's pod, and pack them with their extended attributes."""
    with tempfile.TemporaryDirectory() as name, mysql_group(folder := Path(name), [MEMBER]) as (server,):

        def with_attributes(member: tarfile.TarInfo) -> tarfile.TarInfo:
            path = folder / member.name
            member.pax_headers = {_ATTRIBUTE + key: os.fsdecode(os.getxattr(path, key)) for key in os.listxattr(path)}
            return member

        for layout in LAYOUTS:
            (folder / layout / "tiphys" / ("metadata" if layout == "files" else "")).mkdir(parents=True)
            with GatewayPod(folder / layout) as pod:
                (folder / layout / "expected.json").write_text(json.dumps(_fill(pod.bucket, server), indent=1))
            (pod.root / "reserve").unlink(missing_ok=True)
        with tarfile.open(file, "x:xz") as archive:
            for layout in LAYOUTS:
                archive.add(folder / layout, layout, filter=with_attributes)


if __name__ == "__main__":
    program = find_versitygw()
    assert program and program.origin == "cache", "Run `make tools`, and remove any other versitygw from PATH."
    record(recording(build.VERSION))
