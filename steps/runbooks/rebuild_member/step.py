"""The steps of rebuild-member: a read-only preflight that makes the plan, and the rebuild that follows it."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass, replace

import click

from steps.clients.mysql.connection import Credentials
from steps.clients.mysql.gtid import GtidSet
from steps.cluster import client
from steps.cluster.client import Kube
from steps.cluster.credentials import root_credentials
from steps.cluster.locks.hold import HeldLock, hold_lock
from steps.cluster.locks.record import SUSPENDED
from steps.cluster.locks.waiting_rollback import after_rebuild
from steps.cluster.options import dry_run as dry_run_option
from steps.cluster.options import finding_names
from steps.cluster.options import workflow as workflow_option
from steps.cluster.policy.declared import with_declared
from steps.cluster.policy.production import is_production
from steps.core.declare import option, parameter, step, target_options
from steps.core.errors import BadParameters, Refused
from steps.core.log import log
from steps.core.parameters import Text
from steps.core.report.text import DRY_RUN_REFUSED
from steps.runbooks.rebuild_member import result, survey, volume
from steps.runbooks.rebuild_member.plan import (
    NAME,
    Facts,
    describe_plan,
    losses,
    parse_accepted,
    refusals,
    resolve_member,
)

MEMBER = Text("a pod name or an ordinal", "a-z0-9.-", 253, first="a-z0-9", last="a-z0-9", example="orders-db-2")
ACCEPT = finding_names()
UID = Text("a UID", "0-9a-f-", 36)
GTIDS = Text("a GTID set", "A-Za-z0-9_:,-", 100_000, form="gtids")

CHECK_SECONDS = 600
"""Seconds allowed for the safety checks of a rebuild.

