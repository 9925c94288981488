"""Finds full volumes and OOM kills, and explains why a server does not respond."""

import math
import re
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta

from steps.clients.kube.api import Object
from steps.clients.kube.errors import Forbidden
from steps.clients.kube.lost_nodes import is_on_lost_node, node_of
from steps.clients.kube.pods import has_condition, name_of
from steps.clients.kube.quantities import amount
from steps.clients.mysql.connection import Credentials
from steps.cluster.health.finding import CRITICAL, WARNING, Finding
from steps.cluster.health.storage import DISK_IMPACT, resize_advice
from steps.cluster.locks import cluster_lock
from steps.cluster.model.client import Kube
from steps.cluster.model.operator.resources import server_resources, spec_resources
from steps.cluster.model.policy.declared import with_declared
from steps.cluster.model.resource import Cluster
from steps.cluster.operations.repair.pods import CONTAINER
from steps.cluster.operations.repair.state import Survey
from steps.cluster.state.facts.outage import DAMAGED, DISK_FULL, why_absent
from steps.cluster.state.facts.read_volumes import read_volumes
from steps.cluster.state.facts.values import Server, Volume
from steps.cluster.state.topology import ONLINE
from steps.core.advice import Advice, Risk, check_cluster
from steps.core.documents import lookup
from steps.core.errors import StepError
from steps.core.submission import submit
from steps.core.text import sentence
from steps.core.timestamps import parse_time
from steps.orchestration.diagnosis.space import with_remedies

FREE_BYTES = 4 * 2**20
"""A volume with less free space counts as full."""
RECENT = timedelta(hours=1)
"""Time for which an OOM kill is reported after the server has started again."""
LOG_LINES = 200
_CONFLICT = re.compile(r"for channel 'group_replication_.* Error_code: (MY-00)?10[36]2\b")
"""A replicated row is missing, or is a duplicate."""


@dataclass
class Resources:
    """The result of :func:`read_resources`, by pod name.

    Attributes:
        exhausted: The servers that lack space or memory. A repair of the group cannot help them.
        absent: Why a server that does not respond needs help. One that is still starting is not included.
        damaged: The servers whose log shows that InnoDB cannot read its files.
        conflicting: The servers that shut down whenever they join, because they cannot apply a transaction.
        deleted_claims: The servers whose claim is marked for deletion.
        unexplained: The servers that have exited, and whose log or claim this step may not read.
        lost_nodes: The node of each server whose node has stopped reporting.
    """

    exhausted: dict[str, Finding] = field(default_factory=dict)
    warnings: list[Finding] = field(default_factory=list)
    absent: dict[str, str] = field(default_factory=dict)
    damaged: set[str] = field(default_factory=set)
    conflicting: list[str] = field(default_factory=list)
    deleted_claims: list[str] = field(default_factory=list)
    unexplained: set[str] = field(default_factory=set)
    lost_nodes: dict[str, str] = field(default_factory=dict)


def read_resources(kube: Kube, cluster: Cluster, credentials: Credentials, survey: Survey) -> Resources:
    now = datetime.now(UTC)
    pods = kube.servers(cluster.name)
    volumes = read_volumes(kube, pods, _measurable_servers(survey, pods, now))
    found = Resources(
        exhausted=_full_volumes(kube, cluster, credentials, volumes),
        deleted_claims=[each.pod for each in volumes if each.claim_deleted],
        absent={name: f"the pod {name} does not exist" for name, pod in survey.pods.items() if not pod.uid},
    )
    for pod, volume in zip(pods, volumes, strict=True):
        name = name_of(pod)
        status = survey.servers.get(name)
        is_outside_group = status is None or status.state != ONLINE
        log = _read_server_log(kube, pod, now, is_needed=is_outside_group and not is_on_lost_node(pod))
        if log.last_exit.get("reason") == "OOMKilled":
            if status:
                found.warnings.append(_out_of_memory(cluster, pod, WARNING))
            else:
                found.exhausted[name] = _out_of_memory(cluster, pod, CRITICAL)
        if log.has_conflict:
            found.conflicting.append(name)
        if status is None:
            denies_login = name in survey.pods and survey.pods[name].denies_login
            _explain_absence(found, cluster, pod, volume, log, now, denies_login)
        elif status.waits_for_space and not volume.disk_bytes:
            # The volume's size is unknown if this step may not run df. check-cluster may.
            seen = f"a commit on {name} waits for disk space"
            advice = [check_cluster(cluster.name, f"The volume of {name} is full. The check finds what frees it.")]
            found.exhausted[name] = Finding("disk", CRITICAL, seen, DISK_IMPACT, advice=advice, pod=name)
    found.warnings += _unfinished_memory_change(cluster, pods)
    return found


@dataclass(frozen=True)
class _ServerLog:
    """The status and the log of a server's container.

    Attributes:
        last_exit: The state of the container that ended within `RECENT`, or nothing.
        errors: The errors at the end of that container's log, or None if the step may not read it.
        has_conflict: Whether that log or the current one reports a conflict between transactions.
    """

    last_exit: Object
    errors: list[str] | None
    has_conflict: bool


