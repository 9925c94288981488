"""The discovery endpoints: /version, /api, /apis, the resource lists, and minimal OpenAPI documents.

`kubectl apply` and `kubectl create` skip client-side validation if a kind's PATCH operation has a `fieldValidation`
parameter. The OpenAPI documents do not advertise strategic merge patch, so kubectl takes the merge keys from its
built-in types. This server uses the same keys.
"""

from functools import cache
from typing import Any

from tiphys import __name__ as product
from tiphys.local.api.registry import KINDS, Kind

GIT_VERSION = "v1.36.0"
"""The Kubernetes version that this server emulates."""

AGGREGATED = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList"

_VERBS = ("create", "delete", "deletecollection", "get", "list", "patch", "update", "watch")
_SUBRESOURCES: dict[str, tuple[tuple[str, str, str, str, tuple[str, ...]], ...]] = {
    # Maps each parent resource to tuples of (subresource, group, version, kind, verbs).
    "pods": (
        ("binding", "", "v1", "Binding", ("create",)),
        ("eviction", "policy", "v1", "Eviction", ("create",)),
        ("exec", "", "v1", "PodExecOptions", ("create", "get")),
        ("log", "", "v1", "Pod", ("get",)),
        ("portforward", "", "v1", "PodPortForwardOptions", ("create", "get")),
    ),
    "namespaces": (("finalize", "", "v1", "Namespace", ("update",)),),
}

_INFO = {"title": "Tiphys local platform", "version": GIT_VERSION}
_QUERY = ("dryRun", "fieldManager", "fieldValidation", "force")


def _subresources(kind: Kind) -> list[tuple[str, str, str, str, tuple[str, ...]]]:
    subresources = list(_SUBRESOURCES.get(kind.plural, ()))
    if kind.status:
        subresources.append(("status", kind.group, kind.version, kind.kind, ("get", "patch", "update")))
    if kind.scale:
        subresources.append(("scale", "autoscaling", "v1", "Scale", ("get", "patch", "update")))
    return subresources


def _verbs(kind: Kind) -> tuple[str, ...]:
    return ("create",) if kind.plural == "selfsubjectaccessreviews" else _VERBS


def version() -> dict[str, str]:
    """Return the response body for /version."""
    major, minor, _ = GIT_VERSION.lstrip("v").split(".")
    return {"major": major, "minor": minor, "gitVersion": f"{GIT_VERSION}+{product}", "platform": "linux/local"}


def core_versions(host: str) -> dict[str, Any]:
    """Return the response body for /api."""
    addresses = [{"clientCIDR": "0.0.0.0/0", "serverAddress": host}]
    return {"kind": "APIVersions", "versions": ["v1"], "serverAddressByClientCIDRs": addresses}


def groups() -> dict[str, Any]:
    """Return the response body for /apis."""
    return {
        "kind": "APIGroupList",
        "apiVersion": "v1",
        "groups": [_group(*group_version) for group_version in _group_versions()],
    }


def group(name: str) -> dict[str, Any] | None:
    """Return the response body for /apis/GROUP, or None if the group does not exist."""
    for group_name, version in _group_versions():
        if group_name == name:
            return {"kind": "APIGroup", "apiVersion": "v1", **_group(group_name, version)}
    return None


@cache
def resources(group_name: str, version: str) -> dict[str, Any] | None:
    """Return the response body for /api/v1 or /apis/GROUP/VERSION, or None if that version is not served."""
    kinds = [kind for kind in KINDS if (kind.group, kind.version) == (group_name, version)]
    if not kinds:
        return None
    entries: list[dict[str, Any]] = []
    for kind in kinds:
        entry: dict[str, Any] = {
            "name": kind.plural,
            "singularName": kind.singular,
            "namespaced": kind.namespaced,
            "kind": kind.kind,
            "verbs": list(_verbs(kind)),
        }
        if kind.short:
            entry["shortNames"] = list(kind.short)
        if kind.plural in ("pods", "services", "statefulsets", "deployments", "replicasets", "daemonsets", "jobs"):
            entry["categories"] = ["all"]
        entries.append(entry)
        for name, sub_group, sub_version, sub_kind, verbs in _subresources(kind):
            entry = {
                "name": f"{kind.plural}/{name}",
                "singularName": "",
                "namespaced": kind.namespaced,
                "kind": sub_kind,
                "verbs": list(verbs),
            }
            if (sub_group, sub_version) != (kind.group, kind.version):
                entry |= {"group": sub_group, "version": sub_version}
            entries.append(entry)
    served_as = kinds[0].api_version
    return {"kind": "APIResourceList", "apiVersion": "v1", "groupVersion": served_as, "resources": entries}


