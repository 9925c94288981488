"""Selects the spec fields that a scratch cluster inherits from its source cluster."""

import json
from typing import Any

from steps.backups.dump_format.manifest import Manifest
from steps.clients.mysql.option_file import read
from steps.cluster.model.client import Kube
from steps.cluster.model.spec.copy import spec_for
from steps.cluster.model.spec.innodbcluster import RESERVED_VARIABLES
from steps.cluster.model.spec.profiles import SCRATCH, Profiles, read_profiles
from steps.cluster.model.spec.references import missing_objects
from steps.cluster.model.spec.source import SourceSpec
from steps.core.errors import BadParameters
from steps.core.log import log

COPIED_FIELDS = (
    "version",
    "edition",
    "imageRepository",
    "imagePullPolicy",
    "imagePullSecrets",
    "mycnf",
    "podSpec",
    "datadirVolumeClaimTemplate",
    "datadirPermissions",
    "serviceAccountName",
    "serviceFqdnTemplate",
    "podAnnotations",
    "keyring",
    "metrics",
)
"""Spec fields copied from the source cluster, because the servers need them to start or to load the backup.

The TLS settings are not copied, because the source's certificate is not valid for the scratch pods. Pod labels are not
copied either, because they could route the source's clients to the scratch cluster.
"""
_PROFILE_FIELDS = (*(field for field in COPIED_FIELDS if field != "version"), "podLabels")


def scratch_fields(source: SourceSpec, name: str) -> dict[str, Any]:
    """Return the spec fields that the scratch cluster `name` inherits from the source cluster."""
    spec = spec_for(source, name)[0]
    return _isolated({field: spec[field] for field in COPIED_FIELDS if spec.get(field)})


def scratch_profiles(kube: Kube) -> Profiles:
    """Return the profiles `default` and `scratch`, with only the fields that a scratch cluster can inherit."""

    def usable(spec: dict[str, Any]) -> dict[str, Any]:
        return _isolated({field: spec[field] for field in _PROFILE_FIELDS if field in spec})

    profiles = read_profiles(kube, SCRATCH, optional=True)
    return Profiles(usable(profiles.default), [usable(each) for each in profiles.named])


def _isolated(fields: dict[str, Any]) -> dict[str, Any]:
    if fields.get("metrics"):  # Disable the ServiceMonitor, which would raise alerts about a temporary cluster.
        fields["metrics"]["monitor"] = False
    if keyring := fields.get("keyring"):
        # Loading a dump creates encryption keys, so use a temporary keyring instead of the source cluster's.
        kind = "encryptedFile" if keyring.get("encryptedFile") else "file"
        own = {"fileName": "mysql_keyring", "readOnly": False, "storage": {"emptyDir": {}}}
        fields["keyring"] = {kind: {**keyring.get(kind, {}), **own}}
    return fields


def stored_spec(manifest: Manifest) -> str:
    """Return the cluster spec stored in a backup as JSON, or an empty string if the backup has none."""
    return "" if manifest.cluster_spec is None else json.dumps(manifest.cluster_spec)


def source_from_backup(kube: Kube, stored: str, backup: str, *, authenticated: bool) -> SourceSpec | None:
    """Return the usable part of the spec stored in a backup, or None. Call this if the source cluster was deleted.

    The spec in an unencrypted backup is not authenticated, so anyone with write access to the bucket can modify it.
    Verifications run unattended, so they take only the volume size and MySQL settings from such a spec. They never
    use its images, accounts or Secrets.
    """
    if not stored:
        return None
    try:
        source = SourceSpec.parse(json.loads(stored), backup)
    except BadParameters:
        log("warning-given", message=f"The InnoDBCluster spec in {backup} is damaged, so like=backup will fail.")
        return None
    # Ignore the MySQL version in the stored spec, because the scratch cluster uses the version of the backed-up server.
    source.spec.pop("version", None)
    if not authenticated:
        reason = "the backup is not encrypted"
    elif missing := missing_objects(kube, scratch_fields(source, source.name)):
        reason = f"these objects are missing: {', '.join(missing)}"
    else:
        return source
    log(
        "warning-given",
        message=f"The scratch cluster gets only the volume size and settings of {source.name}, because {reason}.",
    )
    return _size_and_settings(source)


def _size_and_settings(source: SourceSpec) -> SourceSpec:
    spec: dict[str, Any] = {}
    if source.storage:
        resources = {"requests": {"storage": source.storage}}
        spec["datadirVolumeClaimTemplate"] = {"accessModes": ["ReadWriteOnce"], "resources": resources}
    lines = [line for line in read(source.spec.get("mycnf", ""), "mysqld") if line.name and line.is_for_server]
    if settings := [line.raw.strip() for line in lines if not RESERVED_VARIABLES.fullmatch(line.name)]:
        spec["mycnf"] = "\n".join(["[mysqld]", *settings, ""])
    return SourceSpec(source.name, spec)
