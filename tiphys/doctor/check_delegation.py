"""Checks that the admission policy is in force if the delegates' Roles exist, and that user names are stable."""

import re
from collections.abc import Iterator

from steps.clients.kube.metadata import Meta
from steps.cluster.model.people import APPROVED_BY, SUBMITTED_BY
from steps.core.errors import StepError
from tiphys.clients.objects import ObjectClient
from tiphys.doctor.findings import ERROR, OK, WARNING, Finding
from tiphys.install import node_permissions, ownership, parts
from tiphys.install.delegation.probe import is_in_force

_CHECK = "delegation"
_SELECTOR = f"{parts.LABEL}={parts.DELEGATION}"
_SESSION_NAME = re.compile(r"(botocore-session-[0-9]+|EKSGetTokenAuth)$")
"""The end of an IAM role's user name on EKS: new for each session with a profile, and shared with `--role-arn`."""


def check(kube: ObjectClient) -> Iterator[Finding]:
    if kube.readable(f"{node_permissions.RBAC}/v1", "Role", labels=_SELECTOR):
        yield _probe(kube)
        yield from _unstable_names(kube)
        yield from _workflow_actions(kube)


def _workflow_actions(kube: ObjectClient) -> Iterator[Finding]:
    """Warn about Argo 4.2, whose controller stops and resumes runs on behalf of users. The policy exempts it."""
    if any(resource.kind == "WorkflowAction" for resource in kube.resources_of(ownership.ARGO)):
        text = "Argo's UI and CLI stop and approve runs through WorkflowActions, which delegates may not create"
        fix = (
            "let delegates stop and approve with Tiphys's command line",
            "do not grant them workflowactions, with which they could approve their own runs",
        )
        yield Finding("workflow-actions", WARNING, text, fix)


def _unstable_names(kube: ObjectClient) -> Iterator[Finding]:
    """Warn if this user, or someone who submitted or approved a run, has the name of a session."""
    signatures = [kube.signature(SUBMITTED_BY)]
    signatures += [Meta(run).annotations for run in kube.readable(ownership.ARGO, "Workflow")]
    names = [signature.get(key, "") for signature in signatures for key in (SUBMITTED_BY, APPROVED_BY)]
    if name := next(filter(_SESSION_NAME.search, names), None):
        text = f"the user name {name} belongs to an IAM role's session, so the policy cannot tell whose run it is"
        fix = ("give each person one stable user name, as IAM Identity Center or OIDC does (docs/access.md)",)
        yield Finding("user-names", WARNING, text, fix)


def _probe(kube: ObjectClient) -> Finding:
    try:
        if is_in_force(kube):
            return Finding(_CHECK, OK, "the admission policy is in force: it denied a dry run with a false name")
    except StepError as error:
        return Finding(_CHECK, WARNING, f"the admission policy could not be tested: {error}")
    fix = ("delete their Roles, and then install again:", f"kubectl -n {kube.namespace} delete role -l {_SELECTOR}")
    return Finding(_CHECK, ERROR, "the admission policy is not in force, so delegates can read every Secret", fix)
