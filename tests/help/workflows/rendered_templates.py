"""Reads the rendered manifests, which is much faster than building them, and runs them in the engine simulation.

tests/unit/tiphys/test_render.py checks that they are up to date.
"""

from copy import deepcopy
from functools import cache

import yaml

from tests.help import PROJECT
from tests.help.local.engine_simulation import End, Play, World

MANIFESTS = PROJECT / "manifests/base"
RETRY = {"limit": 2, "retryPolicy": "Always"}


@cache
def _all_manifests():
    return [yaml.load(file.read_text(), yaml.CSafeLoader) for file in sorted(MANIFESTS.glob("*/*.yaml"))]


def manifests(*kinds):
    """Return the manifests of the given kinds by name. All tests share them, so do not change them."""
    return {item["metadata"]["name"]: item for item in _all_manifests() if item["kind"] in kinds}


def built(name):
    """Return a copy of a WorkflowTemplate or CronWorkflow."""
    return deepcopy(manifests("WorkflowTemplate", "CronWorkflow")[name])


def play(template, ends, defaults=None, **values):
    """Run a template with the controller's `templateDefaults`. `ends` maps each step name to its pods' result."""
    world = World(limits={"tiphys/ConfigMap/tiphys-settings/max-concurrent-runs": 4})
    world.manifests = list(manifests("WorkflowTemplate").values())
    parameters = [{"name": name, "value": value} for name, value in {"cluster": "demo", **values}.items()]
    spec = {"workflowTemplateRef": {"name": template}, "arguments": {"parameters": parameters}}
    workflow = {"kind": "Workflow", "spec": {**spec, "templateDefaults": defaults or {}}}
    return Play(world, workflow, lambda node, pod: ends.get(pod["spec"]["containers"][0]["command"][1], End())).go()


def drill(defaults=None, approval="false", **ends):
    preflight = End(outputs={"go": "true", "needs-approval": approval})
    ends = {"drill-preflight": preflight, **{f"drill-{name}": end for name, end in ends.items()}}
    return play("failover-drill", ends, defaults, fault="crash")
