"""Copies the settings for encryption, addressing and keys to the artifact repository, where Argo uploads reports."""

from collections.abc import Iterator, Mapping

import yaml

from steps.clients.kube.api import Object
from steps.clients.kube.pods import name_of
from steps.clients.s3.settings import SECRET
from steps.core.documents import lookup
from tiphys.clients.objects import MANAGER, ObjectClient
from tiphys.install import applyset, artifacts, credentials, existing
from tiphys.yaml_text import as_yaml

AWS_MANAGED_KEY = "alias/aws/s3"
SECRET_SETTING = "artifact-secret"
"""The setting that names the Secret of the artifact repository, if that is not the Secret of the steps."""
_ADDRESSING = {"on": "path", "off": "virtual-hosted"}
"""The `addressingStyle` for `s3-path-style`. Versions of Argo without that field ignore it."""


def encryption_options(settings: Mapping[str, str], endpoint: str) -> Object | None:
    """Return Argo's `encryptionOptions` for the data of tiphys-settings, or None to use the bucket's default.

    Argo requests aws:kms if it has a key ID, and AES256 otherwise (`buildServerSideEnc` in workflow/artifacts/s3).
    charts/tiphys/templates/artifact-repository.yaml has the same rules.
    """
    kind = settings.get("s3-server-side-encryption", "").strip()
    if kind == "AES256":
        return {"enableEncryption": True}
    if not kind.startswith("aws:kms"):
        return None
    key = settings.get("s3-kms-key-id", "").strip()
    if not key and ".amazonaws.com" in endpoint:
        key = AWS_MANAGED_KEY
    if not key:
        return None  # Without a key ID, Argo would request AES256 instead of aws:kms.
    return {"enableEncryption": True, "kmsKeyId": key}


def follow_settings(kube: ObjectClient, s3_objects: list[Object], settings: Object | None) -> list[Object]:
    """Return `s3_objects` with the options of the live ConfigMap `settings` in the artifact repository.

    If the install has no S3 options, return the repository of an earlier install, provided that it must change.
    """
    data = (settings or {}).get("data") or {}
    if s3_objects:
        return [_encrypted(item, data) for item in s3_objects]
    changed = []
    for config in _installed_repositories(kube):
        encrypted = _encrypted(config, data)
        if encrypted != config:
            changed.append(encrypted)
    return changed


def _installed_repositories(kube: ObjectClient) -> Iterator[Object]:
    """Yield the ConfigMaps of the repositories that an earlier install wrote, unless someone has edited them."""
    for name in (credentials.REPOSITORIES, artifacts.CONFIG_MAP):
        live = existing.find(kube, "v1", "ConfigMap", name)
        if live and applyset.is_member(live, kube.namespace) and _is_unedited(live):
            yield _as_applied(live)


def _is_unedited(live: Object) -> bool:
    """Return whether the repository in a ConfigMap is still the one that an install wrote."""
    entries = live["metadata"].get("managedFields") or []
    owners = {each.get("manager") for each in entries if lookup(each, "fieldsV1", "f:data", f"f:{artifacts.KEY}") == {}}
    return owners == {MANAGER}


def _as_applied(live: Object) -> Object:
    """Return a live repository without the fields that others have added."""
    is_own = name_of(live) == artifacts.CONFIG_MAP
    _, config = credentials.s3_objects(credentials.S3(""), own_repository=is_own)
    return config | {"data": {artifacts.KEY: live["data"][artifacts.KEY]}}


def _encrypted(config: Object, settings: Mapping[str, str]) -> Object:
    """Return a repository's ConfigMap with the options of `settings`. Any other object is returned unchanged."""
    if config["kind"] != "ConfigMap":
        return config
    s3 = yaml.safe_load(config["data"][artifacts.KEY])["s3"]
    wanted = {
        "encryptionOptions": encryption_options(settings, s3["endpoint"]),
        "addressingStyle": _ADDRESSING.get(settings.get("s3-path-style", "").strip().lower()),
    }
    secret = settings.get(SECRET_SETTING, "").strip() or SECRET
    for reference in ("accessKeySecret", "secretKeySecret", "sessionTokenSecret", "caSecret"):
        if reference in s3:
            wanted[reference] = s3[reference] | {"name": secret}
    if all(s3.get(name) == value for name, value in wanted.items()):
        return config
    s3 = {name: value for name, value in (s3 | wanted).items() if value is not None}
    return config | {"data": {artifacts.KEY: as_yaml({"s3": s3})}}
