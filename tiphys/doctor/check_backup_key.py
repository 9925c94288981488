"""Checks that the backup key exists if physical backups need it, or if the installation has used or requires one."""

import re
from collections.abc import Iterator, Sequence

from steps.backups.key_policy import SECRET, SOURCES, requires_encryption
from steps.clients.kube.api import Object
from steps.cluster.model.labels import BACKUPS_LABEL
from steps.core.documents import lookup
from steps.core.errors import StepError
from tiphys.clients.declared import clusters_with_declared
from tiphys.clients.objects import ObjectClient
from tiphys.doctor.findings import ERROR, OK, Finding

_ANNOTATIONS = ("tiphys.dev/backup", "tiphys.dev/weekly-backup")
_PHYSICAL = re.compile(r"""\bmethod=["']?physical\b""", re.IGNORECASE)


def check(kube: ObjectClient) -> Iterator[Finding]:
    """Check that the backup key exists if any cluster schedules physical backups, or if encryption is required.

    Yield nothing if a CRD or a permission is missing, because other checks report that.
    """
    wanted = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": SECRET}}
    try:
        names = ", ".join(with_physical_backups(clusters_with_declared(kube)))
        users = f"the physical backups of {names}" if names else ""
        is_required = requires_encryption({name: _value(kube, *source) for name, source in SOURCES.items()})
        if is_required:
            users = "all backups and binlogs"
        secret = kube.find_object(wanted) if users else None
    except StepError:
        return
    if secret and (secret.get("data") or {}).get("key"):
        yield Finding("backup key", OK, f"Secret {SECRET} has a key for {users}")
    elif is_required:
        action = f"Put the key that the installation has used into `key` in Secret {SECRET}, or create its first one."
        yield Finding("backup key", ERROR, f"{users} need a key in Secret {SECRET}", (action,))
    elif users:
        command = (
            f"kubectl -n {kube.namespace} create secret generic {SECRET} \\",
            '  --from-literal=key="$(openssl rand -base64 32)"',
        )
        yield Finding("backup key", ERROR, f"{users} need a key in Secret {SECRET}", command)


def _value(kube: ObjectClient, config_map: str, key: str) -> str:
    found = kube.find_object({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": config_map}})
    return lookup(found, "data", key) or ""


def with_physical_backups(clusters: Sequence[Object]) -> list[str]:
    """Return the names of the clusters whose nightly or weekly backup is a physical one."""
    return [
        str(meta["name"])
        for meta in (cluster["metadata"] for cluster in clusters)
        if (meta.get("labels") or {}).get(BACKUPS_LABEL) == "on"
        and any(_PHYSICAL.search((meta.get("annotations") or {}).get(key) or "") for key in _ANNOTATIONS)
    ]
