"""Register the platform's nodes and send periodic heartbeats for them."""

import asyncio
import logging
import os
import platform
import time
import uuid
from collections.abc import Container
from importlib.metadata import version
from pathlib import Path
from typing import Any

from tiphys.local.api.client import Kube
from tiphys.local.api.errors import AlreadyExists, ApiError
from tiphys.local.kubelet.addresses import LAST_HOST
from tiphys.local.kubelet.status import timestamp
from tiphys.local.process.settings import Settings

log = logging.getLogger(__name__)

HEARTBEAT_SECONDS = 10.0
ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}
"""Maps kernel architecture names to the Go names that Kubernetes uses."""
_VERSION = version("tiphys")
_KUBERNETES = f"v1.36.0+tiphys{_VERSION}"


def node_names(settings: Settings) -> list[str]:
    return [f"node-{number}" for number in range(1, settings.nodes + 1)]


def node_object(settings: Settings, number: int, now: float) -> dict[str, Any]:
    """Return the initial Node object for node `number`. Each node is in its own zone."""
    name = f"node-{number}"
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {
            "name": name,
            "labels": {
                "kubernetes.io/hostname": name,
                "kubernetes.io/os": "linux",
                "kubernetes.io/arch": ARCHITECTURES.get(platform.machine(), platform.machine()),
                "topology.kubernetes.io/region": "local",
                "topology.kubernetes.io/zone": f"local-{number}",
            },
        },
        "spec": {"podCIDR": f"127.{settings.network}.{number}.0/24"},
        "status": node_status(settings, number, now),
    }


def node_status(settings: Settings, number: int, now: float, since: str | None = None) -> dict[str, Any]:
    """Return a Ready status for node `number`, with this machine's capacity.

    Args:
        now: Current Unix time.
        since: Timestamp at which the node became ready. Defaults to `now`.
    """
    pages, size = os.sysconf("SC_PHYS_PAGES"), os.sysconf("SC_PAGE_SIZE")
    capacity = {"cpu": str(os.cpu_count() or 1), "memory": f"{pages * size // 1024}Ki", "pods": str(LAST_HOST)}
    condition = {
        "type": "Ready",
        "status": "True",
        "reason": "KubeletReady",
        "message": "kubelet is posting ready status",
        "lastHeartbeatTime": timestamp(now),
        "lastTransitionTime": since or timestamp(now),
    }
    return {
        "capacity": capacity,
        "allocatable": capacity,
        "conditions": [condition],
        "addresses": [
            {"type": "InternalIP", "address": settings.pod_address(number, 254)},
            {"type": "Hostname", "address": f"node-{number}"},
        ],
        "nodeInfo": {
            "kubeletVersion": _KUBERNETES,
            "kubeProxyVersion": _KUBERNETES,
            "containerRuntimeVersion": f"tiphys://{_VERSION}",
            "kernelVersion": platform.release(),
            "osImage": "local processes",
            "operatingSystem": "linux",
            "architecture": ARCHITECTURES.get(platform.machine(), platform.machine()),
            # Derive `machineID` and `systemUUID` from the node, so that they are stable and differ between nodes.
            "machineID": _identity(settings, number).hex,
            "systemUUID": str(_identity(settings, number)),
            "bootID": Path("/proc/sys/kernel/random/boot_id").read_text().strip(),
        },
    }


def _identity(settings: Settings, number: int) -> uuid.UUID:
    return uuid.uuid5(uuid.NAMESPACE_OID, f"{settings.home}/node-{number}")


async def keep_registered(kube: Kube, settings: Settings, silent: Container[str]) -> None:
    """Register the nodes, and refresh the status of all but the `silent` ones until cancelled. None is ever removed."""
    since: dict[int, str] = {}
    while True:
        reporting = [number for number, name in enumerate(node_names(settings), 1) if name not in silent]
        since = {number: ready_at for number, ready_at in since.items() if number in reporting}
        for number in reporting:
            try:
                await _renew(kube, settings, number, since)
            except ApiError as error:
                log.info("node-update-failed", extra={"node": f"node-{number}", "error": str(error)})
        await asyncio.sleep(HEARTBEAT_SECONDS if len(since) == len(reporting) else 0.2)


async def _renew(kube: Kube, settings: Settings, number: int, ready_since: dict[int, str]) -> None:
    node = node_object(settings, number, time.time())
    name = node["metadata"]["name"]
    if number not in ready_since:
        try:
            await kube.create("nodes", node)
        except AlreadyExists:
            existing = await kube.get("nodes", name)
            for item in (existing.get("status") or {}).get("conditions") or []:
                if item["type"] == "Ready" and item["status"] == "True":
                    ready_since[number] = item["lastTransitionTime"]
    status = node_status(settings, number, time.time(), ready_since.get(number))
    await kube.patch("nodes", name, {"status": status}, subresource="status")
    ready_since[number] = status["conditions"][0]["lastTransitionTime"]
