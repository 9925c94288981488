"""The summary and the advice of an incident report.

Both are sent to chat, so they consist of fixed text and object names, and never quote a log.
"""

from collections.abc import Sequence
from datetime import datetime

from steps.clients.mysql.gtid import GtidSet
from steps.cluster.state.facts.outage import explain_outage, repair_command
from steps.core.advice import Advice
from steps.orchestration.incident_analysis.cause import Cause
from steps.orchestration.incident_analysis.evidence import Evidence
from steps.orchestration.incident_analysis.pod_signs import startup_failures
from steps.orchestration.incident_analysis.signs import Kind

_TEXTS = {
    Kind.CLUSTER_DELETED: (
        "The InnoDBCluster was deleted",
        "If that was a mistake, keep its volume claims, and look for the caller in the Kubernetes audit log.",
    ),
    Kind.NEVER_STARTED: (
        "The cluster has never started",
        "Read the Events in the report, and check that the operator is running.",
    ),
    Kind.NODE_LOST: (
        "The node of {pods} stopped responding",
        "Check the node. Do not force-delete the pod unless you know that the machine is off.",
    ),
    Kind.NODE_PRESSURE: (
        "The node of {pods} ran short of resources",
        "Free memory or disk space on the node, and set the servers' resource requests to what they use.",
    ),
    Kind.DISK_FULL: (
        "The disk of {pods} filled up",
        "Run purge-binlogs or resize-storage. PURGE BINARY LOGS hangs on a full disk. Do not delete files by hand.",
    ),
    Kind.OOM_KILLED: (
        "mysqld in {pods} was killed for lack of memory",
        "Raise the memory limit, or lower innodb_buffer_pool_size or max_connections with set-config.",
    ),
    Kind.EVICTED: (
        "Kubernetes evicted {pods}",
        "Check whether a node was drained or scaled down. Run switch-primary before you drain the primary's node.",
    ),
    Kind.POD_DELETED: (
        "The pod of {pods} was deleted",
        "Look for the caller in the Kubernetes audit log. After the pod is gone, an eviction looks the same.",
    ),
    Kind.PROBE_KILLED: (
        "The kubelet restarted mysqld in {pods} because a probe failed",
        "Find out why the server did not respond: check for CPU throttling, a slow disk and too many connections.",
    ),
    Kind.CRASHED: (
        "mysqld in {pods} crashed",
        "Read the crash dump in the report, and attach report.tar.gz to a support case.",
    ),
    Kind.KILLED: (
        "mysqld in {pods} was killed by SIGKILL",
        "Kubernetes does not record the sender. Check the node's kernel log for the OOM killer, and who had access.",
    ),
    Kind.REPLICATION_ERROR: (
        "{pods} could not apply a transaction and left the group",
        "Read the replication error in the report, and run check-cluster to see whether the members have diverged.",
    ),
    Kind.START_FAILED: (
        "mysqld in {pods} failed to start",
        "Read the server's errors in the report. Check the latest change of its settings or version.",
    ),
    Kind.SHUT_DOWN: (
        "mysqld in {pods} was shut down cleanly",
        "The report shows the account that requested the shutdown, if the server logged it.",
    ),
    Kind.QUORUM_LOST: (
        "The members could not reach each other, and the group lost its quorum",
        "Check the network between the nodes. Do not force a new quorum while the other members may still be running.",
    ),
    Kind.EXPELLED: (
        "The group expelled {pods}, which had stopped responding",
        "Check the network to that server, and whether it was stalled by CPU throttling, swapping or its disk.",
    ),
    Kind.PRIMARY_SWITCHED: (
        "The primary was changed on request",
        "No server failed. If the change was not planned, find out who called group_replication_set_as_primary.",
    ),
    Kind.CONNECTIONS_FULL: (
        "{pods} reached max_connections, so clients get error 1040",
        "Look for a connection pool that leaks or is too large, and for statements that wait for a lock.",
    ),
    Kind.STALLED: (
        "Clients wait for a session that holds a lock or a transaction",
        "The report shows who blocks whom. A restart or a failover is not needed.",
    ),
    Kind.ROUTER_FULL: (
        "A Router has reached its limit of connections, so clients get error 1040",
        "Look for a connection pool that leaks or is too large.",
    ),
    Kind.HOST_BLOCKED: (
        "A Router has blocked a host, whose clients get error 1129",
        "The Router blocks the host again unless its monitor is corrected.",
    ),
    Kind.OWN_RUN: ("", "Check the result of that run with `tiphys logs {detail} -n {namespace}`."),
    Kind.UNKNOWN: ("", "Read the timeline in the report, and its list of what was not collected."),
    Kind.NONE: (
        "No failure of a server was found since {since}",
        "If the problem is older, run incident-report with a longer `since`. Otherwise run check-cluster.",
    ),
}
"""The description and the advice for each cause."""

_ABOUT_SEVERAL = {Kind.POD_DELETED: "The pods {pods} were deleted"}


