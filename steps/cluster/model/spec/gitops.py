"""Detects whether Argo CD, Flux or Helm manages an InnoDBCluster, and describes the change to make in Git."""

import re
import textwrap
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

lazy import yaml

from steps.clients.kube.api import Object
from steps.cluster.model.resource import Cluster
from steps.core.log import log
from steps.core.text import WIDTH

ARGO_CD, FLUX, HELM = "Argo CD", "Flux", "Helm"
OUTPUT_HELP = "The change to make in Git if Argo CD, Flux or Helm manages the cluster. Otherwise empty."

_TRACKING_ID = "argocd.argoproj.io/tracking-id"
_ARGO_CD_LABEL, _INSTANCE_LABEL = "argocd.argoproj.io/instance", "app.kubernetes.io/instance"
_ARGO_CD_FIELD_MANAGERS = frozenset({"argocd-controller", "argocd-application-controller"})
_FLUX_KINDS = {"helm.toolkit.fluxcd.io": "HelmRelease", "kustomize.toolkit.fluxcd.io": "Kustomization"}
_HELM_RELEASE = "meta.helm.sh/release-name"

_HIDDEN = "<hidden>"
_SECRET_SETTING = re.compile(
    r"(?im)^([ \t#;]*[\w.-]*(?:password|pwd|secret|token)[ \t]*=[ \t]*)(?!(?:on|off|true|false|0|1)[ \t]*$)\S.*$"
)


@dataclass(frozen=True)
class Manager:
    """The tool that applies an InnoDBCluster's manifest.

    Attributes:
        tool: ARGO_CD, FLUX or HELM.
        source: The tool's object that contains the cluster, such as "Application shop".
        pause: Command that stops automatic syncs. Empty for Helm, which applies a manifest only on request.
    """

    tool: str
    source: str
    pause: str = ""

    @property
    def syncs(self) -> bool:
        """Whether the tool can revert a change automatically."""
        return self.tool != HELM

    def __str__(self) -> str:
        return f"{self.tool} ({self.source})"


def manager_of(cluster: Cluster) -> Manager | None:
    """Detect from its metadata which tool manages an InnoDBCluster. Return None if it is not managed."""
    metadata = cluster["metadata"]
    if application := _application(metadata):
        return Manager(ARGO_CD, f"Application {application}", f"argocd app set {application} --sync-policy none")
    labels = metadata.get("labels") or {}
    for group, kind in _FLUX_KINDS.items():
        if name := labels.get(f"{group}/name"):
            namespace = labels.get(f"{group}/namespace")
            pause = f"flux suspend {kind.lower()} {name}" + (f" -n {namespace}" if namespace else "")
            return Manager(FLUX, f"{kind} {name}", pause)
    # Check for Helm last, because releases that Flux installs also have the Helm annotation.
    if release := (metadata.get("annotations") or {}).get(_HELM_RELEASE):
        return Manager(HELM, f"release {release}")
    return None


def _application(metadata: Object) -> str:
    """Return the name of the Argo CD Application that tracks the object, or an empty string."""
    labels = metadata.get("labels") or {}
    if tracking_id := (metadata.get("annotations") or {}).get(_TRACKING_ID):
        name, _, tracked = str(tracking_id).partition(":")
        # Ignore an Argo CD tracking ID that refers to a different object, because it was copied from that object.
        if tracked != f"mysql.oracle.com/InnoDBCluster:{metadata.get('namespace')}/{metadata['name']}":
            return ""
    elif _ARGO_CD_LABEL in labels:
        name = labels[_ARGO_CD_LABEL]
    else:
        # Helm charts also set the label app.kubernetes.io/instance. Use it only if `managedFields` lists Argo CD.
        writers = {entry.get("manager") for entry in metadata.get("managedFields") or []}
        name = labels.get(_INSTANCE_LABEL, "") if writers & _ARGO_CD_FIELD_MANAGERS else ""
    return name.replace("_", "/")  # An Application outside Argo CD's namespace is tracked as NAMESPACE_NAME.


def announce(cluster: Cluster, spec: Mapping[str, Any], advice: str = "") -> str:
    """Log a warning that a GitOps tool may revert a change to a cluster.

    Return the warning together with the change to make in Git. If no such tool manages the cluster or `spec` is empty,
    log nothing and return an empty string.

    Args:
        spec: The changed fields of the spec, as in a merge patch.
        advice: Sentences that follow the warning.
    """
    manager = manager_of(cluster)
    if manager is None or not spec:
        return ""
    name = cluster.name
    cause = "A sync" if manager.syncs else "The next helm upgrade"
    warning = f"{manager} manages {name}. {cause} may revert this change unless you also make it in Git. {advice}"
    if (mycnf := spec.get("mycnf")) and (masked := _SECRET_SETTING.sub(rf"\1{_HIDDEN}", mycnf)) != mycnf:
        spec = {**spec, "mycnf": masked}
        warning += f" Replace {_HIDDEN} with the real value."
    warning = " ".join(warning.split())
    patch = {"apiVersion": "mysql.oracle.com/v2", "kind": "InnoDBCluster", "metadata": {"name": name}, "spec": spec}
    manifest, values = as_yaml(patch), as_yaml(chart_values(spec))
    log("git-change-needed", message=warning, patch=manifest, values=values)
    lines = textwrap.wrap(warning, WIDTH, break_on_hyphens=False)
    lines += ["As a patch for the manifest:", textwrap.indent(manifest, "  ")]
    if values:
        lines += ["As values for Oracle's chart mysql-innodbcluster:", textwrap.indent(values, "  ")]
    if (spec.get("router") or {}).get("instances") == 0:
        lines.append("Oracle's chart cannot set the number of Routers to 0.")
    return "\n".join(lines)


def chart_values(spec: Mapping[str, Any]) -> dict[str, Any]:
    """Translate fields of an InnoDBCluster spec to values for Oracle's Helm chart mysql-innodbcluster (2.2.2)."""
    routers = (spec.get("router") or {}).get("instances") or None  # The chart rejects a count of 0.
    values = {
        "serverInstances": spec.get("instances"),
        # The chart fails if these two disagree. The first has a default, and a user's values may have the second.
        "routerInstances": routers,
        "router": routers and {"instances": routers},
        "datadirVolumeClaimTemplate": spec.get("datadirVolumeClaimTemplate"),
        "serverVersion": spec.get("version"),
        "serverConfig": {"mycnf": spec["mycnf"]} if "mycnf" in spec else None,
        "podSpec": spec.get("podSpec"),
    }
    return {name: value for name, value in values.items() if value is not None}


def as_yaml(document: Mapping[str, Any]) -> str:

    class Dumper(yaml.SafeDumper):
        def represent_scalar(self, tag: str, value: Any, style: str | None = None) -> yaml.ScalarNode:
            return super().represent_scalar(tag, value, "|" if "\n" in value else style)

    return yaml.dump(document, Dumper=Dumper, sort_keys=False, allow_unicode=True).rstrip("\n") if document else ""
