"""Finds signs of a failure in pods, Events and nodes."""

import re
from collections.abc import Iterator, Sequence
from dataclasses import replace
from datetime import datetime, timedelta

from steps.clients.kube.api import Object
from steps.clients.kube.pods import conditions, name_of
from steps.cluster.model.operator.names import data_claim
from steps.cluster.state.facts.outage import DAMAGED, DISK_FULL
from steps.core.documents import lookup
from steps.core.timestamps import parse_time
from steps.orchestration.incident_analysis import error_log, log_signs
from steps.orchestration.incident_analysis.evidence import SERVER, Evidence, container_runs, event_time
from steps.orchestration.incident_analysis.signs import Kind, Sign, within

STOP_SECONDS = 180
"""Maximum time that a container takes to exit once the kubelet stops it: the 120 s grace period plus a margin."""

PRESSURES = ("MemoryPressure", "DiskPressure", "PIDPressure")
_FATAL_SIGNALS = (4, 6, 7, 8, 11)
_EVENTS = [
    (reason, re.compile(message), kind, detail)
    for reason, message, kind, detail in (
        ("Killing", f"Stopping container {SERVER}$", Kind.POD_DELETED, ""),
        ("Killing", f"Container {SERVER} failed liveness probe", Kind.PROBE_KILLED, "liveness probe"),
        ("Killing", f"Container {SERVER} failed startup probe", Kind.PROBE_KILLED, "startup probe"),
        ("NodeNotReady", "", Kind.NODE_LOST, ""),
        ("TaintManagerEviction", "Marking for deletion", Kind.NODE_LOST, ""),
        ("Evicted", "The node (was low on|had condition)", Kind.NODE_PRESSURE, ""),
        ("Evicted", "", Kind.EVICTED, ""),
        ("Preempted", "", Kind.EVICTED, "preempted"),
    )
]
_STARTUP_FAILURES = {
    Kind.DISK_FULL: "its disk is full",
    Kind.CRASHED: "mysqld crashes",
    Kind.START_FAILED: "mysqld aborts with an error",
}
_DISRUPTIONS = {"DeletionByTaintManager": Kind.NODE_LOST, "DeletionByPodGC": Kind.NODE_LOST}


def find(evidence: Evidence) -> list[Sign]:
    """Return the signs of failure in pods, Events and nodes.

    Container exits and pod replacements are omitted if they were caused by another failure, such as an eviction.
    """
    decisions = [*_events(evidence), *_deletions(evidence), *_nodes(evidence)]
    decisions += _replacements(evidence, decisions)
    return decisions + [sign for sign, ran in dict(_exits(evidence)).items() if not _was_ordered(sign, ran, decisions)]


def _was_ordered(sign: Sign, ran: float, decisions: Sequence[Sign]) -> bool:
    """Return whether a container exited because Kubernetes stopped it.

    `decisions` lists the events that make Kubernetes stop a container, such as evictions. Events from before the
    container started are ignored. `ran` is the container's uptime in seconds.
    """
    return sign.kind in (Kind.SHUT_DOWN, Kind.KILLED, Kind.UNKNOWN) and any(
        other.pod == sign.pod and within(other.at, sign.at, min(STOP_SECONDS, ran), 1) for other in decisions
    )


def describe_exit(container: str, ended: Object) -> str:
    return f"container {container} exited with code {ended.get('exitCode')} ({ended.get('reason') or 'no reason'})"


def _exits(evidence: Evidence) -> Iterator[tuple[Sign, float]]:
    """Yield each exit of mysqld as a `Sign` of failure, paired with the container's uptime in seconds."""
    for pod in evidence.seen_servers:
        for run, _, ended in container_runs(pod):
            if run.container != SERVER or not ended or not (at := parse_time(ended.get("finishedAt"))):
                continue
            lines = list(error_log.parse(run.pod, evidence.logs.get(run, "")))
            kind, detail, proof = _explain_exit(ended, [line for line in lines if within(line.at, at, 120, 5)])
            if kind is Kind.UNKNOWN and (node := _rebooted_node(evidence, pod, at)):
                kind, detail, proof = Kind.NODE_LOST, f"node {node}", [f"Node {node} became Ready again at that time."]
            if kind is not Kind.NONE:
                proof = [f"{at:%H:%M:%S} pod {run.pod}: {describe_exit(SERVER, ended)}", *proof]
                started = parse_time(ended.get("startedAt"))
                yield Sign(kind, run.pod, at, tuple(proof), detail), (at - started).total_seconds() if started else 1e9


