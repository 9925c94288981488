"""The ConfigMap that lists the runbooks and parameters that alerts may use.

The step `dispatch-alerts` validates the user's mapping from alerts to runbooks against this list.
"""

from typing import Any

from eventsources.triggerable import triggerable
from steps.orchestration.incidents.start import REPORT
from steps.runbooks.dispatch_alerts.rules import RULES, encode

NOT_MAPPABLE = frozenset({REPORT, "rebuild-member"})
"""Runbooks to which an alert cannot be mapped.

`incident-report` needs no mapping, because it is the default. `rebuild-member` must never start automatically.
"""


def build() -> dict[str, Any]:
    return {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": RULES, "labels": {"app.kubernetes.io/part-of": "tiphys"}},
        "data": {
            runbook.name: encode(runbook.parameters)
            for runbook in triggerable()
            if runbook.name not in NOT_MAPPABLE and any(each.name == "cluster" for each in runbook.parameters)
        },
    }
