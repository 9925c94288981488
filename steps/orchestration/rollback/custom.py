"""The rollback of a runbook that is written with the public API. Only that runbook's image contains its code.

The template names the function in an environment variable. The lock only records that there is such a function, so
that editing an InnoDBCluster cannot make `reap` import a module.
"""

import os
import sys
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pkgutil import resolve_name
from typing import Any

from steps.cluster.model.handle import ClusterHandle
from steps.core.errors import Refused
lazy from steps.cluster.locks import hold
lazy from steps.cluster.locks.hold import HeldLock
lazy from steps.cluster.locks.record import ClusterLock
lazy from steps.cluster.model.client import Kube

FUNCTION, FOLDER = "TIPHYS_ROLLBACK", "TIPHYS_ROLLBACK_PATH"
"""Environment variables with the rollback as `module:function`, and the folder that contains the module."""
MARK = "tiphys.dev/rollback"
"""Key in a lock's state that says that the lock must not be released without the rollback."""


def with_rollback_mark(state: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return the state for a lock, with `MARK` if the step's template names a rollback."""
    function = os.environ.get(FUNCTION)
    return {**state, MARK: function} if function else state


@contextmanager
def hold_lock(
    kube: Kube,
    cluster: str,
    workflow: str,
    runbook: str,
    *,
    state: Mapping[str, Any] | None = None,
    expires_after: float = 3600,
) -> Iterator[HeldLock]:
    """Hold the lock of a cluster during a block, like :func:`steps.cluster.locks.hold.hold_lock`.

    If the runbook declares a rollback, the lock is kept after every error, so that the exit handler rolls back.
    """
    function = os.environ.get(FUNCTION)
    state = with_rollback_mark(state or {})
    with hold.hold_lock(
        ClusterHandle(kube, cluster), workflow, runbook, state=state, expires_after=expires_after
    ) as held:
        try:
            yield held
        except Exception:
            if function:
                held.keep()
            raise


def roll_back(kube: Kube, cluster: str, lock: ClusterLock) -> None:
    """Run the rollback that `lock` asks for.

    Raises:
        Refused: This container does not belong to the lock's runbook. The caller must keep the lock.
    """
    function = os.environ.get(FUNCTION)
    if not function:
        raise Refused(
            f"Run {lock.workflow} ({lock.operation}) ended without its rollback, so cluster {cluster} stays locked. "
            f"Only that runbook's image has the code. Run this there: {FUNCTION}={lock.previous_state[MARK]} step "
            f"drill-undo --namespace {kube.namespace} --cluster {cluster} --workflow {lock.workflow}. If you have "
            f"reverted the changes yourself, run the same command with {FUNCTION}=none."
        )
    if function != "none":
        sys.path.append(os.environ.get(FOLDER) or os.getcwd())
        resolve_name(function)(kube, cluster, lock)
