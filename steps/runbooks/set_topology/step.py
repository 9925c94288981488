"""The set-topology step, which switches a group between single-primary and multi-primary mode."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace

import click

from steps.clients.kube.pods import name_of, why_not_ready
from steps.clients.mysql.connection import Credentials
from steps.cluster import client
from steps.cluster.client import Kube
from steps.cluster.credentials import root_credentials
from steps.cluster.group_mode.plan import ACCEPTABLE, Finding, GroupInventory, Mode, findings, numbering, unaccepted
from steps.cluster.group_mode.survey import inspect_group
from steps.cluster.group_mode.switch import divergence_refusals, roles, to_multi, to_single
from steps.cluster.locks import cluster_lock, multi_primary
from steps.cluster.locks.hold import expiry_time
from steps.cluster.options import accepted_findings, finding_names, findings_option, log_obstacles
from steps.cluster.options import dry_run as dry_run_option
from steps.cluster.options import workflow as workflow_option
from steps.cluster.restarts.soundness import DIVERGENCE
from steps.cluster.topology import Topology, read_topology
from steps.cluster.waiting import read_cluster, read_settled_cluster
from steps.core.declare import option, parameter, step, target_options
from steps.core.errors import BadParameters, Refused, StepError, Temporary
from steps.core.parameters import OBJECT_NAME, Text
from steps.core.parameters.spelling import duration_seconds
from steps.core.report.text import DRY_RUN, DRY_RUN_REFUSED, numbered, wrapped
from steps.core.termination import refuse_if_stopped, stop_on_sigterm
from steps.runbooks.set_topology.router_check import write_through

WIDTH = 100
"""Maximum width of the summary, in columns."""
LIFETIME = Text("a duration such as 30m", "0-9smhd", 12, first="1-9", last="smhd", form="duration")
ACCEPT = finding_names(example=",".join(list(ACCEPTABLE)[:2]))


@dataclass(frozen=True)
class SetTopologyOutputs:
    mode: str = parameter("New mode of the group: multi-primary or single-primary.", is_global=True)
    primaries: str = parameter("Pods that accept writes afterwards, separated by commas.", is_global=True)
    goes_back: bool = parameter("Whether the run waits for the lifetime to end and then switches back.")
    wait: str = parameter("The lifetime in Argo's duration format, such as 1800s.")
    expires: str = parameter(
        "Time at which the cluster switches back. Empty if it does not switch back.", is_global=True
    )
    summary: str = parameter("Summary of the switch or the dry run, with any findings.", is_global=True)


@step("set-topology")
@target_options
@workflow_option
@option(
    "--mode",
    required=True,
    type=click.Choice([mode.value for mode in Mode]),
    help="New mode of the group. With multi-primary, every member accepts writes. With single-primary, only one does.",
)
@option(
    "--primary",
    type=OBJECT_NAME,
    default=None,
    help="Pod of the new primary, for mode=single-primary. If empty, the previous primary is chosen, or else the best "
    "candidate.",
)
@option(
    "--lifetime",
    type=LIFETIME,
    default=None,
    help="Duration of multi-primary mode, such as 30m or 1h30m. The cluster then switches back, even if the run was "
    "stopped. If empty, the mode lasts until you run set-topology with mode=single-primary. In multi-primary mode, "
    "Oracle's operator cannot rejoin failed members.",
)
@findings_option(ACCEPT, [*ACCEPTABLE, DIVERGENCE])
@option(
    "--timeout-seconds",
    type=click.IntRange(5, 3600),
    default=120,
    help="Timeout for the switch in seconds. The Routers then get the same time to accept writes in the new mode.",
)
@dry_run_option
def set_topology(
    namespace: str,
    cluster: str,
    workflow: str,
    mode: str,
    primary: str | None,
    lifetime: str | None,
    accept: str | None,
    timeout_seconds: int,
    dry_run: bool,
) -> SetTopologyOutputs:
    """Switch a group to multi-primary mode or back, and verify it with the majority view and with test writes."""
    stop_reason = stop_on_sigterm()
    target, accepted = Mode(mode), parse_accepted(accept)
    if lifetime and target is Mode.SINGLE:
        raise BadParameters("lifetime applies only to mode=multi-primary. Omit it for single-primary mode.")
    if primary and target is Mode.MULTI:
        raise BadParameters("primary applies only to mode=single-primary. Omit it for multi-primary mode.")
    seconds = parse_lifetime(lifetime) if lifetime else 0
    kube = client.connect(namespace)
    resource = kube.cluster(cluster)
    credentials = root_credentials(kube, resource)
    # When leaving multi-primary mode, do not wait for the operator, which cannot finish its pending work in that mode.
    is_multi = target is Mode.MULTI
    snapshot = (
        read_settled_cluster(kube, cluster, credentials) if is_multi else read_cluster(kube, cluster, credentials)
    )
    waiting = [f"{name_of(pod)} {problem}" for pod in snapshot.servers if (problem := why_not_ready(pod))]
    group = replace(inspect_group(snapshot.topology, credentials), waiting=waiting)
    chosen = group.topology.member_in_pod(primary) if primary else None
    if primary and (chosen is None or chosen.state != "ONLINE"):
        raise BadParameters(
            f"No ONLINE member of {cluster} runs in pod {primary!r}. The members are: {roles(group.topology)}."
        )
    lock, record = cluster_lock.read_annotation(resource), multi_primary.read(resource)
    obstacles = findings(group, target) if group.mode is not target else []
    reasons = [
        *(snapshot.cluster_set.multi_primary_refusals(cluster) if is_multi else ()),
        *(snapshot.pending.reasons() if is_multi else ()),
        *(str(finding) for finding in unaccepted(obstacles, accepted)),
    ]
    if group.mode is not target and not (primary and DIVERGENCE in accepted):
        needed = [finding.name for finding in obstacles if finding.acceptable]
        reasons += divergence_refusals(kube.namespace, group.topology, credentials, target, primary or "", needed)
    if lock is not None:
        reasons.insert(0, cluster_lock.locked_message(cluster, lock))
    log_obstacles(obstacles, accepted)
    planned = None
    if dry_run:
        planned = _outputs(group.topology, group.mode, _plan(group, target, reasons, obstacles, lifetime, cluster))
    if reasons:
        raise Refused.because(reasons, planned)
    if planned is not None:
        return planned
    refuse_if_stopped(stop_reason)
    if target is Mode.SINGLE:
        topology = to_single(kube, cluster, credentials, record, primary or "", timeout_seconds)
        return _finish(kube, cluster, credentials, topology, workflow, timeout_seconds, group, target, obstacles)
    before = group.topology.primary.pod if group.topology.primary else record.primary if record else ""
    expires = expiry_time(seconds) if seconds else ""
    new_record = multi_primary.MultiPrimaryMode(
        workflow, cluster_lock.now(), before, lifetime=lifetime or "", expires=expires
    )
    if record is not None:
        new_record = replace(new_record, numbers=record.numbers)
    multi_primary.write(kube, cluster, new_record)
    try:
        to_multi(kube, cluster, credentials, new_record, timeout_seconds)
    except Temporary:
        raise  # Leave the multi-primary annotation in place, so that a retry can resume the switch.
    except StepError as error:
        error.args = (f"{error} {_undo_after_failure(kube, cluster, credentials, new_record, timeout_seconds)}",)
        raise
    topology = read_topology(kube, cluster, credentials=credentials)
    return _finish(
        kube, cluster, credentials, topology, workflow, timeout_seconds, group, target, obstacles, new_record
    )


def _finish(
    kube: Kube,
    cluster: str,
    credentials: Credentials,
    topology: Topology,
    workflow: str,
    seconds: float,
    group: GroupInventory,
    target: Mode,
    obstacles: Sequence[Finding],
    record: multi_primary.MultiPrimaryMode | None = None,
) -> SetTopologyOutputs:
    writers = write_through(kube, cluster, topology, credentials, workflow, seconds)
    previous = "unchanged" if group.mode is target else f"was {group.mode.value if group.mode else 'mixed'}"
    lines = [f"{cluster}: {target.value} ({previous})", f"  majority view: {roles(topology)}"]
    lines += [f"  a write through {router} was accepted by {pod}" for router, pod in sorted(writers.items())]
    lines += [] if writers else ["  no Router is ready, so writes through a Router were not tested"]
    if target is Mode.MULTI:
        ending = f"automatically at {record.expires}" if record and record.expires else "only with mode=single-primary"
        lines += wrapped(f"the cluster switches back {ending}", "  ", indent=4, width=WIDTH)
        lines += [
            line
            for warning in _warnings(record.lifetime if record else "")
            for line in wrapped(warning, "  ", indent=4, width=WIDTH)
        ]
    lines += [f"  accepted: {finding}" for finding in obstacles]
    return _outputs(topology, target, "\n".join(lines), record)


def _plan(
    group: GroupInventory,
    target: Mode,
    reasons: Sequence[str],
    obstacles: Sequence[Finding],
    lifetime: str | None,
    cluster: str,
) -> str:
    if reasons:
        lines = [DRY_RUN_REFUSED]
        items = list(reasons)
    elif group.mode is target:
        return f"{DRY_RUN} {cluster} is already in {target.value} mode: {roles(group.topology)}"
    else:
        lines = [f"{DRY_RUN} This would switch {cluster} to {target.value} mode:"]
        items = [f"now: {roles(group.topology)}"]
        if target is Mode.MULTI:
            numbers = numbering(group.servers)
            items += [f"{pod}: auto_increment_increment={n}, offset={k}" for pod, (n, k) in numbers.items()]
            items.append(f"it would switch back after {lifetime}" if lifetime else "it would stay in this mode")
            items += _warnings(lifetime)
        items += [f"accepted: {finding}" for finding in obstacles]
    return "\n".join([*lines, *numbered(items, WIDTH)])


def _warnings(lifetime: str | None) -> list[str]:
    """Return the warnings about the limitations of multi-primary mode."""
    no_lifetime = (
        "no lifetime was given, so members may drop out one by one until the mode is ended manually; check-cluster "
        "warns about the mode, and lifetime=30m would end it automatically"
    )
    return [multi_primary.OPERATOR_LIMITATIONS, *([] if lifetime else [no_lifetime])]


def _undo_after_failure(
    kube: Kube, cluster: str, credentials: Credentials, record: multi_primary.MultiPrimaryMode, seconds: float
) -> str:
    try:
        to_single(kube, cluster, credentials, record, "", seconds)
    except StepError as error:
        return f"The rollback also failed ({error}). The exit handler or the CronWorkflow reap will retry it."
    return f"The switch was rolled back, and {record.primary or 'one member'} is the only primary."


def _outputs(
    topology: Topology, mode: Mode | None, summary: str, record: multi_primary.MultiPrimaryMode | None = None
) -> SetTopologyOutputs:
    primaries = [
        member.pod or member.host
        for member in topology.members
        if member.state == "ONLINE" and member.role == "PRIMARY"
    ]
    expires = record.expires if record else ""
    return SetTopologyOutputs(
        mode=mode.value if mode else "",
        primaries=",".join(primaries),
        goes_back=bool(record and record.lifetime),
        wait=f"{parse_lifetime(record.lifetime) if record and record.lifetime else 0}s",
        expires=expires,
        summary=summary,
    )


def parse_accepted(accept: str | None) -> list[str]:
    """Parse the `accept` parameter into finding names. Raise BadParameters if one cannot be accepted."""
    return accepted_findings(accept, [*ACCEPTABLE, DIVERGENCE])


def parse_lifetime(lifetime: str) -> int:
    """Convert a lifetime such as 1h30m to seconds. Raise BadParameters if it is invalid, zero or over a week."""
    seconds = duration_seconds(lifetime)
    if seconds is None:
        raise BadParameters(f"lifetime: {lifetime!r} is not a duration. Use a value such as 30m or 1h30m, up to 168h.")
    if not 0 < seconds <= 7 * 86400:
        raise BadParameters(
            f"lifetime: {lifetime} is out of range. It must be more than 0s and at most 168h (one week)."
        )
    return seconds
