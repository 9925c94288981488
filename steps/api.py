"""The public API for writing steps. docs/python-api.md describes it."""

from steps.declare import artifact, option, outputs_folder, parameter, step, target_options
from steps.errors import BadParameters, Refused, StepError, Temporary, TimedOut
from steps.kube.client import Kube
from steps.kube.client import connect as connect_kube
from steps.locks.record import ClusterLock
from steps.log import log, progress
from steps.mysql.connection import Credentials, query, quoted, root_credentials, session
from steps.mysql.topology import Member, Topology, read_topology
from steps.polling import poll
from steps.runbook import BACKUP, EXCLUSIVE, NO_LOCK, REPAIR, Declaration
from steps.s3.bucket import Bucket
from steps.undo.custom import hold_lock

__all__ = [
    "BACKUP",
    "EXCLUSIVE",
    "NO_LOCK",
    "REPAIR",
    "BadParameters",
    "Bucket",
    "ClusterLock",
    "Credentials",
    "Declaration",
    "Kube",
    "Member",
    "Refused",
    "StepError",
    "Temporary",
    "TimedOut",
    "Topology",
    "artifact",
    "connect_kube",
    "hold_lock",
    "log",
    "option",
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
    "target_options",
]
