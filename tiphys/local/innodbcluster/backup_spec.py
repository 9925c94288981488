"""Pure functions that parse and validate a MySQLBackup and an InnoDBCluster's ``initDB`` section."""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from tiphys.local.innodbcluster.spec import InvalidSpec

LISTS = ("includeSchemas", "excludeSchemas", "includeTables", "excludeTables", "excludeUsers")
OPTIONS = (*LISTS, "threads", "bytesPerChunk")
"""The supported options of MySQL Shell's dumpInstance(). Any other option is an error."""

LOAD_OPTIONS = ("threads", "loadUsers", "progressFile")
"""The supported options of MySQL Shell's loadDump(). The operator always sets `progressFile` to an empty string."""


@dataclass(frozen=True)
class S3Location:
    """An S3 location as specified in the operator's custom resources.

    Attributes:
        prefix: Key prefix without a trailing slash. In a backup profile, this is the parent directory of all dumps. In
            `initDB`, it is the directory of one dump.
        secret: Name of the Secret that contains the ``~/.aws`` files ``config`` and ``credentials``.
        profile: The AWS profile to use from those files.
        endpoint: Endpoint URL, or an empty string for Amazon S3.
    """

    bucket: str
    prefix: str
    secret: str
    profile: str
    endpoint: str

    def folder(self, name: str = "") -> str:
        """Return the key prefix of a dump, including the trailing slash."""
        return "".join(f"{part}/" for part in (self.prefix, name) if part)


@dataclass(frozen=True)
class BackupSpec:
    """The supported fields of a MySQLBackup.

    Attributes:
        cluster: Name of the InnoDBCluster.
        output: Name of the dump directory and of the Job.
        place: The backup profile's storage location.
        options: Options for dumpInstance().
    """

    cluster: str
    output: str
    place: S3Location
    options: Mapping[str, Any]


@dataclass(frozen=True)
class InitSpec:
    """The location of the dump that provides a new cluster's initial data, and the options for loadDump()."""

    place: S3Location
    options: Mapping[str, Any]


def output_name(backup: Mapping[str, Any]) -> str:
    """Return the dump directory name, which is the MySQLBackup name followed by an optional timestamp.

    The timestamp is the object's creation time, so the name stays the same if the operator is restarted.
    """
    meta = backup["metadata"]
    if (backup.get("spec") or {}).get("addTimestampToBackupDirectory", True) is False:
        return str(meta["name"])
    return f"{meta['name']}-{datetime.fromisoformat(meta['creationTimestamp']):%Y%m%d-%H%M%S}"


def parse_backup(backup: Mapping[str, Any], cluster: Mapping[str, Any]) -> BackupSpec:
    """Parse and validate a MySQLBackup of the given InnoDBCluster.

    Raises:
        InvalidSpec: A field is invalid. The message gives its path and the expected value.
    """
    spec = backup.get("spec") or {}
    profile: Mapping[str, Any] = spec.get("backupProfile") or {}
    name = spec.get("backupProfileName")
    if bool(profile) == bool(name):
        raise InvalidSpec("spec: exactly one of backupProfileName and backupProfile must be set")
    path = "spec.backupProfile"
    if name:
        profiles = {item.get("name"): item for item in (cluster.get("spec") or {}).get("backupProfiles") or []}
        path = f"spec.backupProfiles[{name}] of InnoDBCluster {cluster['metadata']['name']}"
        if name not in profiles:
            names = ", ".join(sorted(str(item) for item in profiles)) or "none"
            raise InvalidSpec(
                f"spec.backupProfileName: profile {name!r} not found; the cluster's backupProfiles: {names}"
            )
        profile = profiles[name]
    elif not profile.get("name"):
        raise InvalidSpec(
            f"{path}.name: missing; Oracle's operator requires this field even though its schema omits it"
        )
    if "snapshot" in profile:
        raise InvalidSpec(f"{path}.snapshot: not implemented by this operator or by Oracle's; use dumpInstance")
    dump = profile.get("dumpInstance")
    if not dump:
        raise InvalidSpec(f"{path}.dumpInstance: missing")
    options = dump.get("dumpOptions") or {}
    _check_options(options, OPTIONS, f"{path}.dumpInstance.dumpOptions")
    location = _parse_location(dump.get("storage") or {}, f"{path}.dumpInstance.storage")
    return BackupSpec(str(spec.get("clusterName")), output_name(backup), location, options)


@dataclass(frozen=True)
class CloneSpec:
    """The clone donor from `initDB.clone`.

    `secret` is the name of the Secret whose `rootPassword` key contains the password of `user`.
    """

    user: str
    host: str
    port: int
    secret: str


def _parse_clone(clone: Mapping[str, Any]) -> CloneSpec:
    url = re.fullmatch(r"([^@:]+)@([^@:]+)(?::(\d+))?", str(clone.get("donorUrl") or ""))
    if not url:
        raise InvalidSpec("spec.initDB.clone.donorUrl: missing or invalid; expected USER@HOST or USER@HOST:PORT")
    if not (secret := (clone.get("secretKeyRef") or {}).get("name")):
        raise InvalidSpec("spec.initDB.clone.secretKeyRef.name: missing")
    return CloneSpec(url[1], url[2], int(url[3] or 3306), str(secret))


def parse_init(cluster: Mapping[str, Any]) -> InitSpec | CloneSpec | None:
    """Parse and validate an InnoDBCluster's initDB section. Return None if the cluster starts empty.

    Raises:
        InvalidSpec: A field is invalid. The message gives its path and the expected value.
    """
    init = (cluster.get("spec") or {}).get("initDB") or {}
    if not init:
        return None
    if list(init) == ["clone"]:
        return _parse_clone(init["clone"])
    if list(init) != ["dump"]:
        raise InvalidSpec(f"spec.initDB: found {', '.join(sorted(init))}, but expected either dump or clone")
    dump = init["dump"]
    options = dump.get("options") or {}
    _check_options(options, LOAD_OPTIONS, "spec.initDB.dump.options")
    location = _parse_location(dump.get("storage") or {}, "spec.initDB.dump.storage")
    if not location.prefix:
        raise InvalidSpec("spec.initDB.dump.storage.s3.prefix: missing; set it to the full path of the dump directory")
    return InitSpec(location, options)


def _check_options(options: Mapping[str, Any], supported: tuple[str, ...], path: str) -> None:
    if unsupported := sorted(set(options) - set(supported)):
        raise InvalidSpec(
            f"{path}.{unsupported[0]}: not supported on the local platform; supported options: {', '.join(supported)}"
        )


def _parse_location(storage: Mapping[str, Any], path: str) -> S3Location:
    if list(storage) != ["s3"]:
        kinds = ", ".join(sorted(storage)) or "nothing"
        raise InvalidSpec(f"{path}: found {kinds}, but the local platform supports only s3")
    s3 = storage["s3"]
    for key in ("bucketName", "config"):
        if not s3.get(key):
            raise InvalidSpec(f"{path}.s3.{key}: missing")
    return S3Location(
        bucket=str(s3["bucketName"]),
        prefix=str(s3.get("prefix") or "").strip("/"),
        secret=str(s3["config"]),
        profile=str(s3.get("profile") or "default"),
        endpoint=str(s3.get("endpoint") or ""),
    )
