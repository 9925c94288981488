"""Makes a step believe that auto-repair has started its run."""

from steps.cluster.model.policy.auto_repair import AUTO_REPAIR, RUNBOOKS
from steps.orchestration.manifest import run_manifest


def mark_automatic(kube, run, runbook, cluster):
    kube.create("workflows", run_manifest(run, runbook, AUTO_REPAIR, {"cluster": cluster}, None))
    kube.annotate("innodbclusters", cluster, {RUNBOOKS: runbook})
