"""Health checks for the clusters that are declared in the ConfigMap tiphys-clusters."""

from __future__ import annotations

from collections.abc import Sequence

from steps.clients.kube.kubectl import kubectl
from steps.cluster.health.finding import CRITICAL, OK, WARNING, Finding
from steps.cluster.policy.declaration import PROTECTED
from steps.cluster.policy.declared import CONFIG_MAP, Declarations
from steps.cluster.policy.production import is_production
from steps.cluster.resource import Cluster

CHECK = "declaration"


def judge_declaration(declarations: Declarations, cluster: Cluster) -> list[Finding]:
    """Check a cluster's entry in the ConfigMap tiphys-clusters.

    `cluster` must be the InnoDBCluster as Kubernetes stores it, before the entry's labels and annotations are merged
    in.
    """
    findings = []
    if problem := declarations.problem(cluster.name):
        impact = "drills and pruning are refused, and scheduled backups may not run"
        advice = "apply the Tiphys roles again" if declarations.error else f"correct ConfigMap {CONFIG_MAP}"
        findings.append(Finding(CHECK, WARNING, problem, impact, advice))
    advice = f"remove the key from the cluster or from ConfigMap {CONFIG_MAP}, or make the values equal"
    conflicts = declarations.conflicts(cluster)
    return findings + [Finding(CHECK, WARNING, seen, "one of the values is ignored", advice) for seen in conflicts]


def suggest_protection(cluster: Cluster) -> list[Finding]:
    """Suggest protection for a production cluster that has no such label. The suggestion does not affect its health."""
    labels = cluster.labels
    if PROTECTED in labels or not is_production(labels):
        return []
    command = kubectl(f"label innodbcluster {cluster.name} {PROTECTED}=on")
    seen = f"most runbooks change this production cluster without approval; to require one, run `{command}`"
    return [Finding("approvals", OK, seen)]


def judge_missing(declarations: Declarations, clusters: Sequence[Cluster]) -> list[tuple[str, Finding]]:
    """Return a (name, finding) pair for each declared cluster that is missing from `clusters`."""
    if declarations.error and not clusters:
        impact = "a declared cluster may be missing"
        return [(CONFIG_MAP, Finding(CHECK, WARNING, declarations.problem(""), impact, "apply the Tiphys roles again"))]
    finding = Finding(
        CHECK,
        CRITICAL,
        f"it is declared in ConfigMap {CONFIG_MAP}, but there is no such InnoDBCluster",
        "the cluster was deleted, or it has another name and the declaration does not protect it",
        "create or restore the cluster, or correct or remove its entry",
    )
    return [(name, finding) for name in declarations.missing(clusters)]
