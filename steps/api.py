"""The public API for writing steps. docs/python-api.md describes it."""

from steps.clients.mysql.connection import Credentials, query, quoted, session
from steps.clients.s3.bucket import Bucket
from steps.cluster.locks.record import ClusterLock
from steps.cluster.model.client import Kube
from steps.cluster.model.client import connect as connect_kube
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.options import RunOptions
from steps.cluster.state import topology
from steps.cluster.state.topology import Member, Topology
from steps.core.advice import Advice, Risk, manual, offer
from steps.core.declare import artifact, option, option_field, parameter, step, target_options
from steps.core.errors import BadParameters, Refused, StepError, Temporary, TimedOut
from steps.core.log import log, progress
from steps.core.outputs import outputs_folder
from steps.core.polling import poll
from steps.core.runbook import BACKUP, EXCLUSIVE, NO_LOCK, REPAIR, Declaration
from steps.core.submission import submit
from steps.orchestration.frame.change import Change
from steps.orchestration.frame.plan import Plan
from steps.orchestration.rollback.custom import hold_lock

__all__ = [
    "BACKUP",
    "EXCLUSIVE",
    "NO_LOCK",
    "REPAIR",
    "Advice",
    "BadParameters",
    "Bucket",
    "Change",
    "ClusterLock",
    "Credentials",
    "Declaration",
    "Kube",
    "Member",
    "Plan",
    "Refused",
    "Risk",
    "RunOptions",
    "StepError",
    "Temporary",
    "TimedOut",
    "Topology",
    "artifact",
    "connect_kube",
    "hold_lock",
    "log",
    "manual",
    "offer",
    "option",
    "option_field",
    "outputs_folder",
    "parameter",
    "poll",
    "progress",
    "query",
    "quoted",
    "read_topology",
    "root_credentials",
    "session",
    "step",
    "submit",
    "target_options",
]


def read_topology(
    kube: Kube, cluster: str, *, credentials: Credentials | None = None, timeout: float = 3.0
) -> Topology:
    """Read the current topology of a cluster.

    Args:
        credentials: An account that exists on every member. Defaults to the cluster's administrator.
        timeout: Seconds to wait for each member. All members are queried in parallel.

    Raises:
        BadParameters: The cluster does not exist.
    """
    return topology.read_topology(ClusterHandle(kube, cluster, credentials), timeout=timeout)
