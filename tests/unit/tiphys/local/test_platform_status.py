"""Tests of the `tiphys status` output, rendered from plain values."""

import io
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
from rich.console import Console

from tiphys.local.platform.status import interrupted, page_lines, workflow_row


def status_of(*workflows: dict[str, Any]) -> dict[str, Any]:
    part = {"name": "s3", "state": "ready", "pid": 5, "uptimeSeconds": 7.0, "restarts": 0, "detail": ""}
    return {
        "home": "/home",
        "up": True,
        "uptimeSeconds": 7.0,
        "api": "http://127.0.0.1",
        "mysql": {"version": "8.4.6", "origin": "debian"},
        "parts": [part],
        "workflows": [workflow_row(item) for item in workflows],
        "problems": [],
    }


def workflow(name: str, *nodes: dict[str, Any]) -> dict[str, Any]:
    started = (datetime.now(UTC) - timedelta(minutes=10)).strftime("%Y-%m-%dT%H:%M:%SZ")
    status = {
        "phase": "Running",
        "progress": "1/2",
        "startedAt": started,
        "nodes": {item["id"]: item for item in nodes},
    }
    return {"metadata": {"name": name}, "status": status}


FORM = {
    "id": "form",
    "type": "Suspend",
    "phase": "Running",
    "inputs": {"parameters": [{"name": "approve", "enum": ["YES", "NO"]}]},
    "outputs": {"parameters": [{"name": "approve", "valueFrom": {"supplied": {}}}]},
}


@pytest.mark.parametrize("coloured", [False, True])
def test_status_shows_a_runs_age_and_pending_input(coloured: bool) -> None:
    page = status_of(workflow("asks", FORM), workflow("works"))
    lines = page_lines(page, Console(file=io.StringIO(), soft_wrap=True, force_terminal=coloured, width=80))
    asks, works = next(line for line in lines if "asks" in line), next(line for line in lines if "works" in line)
    assert "Suspended" in asks and "10m" in asks
    assert "asks waits for input: tiphys resume asks -p approve=YES|NO" in "\n".join(lines)
    assert works.split() == ["works", "Running", "1/2", "10m"]
    assert any("\x1b[" in line for line in lines) == coloured
    assert not any(line.endswith((" ", " \x1b[0m")) for line in lines)


def test_down_warns_about_unfinished_runs_and_measurements() -> None:
    over = {"metadata": {"name": "over"}, "status": {"phase": "Succeeded", "finishedAt": "2026-11-21T12:00:00Z"}}
    assert interrupted([over]) == []
    warnings = interrupted([over, workflow("works"), workflow("asks", FORM)])
    assert warnings == ["Unfinished runs: asks, works. They will resume after the next `tiphys up`."]
    measure = {"id": "m", "type": "Pod", "phase": "Running", "templateName": "drill-measure"}
    (_, drill_warning) = interrupted([workflow("drill", measure), workflow("was", {**measure, "phase": "Succeeded"})])
    assert drill_warning.startswith("The measurement in drill cannot be resumed") and "ABORTED" in drill_warning