def _measurable_servers(survey: Survey, pods: list[Object], now: datetime) -> list[Server]:
    servers = [Server(pod, now, settings={"datadir": status.datadir}) for pod, status in survey.servers.items()]
    # A full volume can block the survey's queries, so df also runs where they got no response.
    silent = [pod for pod in pods if name_of(pod) in survey.absent and has_condition(pod, "ContainersReady")]
    return servers + [Server(name_of(pod), now) for pod in silent if not is_on_lost_node(pod)]


def _full_volumes(kube: Kube, cluster: Cluster, credentials: Credentials, volumes: list[Volume]) -> dict[str, Finding]:
    full = [each for each in volumes if each.disk_bytes and each.disk_bytes - each.used_bytes < FREE_BYTES]
    if not full:
        return {}
    return {
        each.pod: Finding(
            "disk", CRITICAL, f"the volume of {each.pod} is full", DISK_IMPACT, advice=each.advice, pod=each.pod
        )
        for each in with_remedies(kube, with_declared(kube, cluster), credentials, full)
    }


def _read_server_log(kube: Kube, pod: Object, now: datetime, *, is_needed: bool) -> _ServerLog:
    containers = lookup(pod, "status", "containerStatuses") or []
    container = next((each for each in containers if each["name"] == CONTAINER), None)
    current_exit = lookup(container, "state", "terminated")
    last_exit = current_exit or lookup(container, "lastState", "terminated") or {}
    ended_at = parse_time(last_exit.get("finishedAt")) or now
    if now - ended_at >= RECENT:
        last_exit = {}
    if not is_needed or container is None:
        return _ServerLog(last_exit, [], has_conflict=False)
    errors = logged_errors(kube, name_of(pod), previous=not current_exit) if last_exit else []
    current_errors = logged_errors(kube, name_of(pod), previous=False)
    has_conflict = any(map(_CONFLICT.search, [*(errors or ()), *(current_errors or ())]))
    return _ServerLog(last_exit, errors, has_conflict)


def _explain_absence(
    found: Resources, cluster: Cluster, pod: Object, volume: Volume, log: _ServerLog, now: datetime, denies_login: bool
) -> None:
    """Record why a server does not respond."""
    name = name_of(pod)
    # The advice for a full volume needs the size of its claim, which some runbooks may not read.
    lacks_permission = log.errors is None or bool(log.errors and not volume.claimed_bytes)
    if lacks_permission:
        found.unexplained.add(name)
    has_failed = bool(log.last_exit.get("exitCode"))
    errors = (log.errors or []) if has_failed and not lacks_permission else []
    is_damaged = any(map(DAMAGED.search, errors))
    reason = why_absent(pod, now, "InnoDB cannot read its data files" if is_damaged else "", denies_login)
    if reason:
        found.absent[name] = reason
    if is_on_lost_node(pod):
        found.lost_nodes[name] = node_of(pod)
    if any(map(DISK_FULL.search, errors)):
        seen = f"{name} has stopped, because its volume is full"
        advice = [resize_advice(cluster.name, f"{seen}.", volume.claimed_bytes, volume.claimed_bytes)]
        found.exhausted[name] = Finding(
            "disk", CRITICAL, seen, "it starts again once it has space", advice=advice, pod=name
        )
    elif is_damaged and reason:
        found.damaged.add(name)


def _unfinished_memory_change(cluster: Cluster, pods: list[Object]) -> list[Finding]:
    limits = {int(amount(lookup(server_resources(pod["spec"]), "limits", "memory"))) for pod in pods}
    wanted = int(amount(lookup(spec_resources(cluster), "limits", "memory")))
    is_partly_raised = len(limits) > 1 and wanted == max(limits)
    if not is_partly_raised or cluster_lock.read(cluster) is not None:  # A run may still be making the change.
        return []
    seen = "only some servers have the memory limit of the spec"
    advice = [_set_memory(cluster, sentence(seen), wanted)]
    return [Finding("memory", WARNING, seen, "the others may be killed", advice=advice)]


def logged_errors(kube: Kube, pod: str, *, previous: bool) -> list[str] | None:
    """Return the errors and InnoDB's messages at the end of a server's log, or None if the step may not read it."""
    try:
        text = kube.log(pod, CONTAINER, lines=LOG_LINES, previous=previous)
    except StepError as error:
        return None if isinstance(error, Forbidden) else []
    return [line for line in text.splitlines() if "[ERROR]" in line or "[InnoDB]" in line]


def _out_of_memory(cluster: Cluster, pod: Object, severity: str) -> Finding:
    seen, impact = f"{name_of(pod)} was killed for lack of memory", "it is killed again if it needs as much"
    limit = lookup(server_resources(pod["spec"]), "limits", "memory")
    if not limit:
        action = "free memory on its node, or give the servers a memory request with set-resources"
        return Finding("memory", severity, seen, impact, action)
    reason = f"{seen} at its limit of {limit}. The run doubles the limit and restarts the servers."
    return Finding("memory", severity, seen, impact, advice=[_set_memory(cluster, reason, 2 * int(amount(limit)))])


def _set_memory(cluster: Cluster, reason: str, size: int) -> Advice:
    values = {"memory": f"{math.ceil(size / 2**20)}Mi", "allow_outage": cluster.server_count < 3 or None}
    return submit("set-resources", reason, Risk.DOWNTIME, cluster=cluster.name, measure=False, **values)
