"""Chooses the likely cause of an incident from the evidence. All functions are pure."""

import json
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import datetime

from steps.clients.kube.pods import is_terminating, name_of, why_not_ready
from steps.cluster.model.operator.names import MEMBERSHIP_ANNOTATION
from steps.cluster.state.waiting import is_being_created, is_rejected
from steps.core.documents import lookup
from steps.core.timestamps import parse_time
from steps.orchestration.incident_analysis import attribution, error_log, log_signs, pod_signs
from steps.orchestration.incident_analysis.error_log import Line
from steps.orchestration.incident_analysis.evidence import Evidence, event_time
from steps.orchestration.incident_analysis.signs import Kind, Sign, within

EPISODE_SECONDS = 120
"""Maximum time between two consecutive signs of failure in the same incident.

Even within this time, a failure starts a new incident if the servers that failed earlier have already rejoined the
group.
"""
MAX_PROOF = 8

_EFFECTS = (Kind.EXPELLED, Kind.QUORUM_LOST, Kind.UNKNOWN)
"""Kinds of failure that are usually only symptoms, because they occur whenever the group loses a member.

They are reported as the cause only if nothing else explains why the member was lost.
"""
_REACTIONS = (Kind.POD_DELETED, Kind.EVICTED, Kind.SHUT_DOWN, Kind.PRIMARY_SWITCHED)
"""Kinds of event that may be a reaction to a failure, such as an administrator deleting the failed member's pod."""


@dataclass(frozen=True)
class Cause:
    """The likely cause.

    Attributes:
        at: Time of the failure, or None if it is unknown or nothing failed.
        proof: Observations that support this cause. They quote logs and Events, so they must not be sent to chat.
        detail: A short addition to the summary, such as "signal 11". It is safe to send to chat.
        former_primary: The primary at the time of the failure, if it is known and is one of `pods`. Otherwise empty.
        effect: If `kind` is `own-run`, the disruption that the Tiphys run caused. `detail` is then the run's name.
        is_over: Whether all members are ONLINE and the condition no longer holds.
        earlier: Other incidents, newest first. They may be older than the period that the report covers.
        also: The failures of other pods during the same incident.
    """

    kind: Kind
    pods: tuple[str, ...] = ()
    at: datetime | None = None
    proof: tuple[str, ...] = ()
    detail: str = ""
    former_primary: str = ""
    effect: Kind | None = None
    is_over: bool = False
    earlier: tuple[Cause, ...] = ()
    also: tuple[tuple[str, Kind], ...] = ()


class _History:
    """A record of when each server came ONLINE and when the primary changed."""

    def __init__(self, evidence: Evidence, lines: Sequence[Line]) -> None:
        self._lines = lines
        self._online = [
            (found[1] or line.pod, line.at) for line in lines if (found := log_signs.ONLINE.match(line.text))
        ]
        self._created = {name_of(pod): parse_time(pod["metadata"].get("creationTimestamp")) for pod in evidence.servers}
        for pod in evidence.servers:
            with suppress(TypeError, ValueError, KeyError):
                info = json.loads(lookup(pod, "metadata", "annotations", MEMBERSHIP_ANNOTATION))
                if info["status"] == "ONLINE" and (at := parse_time(info["lastTransitionTime"])):
                    self._online.append((name_of(pod), at))

    def has_ended(self, sign: Sign, by: datetime | None = None) -> bool:
        """Return whether a failure is over, which means that the affected server has rejoined the group.

        A failure of the whole group is over as soon as any server has rejoined.

        Args:
            sign: The evidence of the failure.
            by: The latest time at which a rejoin counts, or None for no limit.
        """
        if sign.kind is Kind.PRIMARY_SWITCHED:
            return by is None or not within(by, sign.at, 0, 1)
        start = sign.at
        # A terminating pod stays ONLINE for a while, so count a rejoin only after the replacement pod was created.
        if sign.kind in (Kind.POD_DELETED, Kind.EVICTED):
            start = max(start, self._created.get(sign.pod) or start)
        rejoined = (at for pod, at in self._online if sign.pod in (pod, "") and (at - start).total_seconds() > 1)
        # Allow one second of tolerance, because Kubernetes truncates timestamps to whole seconds.
        return not sign.lasting and any(by is None or (at - by).total_seconds() < 1 for at in rejoined)

    def primary_at(self, at: datetime) -> str:
        """Return the pod that was the primary just before `at`, or an empty string if the logs do not show it."""
        primary = ""
        for line in self._lines:
            if line.at >= at:
                left = log_signs.PRIMARY_LEFT.match(line.text)
                if left and not primary and within(line.at, at, 0, EPISODE_SECONDS):
                    return left[1]
            elif found := log_signs.ELECTED.match(line.text):
                primary = found[1]
            elif line.text.startswith("This server is working as secondary member with primary member address "):
                primary = line.text.rpartition(" ")[2].rstrip(".")
        return primary


