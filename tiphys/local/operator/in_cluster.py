"""Run the local operator as a pod on a real cluster: ``python -m tiphys.local.operator.in_cluster``."""

import sys

from tiphys.local.api.client import Kube
from tiphys.local.operator.__main__ import serve
from tiphys.local.process.pace import PACES
from tiphys.local.process.service import run_until_signal


def run_in_cluster() -> int:
    """Run the operator until it receives a stop signal. Its Deployment ensures that only one instance runs."""

    async def work() -> None:
        async with Kube.from_home(None) as kube:
            await serve(kube, PACES["quick"])

    return run_until_signal("operator", work())


if __name__ == "__main__":
    sys.exit(run_in_cluster())
