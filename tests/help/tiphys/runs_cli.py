"""Creates Workflows on an API server, and runs the CLI against them."""

from dataclasses import dataclass
from typing import Any

from click.testing import CliRunner

from tests.help.local.gateway import DRILL, in_kube
from tiphys.cli import cli
from tiphys.local.api.client import Kube
from tiphys.local.process.settings import Settings

STARTED, ENDED = "2026-11-21T12:00:00Z", "2026-11-21T12:01:05Z"


def call(platform: Settings, *args: str, kubeconfig: str = "") -> Done:
    """Run the CLI in this process, because starting a subprocess takes almost a second."""
    environment = {"TIPHYS_HOME": str(platform.home), "KUBECONFIG": kubeconfig}
    result = CliRunner().invoke(cli, args, env=environment)
    assert result.exception is None or isinstance(result.exception, SystemExit), result.exception
    return Done(result.exit_code, result.stdout, result.stderr)


@dataclass(frozen=True)
class Done:
    returncode: int
    stdout: str
    stderr: str


def node(name: str, kind: str = "Pod", phase: str = "Succeeded", parent: str = "", **extra: Any) -> dict[str, Any]:
    return {
        "id": name,
        "name": name,
        "displayName": name,
        "type": kind,
        "phase": phase,
        "templateName": "run",
        "startedAt": STARTED,
        **({"boundaryID": parent} if parent else {}),
        **({"finishedAt": ENDED} if phase in ("Succeeded", "Failed", "Error") else {}),
        **extra,
    }


def put_run(platform: Settings, name: str, phase: str, nodes: list[dict[str, Any]], **status: Any) -> None:
    """Create or update a Workflow with the given status."""
    body = {
        "apiVersion": "argoproj.io/v1alpha1",
        "kind": "Workflow",
        "metadata": {"name": name, "namespace": "tiphys"},
        "spec": {"workflowTemplateRef": {"name": DRILL.name}},
    }
    finished = {"finishedAt": ENDED} if phase in ("Succeeded", "Failed", "Error") else {}
    by_id = {item["id"]: item for item in nodes}
    full = {"status": {"phase": phase, "startedAt": STARTED, **finished, "nodes": by_id, **status}}

    async def create_or_patch(kube: Kube) -> None:
        if name not in [item["metadata"]["name"] for item in await kube.list("workflows", "tiphys")]:
            await kube.create("workflows", body)
        await kube.patch("workflows", name, full, "tiphys")

    in_kube(platform.home, create_or_patch)