def diagnose(evidence: Evidence) -> Cause:
    """Return the likely cause of the current incident.

    If all members are ONLINE, return the cause of the newest incident in the report's period.
    """
    if special := _lifecycle(evidence):
        return special
    lines = error_log.server_lines(evidence)
    history = _History(evidence, lines)
    created = parse_time(lookup(evidence.resource, "metadata", "creationTimestamp"))
    signs = [*pod_signs.find(evidence), *log_signs.find(lines, evidence.expected_pods)]
    # Ignore anything older than the cluster, such as the Events of a deleted cluster with the same name.
    episodes = _episodes([sign for sign in signs if not created or sign.at >= created], history)
    down = sorted(set(evidence.expected_pods) - set(evidence.online))
    is_known = bool(evidence.expected_pods)

    def is_candidate(episode: list[Sign]) -> bool:
        is_open = any(sign.pod in (*down, "") and not history.has_ended(sign) for sign in episode)
        is_recent = any(sign.lasting or sign.at >= evidence.since for sign in episode)
        if evidence.is_state_unknown:
            return is_open or is_recent
        # If a server is down now, consider only the incidents from which it has not recovered.
        return is_open if down else is_recent

    causes = [_cause(evidence, episode, history, is_whole=is_known and not down) for episode in episodes]
    chosen = next((cause for cause, episode in zip(causes, episodes, strict=True) if is_candidate(episode)), None)
    # A failure that lasts comes first, because the clients that wait for it can use up the connections.
    if evidence.full and (chosen is None or chosen.is_over):
        proof = tuple(f"{pod} has no free connection for an application." for pod in evidence.full)
        chosen = Cause(Kind.CONNECTIONS_FULL, tuple(evidence.full), proof=proof)
    earlier = tuple(cause for cause in causes if cause is not chosen)[:10]
    if chosen:
        return replace(chosen, earlier=earlier)
    if down or not is_known:
        failed = tuple(pod for pod in down if pod not in evidence.unverified)
        return Cause(Kind.UNKNOWN, failed, proof=_states(evidence, down), earlier=earlier)
    return Cause(Kind.NONE, is_over=True, earlier=earlier)


def _episodes(signs: Sequence[Sign], history: _History) -> list[list[Sign]]:
    """Group the signs of failure into incidents, and return the newest incident first."""
    episodes: list[list[Sign]] = []
    for sign in sorted(signs, key=lambda sign: (sign.at, sign.kind.rank)):

        def continues(other: Sign, sign: Sign = sign) -> bool:
            if history.has_ended(other, sign.at):
                return False
            if sign.kind in _EFFECTS and sign.pod == other.pod:
                return True
            return within(sign.at, other.at, 0, EPISODE_SECONDS)

        if episodes and any(map(continues, reversed(episodes[-1]))):
            episodes[-1].append(sign)
        else:
            episodes.append([sign])
    return episodes[::-1]


