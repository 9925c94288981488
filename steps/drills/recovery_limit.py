"""Computes the default recovery timeout, which applies if `timeout-seconds` is not set."""

from __future__ import annotations

from steps.drills.faults.evidence import Target
from steps.drills.faults.fault import Fault

OPERATOR_SECONDS = 30.0
"""Interval at which Oracle's operator retries a new pod that has not joined the group.

See `delay=30` in on_pod_create, operator_cluster.py of 9.1.0-2.2.2.
"""
JOIN_SECONDS = 150.0
"""Time allowed for one member to start, join and catch up. The operator rejoins members one at a time.

With Oracle's operator, a busy machine and little data, this took 65 to 120 s.
"""


def recovery_timeout(fault: Fault, target: Target) -> float:
    """Return the seconds allowed to restore full redundancy, including the time for the old pod to terminate."""
    return fault.termination_seconds(target) + OPERATOR_SECONDS + JOIN_SECONDS * len(target.all_targets)