def _explain_exit(ended: Object, lines: Sequence[error_log.Line]) -> tuple[Kind, str, list[str]]:  # noqa: C901
    """Return the kind of failure, a short detail and the supporting log lines for an exit of mysqld.

    Crashes are detected mainly from the log, because the exit code may not show the signal. After a crash, mysqld
    re-raises the signal to kill itself, but the kernel ignores it because mysqld is PID 1.
    """
    code = int(ended.get("exitCode") or 0)

    def matching(pattern: str | re.Pattern[str]) -> list[error_log.Line]:
        return [line for line in lines if re.match(pattern, line.text)][-1:]

    if ended.get("reason") == "OOMKilled":
        return Kind.OOM_KILLED, "", []
    if code == 137:
        return Kind.KILLED, "", ["Kubernetes reports no OOM kill, and no Event says that the kubelet stopped it."]
    if found := matching(DISK_FULL):
        return Kind.DISK_FULL, "", [*map(str, found)]
    assertion, signal = matching(r"(\[FATAL\] |Assertion failure)"), matching(r"mysqld got signal \d+$")
    if assertion or signal:
        detail = "assertion failure" if assertion else signal[0].text.removeprefix("mysqld got ")
        return Kind.CRASHED, detail, [*map(str, assertion + signal)]
    if code - 128 in _FATAL_SIGNALS:
        return Kind.CRASHED, f"signal {code - 128}", []
    if matching(r"Restart server failed|Clone (Apply|recovery).* restart"):
        return Kind.NONE, "", []  # mysqld restarts after cloning a donor, which is not a failure.
    # The operator sets exit_state_action=ABORT_SERVER, so a member that drops out of the group shuts itself down.
    if matching("The plugin encountered a critical error and will abort"):
        for kind, pattern in ((Kind.REPLICATION_ERROR, log_signs.APPLIER_ERROR), (Kind.EXPELLED, log_signs.EXPELLED)):
            if found := matching(pattern):
                return kind, "", [*map(str, found)]
        return Kind.UNKNOWN, "Group Replication stopped the server", [*map(str, matching("The plugin encountered"))]
    if matching("Aborting$"):
        return Kind.START_FAILED, "", [str(line) for line in lines if line.level == "error"][:4]
    if code == 0:
        return Kind.SHUT_DOWN, "", [*map(str, matching("Received SHUTDOWN") + matching(".*: Shutdown complete"))]
    return Kind.UNKNOWN, f"exit code {code}", []


def startup_failures(evidence: Evidence) -> dict[str, str]:
    """Describe the last failure of each server whose log shows why it exited, by pod name. No log is quoted."""
    failures = {}
    for sign, _ in sorted(_exits(evidence), key=lambda found: found[0].at):
        if sign.kind is Kind.START_FAILED and _reports_damage(evidence, sign):
            failures[sign.pod] = "InnoDB cannot read its data files"
        else:
            failures[sign.pod] = _STARTUP_FAILURES.get(sign.kind, "")
    return failures


def _reports_damage(evidence: Evidence, sign: Sign) -> bool:
    logs = [text for run, text in evidence.logs.items() if (run.pod, run.container) == (sign.pod, SERVER)]
    lines = (line for text in logs for line in error_log.parse(sign.pod, text))
    return any(
        line.level == "error" and within(line.at, sign.at, 120, 5) and DAMAGED.search(line.text) for line in lines
    )


def _rebooted_node(evidence: Evidence, pod: Object, at: datetime) -> str:
    for node in evidence.nodes:
        changed = parse_time(lookup(conditions(node), "Ready", "lastTransitionTime"))
        if name_of(node) == lookup(pod, "spec", "nodeName") and changed and within(changed, at, 60, 120):
            return name_of(node)
    return ""