Outside a workflow, the cluster lock expires after this time plus the timeout of the rebuild itself.
"""

member_option = option(
    "--member", required=True, type=MEMBER, help="Pod of the member to rebuild, or its ordinal, such as 2."
)
accept_option = option(
    "--accept",
    type=ACCEPT,
    default=None,
    help="Losses to accept, separated by commas. errant-transactions: discard the member's transactions that the "
    "group lacks. divergence: discard transactions that have the same GTID as on the primary but different content. "
    "unreachable: delete the data of a member that does not respond, without checking it. "
    "newer-data: go on although most servers do not respond and may be ahead of the group, as after repair-cluster.",
)


@dataclass(frozen=True)
class RebuildPreflightOutputs:
    go: bool = parameter("Whether the rebuild continues. False for a dry run.")
    needs_approval: bool = parameter("Whether the rebuild requires approval because this is a production cluster.")
    claim_uid: str = parameter("UID of the claim to delete.")
    errant_gtids: str = parameter("GTID set of the member's transactions that the group lacks.", is_global=True)
    plan: str = parameter("The plan and the results of the checks, or the reasons for a refusal.", is_global=True)


@dataclass(frozen=True)
class RebuildMemberOutputs:
    server_uuid: str = parameter("Server UUID of the rebuilt member.", is_global=True)
    summary: str = parameter("Summary of the rebuild and of the final checks.", is_global=True)


@step("rebuild-preflight")
@target_options
@workflow_option
@member_option
@accept_option
@dry_run_option
def rebuild_preflight(
    namespace: str, cluster: str, workflow: str, member: str, accept: str | None, dry_run: bool
) -> RebuildPreflightOutputs:
    """Check that a member can be rebuilt safely, and show the plan. A dry run ends after this step."""
    accepted = parse_accepted(accept)
    kube = client.connect(namespace)
    # Fail if the cluster's entry in the ConfigMap tiphys-clusters is unreadable, because it might require approval.
    resource = with_declared(kube, kube.cluster(cluster), strict=True)
    pod = resolve_member(cluster, resource.server_count, member)
    credentials = root_credentials(kube, resource)
    facts = survey.with_comparisons(kube, survey.read_facts(kube, cluster, pod, workflow, credentials), credentials)
    errant = str(facts.own_errant)
    if reasons := refusals(facts, accepted):
        refusal = f"{DRY_RUN_REFUSED if dry_run else 'refused:'} {'; '.join(reasons)}"
        raise Refused.because(reasons, RebuildPreflightOutputs(False, False, "", errant, refusal))
    plan = describe_plan(facts, dry_run=dry_run)
    log("plan-made", plan=plan, dry_run=dry_run)
    production = is_production(resource.labels)
    return RebuildPreflightOutputs(not dry_run, production and not dry_run, facts.claim_uid, errant, plan)


@step(NAME)
@target_options
@workflow_option
@member_option
@accept_option
@option(
    "--timeout-seconds",
    type=click.IntRange(5, 7 * 86400),
    default=3600,
    help="Timeout in seconds for the old server to stop and for the new one to copy the data and catch up.",
)
@option("--claim-uid", required=True, type=UID, help="UID of the claim to delete, from rebuild-preflight's output.")
@option("--errant-gtids", type=GTIDS, default=None, help="The errant-gtids output of rebuild-preflight.")
def rebuild_member(
    namespace: str,
    cluster: str,
    workflow: str,
    member: str,
    accept: str | None,
    timeout_seconds: int,
    claim_uid: str,
    errant_gtids: str | None,
) -> RebuildMemberOutputs:
    """Delete a member's claim and pod, and wait until its replacement is ONLINE and agrees with the primary.

    A retry uses the state of the PersistentVolumeClaim to determine how far the rebuild got. It is therefore safe even
    if the cluster lock has been released.
    """
    accepted = parse_accepted(accept)
    try:
        planned = GtidSet.parse(errant_gtids or "")
    except ValueError as error:
        raise BadParameters(f"errant-gtids: {error}. Pass the output of rebuild-preflight.") from error
    kube = client.connect(namespace)
    resource = kube.cluster(cluster)
    pod = resolve_member(cluster, resource.server_count, member)
    credentials = root_credentials(kube, resource)
    state: dict[str, object] = {"member": pod, "claim_uid": claim_uid}
    if rollback := survey.rollback_waiting_for(resource, pod):
        state[SUSPENDED] = rollback.stored()
    with hold_lock(kube, cluster, workflow, NAME, state=state, expires_after=timeout_seconds + CHECK_SECONDS) as held:
        if volume.is_in_service(kube, cluster, pod, claim_uid):
            _check_and_delete(kube, cluster, pod, credentials, held, claim_uid, accepted, planned)
        else:
            log("run-resumed", member=pod, why="the planned claim was already deleted, so nothing more is deleted")
        saved = held.lock.previous_state
        old_uuid = str(saved.get("server_uuid") or "")
        topology = result.wait_for_member(
            kube, cluster, pod, credentials, claim_uid=claim_uid, old_uuid=old_uuid, seconds=timeout_seconds
        )
        result.copy_partial_revokes(topology, pod, credentials)
        comparison = result.verify(topology, pod, credentials)
        if rollback := held.lock.suspended:
            held.save({SUSPENDED: after_rebuild(rollback, pod)})
    uuid = topology.views[pod].own_id
    lines = [
        f"{cluster}: {pod} is ONLINE on a new volume and in the metadata as {uuid}",
        f"group: {topology.summary()}",
        f"{pod} has caught up, and has no GTID that the primary lacks",
        f"{comparison.summary()}; table contents were not compared",
        *(f"accepted loss: {loss}" for loss in saved.get("losses") or []),
    ]
    if rollback:
        outcome = "will be finished by reap, which then releases the lock" if held.lock.suspended else "is complete"
        lines.append(f"the rollback of {rollback.workflow} {outcome}")
    log("member-rebuilt", member=pod, server_uuid=uuid)
    return RebuildMemberOutputs(uuid, "\n  ".join(lines))


def _check_and_delete(
    kube: Kube,
    cluster: str,
    pod: str,
    credentials: Credentials,
    held: HeldLock,
    claim_uid: str,
    accepted: Collection[str],
    planned: GtidSet,
) -> None:
    """Repeat the safety checks under the cluster lock, then delete the claim and the pod.

    The checks are repeated because the run may have waited hours for approval.
    """

    def read() -> Facts:
        return survey.read_facts(kube, cluster, pod, held.lock.workflow, credentials, planned)

    def require_safe(facts: Facts) -> None:
        reasons = refusals(facts, accepted, planned)
        if reasons and facts.claim_deleted:
            unfinished = volume.unfinished_message(cluster, pod)
            raise Refused(f"Refused to delete the pod: {'; '.join(reasons)}. {unfinished}")
        if reasons:
            raise Refused.because(reasons)

    facts = survey.with_comparisons(kube, read(), credentials)
    require_safe(facts)
    view, member = facts.topology.views.get(pod), facts.topology.member_in_pod(pod)
    old_uuid = view.own_id if view else member.id if member else ""
    held.save({"server_uuid": old_uuid, "losses": list(losses(facts).values())})
    # Repeat the safety checks, because the group may have changed during the slow comparison of binary logs.
    require_safe(replace(read(), donor_comparison=facts.donor_comparison, own_comparison=facts.own_comparison))
    volume.delete(kube, cluster, pod, claim_uid)
