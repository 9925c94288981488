"""The findings and the advice for a standby, and for a cluster that is between two roles."""

from steps.cluster.health.finding import CRITICAL, OK, WARNING, Finding
from steps.cluster.model.resource import Cluster
from steps.cluster.model.standby_role import ANNOTATION as ROLE_ANNOTATION
from steps.cluster.model.standby_role import CREATE, FOLLOW, SKIPPED, Phase, Role, role_of
from steps.cluster.state.follower import MAX_SILENCE_SECONDS, FollowerStatus, Successor, status_of
from steps.core import advice
from steps.core.submission import submit
from steps.core.text import format_duration

CHECK = "standby"
LAG_TOLERANCE_SECONDS = 60
"""Time in addition to the archiver's maximum lag and the standby's delay."""
_AT_RISK = "a forced promotion would lose the later writes"


def new_standby_advice(cluster: Cluster) -> advice.Advice:
    role = role_of(cluster)
    reason = f"Create another standby from a new backup of the source. Delete {cluster.name} when that is ready."
    delay = f"{role.delay_seconds}s" if role.delay_seconds else None
    return role.following(replacement_name(cluster), reason, like=cluster.name, delay=delay)


def replacement_name(cluster: Cluster) -> str:
    return f"{cluster.name[:20].rstrip('-')}-{role_of(cluster).standby_id[:4]}"


def replacement_advice(cluster: Cluster) -> list[advice.Advice]:
    """Return the runs that replace a standby that has stopped, in their order."""
    return [_backup_advice(role_of(cluster)), new_standby_advice(cluster)]


def _backup_advice(role: Role) -> advice.Advice:
    namespace, _, source = role.source.partition("/")
    reason = "To replace the standby, first back up its source. One from an older backup would stop at the same point."
    backup = submit("backup", reason, cluster=source)
    if not role.location:
        return backup
    # Advice to submit a runbook means this installation, where the standby may have the same name as its source.
    action = "Run this at the source's site. If the standby reads a mirror, wait until that has the backup."
    return advice.manual(f"{action}\n{backup.command(namespace)}", reason)


def successor_advice(role: Role, successor: Successor) -> advice.Advice:
    namespace, _, source = role.source.partition("/")
    successor_namespace, _, name = successor.cluster.partition("/")
    reason = f"If {source} follows {successor}, this standby gets the new writes through its archive."
    if successor_namespace == namespace and not role.location:
        return submit(CREATE, reason, cluster=source, from_cluster=name)
    action = f"After that promotion, run {CREATE} for {source} at its site, or create a standby of the new primary"
    return advice.manual(f"{action}; see docs/standby.md#several-standbys.", reason)


def judge_role(cluster: Cluster, now: float) -> list[Finding]:
    """Return nothing for a cluster that takes writes. Otherwise, the first finding has its role."""
    role = role_of(cluster)
    if role.is_primary:
        return []
    if role.phase != Phase.STANDBY:
        return [_judge_switch(role)]
    status = status_of(cluster)
    findings = [_judge_follower(role, status, now)]
    if status.local_writes:
        seen = f"it has diverged from its source: {status.local_writes}"
        means = "its data may differ, so a promotion is refused"
        reason = "If you know that these transactions have left no difference, accept them."
        accept = role.following(cluster.name, reason, advice.Risk.DATA_LOSS, skip_gtid=status.local_gtids)
        findings.append(Finding(CHECK, CRITICAL, seen, means, advice=[new_standby_advice(cluster), accept]))
    if role.skipped:
        means = f"its data may differ, so a planned switch needs accept={SKIPPED}"
        findings.append(
            Finding(CHECK, WARNING, f"it lacks {role.describe_skipped()}", means, advice=replacement_advice(cluster))
        )
    means = "the standby may not be able to replace its source"
    return [*findings, *(Finding(CHECK, WARNING, seen, means, action) for seen, action in status.risks)]


def _judge_switch(role: Role) -> Finding:
    action = "wait for the run or its rollback, and check again"
    if role.phase == Phase.DEMOTED:
        action = "promote that standby, then let this cluster follow it with create-standby; see docs/standby.md"
    elif role.phase == Phase.UNKNOWN:
        action = f"undo the change of {ROLE_ANNOTATION}, or install the version of Tiphys that wrote it"
    return Finding(CHECK, WARNING, f"it is {role.describe()}", "it may neither take writes nor follow a source", action)


def _judge_follower(role: Role, status: FollowerStatus, now: float) -> Finding:
    seen = f"it is {role.describe()} with the ID {role.shown_id}"
    if (age := status.age(now)) is not None:
        seen += f", and its data is {format_duration(age)} old"
    if role.delay_seconds:
        seen += f" (delay {format_duration(role.delay_seconds)})"
    if now - status.written > MAX_SILENCE_SECONDS:
        start = submit("schedule-binlogs-once", f"This starts a follower. If that fails, read the log of {FOLLOW}.")
        return Finding(CHECK, WARNING, f"{seen}; its follower does not report", _AT_RISK, advice=[start])
    if status.failure:
        return Finding(
            CHECK, CRITICAL, f"{seen}; it has stopped: {status.failure}", _AT_RISK, advice=advice.loads(status.cure)
        )
    if successor := status.successor:
        seen += f"; {successor.describe()}"
        if not successor.is_followed:
            means = "it gets none of the later writes, and its promotion would create a second primary"
            return Finding(CHECK, CRITICAL, seen, means, advice=[successor_advice(role, successor)])
        seen += ", and now follows that cluster, so its own lag adds to the age"
    tolerance = status.max_lag_seconds + LAG_TOLERANCE_SECONDS
    if not status.interruption and status.written - status.archived_until > tolerance:
        seen += f"; the source's archive has not advanced for {format_duration(now - status.archived_until)}"
        return Finding(CHECK, WARNING, seen, _AT_RISK, "check the source's archiver, and the mirror if there is one")
    if age is None or age > role.delay_seconds + tolerance:
        seen += f"; {status.interruption or 'it has yet to apply a backlog'}"
        action = "wait, and check again; if the age grows, look for a reader that blocks DDL on the primary"
        return Finding(CHECK, WARNING, seen, "a promotion must apply the backlog first", action, waits=True)
    if (idle := status.archived_until - status.last_commit) > tolerance:
        seen += f"; the source has been idle for {format_duration(idle)}"
    return Finding(CHECK, OK, seen)
