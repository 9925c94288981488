"""Resource requests and limits of the Tiphys containers. docs/install.md#resources lists them for users.

Each memory request is the measured peak plus 32 MiB for Argo's executor, which runs in the step's container.

Every container has CPU and memory limits, because a ResourceQuota on limits rejects a pod without them. Python code
uses one core at a time, so a CPU limit of 1 hardly slows a step. Steps that measure or compress get more.
"""

from hera.workflows.models import Quantity, ResourceRequirements

EXECUTOR_MIB = 32

ANNOTATION = "tiphys.dev/size"
"""Annotation of a step's template, with the key of `resources` in the chart's values that applies to the step."""


def _size(cpu: str, memory: str, limit: str, cpu_limit: str = "1") -> ResourceRequirements:
    def quantities(**values: str) -> dict[str, Quantity]:
        return {name: Quantity(root=value) for name, value in values.items()}

    limits = quantities(cpu=cpu_limit, memory=limit)
    return ResourceRequirements(requests=quantities(cpu=cpu, memory=memory), limits=limits)


STEP = _size("50m", "128Mi", "512Mi")
"""Resources for an ordinary step. The measured peak is 75 MiB."""

ATTEMPT_BYTES = 1200
"""Memory that the lost-write check needs for each attempted write (measured with 240,000 attempts)."""

MEASURING = _size("250m", "192Mi", "2Gi", cpu_limit="2")
"""Resources for a step that measures outages.

The step needs enough CPU, because its own pauses would be measured as server downtime. It also keeps every attempted
write in memory, which is about a million records per hour with the default clients.
"""

READING = _size("50m", "128Mi", "2Gi")
"""Resources for a step that reads input of unbounded size, such as a drill's measurement or a list of all runs."""

RUN_KIB = 380
"""Memory that the `reap` step needs per Workflow, for its JSON text and parsed objects. Measured with a drill run."""

MOVING = _size("250m", "320Mi", "2Gi", cpu_limit="4")
"""Resources for a step that copies data.

A backup uses up to its `memory` parameter: by default 256 MiB for four connections, and 1236 MiB for 32. No setting
makes it use more than 1812 MiB (:mod:`steps.backups.dumping.memory`).
"""

ARCHIVING = _size("100m", "288Mi", "512Mi")
"""Resources for the binlog archiver, which stays below 256 MiB regardless of transaction size."""

EVENTS = {"requests": {"cpu": "50m", "memory": "64Mi"}, "limits": {"cpu": "500m", "memory": "256Mi"}}
"""Resources for an EventSource or Sensor pod. A Sensor uses all the CPU that it gets while the bus is down."""

EXECUTOR = {"requests": {"cpu": "10m", "memory": "64Mi"}, "limits": {"cpu": "500m", "memory": "512Mi"}}
"""Resources for Argo's `init` and `wait` containers, which download and upload artifacts."""

STEP_SIZES = {"steps": STEP, "measuring": MEASURING, "reading": READING, "copying": MOVING, "archiver": ARCHIVING}
"""The sizes of steps, by their key under `resources` in the chart's values."""


def annotation_of(size: ResourceRequirements) -> dict[str, str]:
    """Return the annotation that names a step's size. It is empty if a custom runbook has defined the size."""
    return next(({ANNOTATION: name} for name, known in STEP_SIZES.items() if known == size), {})