def _main_signs(evidence: Evidence, episode: Sequence[Sign]) -> list[Sign]:
    """Choose the kind of failure that most likely started an incident, and return the observations of that kind."""
    origins = [sign for sign in episode if sign.kind not in _EFFECTS]
    if episode[0].kind in _EFFECTS:
        origins = [sign for sign in origins if sign.kind not in _REACTIONS or within(sign.at, episode[0].at, 0, 10)]
    # Prefer failures that were not caused by a Tiphys run.
    # Clean shutdowns alone are not evidence of an unplanned failure, because planned restarts cause them too.
    unplanned = [sign for sign in origins if not attribution.responsible(evidence, sign)]
    if any(sign.kind is not Kind.SHUT_DOWN for sign in unplanned):
        origins = unplanned
    # Consider only failures within 10 s of the earliest one. A node loss always counts, since it is detected late.
    early = [sign for sign in origins if within(sign.at, origins[0].at, 0, 10) or sign.kind is Kind.NODE_LOST]
    # An unexplained exit of mysqld is a more likely cause than the member's later expulsion from the group.
    exits = [sign for sign in episode if sign.kind is Kind.UNKNOWN and sign.detail != log_signs.LEFT]
    effects = [sign for sign in episode if sign.kind in _EFFECTS]
    kind = min((sign.kind for sign in early or exits or effects), key=lambda kind: kind.rank)
    return [sign for sign in origins or exits or effects if sign.kind is kind]


def _cause(evidence: Evidence, episode: Sequence[Sign], history: _History, *, is_whole: bool) -> Cause:
    main = _main_signs(evidence, episode)
    kind = main[0].kind
    pods = tuple(sorted({sign.pod for sign in main} - {""}))
    # Quote each log message only once, because every member logs the same messages about the group.
    quoted = [line for sign in (*main, *episode) for line in sign.proof]
    proof: dict[str, str] = {}
    for line in quoted:
        proof.setdefault(line.partition(": ")[2] if " log of " in line[:16] else line, line)
    primary = history.primary_at(episode[0].at)
    if primary.endswith(":3306") and kind in (Kind.POD_DELETED, Kind.EVICTED) and len(pods) == 1:
        # The primary's address in the logs matches no current pod, so assume that the deleted pod was the primary.
        primary = pods[0]
    others = {s.pod: s.kind for s in reversed(episode) if s.kind not in _EFFECTS and s.pod not in (*pods, "")}
    cause = Cause(
        kind=kind,
        pods=pods,
        at=main[0].at,
        proof=tuple(proof.values())[:MAX_PROOF],
        detail=next((sign.detail for sign in main if sign.detail), ""),
        also=tuple(sorted(others.items())),
        former_primary=primary if primary in pods else "",
        is_over=is_whole and not any(sign.lasting for sign in episode) and kind is not Kind.DISK_FULL,
    )
    runs = [attribution.responsible(evidence, sign) for sign in main]
    if all(runs) and (run := runs[0]):
        return replace(cause, kind=Kind.OWN_RUN, effect=kind, detail=run[0], proof=(run[1], *cause.proof))
    return cause


def _lifecycle(evidence: Evidence) -> Cause | None:
    """Return the cause if the cluster is being deleted or has never run."""
    resource = evidence.resource
    if evidence.is_deleted:
        return Cause(Kind.CLUSTER_DELETED, proof=("The InnoDBCluster no longer exists, but its pods or Events do.",))
    if resource is None:
        return None
    if is_terminating(resource):
        at = parse_time(resource["metadata"]["deletionTimestamp"])
        return Cause(Kind.CLUSTER_DELETED, at=at, proof=("The InnoDBCluster has a deletionTimestamp.",))
    status = lookup(resource, "status", "cluster", "status")
    never_accepted = not lookup(resource, "status", "createTime") and (status is None or is_rejected(resource))
    if evidence.online or not (never_accepted or is_being_created(resource)):
        return None
    problems = [event for event in evidence.events if event.get("type") != "Normal"]
    proof = [f"The operator has not created the group. The cluster's status is {status or 'not set'}."]
    proof += [
        f"Event of {lookup(event, 'involvedObject', 'name')}: {event.get('reason')}: {event.get('message')}"
        for event in sorted(problems, key=lambda event: str(event_time(event)))[-3:]
    ]
    return Cause(Kind.NEVER_STARTED, proof=(*proof, *_states(evidence, evidence.expected_pods))[:MAX_PROOF])


def _states(evidence: Evidence, names: Sequence[str]) -> tuple[str, ...]:
    pods = {name_of(pod): pod for pod in evidence.servers}

    def state(name: str) -> str:
        if name in evidence.members:
            return f"{name} reports itself as {evidence.members[name].state}."
        if name not in pods:
            return f"Pod {name} was not found."
        return f"{name} could not be queried. Its pod {why_not_ready(pods[name]) or 'is Ready'}."

    return tuple(map(state, names))
