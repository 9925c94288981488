"""Runs the command of any step: its guards, its function, and then its outputs and advice."""

import dataclasses
import os
import sys
import time
import traceback
from typing import Any

from steps.cluster.locks.queue import wait_for_rollback
from steps.cluster.model.certificate_records import record_certificates
from steps.cluster.model.policy.protection import stops_for_approval
from steps.cluster.model.standby_role import refuse_standby
from steps.cluster.operations.dead_sessions import prepare_successor
from steps.core import advice
from steps.core.caveats import take_caveats
from steps.core.declare import MUTEXES, ON_STANDBY, InputOption, StepCommand
from steps.core.digests import require_unchanged
from steps.core.errors import BadParameters, Refused, StepError
from steps.core.log import log, set_step
from steps.core.optional_reports import discard_unstorable_reports, without_report_command, without_reports
from steps.core.outputs import OutputsWithRisk, printable_outputs, reporting_unchanged, write_next, write_outputs
from steps.core.own_pod import own_pod
from steps.core.runbook import declarations
from steps.core.step_result import RUNBOOK, correction, exit_with_error, one_line, record_reason, summarize_run
from steps.core.terminal import escape_controls
from steps.orchestration.diagnosis.follow_up import follow_up
from steps.orchestration.frame.fencing import fencing


def run_step(command: StepCommand, values: dict[str, Any]) -> None:
    """Run a step with the values of its options. If it fails, exit with the error's code."""
    pod = own_pod()
    if pod is None:
        _run(command, values)
        return
    try:
        with fencing(command, values, pod):
            _run(command, values)
    finally:
        if not values.get("dry_run"):
            record_certificates(pod.namespace)


def _run(command: StepCommand, values: dict[str, Any]) -> None:
    set_step(str(command.name))
    started = time.monotonic()
    advice.take_offered()
    take_caveats()
    log("step-started", **{key: value for key, value in values.items() if "password" not in key})
    try:
        with reporting_unchanged(unless=lambda: command.role != "preflight"):
            _check_input_files(command, values)
            if command.first_check:
                command.first_check(values)
            _wait_for_rollback(values)
            _end_dead_sessions(command, values)
            _refuse_standby(values)
            outputs = None if _stops_for_approval(command, values) else command.call(**values)
    except StepError as error:
        error.outputs, error.advice = _conclude(command, values, error.outputs, error)
        exit_with_error(error, seconds=round(time.monotonic() - started, 3))
    except Exception as error:
        reason = f"{type(error).__name__}: {error}"
        record_reason(reason)
        summarize_run(None, reason)
        log("step-crashed", error=type(error).__name__, message=str(error))
        sys.stderr.write(escape_controls(traceback.format_exc()))
        sys.exit(1)
    outputs, entries = _conclude(command, values, outputs)
    write_outputs(outputs)
    summarize_run(outputs)
    write_next(entries, outputs)
    log("step-finished", **{"seconds": round(time.monotonic() - started, 3), **printable_outputs(outputs)})


def _check_input_files(command: StepCommand, values: dict[str, Any]) -> None:
    for param in command.params:
        if isinstance(param, InputOption) and (path := values.get(str(param.name))):
            require_unchanged(param.file, path.read_bytes())


def _conclude(
    command: StepCommand, values: dict[str, Any], outputs: Any, error: StepError | None = None
) -> tuple[Any, list[advice.Advice]]:
    """Return a step's final outputs and advice. Neither refers to a report that cannot be stored."""
    planned = outputs.risk if isinstance(outputs, OutputsWithRisk) else None
    entries = _advice_after(command, values, error, planned)
    if discard_unstorable_reports(command.outputs):
        outputs = without_reports(outputs)
        entries = [without_report_command(each, values.get("namespace", "")) for each in entries]
    return outputs, [*entries, *take_caveats()]


def _advice_after(
    command: StepCommand, values: dict[str, Any], error: StepError | None, planned: advice.Risk | None
) -> list[advice.Advice]:
    """Return the advice that a step has given, or else the default for the way in which it has ended."""
    offered, cluster = advice.take_offered(), values.get("cluster") or ""
    given = [*(error.advice if error else ()), *(offered or ())]
    if given or (offered is not None and not error):
        return given
    if error and not isinstance(error, Refused | BadParameters):
        own = "" if command.name == "check-cluster" else cluster
        return [dataclasses.replace(advice.check_cluster(own, one_line(str(error))), generic=True)]
    runbook = os.environ.get(RUNBOOK)
    is_last = command.name == runbook or values.get("dry_run") or (error and command.role)
    if runbook and cluster and "namespace" in values and is_last and not isinstance(error, BadParameters):
        given = follow_up(runbook, values, is_refused=bool(error), planned=planned)
    return given or ([correction(str(error))] if error else [])


def _wait_for_rollback(values: dict[str, Any]) -> None:
    """Wait for the rollback of the run before this one, if the template has marked the step as one that queues."""
    mutexes = os.environ.get(MUTEXES)
    if mutexes and not values.get("dry_run"):
        wait_for_rollback(values["namespace"], values["cluster"], mutexes.split(","))


def _end_dead_sessions(command: StepCommand, values: dict[str, Any]) -> None:
    """Release what earlier steps on a lost node still hold in MySQL, if this step runs in a pod and has a cluster."""
    has_cluster = values.get("namespace") and values.get("cluster")
    if own_pod() and has_cluster and not values.get("dry_run"):
        prepare_successor(str(command.name), values["namespace"], values["cluster"])


def _refuse_standby(values: dict[str, Any]) -> None:
    """Refuse a fenced cluster, unless the runbook declares that it works on one. Exit handlers are not checked."""
    runbook = os.environ.get(RUNBOOK)
    if not (runbook and values.get("namespace") and values.get("cluster")) or ON_STANDBY in os.environ:
        return
    if not (runbook in declarations() and declarations()[runbook].on_standby):
        refuse_standby(values["namespace"], values["cluster"], runbook)


def _stops_for_approval(command: StepCommand, values: dict[str, Any]) -> bool:
    """Return whether the step must wait for approval, if its template has marked it as one that changes a cluster."""
    can_ask = os.environ.get("TIPHYS_CAN_ASK")
    if can_ask is None:
        return False
    if can_ask == "true" and command.role:
        return False  # The step asks by itself, once it has a plan to show.
    return stops_for_approval(values, command.outputs)
