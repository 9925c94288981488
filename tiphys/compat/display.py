"""An adapter for code that uses the run display API as of commit 777ac35."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from types import SimpleNamespace
from typing import Any

from tiphys.runs.log_lines import StepMessage


def show(
    current: Callable[..., None], self: Any, workflow: Any, lines: Mapping[str, str], said: Mapping[str, str]
) -> None:
    """Display a run, given the latest log line of each running step and the error of each failed step."""
    latest = {node: StepMessage("", text) for node, text in lines.items()}
    current(self, workflow, SimpleNamespace(latest=latest, errors=said, new_notices=list))
