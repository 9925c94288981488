"""The components of the local platform, in startup order."""

import importlib.util
import sys
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path


@dataclass(frozen=True)
class Part:
    """A component of the platform, which runs as its own process.

    Attributes:
        name: Name used in status output and for the log file.
        module: Module to run with ``python -m``.
        does: Short description of the component's purpose.
    """

    name: str
    module: str
    does: str

    def command(self, home: Path) -> list[str]:
        return [sys.executable, "-m", self.module, "--home", str(home)]

    def exists(self) -> bool:
        """Return whether the component is installed."""
        try:
            return importlib.util.find_spec(f"{self.module}.__main__") is not None
        except ModuleNotFoundError:
            return False

    def is_run_by(self, arguments: Sequence[str]) -> bool:
        """Return whether the command line `arguments` runs this component."""
        return any(pair == ("-m", self.module) for pair in zip(arguments, arguments[1:], strict=False))


PARTS = (
    Part("s3", "tiphys.local.s3", "object storage for backups, reports and artifacts"),
    Part("apiserver", "tiphys.local.apiserver", "the Kubernetes API"),
    Part("controllers", "tiphys.local.controllers", "scheduler, StatefulSets, Deployments, garbage collection"),
    Part("kubelet", "tiphys.local.kubelet", "pods as processes"),
    Part("proxy", "tiphys.local.proxy", "Service addresses"),
    Part("operator", "tiphys.local.operator", "MySQL InnoDB clusters"),
    Part("engine", "tiphys.local.engine", "workflows"),
    Part("gateway", "tiphys.local.events", "webhooks and sensors"),
)
"""All components in startup order.

The S3 component needs the API server, but it starts before the API server because moto is slow to start.
"""

FOUNDATION = ("s3", "apiserver")
"""Components that are stopped last, because pods still use them while shutting down."""


def by_name(name: str) -> Part:
    return next(part for part in PARTS if part.name == name)
