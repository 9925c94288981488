"""Tests that the RBAC permissions page matches the roles."""

from typing import Any

from tests.help import PROJECT
from tests.help.workflows.roles import may
from tiphys.install import kustomize
from tiphys.reference import rights

BASE = PROJECT / "manifests" / "base"


def role(kind: str, name: str, **rule: Any) -> dict[str, Any]:
    return {"kind": kind, "metadata": {"name": name}, "rules": [{"apiGroups": [""], **rule}]}


def binding(kind: str, role: str, *accounts: str) -> dict[str, Any]:
    subjects = [{"kind": "ServiceAccount", "name": account} for account in accounts]
    role_ref = {"kind": kind.removesuffix("Binding"), "name": role}
    return {"kind": kind, "metadata": {"name": role}, "roleRef": role_ref, "subjects": subjects}


OBJECTS = [
    {"kind": "ServiceAccount", "metadata": {"name": "one"}},
    {"kind": "ServiceAccount", "metadata": {"name": "idle"}},
    role("Role", "read", resources=["pods", "secrets"], verbs=["get", "list"]),
    role("Role", "again", resources=["pods"], verbs=["get"]),
    role("Role", "named", resources=["secrets"], verbs=["get"], resourceNames=["key"]),
    role("ClusterRole", "nodes", resources=["nodes"], verbs=["patch"]),
    *(binding("RoleBinding", name, "one") for name in ("read", "again", "named")),
    binding("ClusterRoleBinding", "nodes", "one"),
    {"kind": "WorkflowTemplate", "metadata": {"name": "drill"}, "spec": {"templates": [{"serviceAccountName": "one"}]}},
    {"kind": "Sensor", "metadata": {"name": "bell"}, "spec": {"template": {"serviceAccountName": "one"}}},
]


def test_permission_granted_by_two_roles_counts_once() -> None:
    found = rights.rights_of("one", OBJECTS)
    assert rights.distinct(item for item in found if not item.everywhere) == 5
    assert [item.resource for item in found if item.everywhere] == ["nodes"]
    page = rights.rights_page(OBJECTS, {"large": 99})
    assert "| [`one`](#one) | 5 | 1 | `again`, `named`, `nodes`, `read` |" in page
    assert "| [`idle`](#idle) | 0 | 0 | none |" in page and "It has no permissions." in page
    assert "| `secrets` | `key` | get |" in page and "| `nodes` (cluster-wide) | any | patch |" in page
    assert "| --- |\n| `nodes` (cluster-wide) | patch | `one` |\n\n" in page, "the only broad permission"
    assert "Used by Sensor `bell`, `drill`." in page
    assert f"| all | {len(OBJECTS)} |" in page and "| `large` | 99 |" in page


def test_role_of_several_accounts_is_listed_once() -> None:
    page = rights.rights_page([*OBJECTS, binding("RoleBinding", "named", "idle")], {})
    accounts, _, shared = page.partition("## named\n")
    assert accounts.count("Shared roles: [`named`](#named).") == 2
    assert "`key`" not in accounts and "| `secrets` | `key` | get |" in shared


def test_project_permissions_page_matches_the_roles() -> None:
    objects = kustomize.build(BASE)
    accounts = [item["metadata"]["name"] for item in objects if item["kind"] == "ServiceAccount"]
    method = {
        "get": "GET",
        "list": "GET",
        "watch": "GET",
        "create": "POST",
        "patch": "PATCH",
        "delete": "DELETE",
        "update": "PUT",
    }
    for account in accounts:
        found = rights.rights_of(account, objects)
        assert found, f"{account} has no permissions"
        assert rights.users(account, objects), f"nothing runs as {account}"
        for item in found:
            resource, _, sub = item.resource.partition("/")
            name = (item.names or ("x",))[0]
            path = (
                f"/apis/{item.group}/v1/namespaces/x/{resource}" if item.group else f"/api/v1/namespaces/x/{resource}"
            )
            if item.verb == "watch":
                path += "?watch=true"
            elif item.verb != "list" and not (item.verb == "create" and not sub):
                path += f"/{name}" + (f"/{sub}" if sub else "")
            elif item.verb == "list" and item.names:
                path += f"?fieldSelector=metadata.name={name}"
            assert may(account, method[item.verb], path), (account, item)
