"""Resumes and stops runs with the same patches as `argo resume`, `node set`, `stop` and `terminate`.

The patches follow workflow/util/util.go in Argo 4.1.2. They do not need Argo Server.
"""

from collections.abc import Mapping

from steps.clients.kube.errors import Conflict
from steps.clients.kube.metadata import Meta
from steps.clients.kube.retry import TRIES, retry_or_raise_conflict
from steps.clients.kube.workflows import (
    has_not_started,
    is_over,
    phase_of,
    resume_patch,
    shutdown_by_action,
    shutdown_of,
    unpause_patch,
)
from steps.cluster.model.people import APPROVED_BY
from tiphys.clients.user import UserClient
from tiphys.errors import ToolError


def resume(cluster: UserClient, name: str, answers: Mapping[str, str]) -> None:
    """Resume every suspended step of a run.

    Args:
        answers: Values for the parameters that the suspended steps ask for.

    Raises:
        StepError: No step is suspended, a value is unknown, invalid or missing, or permission is denied.
    """

    def answer() -> None:
        patch = resume_patch(cluster.workflow(name), answers)
        if answers and (signature := cluster.signature(APPROVED_BY)):
            patch.setdefault("metadata", {})["annotations"] = signature
        cluster.patch_workflow(name, patch)

    try:
        retry_or_raise_conflict(answer)
    except Conflict as error:
        raise ToolError(
            f"run {name} was not resumed, because it kept changing ({TRIES} attempts); try again"
        ) from error


def stop(cluster: UserClient, name: str, shutdown: str) -> str:
    """Ask Argo to end a run, and return the shutdown strategy that was used.

    A run that is still waiting for a lock is always terminated. It has nothing to clean up, and Argo would not act on
    `Stop` until the run had acquired the lock. A suspended run is also resumed, because Argo would otherwise ignore the
    request.

    Args:
        shutdown: ``Stop``, which still runs the exit handler, or ``Terminate``.

    Raises:
        StepError: The run has ended or is being terminated, or permission is denied.
    """

    def change() -> str:
        run = cluster.workflow(name)
        if is_over(run):
            raise ToolError(f"run {name} has already ended ({phase_of(run)})")
        if shutdown == "Stop" and shutdown_of(run) == "Terminate":
            raise ToolError(f"run {name} is already being terminated without its exit handler, so it cannot be stopped")
        strategy = "Terminate" if has_not_started(run) else shutdown
        if strategy == "Terminate" and shutdown_by_action(run) == "Stop":
            raise ToolError(
                f"run {name} is being stopped by a WorkflowAction, which only another one can override; to terminate "
                f"it, use the Argo UI or `argo terminate {name}`"
            )
        patch = unpause_patch(run)
        patch.setdefault("spec", {})["shutdown"] = strategy
        if has_not_started(run):
            patch["metadata"] = {"resourceVersion": Meta(run).resource_version}
        cluster.patch_workflow(name, patch)
        return strategy

    try:
        # Reread the run after a conflict, because it may have started and then needs `Stop`, not `Terminate`.
        return retry_or_raise_conflict(change)
    except Conflict as error:
        raise ToolError(
            f"run {name} was not stopped, because it kept changing ({TRIES} attempts); try again"
        ) from error
