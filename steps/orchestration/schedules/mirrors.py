"""Selects the declared mirrors, and creates their weekly verifications."""

from collections.abc import Sequence

import click

from steps.clients.kube.api import Object
from steps.cluster.model.client import Kube
from steps.cluster.model.labels import SCRATCH_LABEL
from steps.cluster.model.policy.declared import Declarations, read_declarations
from steps.cluster.model.policy.mirror import MIRROR_ANNOTATION, declared_mirror
from steps.cluster.model.resource import Cluster
from steps.core.errors import BadParameters
from steps.orchestration.manifest import run_manifest
from steps.orchestration.schedules.start import VERIFY, annotated_parameters

_COMPARISON = ("compare", "compare-server", "rate-limit")


def absent_cluster(declarations: Declarations, namespace: str, name: str) -> Cluster:
    """Return a cluster that does not exist here, with what is declared for it."""
    return declarations.apply(Cluster(metadata={"name": name, "namespace": namespace}))


def with_mirror(declarations: Declarations, existing: Sequence[Cluster], namespace: str) -> list[Cluster]:
    """Return the clusters that declare a mirror, including those that do not exist here."""
    clusters = {name: absent_cluster(declarations, namespace, name) for name in declarations.entries}
    clusters |= {each.name: declarations.apply(each) for each in existing if SCRATCH_LABEL not in each.labels}
    return [each for each in clusters.values() if declared_mirror(each.annotations)]


def select_mirrors(kube: Kube) -> list[Cluster]:
    return with_mirror(read_declarations(kube), kube.clusters(), kube.namespace)


def mirror_verification(template: Object, cluster: Cluster, day: str) -> Object | None:
    """Return the Workflow that restores from a cluster's mirror, if its declaration asks for that."""
    mirror = declared_mirror(cluster.annotations)
    try:
        if not click.BOOL(mirror.get("verify-weekly") or "false"):
            return None
    except click.BadParameter as error:
        raise BadParameters(f"its annotation {MIRROR_ANNOTATION} has an invalid verify-weekly: {error}") from error
    values = {name: value for name, value in annotated_parameters(template, cluster).items() if name not in _COMPARISON}
    values["cluster"] = cluster.name
    values["from-bucket"] = mirror.get("to-bucket", "")
    values["from-namespace"] = mirror.get("from-namespace") or cluster.namespace
    return run_manifest(f"{VERIFY}-{cluster.name}-{day}-mirror", VERIFY, "schedule", values, template)
