"""The check that a step makes before it changes a cluster: a protected cluster needs an approval.

:mod:`workflows.building.protection` sets the environment variables, and shows the approval form if a step asks for it.
"""

from __future__ import annotations

import dataclasses
import os
from collections.abc import Mapping
from datetime import UTC, datetime, timedelta
from typing import Any

from steps.cluster.model import client
from steps.cluster.model.policy import answered_run
from steps.cluster.model.policy.declaration import PROTECTED
from steps.cluster.model.policy.declared import read_declarations
from steps.cluster.model.resource import Cluster
from steps.core.errors import Refused
from steps.core.log import log
from steps.core.outputs import write_output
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
        Refused: The cluster is protected, the run has no valid approval, and the template cannot ask for one here.
    """
    if values.get("dry_run") or not _asks(values["namespace"], values["cluster"]):
        return False
    for field in dataclasses.fields(outputs) if dataclasses.is_dataclass(outputs) else ():
        if field.type in (bool, "bool"):
            write_output(field.name.replace("_", "-"), "false")
    return True


def asks_for_approval(namespace: str, cluster: str) -> bool:
    """Like :func:`stops_for_approval`, for a step that has made its plan and writes its own outputs."""
    return os.environ.get(CAN_ASK) == "true" and _asks(namespace, cluster)


def _asks(namespace: str, cluster: str) -> bool:
    run = os.environ.get("TIPHYS_WORKFLOW", "")
    approved_at = parse_time(os.environ.get(APPROVED_AT, ""))
    if approved_at:
        # Some runbooks also ask on a cluster that is not protected.
        answered_run.require(run, namespace)
    kube = client.connect(namespace)
    # Check a cluster that does not exist yet too, so that a restore asks before it creates a declared cluster.
    resource = kube.find_cluster(cluster) or Cluster({"metadata": {"name": cluster}})
    if not (declarations := read_declarations(kube)).may_protect(resource):
        return False
    started = datetime.now(UTC) - timedelta(seconds=float(os.environ.get(RUN_SECONDS) or 0))
    if approved_at and started - approved_at <= VALIDITY:
        return False
    why = f"cluster {cluster} is protected ({PROTECTED})"
    if declarations.error:
        why = f"cluster {cluster} may be protected ({declarations.problem(cluster)})"
    why += f", and the approval of {approved_at:%F %T} UTC has expired" if approved_at else ", and needs an approval"
    if os.environ.get(CAN_ASK) != "true":
        advice = "submit the runbook again with its default entrypoint, using `tiphys submit` or the Argo UI"
        if approved_at:
            advice = f"submit a new run with `argo resubmit {run} -n {namespace}`"
        raise Refused.because([f"{why}: {advice}, and approve it"])
    log("approval-needed", message=why)
    write_output(ASKS, "true")
    return True
