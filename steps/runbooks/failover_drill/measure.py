"""The `drill-measure` step, which injects the fault and measures its impact on clients in a single process."""

from __future__ import annotations

import os

from steps.cluster.options import workflow as workflow_option
from steps.core.declare import step, target_options
from steps.core.termination import stop_on_sigterm
from steps.drills import options
from steps.drills.faults.registry import get_fault
from steps.drills.guards import read_facts
from steps.drills.measurement import MeasureOutputs, save_outputs
from steps.drills.parameters import DrillParameters
from steps.drills.run import Drill
from steps.drills.workload.app_endpoint import app_url as app_url_option
from steps.drills.workload.app_endpoint import app_verify_tls as app_verify_tls_option
from steps.drills.workload.app_endpoint import find_app_endpoint


@step("drill-measure")
@target_options
@workflow_option
@options.fault
@options.max_write_downtime
@options.max_lost_writes
@options.steady
@options.settle
@options.timeout
@options.write_interval
@options.writers
@options.readers
@options.hold
@options.survivor
@options.allow_outage
@options.abort_no_quorum
@options.abort_no_primary
@options.abort_write_downtime
@app_url_option
@app_verify_tls_option
def drill_measure(
    namespace: str,
    cluster: str,
    workflow: str,
    fault: str,
    max_write_downtime_seconds: float,
    max_lost_writes: int,
    steady_seconds: float,
    settle_seconds: float,
    timeout_seconds: float,
    write_interval_ms: int,
    writers: int,
    readers: int,
    hold_seconds: float,
    survivor: str,
    allow_outage: bool,
    abort_no_quorum_seconds: float,
    abort_no_primary_seconds: float,
    abort_write_downtime_seconds: float,
    app_url: str | None,
    app_verify_tls: bool,
) -> MeasureOutputs:
    """Inject the fault and measure its impact on clients.

    The step succeeds even if the fault did not take effect or the drill was aborted. The measurement records this for
    the report.
    """
    from steps.cluster.client import connect

    kube = connect(namespace)
    app_endpoint = find_app_endpoint(kube, cluster, app_url, verify_tls=app_verify_tls)
    parameters = DrillParameters(
        max_write_downtime_seconds,
        max_lost_writes,
        steady_seconds,
        settle_seconds,
        timeout_seconds,
        write_interval_ms,
        writers,
        readers,
        hold_seconds,
        survivor,
        allow_outage,
        abort_no_quorum_seconds,
        abort_no_primary_seconds,
        abort_write_downtime_seconds,
        app_endpoint.url if app_endpoint else "",
        app_verify_tls,
    )
    stop_reason = stop_on_sigterm()
    facts, context = read_facts(kube, cluster, workflow, allow_outage=allow_outage)
    drill = Drill(
        facts,
        context,
        get_fault(fault, survivor=survivor),
        parameters,
        app_endpoint=app_endpoint,
        stop_reason=stop_reason,
        by_hand=not os.environ.get("TIPHYS_WORKFLOW"),
    )
    return save_outputs(drill.measure())
