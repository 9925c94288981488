"""Uses access reviews to check that the user has every permission that an install needs."""

from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

from steps.clients.kube.api import Object
from steps.clients.kube.metadata import Meta
from tiphys.clients.objects import ObjectClient, UnknownKind
from tiphys.doctor.findings import ERROR, OK, Finding
from tiphys.install.plan import THREADS

VERBS = ("get", "list", "create", "patch", "delete")
RBAC = "rbac.authorization.k8s.io"


class Right(NamedTuple):
    """Permission for one verb on one resource.

    An empty `namespace` means that the permission is cluster-wide. An empty `name` means that it covers all objects.
    """

    verb: str
    group: str
    resource: str
    namespace: str
    name: str = ""


def of_objects(kube: ObjectClient, objects: Iterable[Object]) -> set[Right]:
    """Return the permissions needed to apply, prune and delete `objects`."""
    rights = {Right(verb, "", "secrets", kube.namespace) for verb in VERBS}
    places = {(item["apiVersion"], item["kind"], Meta(item).namespace) for item in objects}
    for version, kind, namespace in sorted(places):
        try:
            resource = kube.resource(version, kind)
        except UnknownKind:
            # Skip a kind whose CRD is missing, because its resource name is unknown. The CRD check reports the problem.
            continue
        scope = namespace or kube.namespace if resource.namespaced else ""
        if kind == "EventSource":
            rights |= {Right(verb, "", "secrets", scope) for verb in VERBS}
        rights |= {Right(verb, resource.group, resource.plural, scope) for verb in VERBS}
    return rights


def given_by(objects: Iterable[Object], namespace: str) -> set[Right]:
    """Return the permissions that the roles in `objects` grant.

    Kubernetes lets a user create a role only if the user has all of its permissions, or the `escalate` verb.
    """
    rights = set()
    for manifest in objects:
        if manifest["kind"] in ("Role", "ClusterRole"):
            scope = manifest["metadata"].get("namespace", namespace) if manifest["kind"] == "Role" else ""
            for rule in manifest["rules"]:
                rights |= {
                    Right(verb, group, resource, scope, name)
                    for verb in rule["verbs"]
                    for group in rule["apiGroups"]
                    for resource in rule["resources"]
                    for name in rule.get("resourceNames", [""])
                }
    return rights


def check(kube: ObjectClient, objects: list[Object]) -> Finding:
    """Check every permission that an install needs. This also works if the namespace does not exist yet."""
    needed = of_objects(kube, objects)
    roles = [right for right in needed if right.resource in ("roles", "clusterroles")]
    may_escalate = {right._replace(verb="escalate") for right in roles}
    missing = _missing(kube, needed)
    not_grantable: set[Right] = set()
    if _missing(kube, may_escalate):
        not_grantable = _missing(kube, given_by(objects, kube.namespace))
    if not missing and not not_grantable:
        return Finding("rights", OK, f"you have all {len(needed)} permissions that an install needs")
    lines = [*_lines(missing), *(f"{line} (granted by a Tiphys role)" for line in _lines(not_grantable))]
    if any(not right.namespace and right.resource != "namespaces" for right in missing):
        lines.append("or install with --no-node-permissions, which needs no cluster-wide permission")
    return Finding(
        "rights",
        ERROR,
        f"you lack {len(missing) + len(not_grantable)} of {len(needed) + len(not_grantable)} permissions",
        ("ask a cluster administrator to run the install, or to grant you:", *lines),
        blocks=True,
    )


def _is_allowed(kube: ObjectClient, right: Right) -> bool:
    resource, _, subresource = right.resource.partition("/")
    return kube.may(
        right.verb, resource, group=right.group, subresource=subresource, namespace=right.namespace, name=right.name
    )


def _missing(kube: ObjectClient, rights: Iterable[Right]) -> set[Right]:
    requested = sorted(rights)
    with ThreadPoolExecutor(THREADS) as pool:
        answers = pool.map(lambda right: _is_allowed(kube, right), requested)
    return {right for right, allowed in zip(requested, answers, strict=True) if not allowed}


def _lines(rights: Iterable[Right]) -> list[str]:
    """Format permissions with one line per resource."""
    by_resource: dict[tuple[str, str], set[str]] = {}
    for right in rights:
        resource = f"{right.resource}.{right.group}" if right.group else right.resource
        by_resource.setdefault((resource, right.namespace), set()).add(right.verb)
    return [
        f"{', '.join(sorted(verbs))} {resource} {f'in {namespace}' if namespace else 'in the whole cluster'}"
        for (resource, namespace), verbs in sorted(by_resource.items())
    ]