def _events(evidence: Evidence) -> Iterator[Sign]:
    """Yield the signs of failure in Kubernetes Events.

    A failed probe is not a sign of failure by itself, because it may only be the result of a crash.
    """
    cordoned = {name_of(node) for node in evidence.nodes if lookup(node, "spec", "unschedulable")}
    for event in evidence.events:
        pod, at, message = lookup(event, "involvedObject", "name"), event_time(event), str(event.get("message") or "")
        if at is None or lookup(event, "involvedObject", "kind") != "Pod" or pod not in evidence.expected_pods:
            continue
        for reason, pattern, kind, detail in _EVENTS:
            if event.get("reason") == reason and pattern.match(message):
                sign = Sign(kind, pod, at, (f"{at:%H:%M:%S} Event of {pod}: {reason}: {message}",), detail)
                if kind is Kind.POD_DELETED and (node := lookup(event, "source", "host")) in cordoned:
                    proof = (*sign.proof, f"Its node {node} is cordoned.")
                    sign = replace(sign, kind=Kind.EVICTED, proof=proof, detail=f"node {node} is cordoned")
                yield sign
                break


def _deletions(evidence: Evidence) -> Iterator[Sign]:
    for pod in evidence.seen_servers:
        name, metadata = name_of(pod), pod["metadata"]
        if name not in evidence.expected_pods:  # Ignore pods that are removed by a scale-down.
            continue
        lasting = any(pod is other for other in evidence.servers)
        target = conditions(pod).get("DisruptionTarget") or {}
        if target.get("status") == "True" and (at := parse_time(target.get("lastTransitionTime"))):
            proof = f"{at:%H:%M:%S} pod {name}: DisruptionTarget, {target.get('reason')}: {target.get('message')}"
            yield Sign(_DISRUPTIONS.get(target.get("reason", ""), Kind.EVICTED), name, at, (proof,), lasting=lasting)
        elif deadline := parse_time(metadata.get("deletionTimestamp")):
            at = min(evidence.at, deadline - timedelta(seconds=metadata.get("deletionGracePeriodSeconds") or 0))
            if not _has_stopped(pod) or not any(sign.pod == name for sign in _events(evidence)):
                yield Sign(Kind.POD_DELETED, name, at, (f"{at:%H:%M:%S} pod {name} is Terminating",), lasting=lasting)


def _has_stopped(pod: Object) -> bool:
    """Return whether the kubelet has finished stopping a deleted pod.

    Once it has, the pod's `deletionTimestamp` is overwritten and no longer shows when the deletion was requested.
    """
    return bool(pod["metadata"].get("deletionGracePeriodSeconds") == 0)


def _replacements(evidence: Evidence, known: Sequence[Sign]) -> list[Sign]:
    """Infer which pods were deleted and recreated, based on their creation times.

    A pod is assumed to be a replacement if it was created more than a minute after both its volume claim and its
    cluster. A replacement is skipped if an Event or a failure in `known` already explains it.
    """
    signs = []
    claims = {name_of(claim): parse_time(claim["metadata"].get("creationTimestamp")) for claim in evidence.claims}
    for pod in evidence.servers:
        name, at = name_of(pod), parse_time(pod["metadata"].get("creationTimestamp"))
        older = [claims.get(data_claim(name)), parse_time(lookup(evidence.resource, "status", "createTime"))]
        if at is None or not all(time and (at - time).total_seconds() > 60 for time in older):
            continue
        if not any(sign.pod == name and within(sign.at, at, 900, 5) for sign in known):
            proof = f"{at:%H:%M:%S} pod {name} was created on an existing volume. No Event says why it was replaced."
            signs.append(Sign(Kind.POD_DELETED, name, at, (proof,)))
    return signs


def _nodes(evidence: Evidence) -> Iterator[Sign]:
    nodes = {name_of(node): conditions(node) for node in evidence.nodes}
    for pod in evidence.seen_servers:
        node = lookup(pod, "spec", "nodeName")
        for name, condition in nodes.get(node, {}).items():
            is_lost = name == "Ready" and condition["status"] != "True"
            # Report a node's resource pressure only if the member on that node is down.
            is_pressed = name in PRESSURES and condition["status"] == "True" and name_of(pod) not in evidence.online
            if (is_lost or is_pressed) and (at := parse_time(condition.get("lastTransitionTime"))):
                proof = f"{at:%H:%M:%S} node {node}: {name}={condition['status']}: {condition.get('message', '')}"
                kind, detail = (
                    (Kind.NODE_LOST, f"node {node}") if is_lost else (Kind.NODE_PRESSURE, f"{name} on {node}")
                )
                yield Sign(kind, name_of(pod), at, (proof,), detail, lasting=True)
