"""Check API requests against the RBAC rules in manifests/base/roles.yaml."""

import functools
from pathlib import Path
from typing import Any
from urllib.parse import parse_qs, urlsplit

import yaml

from tests.help import PROJECT

BASE = PROJECT / "manifests" / "base"


@functools.cache
def documents(file: str) -> list[dict[str, Any]]:
    """Return the objects in a file of the base. The common files include `roles-NAME.yaml` and the node permissions."""
    own = [item for path in sorted(BASE.glob("roles-*.yaml")) for item in _load(path)]
    own += _load(BASE.parent / "node-permissions" / "roles.yaml")
    accounts = [item for item in own if item["kind"] == "ServiceAccount"]
    added = {"service-accounts.yaml": accounts, "roles.yaml": [item for item in own if item not in accounts]}
    return _load(BASE / file) + added.get(file, [])


def _load(path: Path) -> list[dict[str, Any]]:
    return list(filter(None, yaml.load_all(path.read_text(), yaml.CSafeLoader)))


@functools.cache
def roles_of(account: str) -> list[dict[str, Any]]:
    found = documents("roles.yaml")
    bound = [
        (item["roleRef"]["kind"], item["roleRef"]["name"])
        for item in found
        if item["kind"].endswith("RoleBinding") and account in [subject["name"] for subject in item["subjects"]]
    ]
    return [item for item in found if (item["kind"], item["metadata"]["name"]) in bound]


def may(account: str, method: str, path: str) -> bool:
    """Return whether a ServiceAccount may send a request. `path` includes the query string."""
    return allows(roles_of(account), method, path)


def allows(roles: list[dict[str, Any]], method: str, path: str) -> bool:
    """Return whether any of the roles allows a request."""
    url = urlsplit(path)
    parts = url.path.strip("/").split("/")
    group = parts[1] if parts[0] == "apis" else ""
    segments = parts[parts.index("namespaces") + 2 :] if "namespaces" in parts[:-2] else parts[3 if group else 2 :]
    resource = "/".join([segments[0], *segments[2:]])
    name = segments[1] if len(segments) > 1 else ""
    # As in Kubernetes, a list request with a `metadata.name` selector is authorized like a request for that object.
    selected_name = parse_qs(url.query).get("fieldSelector", [""])[0].removeprefix("metadata.name=")
    verb = {"POST": "create", "PATCH": "patch", "DELETE": "delete", "PUT": "update"}.get(method)
    verb = verb or ("watch" if "watch" in parse_qs(url.query) else "get" if name else "list")
    return any(
        group in rule["apiGroups"]
        and resource in rule["resources"]
        and verb in rule["verbs"]
        and ("resourceNames" not in rule or (name or selected_name) in rule["resourceNames"])
        for role in roles
        for rule in role["rules"]
    )
