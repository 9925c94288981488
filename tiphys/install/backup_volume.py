"""Resolves the options for backups to a volume. charts/tiphys/templates/backup-volume.yaml has the same rules."""

import hashlib
import re
import secrets
from dataclasses import replace

from steps.clients.kube.api import Object
from steps.clients.s3 import gateway
from steps.clients.s3.settings import SECRET
from tiphys.clients.objects import ObjectClient
from tiphys.errors import ToolError
from tiphys.install import existing
from tiphys.install.credentials import S3
from tiphys.install.pack import InstallOptions, load_saved_options
from tiphys.install.schema import BACKUP_VOLUME


def resolve(kube: ObjectClient, requested: InstallOptions, s3: S3 | None) -> tuple[InstallOptions, S3 | None]:
    """Return the options with the saved volume, and the bucket to configure. Raise ToolError if they conflict."""
    saved, given = load_saved_options(kube).volume, {key: value for key, value in requested.volume.items() if value}
    if (s3 and given == {"size": "none"}) or not (given or saved):
        return replace(requested, volume={}), s3
    if s3 or given.get("size") == "none":
        raise ToolError("backups go to a volume or a bucket. To change to a bucket: --backup-volume none --s3-bucket X")
    for key, value in given.items():
        if not re.fullmatch(BACKUP_VOLUME[key][0], value):
            raise ToolError(f"{value!r} is not valid; expected {BACKUP_VOLUME[key][1]}")
    volume = {key: value for key, value in saved.items() if key != "size" or "existingClaim" not in given} | given
    claim = volume.get("existingClaim")
    if bool(claim) == ("size" in volume):
        hint = f"To enlarge the claim {claim}, edit it" if claim else "--backup-gateway-image needs one of them"
        raise ToolError(f"an installation uses either --backup-volume or --backup-claim. {hint}")
    if claim and not existing.find(kube, "v1", "PersistentVolumeClaim", claim):
        raise ToolError(f"there is no PersistentVolumeClaim {claim} in namespace {kube.namespace}; create it first")
    endpoint = gateway.endpoint(kube.namespace)
    data = kube.secret(SECRET) if existing.find(kube, "v1", "Secret", SECRET) else {}
    if data and data.get("endpoint") != endpoint:
        raise ToolError(
            f"backups go to the bucket {data.get('bucket')}, and a volume would not contain them. To change to a "
            f"volume anyway, save and delete the Secret {SECRET}, and install again"
        )
    keys = (data.get(name) or secrets.token_hex(20) for name in ("accessKey", "secretKey"))
    return replace(requested, volume=volume), S3(gateway.NAME, endpoint, "us-east-1", *keys)


def restart_for_new_keys(objects: list[Object], s3: S3 | None) -> None:
    for manifest in objects:
        if s3 and manifest["kind"] == "Deployment":
            digest = hashlib.sha256(s3.access_key.encode()).hexdigest()
            manifest["spec"]["template"]["metadata"]["annotations"] = {"checksum/access-key": digest}
