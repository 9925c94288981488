"""Detection of the operator's version. The operator rejects any MySQL version newer than its own."""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any

from steps.clients.kube.api import Object
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import name_of
from steps.cluster.model.client import Kube
from steps.cluster.model.resource import Cluster
from steps.cluster.model.version_path import UpgradeFinding, Version, parse
from steps.core.errors import StepError
from steps.core.log import log

DEPLOYMENT = "mysql-operator"
"""Name of the operator's Deployment and of its container, as set by deploy-operator.yaml and the Helm chart.

The Deployment can be in any namespace.
"""
SIDECAR = "sidecar"
"""Name of the sidecar container in server pods. It uses the image of the operator that created the pod template."""
ANNOTATION = "mysql.oracle.com/mysql-operator-version"
"""Annotation that the operator sets once, when it creates an InnoDBCluster (9.1.0-2.2.2, operator_cluster.py)."""
_TAG = re.compile(r"\d+\.\d+\.\d+-\d+\.\d+\.\d+")
"""An operator image tag such as 9.1.0-2.2.2: the newest supported MySQL version, then the operator's own version."""


@dataclass(frozen=True)
class Operator:
    """The detected version of the operator.

    Attributes:
        tag: Tag of the operator's image.
        source: Description of where the tag was found.
        is_sure: Whether the tag was read from the running operator. A tag from any other source may be out of date.
    """

    tag: str
    source: str
    is_sure: bool = False

    @property
    def newest(self) -> Version:
        """The newest MySQL version that the operator supports."""
        version = parse(self.tag)
        assert version is not None  # The tag matched `_TAG`, so it starts with a valid version.
        return version


def read_operator(kube: Kube, cluster: Cluster, servers: Sequence[Object]) -> Operator | None:
    """Return the operator's version from the most reliable source that can be read, or None if there is none."""
    try:
        deployments = kube.everywhere("deployments", f"metadata.name={DEPLOYMENT}")
    except StepError as error:  # Listing Deployments cluster-wide may be forbidden, so try other sources.
        log("operator-read-failed", why=str(error))
        deployments = []
    return next(_candidates(deployments, cluster, servers), None)


def _candidates(deployments: Sequence[Object], cluster: Cluster, servers: Sequence[Object]) -> Iterator[Operator]:
    running = [
        Operator(tag, f"its Deployment in namespace {Meta(deployment).namespace}", is_sure=True)
        for deployment in deployments
        if (tag := _tag(deployment["spec"]["template"]["spec"], DEPLOYMENT))
    ]
    # If several operators are installed, any of them may manage this cluster, so assume that the newest one does.
    # Overestimating the operator's version is harmless, because the operator rejects unsupported MySQL versions.
    yield from sorted(running, key=lambda operator: operator.newest, reverse=True)
    for pod in sorted(servers, key=lambda server: str(server["metadata"].get("creationTimestamp") or ""), reverse=True):
        if tag := _tag(pod["spec"], SIDECAR):
            yield Operator(tag, f"the sidecar of {name_of(pod)}")
    annotation = str(cluster.annotations.get(ANNOTATION) or "")
    if _TAG.fullmatch(annotation):
        yield Operator(annotation, "the annotation that was set when the cluster was created")


def _tag(pod_spec: dict[str, Any], container: str) -> str:
    images = [
        str(entry.get("image") or "") for entry in pod_spec.get("containers") or [] if entry.get("name") == container
    ]
    match = _TAG.match(images[0].partition("@")[0].rpartition("/")[2].partition(":")[2]) if images else None
    return match[0] if match else ""


def finding(operator: Operator | None, target: Version) -> list[UpgradeFinding]:
    """Return a finding if the operator is known not to support the target version."""
    if operator is None or target <= operator.newest:
        return []
    means = f"it supports MySQL only up to {operator.newest}; upgrade the operator to {target} or newer first, or set "
    means += "accept=operator" if operator.is_sure else "accept=operator if it has been upgraded since"
    return [
        UpgradeFinding("operator", f"the operator version is {operator.tag}, according to {operator.source}", means)
    ]
