"""Detection of the operator's version. The operator rejects any MySQL version above its limit."""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any

from steps.clients.kube.api import Object
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import name_of
from steps.clients.mysql.version import Version, parse_version
from steps.cluster.model.client import Kube
from steps.cluster.model.operator import own_pods
from steps.cluster.model.policy.settings import OPERATOR_SETTING, SETTINGS, read_setting
from steps.cluster.model.resource import Cluster
from steps.cluster.model.version_path import UpgradeFinding
from steps.core.errors import StepError
from steps.core.log import log

DEPLOYMENT = "mysql-operator"
"""Name of the operator's Deployment, in any namespace. Tiphys has no right to read it under another name."""
SIDECAR = "sidecar"
"""Name of the sidecar container in server pods. It uses the image of the operator that created the pod template."""
ANNOTATION = "mysql.oracle.com/mysql-operator-version"
"""Annotation that the operator sets once, when it creates an InnoDBCluster (9.1.0-2.2.2, operator_cluster.py)."""
_TAG = re.compile(r"\d+(\.\d+){2,3}-\d+\.\d+\.\d+")
"""An operator image tag such as 9.1.0-2.2.2: the operator's default MySQL version, and then its own version."""
_LIMITS = {"26.10.0-2.3.2": Version(26, 10, 0, 1)}
_LIMIT_OF_8_4 = Version(8, 4, 99)
"""Other operators accept nothing after their default version (``MAX_SUPPORTED_MYSQL_VERSION`` in config.py)."""


def limit_of(tag: str) -> Version | None:
    """Return the newest MySQL version that an operator accepts, or None if the text is not a version."""
    version = parse_version(tag)
    return _LIMIT_OF_8_4 if version and version.series == (8, 4) else _LIMITS.get(tag, version)


def tag_of(image: str) -> str:
    """Return the tag of an operator's image, or "" if it does not show the version."""
    match = _TAG.match(image.partition("@")[0].rpartition("/")[2].partition(":")[2])
    return match[0] if match else ""


def recorded_tag(kube: Kube) -> str:
    """Return the setting with the operator's tag, which may also be written as a whole image."""
    setting = read_setting(kube, OPERATOR_SETTING)
    return tag_of(setting) or setting.removeprefix("v")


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
        version = limit_of(self.tag)
        assert version is not None
        return version


def read_operator(kube: Kube, cluster: Cluster, servers: Sequence[Object]) -> Operator | None:
    """Return the operator's version from the most reliable source that can be read, or None if there is none."""
    try:
        deployments = kube.everywhere("deployments", f"metadata.name={DEPLOYMENT}")
    except StepError as error:  # Listing Deployments cluster-wide may be forbidden, so try other sources.
        log("operator-read-failed", why=str(error))
        deployments = []
    return next(_running(deployments), None) or _newest([*_recorded(kube), *_traces(cluster, servers)])


def _newest(operators: Sequence[Operator]) -> Operator | None:
    """Each of these sources may be from before an upgrade of the operator."""
    return max(operators, key=lambda operator: operator.newest, default=None)


def _recorded(kube: Kube) -> Iterator[Operator]:
    """The installer finds the operator by its image, and therefore under any name."""
    tag = recorded_tag(kube)
    if limit_of(tag):
        yield Operator(tag, f"{OPERATOR_SETTING} in ConfigMap {SETTINGS}")


def _running(deployments: Sequence[Object]) -> Iterator[Operator]:
    running = [
        Operator(tag, f"its Deployment in namespace {Meta(deployment).namespace}", is_sure=True)
        for deployment in deployments
        if (tag := _tag(deployment["spec"]["template"]["spec"], own_pods.CONTAINER))
    ]
    # If several operators are installed, any of them may manage this cluster, so assume that the newest one does.
    # Overestimating the operator's version is harmless, because the operator rejects unsupported MySQL versions.
    yield from sorted(running, key=lambda operator: operator.newest, reverse=True)


def _traces(cluster: Cluster, servers: Sequence[Object]) -> Iterator[Operator]:
    for pod in servers:
        if tag := _tag(pod["spec"], SIDECAR):
            yield Operator(tag, f"the sidecar of {name_of(pod)}")
    annotation = str(cluster.annotations.get(ANNOTATION) or "")
    if _TAG.fullmatch(annotation):
        yield Operator(annotation, "the annotation that was set when the cluster was created")


def _tag(pod_spec: dict[str, Any], container: str) -> str:
    images = [
        str(entry.get("image") or "") for entry in pod_spec.get("containers") or [] if entry.get("name") == container
    ]
    return tag_of(images[0]) if images else ""


def finding(operator: Operator | None, target: Version) -> list[UpgradeFinding]:
    """Return a finding if the operator is known not to support the target version."""
    if operator is None or target <= operator.newest:
        return []
    means = f"it supports MySQL only up to {operator.newest}; upgrade the operator first, or set "
    means += "accept=operator" if operator.is_sure else "accept=operator if it has been upgraded since"
    return [
        UpgradeFinding("operator", f"the operator version is {operator.tag}, according to {operator.source}", means)
    ]
