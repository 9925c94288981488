"""Kills a container that exceeds its memory limit. Without cgroups, the usage is sampled instead of being capped."""

import asyncio
import re
from contextlib import suppress
from pathlib import Path

from steps.clients.kube.api import Object
from steps.clients.kube.quantities import amount
from steps.core.documents import lookup
from tiphys.local.kubelet.runtime import ContainerProcess

SAMPLE_SECONDS = 0.5


async def enforce_limit(process: ContainerProcess, spec: Object) -> bool:
    """Watch a container that has a memory limit until it exits. Return whether it was killed for exceeding it."""
    limit = amount(lookup(spec, "resources", "limits", "memory"))
    while limit:
        with suppress(TimeoutError):
            await asyncio.wait_for(process.wait(), SAMPLE_SECONDS)
            break
        if _anonymous_bytes(process.main_pid()) > limit:
            await process.kill()
            return True
    return False


def _anonymous_bytes(pid: int | None) -> int:
    """Return the resident memory of a process that the kernel cannot reclaim, or 0 if the process has exited."""
    try:
        found = re.search(r"RssAnon:\s*(\d+) kB", Path(f"/proc/{pid}/status").read_text())
    except OSError:
        return 0
    return int(found[1]) * 1024 if found else 0
