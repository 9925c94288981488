"""Stop all processes of a platform in an order that avoids data loss.

The components that start other processes (gateway, engine, operator, controllers, kubelet) stop first, so that nothing
is restarted. The pods stop next. The API server and S3 stop last, because pods write to them while shutting down.
"""

import time
from collections.abc import Callable, Sequence
from pathlib import Path

from tiphys.local.platform.parts import FOUNDATION, PARTS, Part
from tiphys.local.process.processes import Process, end, of_platform, with_descendants

PART_SECONDS = 8.0
"""Time that a component has to exit after SIGTERM."""
POD_SECONDS = 15.0
"""Time that pod processes have to exit after SIGTERM. A clean MySQL shutdown takes a few seconds."""
WORD_SECONDS = 1.0
"""Minimum interval between progress reports while waiting for pod processes to exit."""

Report = Callable[[str, str, str], None]
"""Progress callback. Its arguments are a component name (or ``pods``), ``stopping`` or ``stopped``, and a message."""


def end_everything(
    home: Path,
    report: Report,
    spared_pids: Sequence[int] = (),
    parts: Sequence[Part] = PARTS,
    pod_seconds: float = POD_SECONDS,
) -> list[Process]:
    """Stop all processes of the platform in `home`, except `spared_pids`, the caller and the caller's ancestors.

    Args:
        report: Called with a component's name, its state and a detail text.
        parts: The platform's components in startup order.
        pod_seconds: Time that pod processes have to exit after SIGTERM.

    Returns:
        The processes that could not be stopped.
    """

    def everything() -> list[Process]:
        return [process for process in of_platform(home) if process.pid not in spared_pids]

    def of_parts(chosen: Sequence[Part]) -> list[Process]:
        return [process for process in everything() if any(part.is_run_by(process.arguments) for part in chosen)]

    def pods() -> list[Process]:
        found = everything()
        base = [process for process in found if any(part.is_run_by(process.arguments) for part in foundation)]
        platform_pids = {process.pid for process in with_descendants(base, found)}
        return [process for process in found if process.pid not in platform_pids]

    foundation = [part for part in parts if part.name in FOUNDATION]
    for part in reversed([part for part in parts if part not in foundation]):
        _stop_part(part, of_parts, report)
    if initial := len(pods()):
        report("pods", "stopping", f"{initial} processes; MySQL servers take a few seconds to shut down")
        reported, next_report = initial, time.monotonic() + WORD_SECONDS

        def remaining_pods() -> list[Process]:
            nonlocal reported, next_report
            found = pods()
            if found and len(found) < reported and time.monotonic() > next_report:
                reported, next_report = len(found), time.monotonic() + WORD_SECONDS
                report("pods", "stopping", f"{reported} of {initial} processes left")
            return found

        end(remaining_pods, pod_seconds)
        report("pods", "stopped", "")
    for part in reversed(foundation):
        _stop_part(part, of_parts, report)
    return end(everything, 2.0)


def _stop_part(part: Part, of_parts: Callable[[Sequence[Part]], list[Process]], report: Report) -> None:
    if not of_parts([part]):
        return
    report(part.name, "stopping", "")
    end(lambda: of_parts([part]), PART_SECONDS)
    report(part.name, "stopped", "")
