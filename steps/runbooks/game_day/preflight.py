"""The read-only `game-day-preflight` step, which validates the list of drills and checks the cluster."""

from dataclasses import dataclass

from steps.clients.kube.kubectl import kubectl
from steps.cluster.model import client
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.policy.approval import Approval, ApprovalOutputs
from steps.cluster.model.policy.declared import read_declarations
from steps.cluster.model.policy.production import is_production
from steps.core.advice import Risk
from steps.core.declare import parameter, step
from steps.core.errors import Refused
from steps.core.log import log
from steps.core.outputs import OutputsWithRisk
from steps.core.text import DRY_RUN, counted
from steps.runbooks.game_day.options import PreflightOptions
lazy from steps.cluster.model.labels import DRILLS_LABEL
lazy from steps.cluster.model.policy.settings import is_switched_off
lazy from steps.drills.facts import kill_switch_message, read_kill_switch
lazy from steps.runbooks.game_day import plan


@dataclass(frozen=True)
class GameDayPreflightOutputs(ApprovalOutputs, OutputsWithRisk):
    plan: str = parameter("The game day's plan and the results of the preflight checks.", is_global=True)


@step("game-day-preflight", "preflight")
def game_day_preflight(options: PreflightOptions) -> GameDayPreflightOutputs:
    """Check the list of drills and the cluster, and show the plan. A dry run ends after this step."""
    from steps.runbooks.game_day.steady_state import check_steady_state

    namespace, cluster = options.namespace, options.cluster
    entries = plan.read(options.drills, allow_outage=options.allow_outage)
    kube = client.connect(namespace)
    declarations = read_declarations(kube)
    resource = declarations.apply(kube.cluster(cluster))
    labels = resource.labels
    missing = [
        name for name in sorted({entry.template for entry in entries}) if not kube.find("workflowtemplates", name)
    ]
    reasons = [f"namespace {namespace} has no WorkflowTemplate {name}: apply the Tiphys manifests" for name in missing]
    if refusal := declarations.drill_refusal(cluster):
        reasons.append(refusal)
    elif labels.get(DRILLS_LABEL) != "allowed":
        reasons.append(
            f"cluster {cluster} does not allow drills (label {DRILLS_LABEL} is {labels.get(DRILLS_LABEL)!r}): run "
            + kubectl(f"label innodbcluster {cluster} {DRILLS_LABEL}=allowed")
        )
    if is_switched_off(kill_switch := read_kill_switch(kube)):
        reasons.append(f"{kill_switch_message(kill_switch)}: set it to 'on'")
    status = check_steady_state(ClusterHandle(kube, cluster))
    reasons += [f"{reason}: run check-cluster" for reason in status.lacking]
    if reasons:
        raise Refused.because(reasons)
    production = is_production(labels)
    drill_list = ", ".join(f"{number}. {entry.label}" for number, entry in enumerate(entries, 1))
    opening = f"{DRY_RUN} This game day would run" if options.dry_run else "This game day runs"
    single_approval = " A single approval at the start covers all drills." if production else ""
    text = (
        f"{opening} {counted(len(entries), 'drill')} on cluster {cluster}: {drill_list}. Each drill waits for a steady "
        "cluster and runs its own safety checks. A drill can interrupt writes and close the connections of clients."
        f"{single_approval} Current state: {status.summary}."
    )
    approval = Approval.of_preflight(kube, options)
    if approval.is_needed:
        text += " The approval covers only this list. Each drill chooses its pod or node when it starts."
    text = approval.bind(text, plan.scope(cluster, entries))
    risk = Risk.DOWNTIME  # The declaration has no disruption, because each drill is a run of its own.
    log("plan-made", plan=text, dry_run=options.dry_run)
    return GameDayPreflightOutputs(go=not options.dry_run, needs_approval=approval.is_needed, plan=text, risk=risk)
