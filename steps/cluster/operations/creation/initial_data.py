"""Keeps the operator from loading `spec.initDB` over the data of an earlier cluster.

Until the group exists, the first server's sidecar runs `initDB` as soon as it finds a writable server without cluster
metadata (`initialize` in sidecar_main.py, 26.10.0-2.3.2). That is the state in which a deployment leaves old volumes.
"""

from steps.clients.kube.kubectl import kubectl
from steps.cluster.model.resource import Cluster
from steps.cluster.model.spec.gitops import manager_of
from steps.core.advice import Advice, manual
from steps.core.errors import Refused
from steps.core.text import sentence


def will_load_initial_data(cluster: Cluster) -> bool:
    return bool(cluster.spec.get("initDB")) and not cluster.is_initialized


def refuse_initial_data(cluster: Cluster) -> None:
    """Raise Refused if the operator would replace the data of a cluster that has old volumes."""
    if will_load_initial_data(cluster):
        raise Refused.because([f"{_danger(cluster)}: remove that field"], advice=[removal_advice(cluster)])


def removal_advice(cluster: Cluster) -> Advice:
    manager = manager_of(cluster)
    manifest = f"its manifest, which {manager} applies" if manager else "its manifest"
    patch = """--type=merge -p '{"spec":{"initDB":null}}'"""
    command = kubectl(f"patch innodbcluster {cluster.name} -n {cluster.namespace} {patch}")
    action = f"Remove spec.initDB from {manifest}. Run this, and then run check-cluster:\n{command}"
    return manual(action, sentence(_danger(cluster)))


def _danger(cluster: Cluster) -> str:
    return f"with spec.initDB, the operator would replace the data on the old volumes of {cluster.name}"
