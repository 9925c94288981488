"""Pure functions that derive the spec of a restored cluster or a scratch cluster from the source cluster's spec.

Comments on the operator's behaviour refer to version 9.1.0-2.2.2.
"""

import copy
import re
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from steps.clients.kube.api import Object
from steps.clients.kube.pods import name_of
from steps.clients.mysql.option_file import read, settings_of
from steps.cluster.model.client import CLUSTER_LABEL
from steps.cluster.model.labels import ENVIRONMENT_LABEL
from steps.cluster.model.policy.production import is_production
from steps.cluster.model.resource import Cluster
from steps.cluster.model.spec.innodbcluster import DEFAULT_LABELS, ClusterRequest, new_cluster
from steps.cluster.model.spec.merge import merge_mycnf
from steps.cluster.model.spec.source import SourceSpec
from steps.core.documents import lookup, walk

_OPERATOR_CONTAINERS = ("mysql", "sidecar", "fixdatadir", "initconf", "initmysql", "router", "metrics", "logcollector")
_IDENTITY_SETTINGS = re.compile(r"server_id|report_host|group_replication_(group_name|group_seeds|local_address)")
_ADDRESS_ANNOTATION = re.compile(
    r"external-dns|hostname|dns-label|(load-?balancer|pip)-name|eip-alloc|ipv[46]|(\b|loadbalancer)ips?\b|ip-address",
    re.IGNORECASE,
)
"""Service annotations that claim a DNS name or an IP address.

They are not copied, because the new Service would take the name or address away from the source cluster.
"""
_BOUND_VOLUME = ("volumeName", "dataSource", "dataSourceRef")
_OPERATOR_LABEL = re.compile(r"component|tier|(mysql\.oracle\.com|app\.kubernetes\.io|statefulset\.kubernetes\.io)/.*")
"""The keys of the labels that pods can have without `podLabels`."""


def spec_for(source: SourceSpec, name: str) -> tuple[dict[str, Any], list[str]]:
    """Return the source cluster's spec adapted for a cluster called `name`, and the paths of the omitted fields."""
    spec = copy.deepcopy(source.spec)
    omitted = [*source.omitted, *_drop_incomplete(spec, source.omitted)]
    # Drop the source cluster's default service account, because the operator creates a new one for each cluster.
    if spec.get("serviceAccountName") == f"{source.name}-sidecar-sa":
        del spec["serviceAccountName"]
    for field in _BOUND_VOLUME:
        if spec.get("datadirVolumeClaimTemplate", {}).pop(field, None):
            omitted.append(f"datadirVolumeClaimTemplate.{field}")
    if spec.get("mycnf"):
        lines = read(spec["mycnf"], "mysqld")
        omitted += [f"mycnf[{line.name}]" for line in lines if _IDENTITY_SETTINGS.fullmatch(line.name)]
        spec["mycnf"] = "".join(f"{line.raw}\n" for line in lines if not _IDENTITY_SETTINGS.fullmatch(line.name))
    if name != source.name:
        _rename_labels(spec, source.name, name)
        separate_keyring(spec, name)
        annotations = lookup(spec, "service", "annotations") or {}
        for key in [key for key in annotations if _ADDRESS_ANNOTATION.search(key)]:
            del annotations[key]
            omitted.append(f"service.annotations.{key}")
    return spec, omitted


def without_production(source: SourceSpec) -> SourceSpec:
    if is_production({ENVIRONMENT_LABEL: source.environment}):
        return replace(source, environment=DEFAULT_LABELS[ENVIRONMENT_LABEL])
    return source


def without_selected_labels(source: SourceSpec, name: str, selectors: Sequence[Mapping[str, str]]) -> SourceSpec:
    """Omit the pod labels by which one of the Services' `selectors` would send clients to the cluster `name`."""
    spec = copy.deepcopy(source.spec)
    omitted = list(source.omitted)
    for path in ("podLabels", "router.podLabels"):
        labels = lookup(spec, *path.split(".")) or {}
        renamed = {key: name if value == source.name else value for key, value in labels.items()}
        own = {**renamed, CLUSTER_LABEL: name}
        selected = {key for selector in selectors if _may_select(selector, own) for key in selector}
        for key in sorted(selected & labels.keys()):
            if renamed[key] != name:  # A Service that selects the new name is meant for the new cluster.
                del labels[key]
                omitted.append(f"{path}.{key}")
    return replace(source, spec=spec, omitted=tuple(omitted))


def _may_select(selector: Mapping[str, str], labels: Mapping[str, str]) -> bool:
    return all(labels[key] == selector[key] if key in labels else _OPERATOR_LABEL.fullmatch(key) for key in selector)


def copy_of(source: SourceSpec, name: str, request: ClusterRequest, settings: str = "") -> Cluster:
    """Return the InnoDBCluster to create for a restore, based on the source cluster's spec.

    Args:
        request: The size, version and labels of the copy. Its `mycnf` is not used.
        settings: An option file whose settings override the source's settings.
    """
    resource = new_cluster(name, request)
    plain, spec = resource["spec"], spec_for(source, name)[0]
    # Drop the source cluster's MySQL version, because the new cluster's version comes from the backup.
    spec.pop("version", None)
    spec.update({key: plain[key] for key in ("secretName", "instances", "version") if key in plain})
    spec.setdefault("tlsUseSelfSigned", False)
    spec.setdefault("podSpec", plain["podSpec"])
    spec["router"] = {**plain["router"], **spec.get("router", {}), "instances": request.routers}
    spec["router"].pop("version", None)
    claim = spec.setdefault("datadirVolumeClaimTemplate", plain["datadirVolumeClaimTemplate"])
    claim.setdefault("resources", {}).setdefault("requests", {})["storage"] = request.storage
    if settings:
        spec["mycnf"] = merge_mycnf(spec.get("mycnf") or "[mysqld]\n", settings)
    resource["spec"] = spec
    labels = {**DEFAULT_LABELS, ENVIRONMENT_LABEL: source.environment, **request.creation_labels}
    resource["metadata"]["labels"] = {key: value for key, value in labels.items() if value}
    return resource


