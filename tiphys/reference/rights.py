"""Generates docs/rights.md, which lists each ServiceAccount's RBAC permissions."""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from steps.clients.kube.api import Object
from steps.clients.kube.pods import name_of
from steps.clients.s3.settings import VARIABLES

_S3_VARIABLES = {each.name for each in VARIABLES}

PAGE = "../../docs/rights.md"
"""Path of the generated RBAC reference, relative to manifests/base."""

_HEAD = """\
<!-- Rendered by `tiphys render` from manifests/; change the roles there, not this page. -->
# RBAC permissions

Each component of Tiphys runs under its own ServiceAccount, with only the permissions that it uses. A test checks that
the roles match the Kubernetes API calls in the steps' code. On this page, a permission is one verb on one resource,
optionally restricted to certain names. To list the permissions in a cluster, including those that all accounts have,
run `kubectl auth can-i --list -n tiphys --as system:serviceaccount:tiphys:NAME`.

The steps enforce the restrictions that RBAC cannot express. They check that a MySQL cluster is labelled for drills,
that a Secret belongs to the target cluster, and that a Workflow belongs to Tiphys.
"""


@dataclass(frozen=True, order=True)
class Right:
    """Permission to use one verb on one resource.

    Attributes:
        everywhere: True if the permission is cluster-wide, False if it is limited to the namespace.
        group: API group, or "" for the core group.
        resource: Plural resource name, including any subresource.
        names: Object names that the permission is restricted to. Empty means all objects.
        role: Name of the role that grants the permission.
    """

    everywhere: bool
    group: str
    resource: str
    names: tuple[str, ...]
    verb: str
    role: str


def rights_of(account: str, objects: Iterable[Object]) -> list[Right]:
    """Return a ServiceAccount's permissions. A permission appears once for each role that grants it."""
    manifests = list(objects)
    roles = {(item["kind"], name_of(item)): item for item in manifests if item["kind"] in ("Role", "ClusterRole")}
    rights = set()
    for binding in manifests:
        subjects = binding.get("subjects") or []
        if not any(item["kind"] == "ServiceAccount" and item["name"] == account for item in subjects):
            continue
        kind, name = binding["roleRef"]["kind"], binding["roleRef"]["name"]
        everywhere = binding["kind"] == "ClusterRoleBinding"
        for rule in roles[kind, name]["rules"]:
            rights |= {
                Right(everywhere, group, resource, tuple(rule.get("resourceNames", ())), verb, name)
                for group in rule["apiGroups"]
                for resource in rule["resources"]
                for verb in rule["verbs"]
            }
    return sorted(rights)


def distinct(rights: Iterable[Right]) -> int:
    """Return the number of distinct permissions, regardless of which roles grant them."""
    return len({(right.everywhere, right.group, right.resource, right.names, right.verb) for right in rights})


def users(account: str, objects: Iterable[Object]) -> list[str]:
    """Return the names of the templates, schedules, EventSources and Sensors that use a ServiceAccount."""
    names = set()
    for manifest in objects:
        runs_pods = manifest["kind"] in ("WorkflowTemplate", "CronWorkflow", "EventSource", "Sensor")
        if runs_pods and account in set(_accounts(manifest["spec"])):
            prefix = f"{manifest['kind']} " if manifest["kind"] in ("EventSource", "Sensor") else ""
            names.add(f"{prefix}`{name_of(manifest)}`")
    return sorted(names)


def _accounts(value: Any) -> Iterator[str]:
    if isinstance(value, dict):
        for key, inner in value.items():
            if key == "serviceAccountName" and isinstance(inner, str):
                yield inner
            else:
                yield from _accounts(inner)
    elif isinstance(value, list):
        for inner in value:
            yield from _accounts(inner)