def clock(at: datetime, now: datetime) -> str:
    """Format a time in UTC. Include the date if it differs from the date of `now`."""
    return f"{at:%H:%M:%S} UTC" if at.date() == now.date() else f"{at:%Y-%m-%d %H:%M:%S} UTC"


def age(at: datetime, now: datetime) -> str:
    seconds = max(0, round((now - at).total_seconds()))
    if seconds < 120:
        return f"{seconds} s"
    return f"{seconds // 60} min" if seconds < 7200 else f"{seconds // 3600} h"


def headline(cause: Cause, evidence: Evidence) -> str:
    """Return one sentence that says what happened."""
    pods = ", ".join(f"{pod} (the primary)" if pod == cause.former_primary else pod for pod in cause.pods)
    when = f" at {clock(cause.at, evidence.at)}" if cause.at else ""
    if cause.kind is Kind.UNKNOWN:
        if cause.at:
            return f"{pods} failed{when} for an unknown reason ({cause.detail})."
        return f"{pods} did not report ONLINE, for an unknown reason." if pods else "The cause is unknown."
    kind = cause.effect or cause.kind
    pattern = _ABOUT_SEVERAL[kind] if len(cause.pods) > 1 and kind in _ABOUT_SEVERAL else _TEXTS[kind][0]
    text = pattern.format(pods=pods or "a member", since=clock(evidence.since, evidence.at))
    also = "".join(f"; also {pod}: {other}" for pod, other in cause.also)
    if cause.kind is Kind.OWN_RUN:
        return f"{text}{when}, as part of the Tiphys run {cause.detail}{also}."
    return f"{text}{f' ({cause.detail})' if cause.detail else ''}{when}{also}."


def state_now(cause: Cause, evidence: Evidence) -> str:
    """Describe the state of the group, and name the servers that could not be verified."""
    reason = "because the verification of certificates failed"
    if evidence.is_state_unknown:
        return f"The state of the group is unknown: no server could be queried, {reason}."
    state = _observed_state(cause, evidence)
    return f"{state} {', '.join(evidence.unverified)} could not be queried, {reason}." if evidence.unverified else state


def _observed_state(cause: Cause, evidence: Evidence) -> str:
    if not evidence.members:
        return "No server could be queried."
    online = f"{len(evidence.online)} of {len(evidence.expected_pods)} members are ONLINE"
    if not evidence.primaries and (evidence.unverified or cause.kind is Kind.CONNECTIONS_FULL):
        return f"No primary was found; {online}."
    if not evidence.primaries:
        return f"The group has no primary and cannot accept writes; {online}."
    state = f"{online}, and the primary is {' and '.join(evidence.primaries)}."
    if cause.is_over and cause.at:
        recovered = "" if (cause.effect or cause.kind) is Kind.PRIMARY_SWITCHED else " and the group has recovered"
        return f"That was {age(cause.at, evidence.at)} before this report{recovered}: {state}"
    return state if cause.is_over else f"Now {state}"


def summary(cause: Cause, evidence: Evidence) -> str:
    return f"{headline(cause, evidence)} {state_now(cause, evidence)}"


def advice(cause: Cause, evidence: Evidence, advised: Sequence[Advice] = ()) -> str:
    """Return the first step that the diagnosis has `advised`, followed by the advice about the past failure."""
    now = [
        f"{each.explanation} {each.manual or f'Run `{each.command(evidence.namespace)}`.'}\n" for each in advised[:1]
    ]
    parts = [_TEXTS[cause.kind][1].format(detail=cause.detail, namespace=evidence.namespace)]
    if cause.kind is Kind.CRASHED and cause.detail == "signal 6":
        parts.append("Signal 6 without an assertion failure may have been sent by another process.")
    if cause.kind in (Kind.NEVER_STARTED, Kind.CLUSTER_DELETED):
        return parts[0]
    if evidence.unverified:
        # The servers did not fail to respond, so waiting for the operator would not help.
        caution = "Then run incident-report again. Until then, do not restart servers or delete pods or volumes."
        parts[:0] = [evidence.tls_advice, caution]
    elif not evidence.primaries:
        parts[:0] = ["Do not delete pods or volumes.", *([] if now else [_outage_advice(evidence)])]
    elif len(evidence.online) < len(evidence.expected_pods):
        parts.append("Do not restart or drain another member until check-cluster shows all of them ONLINE.")
    return "".join(now) + " ".join(parts)


def _outage_advice(evidence: Evidence) -> str:
    """Return the sentences that say whether to wait for the operator or to repair the cluster."""
    executed = {pod: GtidSet.parse(member.executed) for pod, member in evidence.members.items()}
    outage = explain_outage(evidence.topology, evidence.servers, executed, evidence.at, startup_failures(evidence))
    command = repair_command(evidence.cluster, evidence.namespace)
    text = outage.advice(evidence.cluster, evidence.namespace).replace(command, f"`{command}`")
    return f"{text[0].upper()}{text[1:]}."
