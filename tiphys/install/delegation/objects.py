"""Builds the objects of delegation, and adapts the other objects of an installation to it."""

from steps.clients.kube.api import Object
from steps.clients.kube.pods import name_of
from steps.cluster.model.people import DELEGATION
from tiphys.clients.s3 import REPORTS_SECRET
from tiphys.install import ownership, parts
from tiphys.install.delegation import variables
from tiphys.install.delegation.rules import RULES
from tiphys.install.delegation.variables import ADMINISTER, GROUP, RESOURCE

DEVELOPER_RUNBOOKS = ["backup", "check-cluster", "incident-report", "verify-backup"]
_ADMISSION = "admissionregistration.k8s.io/v1"
_ARGO = "argoproj.io"


def build(installation: list[Object], namespace: str, instance_id: str) -> list[Object]:
    """Return the policy, its binding and the delegates' Roles."""
    templates = {name_of(each): each for each in installation if each["kind"] == "WorkflowTemplate"}
    expressions = {"instance": f"'{instance_id}'", **variables.OF_REQUEST, **variables.of_runbooks(templates)}
    writes = {
        "apiGroups": [_ARGO],
        "apiVersions": ["*"],
        "resources": ["workflows"],
        "operations": ["CREATE", "UPDATE"],
    }
    policy = {
        "failurePolicy": "Fail",
        "matchConstraints": {
            "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": namespace}},
            "resourceRules": [writes | {"scope": "Namespaced"}],
        },
        "variables": [{"name": name, "expression": text} for name, text in expressions.items()],
        "validations": [rule.validation() for rule in RULES],
    }
    name = parts.suffixed("tiphys-delegation", namespace)
    binding = {"policyName": name, "validationActions": ["Deny"]}
    run = _rule(GROUP, [RESOURCE], "run")
    return [
        _object(_ADMISSION, "ValidatingAdmissionPolicy", name=name) | {"spec": policy},
        _object(_ADMISSION, "ValidatingAdmissionPolicyBinding", name=name) | {"spec": binding},
        _role("tiphys-delegate", namespace),
        _role("tiphys-developer", namespace, run | {"resourceNames": DEVELOPER_RUNBOOKS}),
        _role("tiphys-operator", namespace, run),
        _role("tiphys-approver", namespace, _rule(GROUP, [RESOURCE], "approve")),
    ]


def adapt(manifest: Object) -> None:
    """Exempt a Role of the steps or Sensors, or mark a template's runs. The chart's `tiphys.delegate` does the same."""
    if manifest["kind"] == "Role" and any(map(_writes_workflows, manifest["rules"])):
        manifest["rules"] = [*manifest["rules"], _rule(GROUP, [RESOURCE], ADMINISTER)]
    if manifest["kind"] == "WorkflowTemplate":
        manifest["spec"].setdefault("workflowMetadata", {}).setdefault("annotations", {})[DELEGATION] = "on"


def _writes_workflows(rule: Object) -> bool:
    return "workflows" in rule["resources"] and bool({"create", "patch", "update"} & set(rule["verbs"]))


def _role(name: str, namespace: str, *rights: Object) -> Object:
    rules = [
        _rule(_ARGO, ["workflows"], "get", "list", "watch", "create", "patch", "update"),
        _rule(_ARGO, ["workflowtemplates", "cronworkflows"], "get", "list", "watch"),
        _rule("", ["pods", "pods/log"], "get", "list", "watch"),
        _rule("mysql.oracle.com", ["innodbclusters"], "get", "list"),
        _rule("", ["configmaps"], "get")
        | {"resourceNames": ["tiphys-clusters", "tiphys-encryption", "tiphys-settings"]},
        _rule("", ["secrets"], "get") | {"resourceNames": [REPORTS_SECRET]},
        *rights,
    ]
    return _object("rbac.authorization.k8s.io/v1", "Role", name=name, namespace=namespace) | {"rules": rules}


def _rule(group: str, resources: list[str], *verbs: str) -> Object:
    return {"apiGroups": [group], "resources": resources, "verbs": list(verbs)}


def _object(api_version: str, kind: str, **metadata: str) -> Object:
    labels = {ownership.PART_OF: "tiphys", parts.LABEL: parts.DELEGATION}
    return {"apiVersion": api_version, "kind": kind, "metadata": {**metadata, "labels": labels}}