@cache
def aggregated(core: bool) -> dict[str, Any]:
    """Return the aggregated discovery document that newer clients request.

    The document describes `/api` if `core` is true, and `/apis` otherwise.
    """
    items = []
    for name, version in [("", "v1")] if core else _group_versions():
        kinds = [kind for kind in KINDS if kind.group == name]
        versions = [{"version": version, "freshness": "Current", "resources": [_aggregated(kind) for kind in kinds]}]
        items.append({"metadata": {"name": name} if name else {}, "versions": versions})
    return {"kind": "APIGroupDiscoveryList", "apiVersion": "apidiscovery.k8s.io/v2", "metadata": {}, "items": items}


def _aggregated(kind: Kind) -> dict[str, Any]:
    entry: dict[str, Any] = {
        "resource": kind.plural,
        "responseKind": {"group": kind.group, "version": kind.version, "kind": kind.kind},
        "scope": "Namespaced" if kind.namespaced else "Cluster",
        "singularResource": kind.singular,
        "verbs": list(_verbs(kind)),
    }
    if kind.short:
        entry["shortNames"] = list(kind.short)
    subresources = _subresources(kind)
    if subresources:
        entry["subresources"] = [
            {
                "subresource": name,
                "responseKind": {"group": sub_group, "version": sub_version, "kind": sub_kind},
                "verbs": list(verbs),
            }
            for name, sub_group, sub_version, sub_kind, verbs in subresources
        ]
    return entry


def _group_versions() -> list[tuple[str, str]]:
    return list(dict.fromkeys((kind.group, kind.version) for kind in KINDS if kind.group))


def _group(name: str, version: str) -> dict[str, Any]:
    entry = {"groupVersion": f"{name}/{version}", "version": version}
    return {"name": name, "versions": [entry], "preferredVersion": entry}


@cache
def index() -> dict[str, Any]:
    """Return the response body for /openapi/v3, which lists the document URL of each group and version."""
    prefixes = dict.fromkeys(kind.prefix.strip("/") for kind in KINDS)
    return {"paths": {prefix: {"serverRelativeURL": f"/openapi/v3/{prefix}?hash={GIT_VERSION}"} for prefix in prefixes}}


@cache
def version_three(prefix: str) -> dict[str, Any] | None:
    """Return the OpenAPI document for a prefix such as ``api/v1`` or ``apis/apps/v1``, or None if it is not served."""
    kinds = [kind for kind in KINDS if kind.prefix.strip("/") == prefix]
    if not kinds:
        return None
    parameters = [{"name": name, "in": "query", "schema": {"type": "string"}} for name in _QUERY]
    content = {media: {"schema": {"type": "object"}} for media in ("application/merge-patch+json",)}
    paths = {
        _path(kind): {
            "patch": {
                "operationId": f"patch{kind.kind}",
                "parameters": parameters,
                "requestBody": {"content": content, "required": True},
                "responses": {"200": {"description": "OK"}},
                "x-kubernetes-action": "patch",
                "x-kubernetes-group-version-kind": _gvk(kind),
            }
        }
        for kind in kinds
    }
    schemas = {
        _schema_name(kind): {"type": "object", "x-kubernetes-group-version-kind": [_gvk(kind)]} for kind in kinds
    }
    return {"openapi": "3.0.0", "info": _INFO, "paths": paths, "components": {"schemas": schemas}}


def _path(kind: Kind) -> str:
    return kind.path("{namespace}", "{name}")


def _gvk(kind: Kind) -> dict[str, str]:
    return {"group": kind.group, "version": kind.version, "kind": kind.kind}


def _schema_name(kind: Kind) -> str:
    return f"io.k8s.{kind.group.split('.')[0] or 'core'}.{kind.version}.{kind.kind}"
