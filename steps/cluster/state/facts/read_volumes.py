"""Reads the claims and the disk usage of a cluster's servers."""

from collections.abc import Sequence

from steps.clients.kube.api import Object
from steps.clients.kube.pods import is_terminating, name_of
from steps.clients.kube.quantities import quantity
from steps.cluster.model.client import Kube
from steps.cluster.state.facts.values import Server, Volume
from steps.core.errors import StepError
from steps.core.threads import map_in_threads

DF_SECONDS = 15.0


def read_volumes(kube: Kube, pods: Sequence[Object], servers: Sequence[Server]) -> list[Volume]:
    """Return each server's volume usage, based on ``df`` in its container and the data size reported by MySQL."""
    by_pod = {server.pod: server for server in servers}
    try:
        claims = {name_of(claim): claim for claim in kube.all("persistentvolumeclaims")}
    except StepError:
        claims = {}

    def read_volume(pod: Object) -> Volume:
        name, server = name_of(pod), by_pod.get(name_of(pod))
        claim = _claim(pod)
        resource = claims.get(claim) or {}
        size = ((resource.get("status") or {}).get("capacity") or {}).get("storage")
        size = size or (((resource.get("spec") or {}).get("resources") or {}).get("requests") or {}).get("storage")
        disk, error = None, "the server is not responding"
        if server is not None and not server.error:
            disk, error = _df(kube, name, server.settings.get("datadir", "/var/lib/mysql"))
        total, used = disk or (None, 0)
        stored = server.stored_bytes if server is not None else None
        return Volume(
            pod=name,
            claim=claim,
            claimed_bytes=quantity(str(size or "")),
            stored_bytes=stored,
            disk_bytes=total,
            used_bytes=used,
            error=error,
            claim_deleted=bool(resource) and is_terminating(resource) and not is_terminating(pod),
        )

    return map_in_threads(read_volume, pods, 8)


def _claim(pod: Object) -> str:
    for volume in (pod.get("spec") or {}).get("volumes") or []:
        if volume.get("name") == "datadir" and volume.get("persistentVolumeClaim"):
            return str(volume["persistentVolumeClaim"]["claimName"])
    return ""


def _df(kube: Kube, pod: str, folder: str) -> tuple[tuple[int, int] | None, str]:
    try:
        result = kube.execute(pod, "mysql", ["df", "-Pk", folder], timeout=DF_SECONDS)
    except StepError as error:
        return None, str(error)
    if result.exit_code or (usage := parse_df(result.stdout)) is None:
        return None, f"df exited with code {result.exit_code}: {(result.stderr or result.stdout).strip()[:200]}"
    return usage, ""


def parse_df(text: str) -> tuple[int, int] | None:
    """Return the total and used bytes from the output of ``df -Pk``, or None if it cannot be parsed.

    Space reserved for root is excluded from the total, because the server cannot use it.
    """
    lines = [line.split() for line in text.strip().splitlines()]
    if len(lines) < 2 or len(lines[-1]) < 6 or not all(field.isdigit() for field in lines[-1][1:4]):
        return None
    used, free = int(lines[-1][2]), int(lines[-1][3])
    return (used + free) * 1024, used * 1024
