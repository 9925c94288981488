"""Text reaches a step unchanged. A step logs its options before it looks for its cluster, so no MySQL is needed."""

import json

import pytest

from steps.clients.kube.pods import name_of
from steps.orchestration.child_runs import CALLER_UID
from tests.help.workflows.typed_values import AWKWARD_TEXT
from tiphys.argo.arguments import workflow

pytestmark = [pytest.mark.variation, pytest.mark.timeout(1200)]

RUNBOOK = "incident-report"
VALUES = {"cluster": "absent", "reason": AWKWARD_TEXT}


def logged_options(platform, run):
    platform.ended(run)
    log = platform.tiphys("logs", run, "--raw").stdout
    lines = [line for line in log.splitlines() if "step-started" in line]
    assert lines, log
    return json.loads(lines[0])


def by_command_line(platform):
    return platform.submit(RUNBOOK, **VALUES)


def by_webhook(platform):
    return platform.trigger(RUNBOOK, **VALUES)


def by_call(platform):
    caller = workflow(RUNBOOK, VALUES)
    step = {"name": "report", "templateRef": {"name": RUNBOOK, "template": "call"}}
    step["arguments"] = caller["spec"]["arguments"]
    caller["spec"] = {"entrypoint": "main", "templates": [{"name": "main", "steps": [[step]]}]}
    created = platform.kube.create("workflows", caller)
    platform.ended(name_of(created))
    called = platform.kube.all("workflows", "tiphys.dev/trigger=call")
    uid = created["metadata"]["uid"]
    [child] = [run for run in called if run["metadata"].get("annotations", {}).get(CALLER_UID) == uid]
    return name_of(child)


@pytest.mark.parametrize("start", [by_command_line, by_webhook, by_call])
def test_text_reaches_its_step_unchanged(platform, start):
    assert logged_options(platform, start(platform))["reason"] == AWKWARD_TEXT
