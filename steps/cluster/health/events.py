"""Finds the scheduled events that no longer run since the primary has changed."""

from collections.abc import Sequence

from steps.clients.mysql.connection import Credentials
from steps.cluster.health.finding import WARNING, Finding, first, unknown
from steps.cluster.model.standby_role import role_of
from steps.cluster.state.events import Event, event_names, read_group_events, recorded_events
from steps.cluster.state.operator.accounts import sql_command
from steps.cluster.state.waiting import ClusterSnapshot
from steps.core.advice import Advice, Risk, manual
from steps.core.errors import StepError
from steps.core.submission import submit

_CHECK = "events"
_MOST_COMMANDS = 5


def check_events(snapshot: ClusterSnapshot, credentials: Credentials, namespace: str, timeout: float) -> list[Finding]:
    """Return a warning about the events that a repair can enable, and one about those that a person must judge."""
    cluster = snapshot.cluster
    if snapshot.cluster_set.is_replica or not role_of(cluster).is_primary:
        return []
    try:
        events = read_group_events(snapshot.topology, credentials, recorded_events(cluster), timeout)
    except StepError as error:
        return [unknown(_CHECK, str(error))]
    findings, pod = [], events.primary.pod
    if events.stopped:
        seen = f"scheduled events have stopped since {pod} became the primary: {first(list(map(str, events.stopped)))}"
        advice = enabling_advice(cluster.name, events.stopped)
        findings.append(Finding(_CHECK, WARNING, seen, "the work of these events is not done", advice=[advice]))
    if events.unknown:
        seen = f"scheduled events do not run on {pod}, and may be meant to: {first(list(map(str, events.unknown)))}"
        means = "only the member that last created or altered an event knows whether it was enabled"
        commands = [sql_command(namespace, pod, each.statement("ENABLE")) for each in events.unknown[:_MOST_COMMANDS]]
        action = "Enable the events that should run. For the others, replace ENABLE with DISABLE:"
        reason = "No member of the group knows whether these events should run."
        if not snapshot.topology.is_whole:
            reason += " If the previous primary comes back, check again."
        advice = manual("\n".join([action, *commands]), reason)
        findings.append(Finding(_CHECK, WARNING, seen, means, advice=[advice]))
    return findings


def enabling_advice(cluster: str, events: Sequence[Event]) -> Advice:
    reason = f"The repair enables these scheduled events on the primary: {event_names(events)}."
    return submit("repair-cluster", reason, Risk.NONE, cluster=cluster, dry_run=False)
