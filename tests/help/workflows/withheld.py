"""The parameters that only manual runs may set, for each runbook that has a webhook."""

from eventsources.triggerable import triggerable, withheld
from tests.help.workflows.rendered_templates import manifests

_TEMPLATES = manifests("WorkflowTemplate")
WITHHELD = {each.name: names for each in triggerable() if (names := withheld(_TEMPLATES[each.name]))}
