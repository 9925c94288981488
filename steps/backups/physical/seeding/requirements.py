"""Decides whether a new cluster can receive a physical backup, and which settings it needs."""

import platform
from collections.abc import Collection, Mapping
from typing import Any

lazy from kubernetes.utils.quantity import parse_quantity

from steps.backups.dump_format.manifest import Manifest
from steps.backups.dump_format.source_settings import DEFAULTS, FULL_TEXT, LIMITS, RESULTS, TRANSACTION_LIMIT
from steps.backups.loading.settings_plan import as_parameter, differences, scheduler_setting
from steps.backups.physical.stored import Recording
from steps.clients.mysql.option_file import same_value, settings_of
from steps.clients.mysql.version import Version, version_or_zero
from steps.cluster.model.client import Kube
from steps.cluster.model.releases import release_of, version_for
from steps.cluster.model.spec.innodbcluster import my_cnf
from steps.core.documents import lookup
from steps.core.errors import Refused

ARCHITECTURE_LABEL = "kubernetes.io/arch"
_ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}
_MUST_MATCH = {
    "innodb_page_size": "16384",
    "lower_case_table_names": "0",
    "character_set_server": "utf8mb4",
    "collation_server": "utf8mb4_0900_ai_ci",
    "character_set_filesystem": "binary",
    **FULL_TEXT,
}
"""MySQL's defaults for the variables that must match the source server, or the cloned data files are unusable."""
_READ_ONLY_VOLUMES = ("secret", "configMap", "projected", "downwardAPI", "image")
_FIRST_FLEXIBLE = Version(8, 0, 37)
"""The first MySQL version that can clone from a different patch release of the same series."""


def refusal(backup: str, reasons: Collection[str]) -> Refused:
    return Refused(
        f"{backup} is a physical backup and cannot be restored this way: {'; '.join(reasons)}. Nothing was changed. "
        "Restore all of it into a new cluster with create=true, copy single tables from it with recover-table, or "
        "choose a backup that was made with method=tiphys."
    )


def architecture(machine: str) -> str:
    """Return the Kubernetes name of a CPU architecture."""
    return _ARCHITECTURES.get(machine, machine)


def version_of(manifest: Manifest, requested: str) -> str:
    """Return the MySQL version of a new cluster: the requested one, or else the backup's."""
    own = version_for(manifest.server_version, manifest.cluster_spec)
    return release_of(requested, own) or own


def version_problems(source: str, version: str) -> list[str]:
    """Return why MySQL `version` cannot clone data from MySQL version `source`, or an empty list if it can."""
    if not (needed := version_for(source)):
        return [f"it is from MySQL {source}, which the operator cannot run"]
    old, new = (version_or_zero(each).without_update for each in (needed, version))
    if old == new or (old.series == new.series and min(old, new) >= _FIRST_FLEXIBLE):
        return []
    return [f"it is from MySQL {needed}, which {version} cannot clone (omit version, and run upgrade-cluster later)"]


def required_settings(manifest: Manifest) -> dict[str, str]:
    recorded = {**manifest.settings.variables, **Recording.of(manifest).settings}
    return {name: recorded[name] for name in _MUST_MATCH if name in recorded}


def added_settings(manifest: Manifest, chosen: Mapping[str, str]) -> dict[str, str]:
    """Return the source server's non-default settings that the new cluster needs in its `mycnf`.

    Settings that the user has already specified (`chosen`) are omitted.
    """
    added = differences(manifest.settings.variables, DEFAULTS, [*RESULTS, *LIMITS, TRANSACTION_LIMIT])
    required = required_settings(manifest)
    added |= {name: value for name, value in required.items() if not same_value(value, _MUST_MATCH[name])}
    plugin = manifest.settings.plugins.get("mysql_native_password")
    if plugin and manifest.server_version.startswith("8.4.") and "mysql_native_password" not in chosen:
        added["loose_mysql_native_password"] = "ON"
    return {name: value for name, value in added.items() if name not in chosen}


def mycnf_of(manifest: Manifest, given: str, copied: str = "") -> str:
    """Return the `mycnf` parameter of a new cluster: the `given` settings plus those that the backup needs.

    `copied` is the option file that the new cluster inherits if the `like` parameter is set.
    """
    added = added_settings(manifest, settings_of(copied) | settings_of(my_cnf(given)))
    added |= scheduler_setting(manifest.settings, given, copied)
    return ";".join(filter(None, [as_parameter(added), given]))


def spec_problems(manifest: Manifest, spec: Mapping[str, Any], architectures: Collection[str]) -> list[str]:
    """Return the reasons why an InnoDBCluster with this spec could not clone a backup, or could not start on it.

    Args:
        architectures: The CPU architectures of the Kubernetes nodes.
    """
    recording = Recording.of(manifest)
    problems = version_problems(manifest.server_version, str(spec.get("version", "")))
    system, machine = (recording.settings[f"version_compile_{part}"] for part in ("os", "machine"))
    if selected := lookup(spec, "podSpec", "nodeSelector", ARCHITECTURE_LABEL):
        architectures = [selected]
    if system != "Linux" or architecture(machine) not in architectures:
        available = " or ".join(sorted(architectures))
        problems.append(f"it needs {system} on {architecture(machine)}, but the servers would run Linux on {available}")
    own = {**_MUST_MATCH, **settings_of(spec.get("mycnf", ""))}
    if wrong := {name: value for name, value in required_settings(manifest).items() if not _same(value, own[name])}:
        problems.append(f"it needs {as_parameter(wrong)}, but mycnf has {as_parameter({n: own[n] for n in wrong})}")
    if recording.encrypted_tablespaces and (problem := _keyring_problem(spec.get("keyring"))):
        problems.append(f"it has encrypted tablespaces, but {problem} (set like to a cluster with a writable keyring)")
    storage = lookup(spec, "datadirVolumeClaimTemplate", "resources", "requests", "storage")
    if storage and parse_quantity(storage) < recording.disk_bytes:  # type: ignore[no-untyped-call]
        problems.append(f"its files need {recording.disk_bytes / 2**30:.1f}Gi, but storage is {storage}")
    return problems


def _keyring_problem(keyring: Mapping[str, Any] | None) -> str:
    """Return why a keyring cannot store the master key that a clone creates, or an empty string if it can."""
    if not keyring:
        return "the cluster would have no keyring"
    for kind in ("file", "encryptedFile"):
        if lookup(keyring, kind, "readOnly"):
            # Refuse a read-only keyring, because a clone may write to the file, which `like` shares with the source.
            return f"keyring.{kind}.readOnly is set"
        for volume, source in (lookup(keyring, kind, "storage") or {}).items():
            if volume in _READ_ONLY_VOLUMES or lookup(source, "readOnly"):
                return f"keyring.{kind}.storage is a read-only {volume} volume"
    return ""


def _same(recorded: str, value: str) -> bool:
    """Return whether two values of a setting are equal. The server reports the character set utf8 as utf8mb3."""
    return same_value(recorded, value) or same_value(recorded.replace("utf8mb3", "utf8"), value)


def node_architectures(kube: Kube) -> set[str]:
    """Return the nodes' CPU architectures, or this pod's architecture if the nodes cannot be read."""
    found: set[str] = set()
    if kube.may("list", "nodes"):
        found = {lookup(node, "metadata", "labels", ARCHITECTURE_LABEL) or "" for node in kube.all("nodes")}
    return found - {""} or {architecture(platform.machine())}
