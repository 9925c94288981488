"""Checks that a cluster which can meet MySQL's bug in joins is guarded. See docs/join-guard.md."""

from steps.clients.kube.kubectl import kubectl
from steps.clients.mysql.connection import Credentials
from steps.cluster.health.finding import OK, WARNING, Finding, first, unknown
from steps.cluster.health.named_locks import ForeignHolder, find_foreign_holder
from steps.cluster.model.labels import SCRATCH_LABEL
from steps.cluster.model.policy.declaration import JOIN_GUARD
from steps.cluster.model.resource import Cluster
from steps.cluster.state.activity.read import activity_session
from steps.cluster.state.join_guard import LOCK, read_guard_event
from steps.cluster.state.topology import Member, Topology
from steps.core.advice import manual
from steps.core.errors import StepError
from steps.core.submission import submit

_CHECK = "join guard"
_IMPACT = "a member that rejoins can apply a transaction twice, because of a bug in MySQL"


def check_join_guard(cluster: Cluster, topology: Topology, credentials: Credentials, timeout: float) -> list[Finding]:
    """Return the finding for a cluster that needs a guard. `cluster` must include its declared labels."""
    if cluster.server_count == 1 or SCRATCH_LABEL in cluster.labels:
        return []
    online = topology.online_with_address
    try:
        events = {member.pod: read_guard_event(member, credentials, timeout) for member in online}
        locked_out = [member for member in online if events[member.pod].is_locked_out]
        holders = [holder for member in locked_out if (holder := _read_holder(cluster, member, credentials))]
    except StepError as error:
        return [unknown(_CHECK, str(error))]
    if not any(event.has_tags for event in events.values()):
        return []
    if cluster.labels.get(JOIN_GUARD) != "on":
        seen = "the cluster has tagged transactions and no join guard"
        command = kubectl(f"label innodbcluster {cluster.name} -n {cluster.namespace} --overwrite {JOIN_GUARD}=on")
        advice = manual(f"Turn the join guard on:\n{command}", f"{cluster.name} has no join guard, so {_IMPACT}.")
        return [Finding(_CHECK, WARNING, seen, _IMPACT, command, [advice])]
    impact = f"after a full restart, {_IMPACT}"
    if stopped := [pod for pod, event in events.items() if not event.has_scheduler]:
        seen = f"the join guard needs the event scheduler, which is off on {first(stopped)}"
        reason = f"The join guard cannot run on {first(stopped)}. The change also starts the application's events."
        advice = submit("set-config", reason, cluster=cluster.name, settings="event_scheduler=ON")
        return [Finding(_CHECK, WARNING, seen, impact, advice=[advice])]
    if holders:
        seen = f"the join guard cannot run, because its {holders[0].description}"
        return [Finding(_CHECK, WARNING, seen, _IMPACT, advice=[holder.cure for holder in holders])]
    missing = [pod for pod, event in events.items() if not event.guards_group]
    if len(missing) == len(events):
        advice = submit("schedule-binlogs-once", f"The join guard of {cluster.name} has not started yet.")
        return [Finding(_CHECK, WARNING, "the join guard is on, but no member runs it yet", impact, advice=[advice])]
    pending = f"; guard-joins has yet to add it to {first(missing)}" if missing else ""
    return [Finding(_CHECK, OK, f"the join guard is on{pending}")]


def _read_holder(cluster: Cluster, member: Member, credentials: Credentials) -> ForeignHolder | None:
    with activity_session(member, credentials) as connection:
        return find_foreign_holder(connection, LOCK, cluster.name, member.pod)
