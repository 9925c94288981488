"""Configurable delays that let the local operator run at the speed of Oracle's operator or faster."""

from dataclasses import dataclass


@dataclass(frozen=True)
class Pace:
    """Delays used by the operator and its pods.

    Attributes:
        pre_stop_seconds: Delay between the deletion of a server pod and the server's shutdown.
        check_seconds: Delay before the second check of a new server pod. It doubles until the pod is configured.
        register_seconds: Delay before a member that has come ONLINE is added to the cluster metadata.
        deaf_seconds: Time after the primary's server exits during which group changes do not update pod labels.
    """

    pre_stop_seconds: int
    check_seconds: float
    register_seconds: float
    deaf_seconds: float


PACES = {"quick": Pace(5, 0.0, 2.0, 60.0), "real": Pace(60, 30.0, 3.0, 1000.0)}
"""Delay presets by name. `real` holds the delays observed with Oracle's operator 9.1.0-2.2.2."""
