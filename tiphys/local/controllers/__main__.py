"""Entry point: ``python -m tiphys.local.controllers --home HOME``."""

import sys
from pathlib import Path

from tiphys.local.api.client import Kube
from tiphys.local.controllers.manager import run_controllers
from tiphys.local.process.service import run_part
from tiphys.local.process.settings import Settings


async def run(home: Path) -> None:
    async with Kube.from_home(home) as kube:
        await kube.wait_ready()
        await run_controllers(kube, Settings.load(home))


if __name__ == "__main__":
    sys.exit(run_part("controllers", run))
