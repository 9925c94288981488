"""Finds out whether the API server enforces the admission policy."""

from steps.cluster.model.people import SUBMITTED_BY
from steps.core import polling
from tiphys.argo.arguments import workflow
from tiphys.clients.user import UserClient
from tiphys.errors import Denied, ToolError

WAIT_SECONDS = 60


def is_in_force(cluster: UserClient) -> bool:
    """Send a dry run with a false submitter, which the policy denies even to an administrator."""
    run = workflow("check-cluster", {})
    run["metadata"]["annotations"] = {SUBMITTED_BY: "a test of the policy"}
    try:
        cluster.call("POST", cluster.path("workflows"), run, query={"dryRun": "All"})
    except Denied:
        return True
    return False


def wait_until_in_force(cluster: UserClient) -> None:
    if not any(is_in_force(cluster) for _ in polling.poll(WAIT_SECONDS, interval=0.5)):
        raise ToolError(
            f"the admission policy is not in force after {WAIT_SECONDS} s, so the delegates' Roles were not applied. "
            "Enable the API server's plugin ValidatingAdmissionPolicy, or install again with --no-delegation"
        )
