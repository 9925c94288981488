"""Builds a Workflow from its status nodes, for tests of the CLI's views."""

from typing import Any


def run(*nodes: dict[str, Any], phase: str = "Running") -> dict[str, Any]:
    by_id = {}
    for order, given in enumerate(nodes):
        item = {"type": "Pod", "phase": "Succeeded", "startedAt": f"2026-11-21T12:00:{order:02}Z", **given}
        by_id[item["id"]] = {"displayName": item["id"], **item}
    status = {"phase": phase, "startedAt": "2026-11-21T12:00:00Z", "nodes": by_id}
    return {"metadata": {"name": "wf"}, "status": status}


STEPS = {"id": "wf", "type": "Steps", "phase": "Running"}
