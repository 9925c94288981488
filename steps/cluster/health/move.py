"""Checks the replication channel of a cluster that is moving in from a running server."""

from steps.clients.mysql.connection import SERVER_PORT, Credentials, session
from steps.cluster.health.finding import CRITICAL, OK, WARNING, Finding, unknown
from steps.cluster.locks.record import read_annotation
from steps.cluster.model.move_record import ANNOTATION, DamagedMove, Phase, active_move
from steps.cluster.state.move_channel import read_status
from steps.cluster.state.waiting import ClusterSnapshot
from steps.core.errors import StepError

LAG_WARNING_SECONDS = 300


def check_move(snapshot: ClusterSnapshot, credentials: Credentials, timeout: float) -> list[Finding]:
    """Return the finding about a cluster's move, if it has one."""
    try:
        move = active_move(snapshot.cluster)
    except DamagedMove as error:
        seen = f"the annotation {ANNOTATION} is damaged"
        impact = "restores and planned changes are refused, and reap cannot finish a cut-over"
        return [Finding("move", WARNING, seen, impact, advice=error.advice)]
    if move is None:
        return []
    primary = snapshot.topology.primary
    name, impact = move.cluster, "the copy gets older, and must be repeated if the source's binlogs expire"
    if move.is_cutting_over:
        severity = WARNING if read_annotation(snapshot.cluster) else CRITICAL
        advice = [move.advice(f"If {move.run} has ended, and reap has not completed or reverted it, repeat it.")]
        return [Finding("move", severity, "a cut-over is unfinished", "applications may not write", advice=advice)]
    seen = f"the move into {name} is {move.phase}"
    if move.phase == Phase.FOLLOWING:
        if primary is None:
            return [unknown("move", "the group has no primary")]
        try:
            with session(primary.address, SERVER_PORT, credentials, read_timeout=timeout) as connection:
                status = read_status(connection)
        except StepError as error:
            return [unknown("move", str(error))]
        seen = f"{name} {status}"
        if status.is_running and (status.lag or 0) <= LAG_WARNING_SECONDS:
            return [Finding("move", OK, seen)]
    advice = [move.advice(f"Unless it is running, migrate-in continues the move or names the obstacle: {seen}.")]
    return [Finding("move", WARNING, seen, impact, advice=advice)]
