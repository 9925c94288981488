"""The time that a drill allows a member to return."""

import math

from steps.cluster.model.operator.retries import FIRST_DELAY_SECONDS, latest_attempt

START_SECONDS = 150.0
"""Time allowed for a new pod to get its node, volume and images, and to start mysqld."""
JOIN_SECONDS = 150.0
"""Time allowed for one member to start, join and catch up. The operator rejoins members one at a time.

With Oracle's operator, a busy machine and little data, this took 65 to 120 s.
"""


def restarted_server_seconds(members: int) -> float:
    """Return the time for servers whose pods have remained, which includes one retry of the operator."""
    return FIRST_DELAY_SECONDS + JOIN_SECONDS * members


def new_pod_seconds(pending_seconds: float = 0.0) -> int:
    """Return the time for a replaced pod, from when it can be scheduled.

    Args:
        pending_seconds: How long the pod may have waited for a node before. The operator's delays grow meanwhile.
    """
    noticed_after = latest_attempt(pending_seconds + START_SECONDS) - pending_seconds
    return math.ceil(noticed_after + JOIN_SECONDS)
