"""The parts of the operator's objects, log and metadata that reports show."""

import re

from steps.clients.kube.api import Object
from steps.cluster.model.operator.names import METADATA

STATE_ANNOTATIONS = r"mysql\.oracle\.com/(membership-info|cluster-info|mysql-operator-version)"
"""Pattern for the operator's annotations that contain no secrets."""

ROUTER_ATTRIBUTES_SQL = f"SELECT attributes FROM {METADATA}.v2_routers"
ROUTER_VERSIONS_SQL = f"SELECT DISTINCT version FROM {METADATA}.v2_routers"


def public_status(status: Object) -> Object:
    """Return an object's status without the field in which kopf may store a copy of the spec."""
    return {key: value for key, value in status.items() if key != "kopf"}


def log_message(line: str) -> str:
    """Return a line of the operator's log without its time and logger name."""
    return re.sub(r"^\[?[\d:,. T-]+\]?:? *(kopf\.\S+ +)?", "", line)
