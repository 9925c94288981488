"""The advice of a step that gives none itself."""

import os
from collections.abc import Callable, Mapping
from typing import Any

from steps.clients.kube.workflows import arguments_of
from steps.cluster.model import client
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.policy.protection import ASKS
from steps.core.advice import CLAIMED, CLAIMS, Advice, Risk, check_cluster, manual
from steps.core.log import log
from steps.core.outputs import outputs_folder
from steps.core.parameters import as_text
from steps.core.runbook import Declaration, declarations
from steps.core.submission import without_defaults
from steps.core.threads import start_daemon

DIAGNOSIS_SECONDS = 60


def follow_up(
    runbook: str, values: Mapping[str, Any], *, is_refused: bool, planned: Risk | None = None
) -> list[Advice]:
    """Return the real run after a dry run, and the advice of the diagnosis after a refusal or a cure.

    Args:
        planned: The risk of the dry run's plan, if the step knows it.
    """
    if (outputs_folder() / ASKS).exists():
        return []  # The step runs again after the approval.
    declaration = declarations().get(runbook)
    if values.get("dry_run") and not is_refused:
        return _contained(values, lambda kube: [_real_run(kube, runbook, _risk(declaration, values, planned))])
    if is_refused or (declaration and declaration.cures) or values.get("allow_diverged"):
        return remaining_advice(runbook, values)
    return []


def remaining_advice(runbook: str, values: Mapping[str, Any]) -> list[Advice]:
    """Diagnose the cluster, and return its advice without the run that has just ended."""
    return _contained(values, lambda kube: _remaining(kube, runbook, values))


def _contained(values: Mapping[str, Any], read: Callable[[client.Kube], list[Advice]]) -> list[Advice]:
    try:
        return start_daemon(lambda: read(client.connect(values["namespace"]))).result(DIAGNOSIS_SECONDS)
    except Exception as error:  # The result of the run must not depend on its advice.
        log("diagnosis-failed", why=str(error) or type(error).__name__)
        return [check_cluster(values["cluster"], "The state after the run is unknown.")]


def _real_run(kube: client.Kube, runbook: str, risk: Risk) -> Advice:
    arguments = arguments_of(kube.get("workflows", os.environ["TIPHYS_WORKFLOW"]))
    parameters = without_defaults(runbook, arguments | {"dry-run": "false"})
    reason = "The dry run found no obstacle."
    if risk is Risk.DATA_LOSS:
        reason += " Anything that its plan deletes or replaces is lost."
    advice = Advice(reason=reason, risk=risk, runbook=runbook, parameters=parameters)
    if claims := [name for name in CLAIMS if parameters.get(name, "") not in ("", "false")]:
        action = f"Make sure that {CLAIMED[claims[0]]}, then run:\n{advice.command(kube.namespace)}"
        return manual(action, reason, risk)
    return advice


def _risk(declaration: Declaration | None, values: Mapping[str, Any], planned: Risk | None) -> Risk:
    """Return the risk of the dry run's plan or, if that is unknown, the worst that the runbook can do."""
    if declaration and planned:
        # A custom runbook is excluded, because its other steps can do more than this one has planned.
        return planned
    if values.get("create") and not (values.get("replace") or values.get("abandon")):
        # A restore with `create` refuses a cluster that has data, unless it may replace or abandon something.
        return Risk.NONE
    if declaration is None or "data" in declaration.changes or not declaration.needs_approval:
        return Risk.DATA_LOSS
    return Risk.DOWNTIME if declaration.moves_primary else Risk.NONE


def _remaining(kube: client.Kube, runbook: str, values: Mapping[str, Any]) -> list[Advice]:
    # The import takes longer than many steps do.
    from steps.orchestration.diagnosis.diagnose import diagnose_cluster

    name = values["cluster"]
    if (cluster := kube.find_cluster(name)) is None or cluster.is_being_deleted:
        return []
    advice = diagnose_cluster(ClusterHandle(kube, name)).next(name)
    own = {"dry-run": "false"} | {key.replace("_", "-"): as_text(value) for key, value in values.items()}
    others = [each for each in advice if each.runbook != runbook or not each.parameters.items() <= own.items()]
    if advice and not others:
        return [manual(f"Read this run's messages, because {runbook} has not removed the cause.", advice[0].reason)]
    return others
