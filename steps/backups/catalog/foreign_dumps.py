"""Finds dumps made by other tools, given the name of an operator MySQLBackup or an S3 URL.

These dumps have no ``tiphys.json``. Their own metadata is checked (``@.done.json``, file lengths and file order), but
they have no SHA-256 checksums, so a changed value in a row is not detected.
"""

import json
import re
from collections.abc import Mapping
from typing import Any
from urllib.parse import urlsplit

from steps.backups.dump_format.layout import DONE, INSTANCE
from steps.backups.dump_format.manifest import MANIFEST
from steps.backups.dump_format.source import S3Source, download_manifest
from steps.clients.kube.api import Object
from steps.clients.kube.pods import name_of
from steps.clients.mysql.connection import Connection, query
from steps.clients.s3.bucket import Bucket
from steps.cluster.model.client import Kube
from steps.cluster.model.resource import Cluster
from steps.cluster.operations.mysqlbackup import PLURAL, MySQLBackupStatus
from steps.core.errors import BadParameters, StepError
from steps.core.log import log
from steps.core.parameters import OBJECT_NAME, Text

MYSQLBACKUP_SCHEME, S3_SCHEME = "mysqlbackup/", "s3://"
BACKUP = Text(
    "a backup's name, mysqlbackup/NAME, or s3://BUCKET/FOLDER/",
    "A-Za-z0-9_.:/-",
    500,
    first="a-z0-9",
    last="A-Za-z0-9/",
)
"""The parameter type that validates the `backup` option of a restore."""


class ForeignSource(S3Source):
    """A dump that has no Tiphys manifest.

    MySQL Shell writes a file named ``tiphys.json`` if it dumps a schema named `tiphys`. `files` omits this file, so
    that it is not mistaken for a manifest.
    """

    def files(self) -> Mapping[str, int]:
        return {name: size for name, size in super().files().items() if name != MANIFEST}


def is_foreign(backup: str) -> bool:
    """Return whether `backup` is a MySQLBackup reference or an S3 URL, rather than the name of a Tiphys backup.

    Raises:
        BadParameters: The value has none of these forms.
    """
    if backup.startswith((MYSQLBACKUP_SCHEME, S3_SCHEME)):
        return True
    if not re.fullmatch(OBJECT_NAME.regex[1:-1], backup):
        raise BadParameters(
            f"backup is {backup!r}; expected a backup's name, latest, mysqlbackup/NAME for a MySQLBackup of the "
            "operator, or s3://BUCKET/FOLDER/ for any MySQL Shell dump."
        )
    return False


def find_foreign(kube: Kube, bucket: Bucket, backup: str) -> S3Source:
    """Locate a dump given as ``mysqlbackup/NAME`` or ``s3://BUCKET/FOLDER/``.

    Args:
        kube: Client for the namespace of the MySQLBackup.
        bucket: The configured bucket. Its endpoint and credentials are also used for other buckets.

    Raises:
        StepError: The dump does not exist, is unfinished, or is in storage that this step cannot access.
    """
    if backup.startswith(MYSQLBACKUP_SCHEME):
        bucket_name, prefix = _location_of_mysqlbackup(kube, bucket, backup.removeprefix(MYSQLBACKUP_SCHEME))
    else:
        url = urlsplit(backup)
        bucket_name, prefix = url.netloc, url.path.strip("/") + "/"
        if not bucket_name or prefix == "/":
            raise BadParameters(
                f"backup is {backup!r}; expected s3://BUCKET/FOLDER/ with the full path of the dump's folder."
            )
    dump_bucket = bucket.root(bucket_name)
    source = S3Source(dump_bucket, prefix, by_address=True)
    files = source.files()
    if INSTANCE not in files:
        raise BadParameters(
            f"{source.place} has no {INSTANCE}, so it is not a dump. Specify the folder that directly contains "
            "this file."
        )
    if MANIFEST in files and "format" in _parse_object(download_manifest(dump_bucket, prefix)):
        return source
    if DONE not in files:
        raise StepError(
            f"{source.place} has no {DONE}, so the dump is still running or was interrupted. Wait for it to "
            "finish, or restore from a different backup."
        )
    log(
        "manifest-missing", place=source.place, meaning="the dump has no SHA-256 checksums, so only lengths are checked"
    )
    return ForeignSource(dump_bucket, prefix, by_address=True)


def log_disabled_events(connection: Connection, why: str = "the dump was taken on a secondary") -> list[str]:
    """Log and return the events whose status is REPLICA_SIDE_DISABLED.

    All events in a dump of a secondary have this status, so the dump does not show which were enabled on the primary.
    """
    rows = query(
        connection,
        "SELECT CONCAT(event_schema, '.', event_name) FROM information_schema.events"
        " WHERE status LIKE '%SIDE_DISABLED' ORDER BY 1",
    )
    events = [str(row[0]) for row in rows]
    if events:
        log("events-disabled", events=events, why=why, next="ALTER EVENT ... ENABLE")
    return events


def _parse_object(content: bytes) -> dict[str, Any]:
    try:
        found = json.loads(content)
    except ValueError:
        # Treat invalid JSON as a damaged Tiphys manifest, so that the manifest reader reports the error.
        return {"format": None}
    return found if isinstance(found, dict) else {"format": None}


def _location_of_mysqlbackup(kube: Kube, bucket: Bucket, name: str) -> tuple[str, str]:
    """Return the bucket name and key prefix of a MySQLBackup's dump."""
    obj = kube.find(PLURAL, name) if name else None
    if obj is None:
        known = ", ".join(name_of(item) for item in kube.all(PLURAL)) or "none"
        raise BadParameters(f"Namespace {kube.namespace} has no MySQLBackup {name!r}. Existing MySQLBackups: {known}.")
    status = MySQLBackupStatus.of(obj)
    if status.status != "Completed":
        detail = f": {status.message}" if status.message else ""
        raise StepError(
            f"MySQLBackup {name} is {status.status or 'not started'}{detail}. Only a Completed backup can be restored."
        )
    storage = (_profile(kube, obj).get("dumpInstance") or {}).get("storage") or {}
    s3 = storage.get("s3")
    if not s3:
        raise StepError(
            f"MySQLBackup {name} uses {', '.join(sorted(storage)) or 'no storage'}, but only s3 storage is supported."
        )
    own_endpoint, dump_endpoint = str(bucket.client.meta.endpoint_url), str(s3.get("endpoint") or "")
    if dump_endpoint and dump_endpoint.rstrip("/") != own_endpoint.rstrip("/"):
        raise StepError(
            f"MySQLBackup {name} is stored at {dump_endpoint}, but this step uses {own_endpoint}. Copy the dump to "
            "this step's endpoint, or change the endpoint in tiphys-s3."
        )
    parts = [str(s3.get("prefix") or "").strip("/"), status.output]
    return str(s3["bucketName"]), "".join(f"{part}/" for part in parts if part)


def _profile(kube: Kube, obj: Object) -> Object:
    spec: Object = obj["spec"]
    if profile := spec.get("backupProfile"):
        return dict(profile)
    cluster = kube.find_cluster(str(spec.get("clusterName"))) or Cluster()
    profiles = {each.get("name"): each for each in cluster.spec.get("backupProfiles") or []}
    if (name := spec.get("backupProfileName")) not in profiles:
        raise StepError(
            f"MySQLBackup {name_of(obj)} refers to the profile {name!r} of InnoDBCluster "
            f"{spec.get('clusterName')}, which no longer exists. Specify the dump's location with "
            "backup=s3://BUCKET/FOLDER/."
        )
    return dict(profiles[name])
