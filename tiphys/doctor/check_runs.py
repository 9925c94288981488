"""Checks for runs that are on a lost node, that hang, or that wait for another run."""

from collections.abc import Iterator

from steps.core.errors import StepError
from steps.orchestration.stuck.findings import check_runs
from tiphys.clients.objects import ObjectClient
from tiphys.doctor.findings import OK, WARNING, Finding


def check(kube: ObjectClient) -> Iterator[Finding]:
    """Yield the findings that `check-cluster` has about runs. A missing CRD or permission is left to other checks."""
    try:
        findings = check_runs(kube)
    except StepError:
        return
    for each in findings:
        if each.severity in (OK, WARNING):
            fix = [line for advice in each.advice for line in advice.action(kube.namespace).splitlines()]
            yield Finding(each.check, each.severity, each.seen, tuple(fix))
