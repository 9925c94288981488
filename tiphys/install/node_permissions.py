"""Finds the node permissions that have been granted to a namespace.

The ClusterRoleBindings are the only record of a grant. If the grant were recorded in the ConfigMap tiphys-install, a
team could edit that ConfigMap and receive the permissions at an administrator's next upgrade.
"""

from dataclasses import dataclass, field

from steps.clients.kube.api import Object
from steps.clients.kube.errors import Forbidden
from steps.clients.kube.pods import name_of
from tiphys.clients.objects import ObjectClient
from tiphys.install import ownership, parts

RBAC = "rbac.authorization.k8s.io"
KINDS = frozenset({(RBAC, "ClusterRole"), (RBAC, "ClusterRoleBinding")})
_NAMES = ("tiphys-drains", "tiphys-incidents", "tiphys-nodes", "tiphys-reap", "tiphys-upgrades")


@dataclass(frozen=True)
class Grant:
    """A namespace's node permissions, which are the cluster-wide permissions that drain drills need.

    Attributes:
        objects: The namespace's ClusterRoleBindings and their ClusterRoles.
        is_visible: Whether the user may list these kinds. If not, `objects` is empty.
        names_taken: Whether another namespace already uses the default object names, which have no namespace suffix.
    """

    objects: list[Object] = field(default_factory=list)
    is_visible: bool = True
    names_taken: bool = False

    @property
    def exists(self) -> bool:
        return any(item["kind"] == "ClusterRoleBinding" for item in self.objects)

    @property
    def has_plain_names(self) -> bool:
        """Whether the ClusterRoles and bindings have their default names, without a namespace suffix."""
        return any(name_of(item) in _NAMES for item in self.objects)

    @property
    def helm_release(self) -> str:
        return max(map(ownership.helm_release, self.objects), default="")


def find(kube: ObjectClient) -> Grant:
    selector = f"{ownership.PART_OF}=tiphys"
    try:
        bindings = kube.objects_of(kube.resource(f"{RBAC}/v1", "ClusterRoleBinding"), selector)
        roles = kube.objects_of(kube.resource(f"{RBAC}/v1", "ClusterRole"), selector)
    except Forbidden:
        return Grant(is_visible=False)
    plain = [binding for binding in bindings if name_of(binding) in _NAMES]
    own = {name_of(binding) for binding in plain if _namespaces(binding) == {kube.namespace}}
    names = own | {parts.suffixed(name, kube.namespace) for name in _NAMES}
    objects = [item for item in (*bindings, *roles) if name_of(item) in names]
    return Grant(objects, names_taken=len(own) < len(plain))


def may_manage(kube: ObjectClient) -> bool:
    """Return whether the user may change node permissions."""
    return kube.may("patch", "clusterrolebindings", group=RBAC)


def command(verb: str, namespace: str) -> str:
    """Return the command that grants (`install`) or revokes (`uninstall`) the permissions."""
    return f"tiphys {verb} -n {namespace} --only-node-permissions"


def _namespaces(binding: Object) -> set[str]:
    return {subject.get("namespace", "") for subject in binding.get("subjects") or []}
