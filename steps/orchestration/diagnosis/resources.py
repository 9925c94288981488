"""Finds full volumes and OOM kills, and explains why a server does not respond."""

from __future__ import annotations

import math
import re
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta

from steps.clients.kube.api import Object
from steps.clients.kube.errors import Forbidden
from steps.clients.kube.pods import has_condition, name_of
from steps.clients.kube.quantities import amount
from steps.clients.mysql.connection import Credentials
from steps.cluster.client import Kube
from steps.cluster.health.finding import CRITICAL, WARNING, Finding
from steps.cluster.health.outage import DAMAGED, DISK_FULL, is_on_lost_node, why_absent
from steps.cluster.health.read_volumes import read_volumes
from steps.cluster.health.servers import Server
from steps.cluster.health.storage import DISK_IMPACT, resize_advice
from steps.cluster.locks import cluster_lock
from steps.cluster.operator.resources import server_resources, spec_resources
from steps.cluster.policy.declared import with_declared
from steps.cluster.repair.pods import CONTAINER
from steps.cluster.repair.state import Survey
from steps.cluster.resource import Cluster
from steps.core.advice import Advice, Risk, check_cluster, submit
from steps.core.documents import lookup
from steps.core.errors import StepError
from steps.core.report.text import sentence
from steps.core.timestamps import parse_time
from steps.orchestration.inspection.space import with_remedies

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
    """

    exhausted: dict[str, Finding] = field(default_factory=dict)
    warnings: list[Finding] = field(default_factory=list)
    absent: dict[str, str] = field(default_factory=dict)
    damaged: set[str] = field(default_factory=set)
    conflicting: list[str] = field(default_factory=list)
    deleted_claims: list[str] = field(default_factory=list)
    unexplained: set[str] = field(default_factory=set)


def read_resources(kube: Kube, cluster: Cluster, credentials: Credentials, survey: Survey) -> Resources:
    found, now, pods = Resources(), datetime.now(UTC), kube.servers(cluster.name)
    servers = [Server(pod, now, settings={"datadir": status.datadir}) for pod, status in survey.servers.items()]
    # A full volume can block the survey's queries, so df also runs where they got no response.
    silent = [pod for pod in pods if name_of(pod) in survey.absent and has_condition(pod, "ContainersReady")]
    servers += [Server(name_of(pod), now) for pod in silent if not is_on_lost_node(pod)]
    volumes = read_volumes(kube, pods, servers)
    if full := [each for each in volumes if each.disk_bytes and each.disk_bytes - each.used_bytes < FREE_BYTES]:
        for each in with_remedies(kube, with_declared(kube, cluster), credentials, full):
            seen = f"the volume of {each.pod} is full"
            found.exhausted[each.pod] = Finding("disk", CRITICAL, seen, DISK_IMPACT, advice=each.advice)
    found.deleted_claims = [each.pod for each in volumes if each.claim_deleted]
    found.absent |= {name: f"the pod {name} does not exist" for name, pod in survey.pods.items() if not pod.uid}
    for pod, volume in zip(pods, volumes, strict=True):
        name, status = name_of(pod), survey.servers.get(name_of(pod))
        container = next((c for c in lookup(pod, "status", "containerStatuses") or [] if c["name"] == CONTAINER), None)
        exited = lookup(container, "state", "terminated")
        ended = exited or lookup(container, "lastState", "terminated") or {}
        is_recent = now - (parse_time(ended.get("finishedAt")) or now) < RECENT
        if ended.get("reason") == "OOMKilled" and is_recent:
            if status:
                found.warnings.append(_out_of_memory(cluster, pod, WARNING))
            else:
                found.exhausted[name] = _out_of_memory(cluster, pod, CRITICAL)
        is_outside = not (status and status.state == "ONLINE") and not is_on_lost_node(pod)
        errors = _errors(kube, name, previous=not exited) if is_outside and ended and is_recent else []
        current = _errors(kube, name, previous=False) if is_outside and container else []
        if any(map(_CONFLICT.search, [*(errors or ()), *(current or ())])):
            found.conflicting.append(name)
        if status:
            if status.waits_for_space and not volume.disk_bytes:
                seen = f"a commit on {name} waits for disk space"
                advice = [check_cluster(cluster.name, f"The volume of {name} is full. The check finds what frees it.")]
                found.exhausted[name] = Finding("disk", CRITICAL, seen, DISK_IMPACT, advice=advice)
            continue
        if errors is None or (errors and not volume.claimed_bytes):
            found.unexplained.add(name)
        errors = errors if errors and ended.get("exitCode") and name not in found.unexplained else []
        is_damaged = any(map(DAMAGED.search, errors))
        if reason := why_absent(pod, now, "InnoDB cannot read its data files" if is_damaged else ""):
            found.absent[name] = reason
        if any(map(DISK_FULL.search, errors)):
            seen = f"{name} has stopped, because its volume is full"
            advice = [resize_advice(cluster.name, f"{seen}.", volume.claimed_bytes, volume.claimed_bytes)]
            found.exhausted[name] = Finding("disk", CRITICAL, seen, "it starts again once it has space", advice=advice)
        elif is_damaged and reason:
            found.damaged.add(name)
    limits = {int(amount(lookup(server_resources(pod["spec"]), "limits", "memory"))) for pod in pods}
    wanted = int(amount(lookup(spec_resources(cluster), "limits", "memory")))
    if len(limits) > 1 and wanted == max(limits) and cluster_lock.read(cluster) is None:
        seen = "only some servers have the memory limit of the spec"
        advice = [_set_memory(cluster, sentence(seen), wanted)]
        found.warnings.append(Finding("memory", WARNING, seen, "the others may be killed", advice=advice))
    return found


def _errors(kube: Kube, pod: str, *, previous: bool) -> list[str] | None:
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
