"""Reads a cluster's PodDisruptionBudgets, nodes, locks and stored configuration from Kubernetes."""

from collections.abc import Sequence
from datetime import UTC, datetime

from steps.clients.kube import cordon
from steps.clients.kube.api import Object
from steps.clients.kube.pods import name_of
from steps.clients.kube.workflows import phase_of
from steps.cluster.locks import cluster_lock, journal
from steps.cluster.model.client import Kube
from steps.cluster.model.config import stored as cluster_config
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.labels import ZONE_LABEL
from steps.cluster.model.operator.names import config_map
from steps.cluster.model.resource import Cluster
from steps.cluster.state.facts.values import Note, Placement
from steps.core.documents import lookup
from steps.core.errors import StepError


def read_config(cluster: ClusterHandle) -> tuple[str | None, str]:
    """Read ``spec.mycnf`` from the cluster's ConfigMap. Return `(text, "")`, or `(None, message)` on error."""
    try:
        return cluster_config.extra_cnf(cluster.kube.get("configmaps", config_map(cluster.name))), ""
    except StepError as error:
        return None, str(error)


def read_placement(kube: Kube, cluster: Cluster, servers: Sequence[Object], routers: Sequence[Object]) -> Placement:
    """Read the cluster's budgets, cordoned nodes and locks. Objects that cannot be read are set to None."""
    read_error, budgets, nodes = "", None, None
    try:
        budgets = kube.all("poddisruptionbudgets")
        nodes = kube.all("nodes")
    except StepError as error:
        read_error = str(error)
    server_nodes = {str((pod.get("spec") or {}).get("nodeName") or "") for pod in servers}
    cordons = (
        None if nodes is None else {name_of(node): cordon.read(node) for node in nodes if cordon.is_cordoned(node)}
    )
    relevant = (
        None if cordons is None else {name: note for name, note in cordons.items() if note or name in server_nodes}
    )
    return Placement(
        servers=servers,
        routers=routers,
        budgets=budgets,
        notes=_notes(kube, cluster, nodes or []),
        cordoned=relevant,
        read_error=read_error,
        zones={name_of(node): zone for node in nodes or () if (zone := lookup(node, "metadata", "labels", ZONE_LABEL))},
    )


def _notes(kube: Kube, cluster: Cluster, nodes: Sequence[Object]) -> list[Note]:
    """Return the locks that drills and runbooks hold for the cluster, one per workflow and location."""
    notes: list[Note] = []
    name = cluster.name
    if (lock := cluster_lock.read(cluster)) is not None:
        notes.append(_note(kube, f"cluster {name}", lock.workflow, lock.operation, lock.since, lock.expires))
    try:
        entries = [entry for entry in journal.entries(kube) if entry.cluster == name]
    except StepError:
        entries = []
    for recorded in (entry.lock for entry in entries):
        if lock is None or recorded.workflow != lock.workflow:
            notes.append(
                _note(
                    kube, "the drill journal", recorded.workflow, recorded.operation, recorded.since, recorded.expires
                )
            )
    for node in nodes:
        if (cordoned := cordon.read(node)) is not None and cordoned.namespace in ("", kube.namespace):
            notes.append(
                _note(kube, f"node {name_of(node)}", cordoned.workflow, "a cordon", cordoned.since, cordoned.expires)
            )
    return notes


def _note(kube: Kube, where: str, workflow: str, what: str, since: str, expires: str) -> Note:
    runs = kube.all("workflows", fields=f"metadata.name={workflow}") if workflow else []
    phases = {name_of(run): phase_of(run) for run in runs}
    if workflow in phases:
        state = f"run is {phases[workflow] or 'new'}"
    else:
        state = f"valid until {expires}" if expires else "run no longer exists"
    lock = cluster_lock.ClusterLock(workflow, what, since, expires=expires)
    over = cluster_lock.is_stale(lock, phases, datetime.now(UTC))
    return Note(where=where, workflow=workflow, what=what, since=since, state=state, over=over)
