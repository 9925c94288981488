"""Merges logs, Events and object changes into one timeline. It combines repeated messages and marks routine ones."""

import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from datetime import datetime

from steps.clients.kube.pods import conditions, name_of
from steps.clients.kube.scheduling import is_bad_condition
from steps.cluster.model.operator import log as operator_log
from steps.cluster.model.operator.diagnostics import log_message
from steps.core.documents import lookup
from steps.core.timestamps import parse_time
from steps.orchestration.incident_analysis import error_log
from steps.orchestration.incident_analysis.evidence import Evidence, container_runs, event_time
from steps.orchestration.incident_analysis.pod_signs import describe_exit

BAD, NOTE, GOOD, ROUTINE = "bad", "note", "good", "routine"
FOLD_SECONDS = 2
"""Identical messages within this many seconds are merged into one row, even if they come from different pods."""
RETRY_SECONDS = 300
"""Identical routine or unrecognized log messages within this many seconds are merged, because most are retries."""

_MESSAGES = [
    (re.compile(pattern), tone)
    for pattern, tone in (
        (r"mysqld got signal|Assertion failure|\[FATAL\]|Disk is full|Received SHUTDOWN|Member was expelled", BAD),
        (r"Member with address \S+ has become unreachable|Members removed|Primary server with address", BAD),
        (r"This server is not able to reach a majority.*block all updates", BAD),
        (r"A new primary with address|This server was declared online|Member with address \S+ is reachable", GOOD),
        (r"The member has resumed contact", GOOD),
        (r"\S+: ready for connections|\S+: Shutdown complete|Starting XA crash recovery", NOTE),
        (r"Starting group operation|Group membership changed", NOTE),
        (r"Failed to establish MySQL client connection in Group|\[GCS\] (Error on open|Error connect)", ROUTINE),
        (r"Insecure configuration|CA certificate|Failed to (initialize TLS|set up SSL)|Neither --relay-log", ROUTINE),
        (r"\[GCS\] (Automatically adding|Shutting down an outgoing)|Storing MySQL user name|.*deprecated", ROUTINE),
        # The NUMA warning is harmless. It appears because containers are usually not allowed to call mbind().
        (r"Failed to set NUMA memory policy", ROUTINE),
    )
]
_TRIMMED = re.compile(
    r"^\S+(?=mysqld: )|(?<=ready for connections\.).*|(?<=was elected\.).*"
    r"| on view [\d:]+| Please refer to the manual.*"
)
_ROUTINE_EVENTS = re.compile(
    "Pulled|Pulling|Created|Started|Scheduled|Logging|ImageSubstituted|Successful.*|Provisioning(Succeeded)?"
    "|ExternalProvisioning|WaitForFirstConsumer|ScalingReplicaSet|ResourcesCreated"
)
_PROBLEM = re.compile(r"\[(ERROR|WARNING|CRITICAL) *\]|: (Error|Warning): |\"level\": ?\"(error|warning)\"")


@dataclass
class Entry:
    """A row of the timeline.

    Attributes:
        origin: `mysqld`, `Kubernetes`, `operator` or `Tiphys`.
        subjects: The pods or other objects that reported the message.
        tone: Display style: `bad`, `note`, `good`, or `routine` for a row that the page collapses.
        until: Time of the last repeat.
        is_retry: Whether repeats are combined within `RETRY_SECONDS` instead of `FOLD_SECONDS`.
    """

    at: datetime
    origin: str
    subjects: list[str]
    text: str
    tone: str
    count: int = 1
    until: datetime | None = None
    is_retry: bool = field(default=False, repr=False)


