"""Resource requests and limits of the Tiphys containers. The measurements are in docs/install.md.

Each memory request is the measured peak plus 32 MiB for Argo's executor, which runs in the step's container. There are
no CPU limits, because throttling would distort time measurements even on an idle node.
"""

from __future__ import annotations

from hera.workflows.models import Quantity, ResourceRequirements

EXECUTOR_MIB = 32


def _size(cpu: str, memory: str, limit: str) -> ResourceRequirements:
    def quantities(**values: str) -> dict[str, Quantity]:
        return {name: Quantity(root=value) for name, value in values.items()}

    return ResourceRequirements(requests=quantities(cpu=cpu, memory=memory), limits=quantities(memory=limit))


STEP = _size("50m", "128Mi", "512Mi")
"""Resources for an ordinary step. The measured peak is 75 MiB."""

ATTEMPT_BYTES = 1200
"""Memory that the lost-write check needs for each attempted write (measured with 240,000 attempts)."""

MEASURING = _size("250m", "192Mi", "2Gi")
"""Resources for a step that measures outages.

The step needs enough CPU, because its own pauses would be measured as server downtime. It also keeps every attempted
write in memory, which is about a million records per hour with the default clients.
"""

READING = _size("50m", "128Mi", "2Gi")
"""Resources for a step that reads input of unbounded size, such as a drill's measurement or a list of all runs."""

RUN_KIB = 380
"""Memory that the `reap` step needs per Workflow, for its JSON text and parsed objects. Measured with a drill run."""

MOVING = _size("250m", "320Mi", "2Gi")
"""Resources for a step that copies data.

A backup uses up to its `memory` parameter, 256 MiB by default. With the maximum of 32 connections, it uses at most 1812
MiB (:mod:`steps.backup.memory`).
"""

ARCHIVING = _size("100m", "288Mi", "512Mi")
"""Resources for the binlog archiver, which stays below 256 MiB regardless of transaction size."""

EVENTS = {"requests": {"cpu": "50m", "memory": "64Mi"}, "limits": {"memory": "256Mi"}}
"""Resources for an EventSource or Sensor pod."""
