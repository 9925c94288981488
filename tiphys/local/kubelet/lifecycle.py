"""Pure functions for the restart policy, the restart back-off and the pod phase.

The rules follow the "Pod Lifecycle" page of the Kubernetes documentation.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

FIRST_BACK_OFF = 10.0
LONGEST_BACK_OFF = 300.0
STABLE_SECONDS = 600.0
"""How long a container must run before its restart back-off is reset."""


@dataclass
class BackOff:
    """Restart delays. The first restart is immediate, then the delay starts at 10 s and doubles up to 300 s.

    Attributes:
        next_pause: Seconds to wait before the next restart.
    """

    next_pause: float = 0.0

    def after(self, ran_seconds: float) -> float:
        """Return the restart delay for a container that ran for `ran_seconds`, and advance the back-off."""
        if ran_seconds >= STABLE_SECONDS:
            self.next_pause = 0.0
        pause = self.next_pause
        self.next_pause = min(pause * 2, LONGEST_BACK_OFF) if pause else FIRST_BACK_OFF
        return pause


def should_restart(policy: str, exit_code: int) -> bool:
    """Return whether ``restartPolicy`` requires restarting a container that exited with `exit_code`."""
    return policy == "Always" or (policy == "OnFailure" and exit_code != 0)


def exit_reason(code: int) -> str:
    """Return the reason that Kubernetes shows for an exit code."""
    return "Completed" if code == 0 else "Error"


def phase(
    spec: Mapping[str, Any],
    init: Sequence[Mapping[str, Any]],
    main: Sequence[Mapping[str, Any]],
    stopped: bool = False,
) -> str:
    """Compute a pod's phase from its container statuses.

    Args:
        init: Statuses of the init containers.
        main: Statuses of the regular containers.
        stopped: Whether the pod was deleted or exceeded its deadline, so that no container will be restarted.
    """
    policy = spec.get("restartPolicy", "Always")
    for status in init:
        terminated = status["state"].get("terminated")
        if terminated and terminated["exitCode"] != 0 and (policy == "Never" or stopped):
            return "Failed"
        if not terminated:
            break
    exit_codes = [
        state["terminated"]["exitCode"] for state in (status["state"] for status in main) if "terminated" in state
    ]
    if len(exit_codes) == len(main):
        if stopped or policy == "Never":
            return "Failed" if any(exit_codes) else "Succeeded"
        if policy == "OnFailure" and not any(exit_codes):
            return "Succeeded"
        return "Running"
    if stopped and not any("running" in status["state"] for status in main):
        return "Failed"
    started = [
        status
        for status in main
        if "running" in status["state"] or "terminated" in status["state"] or status.get("lastState")
    ]
    return "Running" if started and len(started) == len(main) else "Pending"