def build(evidence: Evidence, start: datetime) -> list[Entry]:
    """Return the timeline's rows since `start`, sorted by time."""
    entries = [*_servers(evidence), *_events(evidence), *_objects(evidence), *_runs(evidence), *_operator(evidence)]
    rows: list[Entry] = []
    latest: dict[tuple[str, str], Entry] = {}
    for entry in sorted((entry for entry in entries if entry.at >= start), key=lambda entry: entry.at):
        key = (entry.origin, re.sub(r"\d{3,}", "#", entry.text) if entry.is_retry else entry.text)
        row = latest.get(key)
        limit = RETRY_SECONDS if entry.is_retry else FOLD_SECONDS
        if row is None or (entry.at - (row.until or row.at)).total_seconds() > limit:
            latest[key] = entry
            rows.append(entry)
            continue
        if set(entry.subjects) <= set(row.subjects):
            row.count += entry.count
        row.subjects = sorted({*row.subjects, *entry.subjects})
        row.until = entry.at
    return rows


def _servers(evidence: Evidence) -> Iterator[Entry]:
    for line in error_log.server_lines(evidence):
        known = next((tone for pattern, tone in _MESSAGES if pattern.match(line.text)), None)
        tone = known or {"error": BAD, "warning": NOTE}.get(line.level, ROUTINE)
        is_retry = known is None or known == ROUTINE
        yield Entry(line.at, "mysqld", [line.pod], _TRIMMED.sub("", line.text), tone, is_retry=is_retry)


def _events(evidence: Evidence) -> Iterator[Entry]:
    for event in evidence.events:
        if (at := event_time(event)) is None:
            continue
        reason, message = str(event.get("reason")), " ".join(str(event.get("message") or "").split())
        tone = NOTE if event.get("type") == "Normal" and reason != "Killing" else BAD
        if _ROUTINE_EVENTS.fullmatch(reason) or message == "Stopping container sidecar":
            tone = ROUTINE
        elif reason == "Unhealthy":
            tone = NOTE if message.startswith("Liveness") else ROUTINE
        elif reason == "StatusChange" and " to ONLINE. " in message:
            tone = GOOD
        origin = "operator" if lookup(event, "involvedObject", "kind") == "InnoDBCluster" else "Kubernetes"
        count = int(lookup(event, "series", "count") or event.get("count") or 1)
        yield Entry(at, origin, [str(lookup(event, "involvedObject", "name"))], f"{reason}: {message}", tone, count)


def _objects(evidence: Evidence) -> Iterator[Entry]:
    changes = set()
    for pod in (*evidence.seen_servers, *evidence.routers):
        changes.add((pod["metadata"].get("creationTimestamp"), name_of(pod), "The pod was created.", NOTE))
        for run, _, ended in container_runs(pod):
            if ended:
                is_init = run.container in [each["name"] for each in lookup(pod, "spec", "initContainers") or []]
                tone = ROUTINE if is_init and not ended.get("exitCode") else BAD
                changes.add((ended.get("finishedAt"), run.pod, f"The {describe_exit(run.container, ended)}.", tone))
    for node in evidence.nodes:
        for name, condition in conditions(node).items():
            is_good = not is_bad_condition(name, condition["status"])
            tone = (NOTE if name == "Ready" else ROUTINE) if is_good else BAD
            text = f"Node condition {name} became {condition['status']}."
            changes.add((condition.get("lastTransitionTime"), name_of(node), text, tone))
    for time, subject, text, tone in sorted(changes, key=str):
        if at := parse_time(time):
            yield Entry(at, "Kubernetes", [subject], text, tone)


def _runs(evidence: Evidence) -> Iterator[Entry]:
    for run in evidence.runs or ():
        tone = ROUTINE if run["template"] in ("incident-report", "check-cluster") else NOTE
        for time, text in ((run["startedAt"], "started"), (run["finishedAt"], f"ended: {run['phase']}")):
            if at := parse_time(time):
                yield Entry(at, "Tiphys", [run["template"]], f"Run {name_of(run)} {text}.", tone)


def _operator(evidence: Evidence) -> Iterator[Entry]:
    for line in evidence.operator_log.splitlines():
        if at := operator_log.time_of(line):
            text = log_message(line)
            yield Entry(at, "operator", ["log"], text, NOTE if _PROBLEM.search(line) else ROUTINE, is_retry=True)