def lacking(source: SourceSpec, plain: Object) -> list[str]:
    """Return the parts of the source cluster's spec that the InnoDBCluster passed as `plain` does not have.

    Parts that `copy_of` never copies, such as the version, are not reported.
    """
    spec, actual = spec_for(source, name_of(plain))[0], plain["spec"]
    for field in ("version", "imagePullPolicy", "tlsCASecretName", "tlsSecretName"):
        spec.pop(field, None)
    spec.get("router", {}).pop("version", None)
    found = [] if spec.pop("tlsUseSelfSigned", False) else ["TLS certificates"]
    wanted, present = settings_of(spec.pop("mycnf", "")), settings_of(actual.get("mycnf", ""))
    found += [f"mycnf[{name}]" for name in wanted if wanted[name] != present.get(name)]
    found += differences(spec, actual, depth=2)
    return found


def differences(wanted: dict[str, Any], actual: Any, depth: int) -> list[str]:
    """Return the field paths, up to `depth` levels deep, at which `actual` does not match `wanted`."""
    paths = []
    for key, value in wanted.items():
        other = lookup(actual, key)
        if depth > 1 and isinstance(value, dict) and isinstance(other, dict):
            paths += [f"{key}.{path}" for path in differences(value, other, depth - 1)]
        elif not _contains(other, value):
            paths.append(key)
    return paths


def _contains(actual: Any, wanted: Any) -> bool:
    if isinstance(wanted, dict):
        return all(_contains(lookup(actual, key), value) for key, value in wanted.items())
    if isinstance(wanted, list) and isinstance(actual, list):
        return all(any(_contains(each, item) for each in actual) for item in wanted)
    return bool(actual == wanted)


def _drop_incomplete(spec: dict[str, Any], omitted: tuple[str, ...]) -> list[str]:
    """Remove the parts of a spec that depend on an omitted value, and return their paths.

    `omitted` lists the paths of values that are missing from the spec, such as secrets. Without those values, the
    dependent parts would be broken or unsafe.
    """

    def is_incomplete(path: str) -> bool:
        return any(each.startswith(f"{path}.") for each in omitted)

    dropped = []
    for prefix, pod in (("podSpec", spec.get("podSpec")), ("router.podSpec", lookup(spec, "router", "podSpec"))):
        for field in ("containers", "initContainers"):
            for container in list(lookup(pod, field) or ()):
                path = f"{prefix}.{field}[{container.get('name')}]"
                # Drop a user-defined container if any of its fields could not be copied from the source cluster.
                # An incomplete container could crash and keep the pod from becoming ready.
                if container.get("name") not in _OPERATOR_CONTAINERS and is_incomplete(path):
                    lookup(pod, field).remove(container)
                    dropped.append(path)
    if is_incomplete("logs.collector") and spec.get("logs", {}).pop("collector", None) is not None:
        for kind in spec["logs"].values():
            kind["collect"] = False
        dropped.append("logs.collector")
    # Drop the Service type if annotations were omitted. Without them, a private load balancer could become public.
    if is_incomplete("service.annotations") and spec.get("service", {}).pop("type", None):
        dropped.append("service.type")
    return dropped


def _rename_labels(spec: dict[str, Any], old: str, new: str) -> None:
    """Replace the source cluster's name with the new cluster's name in labels and label selectors."""
    renamed = {(CLUSTER_LABEL, old): new}
    for suffix in ("", "-mysql-server", "-router"):
        renamed["app.kubernetes.io/instance", f"mysql-innodbcluster-{old}{suffix}"] = (
            f"mysql-innodbcluster-{new}{suffix}"
        )
    for keys in (["podLabels"], ["router", "podLabels"], ["service", "labels"]):
        labels = lookup(spec, *keys) or {}
        for key in [key for key, value in labels.items() if value == old]:
            labels[key] = renamed[key, old] = new
    for path, value in walk(spec):
        if path.endswith(".matchLabels") and isinstance(value, dict):
            value.update({key: renamed.get((key, str(item)), item) for key, item in value.items()})
        elif path.endswith(".matchExpressions[]") and isinstance(lookup(value, "values"), list):
            value["values"] = [renamed.get((str(value.get("key")), str(item)), item) for item in value["values"]]


def separate_keyring(spec: dict[str, Any], name: str) -> None:
    """Give a copied cluster its own keyring file or Vault path, so that it does not overwrite its source's keys."""
    for kind in ("file", "encryptedFile"):
        keyring = lookup(spec, "keyring", kind)
        if keyring and not keyring.get("readOnly") and not {"secret", "configMap"} & set(keyring.get("storage", ())):
            keyring["fileName"] = f"{keyring.get('fileName', 'mysql_keyring')}-{name}"
    vault = lookup(spec, "keyring", "hashicorp")
    if vault and vault.get("storePath"):
        # A path below the source's would appear in the source's list of keys.
        vault["storePath"] = f"{vault['storePath'].rstrip('/')}-{name}"
