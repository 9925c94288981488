"""A parameter reaches its step unchanged, or is refused at its entrance."""

import json
import re
import shlex
from dataclasses import make_dataclass

import pytest

from steps.cluster.model.resource import Cluster
from steps.core.errors import BadParameters
from steps.core.outputs import write_outputs
from steps.core.parameters import Parameter
from steps.orchestration import call
from steps.orchestration.schedules.start import annotated_parameters
from steps.runbooks.dispatch_alerts.rules import value_problem
from tests.help.workflows.rendered_templates import manifests
from tests.help.workflows.typed_values import AWKWARD_TEXT
from tiphys.argo.arguments import parameter_errors
from tiphys.argo.rules import value_error
from tiphys.local.engine.substitute import substitute
from tiphys.local.kubelet.environment import expand
from workflows.building.containers import verbatim

SAFE_TAG = re.compile(
    r"\{\{(workflow\.(name|namespace|uid|status|duration)|=replace\([^{}$]+, '\$', '\$' \+ '\$'\))\}\}"
)
NOTE = Parameter("note", "", "", (), "text")


def expanded_by_kubelet(value):
    if isinstance(value, list):
        for each in value:
            yield from expanded_by_kubelet(each)
    elif isinstance(value, dict):
        yield from value.get("command", []) + value.get("args", [])
        yield from (each.get("value", "") for each in value.get("env", []))
        yield from expanded_by_kubelet(list(value.values()))


def test_every_substitution_into_a_container_is_escaped_once():
    texts = set(expanded_by_kubelet(list(manifests("WorkflowTemplate", "CronWorkflow").values())))
    assert len(texts) > 100
    assert [text for text in texts if re.search(r"\{\{|\$", SAFE_TAG.sub("", text))] == []


@pytest.mark.parametrize("tag", ["{{inputs.parameters.a-b}}", "{{=inputs.parameters?.['a-b'] ?? false}}"])
def test_value_survives_argo_and_the_kubelet(tag):
    argument = substitute(verbatim(f"--note={tag}"), {"inputs.parameters.a-b": AWKWARD_TEXT})
    assert expand(argument, {"TIPHYS_WORKFLOW": "secret"}) == f"--note={AWKWARD_TEXT}"


def refusal(check, *arguments):
    try:
        values = check(*arguments)
    except BadParameters as error:
        return str(error)
    assert values["note"] == AWKWARD_TEXT
    return ""


@pytest.mark.parametrize(("note", "reason"), [(AWKWARD_TEXT, ""), ("a {{b", "would expand"), ("a\x1b", "control")])
def test_entrances_agree(note, reason):
    backup = manifests("WorkflowTemplate")["backup"]
    cluster = Cluster(metadata={"name": "shop", "annotations": {"tiphys.dev/backup": shlex.quote(f"note={note}")}})
    problems = [
        value_error(NOTE, note),
        value_problem(NOTE, note),
        "".join(parameter_errors(backup, {"cluster": "shop", "note": note})),
        refusal(call._checked_values, backup, ["cluster=shop", f"note={note}"]),
        refusal(annotated_parameters, backup, cluster),
    ]
    assert all(reason in each if reason else not each for each in problems), problems


def test_output_has_no_tag_for_a_later_step(monkeypatch, tmp_path):
    monkeypatch.setenv("STEP_OUTPUTS", str(tmp_path))
    request = {"table": {"name": "\\{{{=retries}}"}}
    write_outputs(make_dataclass("Outputs", ["request"])(json.dumps(request)))
    written = (tmp_path / "request").read_text()
    assert "{{" not in written and json.loads(written) == request