def rights_page(objects: Iterable[Object], overlays: Mapping[str, int]) -> str:
    """Return the page in Markdown.

    Args:
        objects: The objects in manifests/base, and the node permissions.
        overlays: The number of objects that each overlay builds, by overlay name.
    """
    manifests = list(objects)
    accounts = sorted(name_of(manifest) for manifest in manifests if manifest["kind"] == "ServiceAccount")
    kinds = Counter(manifest["kind"] for manifest in manifests)
    rows = [_row(account, rights_of(account, manifests)) for account in accounts]
    kind_rows = [f"| {kind} | {count} |" for kind, count in sorted(kinds.items(), key=lambda each: (-each[1], each[0]))]
    templates = [manifest["spec"] for manifest in manifests if manifest["kind"] == "WorkflowTemplate"]
    with_s3 = {
        step.get("serviceAccountName") or spec["serviceAccountName"]
        for spec in templates
        for step in spec["templates"]
        if step.get("outputs", {}).get("artifacts")
        or any(each["name"] in _S3_VARIABLES for each in step.get("container", {}).get("env", []))
    }
    granted = [rights_of(account, manifests) for account in accounts]
    holders = Counter(role for rights in granted for role in {right.role for right in rights})
    # A role with the name of an account is listed in that account's section.
    shared = sorted(role for role, count in holders.items() if count > 1 and role not in accounts)
    parts = [
        _HEAD,
        "| ServiceAccount | namespace permissions | cluster-wide permissions | roles |",
        "| --- | --- | --- | --- |",
        *rows,
        "",
        f"These ServiceAccounts use S3: {', '.join(f'`{account}`' for account in sorted(with_s3))}.",
        "",
        "`tiphys install` applies these objects, plus one ConfigMap and the webhook's Secrets, which it generates:",
        "",
        "| kind | objects |",
        "| --- | --- |",
        *kind_rows,
        f"| all | {sum(kinds.values())} |",
        "",
        "Totals with each overlay (the ingress overlays and `webhook-tls` include `production`):",
        "",
        "| overlay | objects |",
        "| --- | --- |",
        *(f"| `{name}` | {count} |" for name, count in sorted(overlays.items())),
        "",
        _broad_permissions(accounts, manifests),
        *(_section(account, manifests, {*accounts, *shared} - {account}) for account in accounts),
        *(_shared_section(role, granted) for role in shared),
    ]
    return "\n".join(parts)


def _row(account: str, rights: list[Right]) -> str:
    namespaced = distinct(right for right in rights if not right.everywhere)
    cluster_wide = distinct(right for right in rights if right.everywhere)
    roles = ", ".join(sorted({f"`{right.role}`" for right in rights})) or "none"
    return f"| [`{account}`](#{account}) | {namespaced} | {cluster_wide} | {roles} |"


def _broad_permissions(accounts: list[str], objects: list[Object]) -> str:
    """Return the accounts that can change, delete or enter every object of a kind."""
    holders: dict[str, dict[str, None]] = {}
    for account in accounts:
        for right in rights_of(account, objects):
            changes = right.verb in ("patch", "update", "delete") or (right.verb == "create" and "/" in right.resource)
            if changes and not right.names and right.role != "tiphys-executor":
                scope = " (cluster-wide)" if right.everywhere else ""
                holders.setdefault(f"`{right.resource}`{scope} | {right.verb}", {})[f"`{account}`"] = None
    rows = [f"| {permission} | {', '.join(names)} |\n" for permission, names in sorted(holders.items())]
    return "## Broad permissions\n\n| any object of | verb | ServiceAccounts |\n| --- | --- | --- |\n" + "".join(rows)


def _section(account: str, objects: list[Object], shared_roles: set[str]) -> str:
    """Return an account's section, which only links to the `shared_roles` because they have their own."""
    rights = rights_of(account, objects)
    used_by = ", ".join(users(account, objects)) or "no object in the base"
    lines = [f"## {account}", "", f"Used by {used_by}.", ""]
    if not rights:
        return "\n".join([*lines, "It has no permissions.", ""])
    if shared := sorted({right.role for right in rights} & shared_roles):
        lines += [f"Shared roles: {', '.join(f'[`{role}`](#{role})' for role in shared)}.", ""]
    if own := [right for right in rights if right.role not in shared]:
        lines.append(_table(own))
    return "\n".join(lines)


def _shared_section(role: str, granted: list[list[Right]]) -> str:
    rights = {right for each in granted for right in each if right.role == role}
    return f"## {role}\n\nSeveral accounts have this role.\n\n{_table(rights)}"


def _table(rights: Iterable[Right]) -> str:
    verbs: dict[str, set[str]] = {}
    for right in sorted(rights):
        resource = f"{right.resource}.{right.group}" if right.group else right.resource
        scope = " (cluster-wide)" if right.everywhere else ""
        names = ", ".join(f"`{name}`" for name in right.names) or "any"
        verbs.setdefault(f"`{resource}`{scope} | {names}", set()).add(right.verb)
    rows = [f"| {objects} | {', '.join(sorted(each))} |\n" for objects, each in verbs.items()]
    return "| resource | names | verbs |\n| --- | --- | --- |\n" + "".join(rows)
