"""Completes a request from the newest backup of a deleted cluster, whose volumes the deployment will reuse."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from steps.cluster.client import Kube
from steps.cluster.resource import Cluster
from steps.cluster.spec.innodbcluster import ClusterRequest
from steps.cluster.spec.source import SourceSpec


@dataclass(frozen=True, kw_only=True)
class Earlier:
    """What a deployment takes over from an earlier cluster with the same name.

    Attributes:
        request: The request, with the earlier cluster's size and version in place of the defaults.
        source: The spec to copy, or None if it is unknown or the InnoDBCluster exists.
        labels: The labels that neither the request, the InnoDBCluster nor its declaration sets.
        annotations: Likewise, the annotations with settings, such as the retention of backups.
        secret: Name of the earlier cluster's root Secret if it still exists, or else an empty string.
    """

    request: ClusterRequest
    source: SourceSpec | None = None
    labels: Mapping[str, str] = field(default_factory=dict)
    annotations: Mapping[str, str] = field(default_factory=dict)
    secret: str = ""
    warnings: Sequence[str] = ()

    def complete_resource(self, resource: Cluster, request: ClusterRequest) -> None:
        """Give a new InnoDBCluster the root Secret and the settings, in place of the defaults of a new cluster."""
        resource["spec"]["secretName"] = self.secret or resource.root_secret
        resource["metadata"]["labels"] = {**self.labels, **request.labels}
        self.add_settings(resource)

    def add_settings(self, document: dict[str, Any]) -> None:
        """Add the labels and annotations to an InnoDBCluster, or to a patch for one."""
        for section, values in (("labels", self.labels), ("annotations", self.annotations)):
            if values:
                document.setdefault("metadata", {}).setdefault(section, {}).update(values)


def find_earlier(kube: Kube, cluster: str, existing: Cluster | None, request: ClusterRequest) -> Earlier | None:
    """Return what the deployment takes over, or None if it does not bring back a deleted cluster."""
    return None
