"""Requests, Workflows and volume claims for tests of scratch clusters."""

from typing import Any

from steps.backups.scratch.cluster import scratch_name
from steps.backups.scratch.records import VerificationRequest
from steps.cluster.model.client import CLUSTER_LABEL, Kube

NAMESPACE = "tiphys"


def order(cluster: str = "demo", workflow: str = "verify-1", **more: Any) -> VerificationRequest:
    scratch = scratch_name(cluster, workflow)
    return VerificationRequest(workflow, NAMESPACE, cluster, "b", "s3://x", "full", "", scratch=scratch, **more)


def workflow(kube: Kube, name: str, phase: str = "Running") -> str:
    spec = {"entrypoint": "x", "templates": [{"name": "x", "container": {"image": "localhost/host:1"}}]}
    created = kube.create(
        "workflows",
        {"apiVersion": "argoproj.io/v1alpha1", "kind": "Workflow", "metadata": {"name": name}, "spec": spec},
    )
    kube.patch("workflows", name, {"status": {"phase": phase}})
    return str(created["metadata"]["uid"])


def claim(kube: Kube, name: str) -> None:
    spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    # The StatefulSet controller copies the labels of its selector to each claim.
    metadata = {"name": name, "labels": {CLUSTER_LABEL: name.removeprefix("datadir-").rpartition("-")[0]}}
    fields = {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata, "spec": spec}
    kube.create("persistentvolumeclaims", fields)
