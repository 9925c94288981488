"""The findings about runs that do not advance, for `check-cluster` and `tiphys doctor`."""

from datetime import UTC, datetime

from steps.clients.kube.api import KubeApi
from steps.clients.kube.errors import Forbidden
from steps.clients.kube.pods import name_of
from steps.clients.kube.workflows import NOT_COMPLETED, arguments_of, is_over
from steps.cluster.health.finding import OK, WARNING, Finding, unknown
from steps.core.advice import Advice, manual
from steps.core.text import sentence
from steps.orchestration.stuck.hung import HungStep, hung_steps
from steps.orchestration.stuck.lost import lost_steps, run_of_step
from steps.orchestration.stuck.waits import why_waiting

CHECK = "runs"
_IMPACT = "the run makes no progress, and keeps its locks"


def check_runs(kube: KubeApi, cluster: str = "") -> list[Finding]:
    """Report the lost, hung and queued runs of a namespace. With `cluster`, omit those of other clusters."""
    try:
        runs = [run for run in kube.all("workflows", NOT_COMPLETED) if not is_over(run)]
        pods = kube.all("pods") if runs else []
    except Forbidden as error:
        return [unknown(CHECK, str(error), "apply the Tiphys roles again")]
    now = datetime.now(UTC)
    lost = lost_steps(pods, now)
    relevant = {
        name_of(run): run for run in runs if not cluster or arguments_of(run).get("cluster", "") in ("", cluster)
    }
    hung = hung_steps(kube, [pod for pod in pods if run_of_step(pod) in relevant], now)
    findings = [_hung(step, kube.namespace) for step in hung]
    for name, run in relevant.items():
        reason = why_waiting(run, runs, lost)
        if any(step.run == name for step in lost):
            findings.append(_lost(f"the run {name} {reason}"))
        elif reason:
            findings.append(Finding(CHECK, OK, f"the run {name} {reason}"))
    return findings


def _lost(seen: str) -> Finding:
    advice = Advice(
        reason=f"{sentence(seen)} The schedules will replace it, or you can do that now.", runbook="reap-once"
    )
    return Finding(CHECK, WARNING, seen, _IMPACT, advice=[advice])


def _hung(step: HungStep, namespace: str) -> Finding:
    seen = f"the run {step.run} has shown no activity for {step.silence.total_seconds() // 60:.0f} minutes"
    advice = manual(f"End it with:\ntiphys stop {step.run} -n {namespace}", sentence(seen))
    return Finding(CHECK, WARNING, seen, _IMPACT, advice=[advice])
