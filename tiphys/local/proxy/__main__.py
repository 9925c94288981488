"""Entry point: ``python -m tiphys.local.proxy --home HOME``."""

import sys
from pathlib import Path

from tiphys.local.api.client import Kube
from tiphys.local.process.service import run_part
from tiphys.local.proxy.proxy import ServiceProxy


async def run(home: Path) -> None:
    async with Kube.from_home(home) as kube:
        await kube.wait_ready()
        await ServiceProxy(kube).run()


if __name__ == "__main__":
    sys.exit(run_part("proxy", run))
