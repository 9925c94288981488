"""Decides which steps stop without the API server, and stops them. See :mod:`steps.core.fence`."""

import os
from collections.abc import Mapping
from contextlib import AbstractContextManager
from functools import partial
from typing import Any

from steps.clients.kube.heartbeat import heartbeat
from steps.cluster.model.policy.protection import CAN_ASK
from steps.cluster.operations.own_sessions import end_own_sessions
from steps.core.declare import StepCommand
from steps.core.fence import LEASE_SECONDS
from steps.core.log import log
from steps.core.own_pod import OwnPod
from steps.core.step_result import record_reason

_CLEANUPS = {"drill-undo", "topology-undo", "release-donor", "import-remove", "recover-remove", "reap"}
_ON_SCRATCH_CLUSTERS = {"verify-prepare", "verify-data", "rehearse-migration"}
UNMARKED_CHANGES = {*_CLEANUPS, *_ON_SCRATCH_CLUSTERS, "follow-archive"}
"""The steps that change servers, although neither their role nor their template says so."""
MARKED_READERS = {"backup", "game-day-run"}
"""The steps that change no server themselves, although they can need the approval of a run that does."""

_REASON = (
    f"The API server has not confirmed this step's pod for {LEASE_SECONDS:.0f} s. The step has stopped, because it may "
    "have been replaced. Argo retries it or rolls the run back. If this repeats, check the API server and the node."
)


def fencing(command: StepCommand, values: Mapping[str, Any], pod: OwnPod) -> AbstractContextManager[None]:
    """Return the context in which a step runs in its pod."""
    release = partial(_release, pod) if changes_cluster(command, values) else None
    return heartbeat(pod, release)


def changes_cluster(command: StepCommand, values: Mapping[str, Any]) -> bool:
    """Return whether a step can change a server. Changes in Kubernetes do not count, because they need the API."""
    if values.get("dry_run") or command.role == "preflight" or command.name in MARKED_READERS:
        return False
    return command.role == "change" or CAN_ASK in os.environ or command.name in UNMARKED_CHANGES


def _release(pod: OwnPod) -> None:
    log("step-unconfirmed", message=_REASON)
    record_reason(_REASON)
    end_own_sessions(pod.uid)
