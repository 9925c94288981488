"""Reads the phases, pods and processes of a run on the local platform."""

from pathlib import Path
from typing import Any

from tests.help.scenarios.platform_run import Platform


def step_of(platform: Platform, name: str) -> int | None:
    """Return the PID of a run's current step, or None."""
    for pid in platform.leftovers():
        try:
            words = Path(f"/proc/{pid}/cmdline").read_bytes().split(b"\0")
            variables = Path(f"/proc/{pid}/environ").read_bytes().split(b"\0")
        except OSError:
            continue
        if any(word.endswith(b"/step") for word in words) and f"TIPHYS_WORKFLOW={name}".encode() in variables:
            return pid
    return None


def step_phases(workflow: dict[str, Any]) -> dict[str, str]:
    """Return the phase of each pod step by template name."""
    found = workflow["status"].get("nodes", {}).values()
    return {node["templateName"]: node["phase"] for node in found if node["type"] == "Pod"}


def phase(platform: Platform, name: str) -> str:
    return str((platform.kube.get("workflows", name).get("status") or {}).get("phase") or "")


def running_pods(platform: Platform, name: str) -> list[str]:
    pods = platform.kube.all("pods", f"workflows.argoproj.io/workflow={name}")
    return [pod["metadata"]["name"] for pod in pods if pod["status"].get("phase") in ("Pending", "Running")]
