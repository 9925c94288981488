"""The check that a step makes before it changes a cluster: a protected or production cluster needs an approval.

:mod:`workflows.building.protection` sets the environment variables, and shows the approval form if a step asks for it.
"""

import dataclasses
import os
from collections.abc import Mapping
from datetime import UTC, datetime, timedelta
from typing import Any

from steps.cluster.model import client
from steps.cluster.model.policy import answered_run
from steps.cluster.model.policy.auto_repair import CURES, is_automatic
from steps.cluster.model.policy.declaration import ENVIRONMENT, PROTECTED
from steps.cluster.model.policy.declared import read_declarations
from steps.cluster.model.policy.production import is_production
from steps.cluster.model.resource import Cluster
from steps.core.errors import Refused
from steps.core.log import log
from steps.core.outputs import write_output
from steps.core.runbook import declarations
from steps.core.step_result import RUNBOOK
from steps.core.timestamps import parse_time

CAN_ASK = "TIPHYS_CAN_ASK"
"""Whether the template shows the form if the step asks for it. Steps without this variable are not checked."""
APPROVED_AT = "TIPHYS_APPROVED_AT"
"""Time of the run's latest approval. Without one, it is empty or an expression that Argo has left unresolved."""
RUN_SECONDS = "TIPHYS_RUN_SECONDS"
"""Seconds since the run started. `argo retry` restarts this clock, but the automatic retry of a step does not."""
ASKS = "asks-approval"
"""Name of the output with which a step asks for the form."""

VALIDITY = timedelta(hours=1)
"""How long after an approval `argo retry` can still use it.

An approval never expires while its run keeps going, because that would strand a long change halfway.
"""


def stops_for_approval(values: Mapping[str, Any], outputs: Any) -> bool:
    """Return whether the step must end without a change, so that its template can show the approval form.

    Args:
        values: The step's options.
        outputs: The step's return type. If the step stops, its boolean outputs are false, for use in `when` conditions.

    Raises:
        Refused: The run needs an approval but has no valid one, and the template cannot ask for one here.
    """
    if values.get("dry_run") or not _asks(values):
        return False
    for field in dataclasses.fields(outputs) if dataclasses.is_dataclass(outputs) else ():
        if field.type in (bool, "bool"):
            write_output(field.name.replace("_", "-"), "false")
    return True


def can_ask() -> bool:
    return os.environ.get(CAN_ASK) == "true"


def asks_for_approval(namespace: str, cluster: str, reason: str = "") -> bool:
    """Like :func:`stops_for_approval`, for a step that has made its plan and writes its own outputs.

    Args:
        reason: Why the plan needs an approval on any cluster, if it does.
    """
    return can_ask() and _asks({"namespace": namespace, "cluster": cluster}, reason)


def require_approval(namespace: str) -> None:
    """Raise Refused if a change whose preflight asks on every cluster has no approval."""
    if os.environ.get(CAN_ASK) == "false":
        _lacks_approval(namespace, "this change asks on every cluster")


def _asks(values: Mapping[str, Any], reason: str = "") -> bool:
    namespace = values["namespace"]
    if parse_time(os.environ.get(APPROVED_AT, "")):
        # Some runbooks ask on every cluster.
        answered_run.require(os.environ.get("TIPHYS_WORKFLOW", ""), namespace)
    why = reason or _reason_for_approval(client.connect(namespace), values)
    return bool(why) and _lacks_approval(namespace, why)


def _reason_for_approval(kube: client.Kube, values: Mapping[str, Any]) -> str:
    cluster = values["cluster"]
    # Check a cluster that does not exist yet too, so that a restore asks before it creates a declared cluster.
    resource = kube.find_cluster(cluster) or Cluster({"metadata": {"name": cluster}})
    declared = read_declarations(kube)
    problem = declared.problem(cluster)
    if declared.error:
        return f"cluster {cluster} may be protected ({problem})"
    if declared.may_protect(resource):
        return f"cluster {cluster} is protected ({PROTECTED})"
    if not _asks_in_production(kube, values):
        return ""
    if is_production(declared.apply(resource).labels):
        return f"cluster {cluster} is a production cluster ({ENVIRONMENT})"
    return f"cluster {cluster} may be a production cluster ({problem})" if problem else ""


def _asks_in_production(kube: client.Kube, values: Mapping[str, Any]) -> bool:
    runbook = declarations().get(os.environ.get(RUNBOOK, ""))
    if runbook is None or not runbook.approval:
        return False
    if runbook.name in CURES and is_automatic(kube, os.environ.get("TIPHYS_WORKFLOW", "")):
        return False  # The frame holds such a run to the repairs that the cluster has opted in to.
    return bool(values.get(runbook.approval_option, True))


def _lacks_approval(namespace: str, why: str) -> bool:
    """Return False if the run has a valid approval. Otherwise ask for one, or raise Refused if the step cannot."""
    run = os.environ.get("TIPHYS_WORKFLOW", "")
    approved_at = parse_time(os.environ.get(APPROVED_AT, ""))
    started = datetime.now(UTC) - timedelta(seconds=float(os.environ.get(RUN_SECONDS) or 0))
    if approved_at and started - approved_at <= VALIDITY:
        return False
    why += f", and the approval of {approved_at:%F %T} UTC has expired" if approved_at else ", and needs an approval"
    if not can_ask():
        advice = "submit the runbook again with its default entrypoint, using `tiphys submit` or the Argo UI"
        if approved_at:
            advice = f"submit a new run with `argo resubmit {run} -n {namespace}`"
        raise Refused.because([f"{why}: {advice}, and approve it"])
    log("approval-needed", message=why)
    write_output(ASKS, "true")
    return True
