"""The steps of repair-cluster: a read-only preflight that shows the plan, and the repair."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Any

import click

from steps.clients.mysql.gtid import GtidSet
from steps.cluster import client
from steps.cluster.credentials import root_credentials
from steps.cluster.options import accepted_findings, finding_names
from steps.cluster.options import workflow as workflow_option
from steps.cluster.policy.declared import with_declared
from steps.cluster.policy.production import is_production
from steps.cluster.repair.plan import Request, make_plan
from steps.cluster.repair.survey import Surveyor
from steps.cluster.resource import Cluster
from steps.cluster.spec.innodbcluster import pod_name
from steps.core.declare import StepOption, option, parameter, step, target_options
from steps.core.errors import BadParameters, Refused
from steps.core.log import log
from steps.core.parameters import Text
from steps.core.polling import poll
from steps.core.report.text import DRY_RUN
from steps.runbooks.repair_cluster import locks
from steps.runbooks.repair_cluster.archive import read_archived
from steps.runbooks.repair_cluster.repair import SETTLE_SECONDS, Repair
from steps.runbooks.repair_cluster.runbook import RUNBOOK
from steps.runbooks.repair_cluster.wording import describe_plan

UNREACHABLE = "unreachable"
MEMBER = Text("a pod name or an ordinal", "a-z0-9.-", 253, first="a-z0-9", last="a-z0-9", example="orders-db-2")
MEMBERS = Text("a comma-separated list of pod names or ordinals", "a-z0-9.,-", 1000, form="choices", example="1,2")
GTIDS = Text("a GTID set", "A-Za-z0-9_:,-", 100_000, form="gtids")

MAX_MEMBERS = 9
LOCK_MARGIN_SECONDS = 300
"""Outside a workflow, the cluster lock expires this long after the repair's timeout."""


def decision_options(function: Callable[..., Any]) -> Any:
    """Add the options with which the user overrides a refusal."""
    accept = option(
        "--accept",
        type=finding_names(UNREACHABLE),
        default=None,
        help="Loss to accept. unreachable: go on although transactions may exist that no responding member has.",
    )
    # `from` is a Python keyword, so the function's parameter needs another name.
    winner = click.option(
        "--from",
        "winner",
        cls=StepOption,
        type=MEMBER,
        default=None,
        help="Member whose data is kept if the members' histories conflict or one has errant transactions, as a pod "
        "name or an ordinal. Its errant transactions spread to all members.",
    )
    fenced = option(
        "--fenced",
        type=MEMBERS,
        default=None,
        help="Members that do not respond and that you have stopped, or isolated from clients and all other members, "
        "separated by commas. If one of them is still in a group, the cluster gets two primaries.",
    )
    return accept(winner(fenced(function)))


@dataclass(frozen=True)
class RepairPreflightOutputs:
    go: bool = parameter("Whether the repair continues. False for a dry run.")
    needs_approval: bool = parameter("Whether the repair requires approval because this is a production cluster.")
    kept_gtids: str = parameter("GTID set of the transactions that the plan keeps.")
    plan: str = parameter("Each member's state, the actions and the possible losses, or a refusal.", is_global=True)


@dataclass(frozen=True)
class RepairClusterOutputs:
    new_primary: str = parameter("Pod of the primary after the repair.", is_global=True)
    summary: str = parameter("The actions taken, and the commands for members that are still out.", is_global=True)


