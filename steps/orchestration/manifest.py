"""Builds the Workflows that steps create, and reads the arguments and steps of existing ones."""

from collections.abc import Iterable, Mapping

from steps.clients.kube.api import Object
from steps.clients.kube.workflows import arguments_of, instance_labels, is_over, nodes_of
from steps.cluster.model.labels import TRIGGER_LABEL
from steps.core.parameters import spelling

CLUSTER_LABEL, TEMPLATE_LABEL = "tiphys.dev/cluster", "tiphys.dev/template"
PUBLIC_LABEL = "tiphys.dev/public"
"""Label of the runbooks that people start, and of their runs."""
TTL = {"secondsAfterSuccess": 7 * 86400, "secondsAfterFailure": 30 * 86400}
"""How long a finished run is retained."""


def run_manifest(name: str, template: str, trigger: str, arguments: Mapping[str, str], source: Object | None) -> Object:
    """Return a Workflow that runs a WorkflowTemplate.

    Args:
        trigger: Value of the label tiphys.dev/trigger.
        source: A template or run. The new run is assigned to the same Argo controller.
    """
    labels = {
        "app.kubernetes.io/part-of": "tiphys",
        TRIGGER_LABEL: trigger,
        CLUSTER_LABEL: arguments.get("cluster", ""),
        TEMPLATE_LABEL: template,
        **instance_labels(source),
    }
    return {
        "apiVersion": "argoproj.io/v1alpha1",
        "kind": "Workflow",
        "metadata": {"name": name, "labels": labels},
        "spec": {
            "workflowTemplateRef": {"name": template},
            "arguments": {"parameters": [{"name": key, "value": value} for key, value in sorted(arguments.items())]},
            "ttlStrategy": dict(TTL),
        },
    }


def is_dry_run(arguments: Mapping[str, object]) -> bool:
    return spelling.normalize("boolean", str(arguments.get("dry-run"))) == "true"


def unfinished_runs(runs: Iterable[Object], cluster: str) -> list[Object]:
    """Return a cluster's runs that have not ended, except for dry runs."""
    own = [run for run in runs if not is_over(run) and arguments_of(run).get("cluster") == cluster]
    return [run for run in own if not is_dry_run(arguments_of(run))]


def step_nodes(run: Object) -> list[Object]:
    """Return the nodes of a run that are pods. Other nodes, such as approvals, change nothing."""
    return [node for node in nodes_of(run).values() if node.get("type") == "Pod"]
