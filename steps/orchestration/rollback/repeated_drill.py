"""Ends a drill whose measuring step starts again after its fault was injected."""

import os
from collections.abc import Mapping
from typing import Any

from steps.clients.mysql.connection import Connection
from steps.cluster.locks import journal, past_runs
from steps.cluster.model import client
from steps.cluster.model.client import Kube
from steps.cluster.state import ledger
from steps.core.errors import StepError, VerdictInvalid
from steps.core.log import log
from steps.core.outputs import outputs_folder
from steps.core.report.verdict import ERRORS
from steps.drills import measurement
from steps.drills.report.result import evaluate
from steps.orchestration.rollback.step import PRIMARY_TIMEOUT, on_primary, roll_back_entry


def end_if_injected(options: Mapping[str, Any]) -> None:
    """If an earlier attempt has injected the fault, end it, keep the evidence, and raise the error for the verdict.

    The cluster stays locked until the exit handler runs, so that `reap` does not remove the test rows meanwhile.
    """
    if not os.environ.get("TIPHYS_WORKFLOW"):
        return  # A drill that runs by hand has no record.
    kube = client.connect(options["namespace"])
    workflow = options["workflow"]
    cluster = kube.find_cluster(options["cluster"])
    injection = past_runs.find(kube, cluster, workflow) if cluster else None
    if cluster is None or injection is None:
        return
    log("fault-not-repeated", fault=injection.operation, injected_at=injection.at)
    sentences = [
        f"An earlier attempt of this run injected the fault {injection.operation} at {injection.at} "
        f"(target: {injection.state.get('target')}), so it is not injected again.",
        _end_fault(kube, workflow),
    ]
    if on_primary(kube, cluster, lambda primary: _keep_test_rows(primary, workflow), PRIMARY_TIMEOUT):
        sentences.append("The test rows are kept in the table tiphys.ledger.")
    if uploaded := measurement.read_uploaded():
        outcome = evaluate(uploaded, None).verdict.outcome
        sentences.append("The report has what that attempt had measured. Submit a new drill.")
        raise ERRORS[outcome](f"{outcome}: {' '.join(sentences)}")
    sentences.append("The measurement was lost, so the downtime and any lost writes are unknown. Submit a new drill.")
    message = f"INVALID: {' '.join(sentences)}"
    notice = outputs_folder() / measurement.LOST_FILE
    notice.write_text(f"{message}\n")
    measurement.keep(notice)
    raise VerdictInvalid(message)


def _end_fault(kube: Kube, workflow: str) -> str:
    try:
        if entry := journal.find(kube, workflow):
            roll_back_entry(kube, entry)
    except StepError as error:
        return f"THE FAULT MAY STILL BE ACTIVE: {str(error).rstrip('.')}. The exit handler and reap try to undo it."
    return "Its changes have been rolled back."


def _keep_test_rows(primary: Connection, workflow: str) -> bool:
    has_rows = ledger.exists(primary) and bool(ledger.ids(primary, workflow))
    if has_rows:
        ledger.keep(primary, workflow)
    return has_rows
