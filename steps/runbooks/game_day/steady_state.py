"""The steady-state check between drills: all members ONLINE, Routers ready, no lock and no critical findings."""

from collections.abc import Callable
from dataclasses import dataclass

from steps.cluster.health.finding import CRITICAL
from steps.cluster.locks import cluster_lock
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.state.facts.read_facts import read_facts
from steps.core.errors import Temporary
from steps.core.log import log
from steps.core.polling import poll
from steps.orchestration.inspection.judge import judge_facts
from steps.runbooks.game_day.state import SteadyCheck, now

PAUSE_SECONDS = 1.0


@dataclass(frozen=True)
class ClusterStatus:
    """A summary of a cluster's state, and any reasons why the cluster is not in a steady state."""

    summary: str
    lacking: list[str]


def check_steady_state(cluster: ClusterHandle) -> ClusterStatus:
    """Check once whether a cluster is steady.

    Raises:
        BadParameters: The cluster does not exist.
        Temporary: The cluster's state could not be read.
    """
    lock = cluster_lock.read(cluster.read())
    facts = read_facts(cluster)
    lacking = [f"the cluster is locked by {lock.workflow or 'an unknown workflow'}"] if lock else []
    if not facts.topology.is_whole:
        lacking.append(f"the group is not fully ONLINE: {facts.topology.summary()}")
    if facts.routers_ready < max(facts.routers_wanted, 1):
        lacking.append(f"{facts.routers_ready} of {facts.routers_wanted} Routers are ready")
    # If the cluster metadata lacks the primary, a critical finding reports it, so omit the operator's pending work.
    if not facts.pending.primary_unregistered:
        lacking += facts.pending.reasons()
    lacking += [f"{finding.check}: {finding.seen}" for finding in judge_facts(facts) if finding.severity == CRITICAL]
    return ClusterStatus(
        f"{facts.topology.summary()}; {facts.routers_ready} of {facts.routers_wanted} Routers ready", lacking
    )


def wait_until_steady(
    cluster: ClusterHandle,
    limit_seconds: float,
    stop: Callable[[], str] = lambda: "",
    *,
    check: Callable[[ClusterHandle], ClusterStatus] = check_steady_state,
) -> SteadyCheck:
    """Poll until the cluster is steady, the timeout expires or `stop` returns a reason, and return the last check."""
    logged = ""
    attempts = poll(limit_seconds, interval=min(PAUSE_SECONDS, limit_seconds))
    for _ in attempts:
        try:
            status = check(cluster)
        except Temporary as error:
            status = ClusterStatus("the cluster's state could not be read", [str(error)])
        if not status.lacking or attempts.expired or stop():
            break
        if (text := "; ".join(status.lacking)) != logged:
            log("steady-state-awaited", lacking=text, seconds=round(attempts.elapsed, 1), limit=limit_seconds)
            logged = text
    log(
        "steady-state-missed" if status.lacking else "steady-state-reached", seen=status.summary, lacking=status.lacking
    )
    return SteadyCheck(now(), not status.lacking, round(attempts.elapsed, 1), status.summary, status.lacking)