@step("repair-preflight")
@target_options
@workflow_option
@decision_options
@option(
    "--dry-run",
    type=click.BOOL,
    default=True,
    help="Show the plan without changing anything. Fails if the real run would be refused. Set false to repair.",
)
def repair_preflight(
    namespace: str,
    cluster: str,
    workflow: str,
    accept: str | None,
    winner: str | None,
    fenced: str | None,
    dry_run: bool,
) -> RepairPreflightOutputs:
    """Show the state of each member and the plan for the repair. A dry run ends after this step."""
    kube = client.connect(namespace)
    # Fail if the cluster's entry in the ConfigMap tiphys-clusters is unreadable, because it might require approval.
    resource = with_declared(kube, kube.cluster(cluster), strict=True)
    request = _request(resource, accept, winner, fenced)
    archived, archive_note = read_archived(resource)
    surveyor = Surveyor(kube, cluster, root_credentials(kube, resource), request.winner, archived)
    for _ in poll(SETTLE_SECONDS, interval=1):
        survey = surveyor.survey()
        plan = make_plan(survey, request)
        if not (plan.refusals and plan.may_clear):
            break
    locked = locks.lock_refusals(kube, cluster, workflow, is_running=plan.is_running)
    plan = replace(plan, refusals=(*plan.refusals, *locked))
    text = describe_plan(survey, plan, archive_note, locks.blocking_runs(kube, cluster, workflow), namespace)
    if dry_run:
        text = f"{DRY_RUN}{'' if plan.refusals else ' To repair, add -p dry-run=false.'}\n{text}"
    if plan.refusals:
        raise Refused.because(plan.refusals, RepairPreflightOutputs(False, False, "", text))
    log("plan-made", plan=text, dry_run=dry_run)
    kept = str(survey.servers[plan.source].held) if plan.source else ""
    return RepairPreflightOutputs(not dry_run, is_production(resource.labels) and not dry_run, kept, text)


@step(RUNBOOK.name)
@target_options
@workflow_option
@decision_options
@option(
    "--timeout-seconds",
    type=click.IntRange(5, 86400),
    default=900,
    help="Timeout in seconds for the repair. A statement that is running at that time is allowed to finish.",
)
@option("--kept-gtids", type=GTIDS, default=None, help="The kept-gtids output of repair-preflight.")
def repair_cluster(
    namespace: str,
    cluster: str,
    workflow: str,
    accept: str | None,
    winner: str | None,
    fenced: str | None,
    timeout_seconds: int,
    kept_gtids: str | None,
) -> RepairClusterOutputs:
    """Restart or complete the cluster's group, and write through the Router.

    All checks are repeated before each action. The step refuses to start from a server that lacks `kept-gtids`, because
    the cluster may have changed while the run waited for approval.
    """
    try:
        required = GtidSet.parse(kept_gtids or "")
    except ValueError as error:
        raise BadParameters(f"kept-gtids: {error}. Pass the output of repair-preflight.") from error
    kube = client.connect(namespace)
    resource = with_declared(kube, kube.cluster(cluster))
    request = replace(_request(resource, accept, winner, fenced), required=required)
    # The archive can only add a refusal that accept=unreachable waives, and the preflight has shown its content.
    archived = None if request.accept_unreachable else read_archived(resource)[0]
    surveyor = Surveyor(kube, cluster, root_credentials(kube, resource), request.winner, archived)
    is_running = make_plan(surveyor.survey(), request).is_running
    seconds = timeout_seconds + LOCK_MARGIN_SECONDS
    with locks.repair_lock(kube, cluster, workflow, is_running=is_running, seconds=seconds) as held:
        if held.resumed:
            log("run-resumed", why="an earlier attempt was interrupted")
        primary, summary = Repair(surveyor, request, held, timeout_seconds).run()
    return RepairClusterOutputs(primary, summary)


def _request(cluster: Cluster, accept: str | None, winner: str | None, fenced: str | None) -> Request:
    """Check the parameters against the cluster. Raise Refused if the cluster is being deleted."""
    request = Request(
        accept_unreachable=UNREACHABLE in accepted_findings(accept, [UNREACHABLE]),
        winner=_pod(cluster, "from", winner) if winner else "",
        fenced=frozenset(_pod(cluster, "fenced", name) for name in (fenced or "").split(",") if name),
    )
    if cluster.is_being_deleted:
        raise Refused.because(
            [f"{cluster.name} is being deleted: to keep its data, restore a backup into a new cluster"]
        )
    return request


def _pod(cluster: Cluster, parameter_name: str, member: str) -> str:
    """Return the pod for a pod name, host name or ordinal. An interrupted scale-down leaves pods beyond the spec."""
    ordinal = member.partition(".")[0].removeprefix(f"{cluster.name}-")
    if not ordinal.isdecimal() or int(ordinal) >= MAX_MEMBERS:
        raise BadParameters(
            f"{parameter_name}: {member!r} is not a server of {cluster.name}. Specify a pod such as "
            f"{pod_name(cluster.name, 0)}, or its ordinal."
        )
    return pod_name(cluster.name, int(ordinal))
