"""Tests that the accounts of step pods have the executor role.

Argo's executor reports a step's outputs with the pod's own account. Without the role, the outputs are lost.
"""

from tests.help.workflows.rendered_templates import manifests
from tests.help.workflows.roles import documents


def test_exactly_the_accounts_of_step_pods_have_the_executor_role():
    specs = [each["spec"] for each in manifests("WorkflowTemplate", "CronWorkflow").values()]
    used = {part.get("serviceAccountName") for spec in specs for part in (spec, *spec.get("templates", []))} - {None}
    bindings = [item for item in documents("roles.yaml") if item.get("roleRef", {}).get("name") == "tiphys-executor"]
    assert {subject["name"] for binding in bindings for subject in binding["subjects"]} == used
