"""The resource kinds that the local API server serves, with their names, scope, subresources and printer columns.

A fixed table replaces CustomResourceDefinitions because Tiphys uses a known set of kinds. Names, short names, scope
and subresources match Kubernetes 1.36, Argo Workflows 4.1, Argo Events 1.9 and MySQL Operator 9.1. Argo's Workflow
has no status subresource, so its controller writes the whole object.

A column is written as ``Name=value`` or ``Name=value:type``. A column with a leading ``*`` is shown only with ``-o
wide``. The value is a dotted path into the object, or the name of a function in `tiphys.local.apiserver.tables`.
"""

from dataclasses import dataclass

AGE = "Age=.metadata.creationTimestamp:date"

COLUMNS: dict[str, tuple[str, ...]] = {
    "namespaces": (
        "Status=.status.phase",
        AGE,
    ),
    "nodes": (
        "Status=node_status",
        "Roles=node_roles",
        AGE,
        "Version=.status.nodeInfo.kubeletVersion",
        "*Internal-IP=node_address",
    ),
    "pods": (
        "Ready=pod_ready",
        "Status=pod_status",
        "Restarts=pod_restarts",
        AGE,
        "*IP=.status.podIP",
        "*Node=.spec.nodeName",
        "*Nominated Node=.status.nominatedNodeName",
        "*Readiness Gates=pod_gates",
    ),
    "services": (
        "Type=.spec.type",
        "Cluster-IP=.spec.clusterIP",
        "External-IP=.spec.externalName",
        "Port(s)=service_ports",
        AGE,
        "*Selector=selector",
    ),
    "endpoints": (
        "Endpoints=endpoint_addresses",
        AGE,
    ),
    "secrets": (
        "Type=.type",
        "Data=data_count:integer",
        AGE,
    ),
    "configmaps": (
        "Data=data_count:integer",
        AGE,
    ),
    "events": (
        "Last Seen=event_seen:date",
        "Type=.type",
        "Reason=.reason",
        "Object=event_object",
        "*Source=.source.component",
        "Message=.message",
    ),
    "persistentvolumeclaims": (
        "Status=.status.phase",
        "Volume=.spec.volumeName",
        "Capacity=.status.capacity.storage",
        "Access Modes=access_modes",
        "StorageClass=.spec.storageClassName",
        AGE,
    ),
    "persistentvolumes": (
        "Capacity=.spec.capacity.storage",
        "Access Modes=access_modes",
        "Reclaim Policy=.spec.persistentVolumeReclaimPolicy",
        "Status=.status.phase",
        "Claim=volume_claim",
        AGE,
    ),
    "statefulsets": (
        "Ready=replicas_ready",
        AGE,
        "*Containers=container_names",
        "*Images=images",
    ),
    "deployments": (
        "Ready=replicas_ready",
        "Up-to-date=.status.updatedReplicas:integer",
        "Available=.status.availableReplicas:integer",
        AGE,
        "*Containers=container_names",
        "*Images=images",
        "*Selector=selector",
    ),
    "replicasets": (
        "Desired=.spec.replicas:integer",
        "Current=.status.replicas:integer",
        "Ready=.status.readyReplicas:integer",
        AGE,
        "*Containers=container_names",
        "*Images=images",
        "*Selector=selector",
    ),
    "controllerrevisions": (
        "Revision=.revision:integer",
        AGE,
    ),
    "poddisruptionbudgets": (
        "Min Available=.spec.minAvailable",
        "Max Unavailable=.spec.maxUnavailable",
        "Allowed Disruptions=.status.disruptionsAllowed:integer",
        AGE,
    ),
    "leases": (
        "Holder=.spec.holderIdentity",
        AGE,
    ),
    "storageclasses": (
        "Provisioner=.provisioner",
        AGE,
    ),
    "workflows": (
        "Status=.status.phase",
        "Age=.status.startedAt:date",
        "Message=.status.message",
    ),
    "cronworkflows": (
        "Schedules=cron_schedules",
        "Suspend=cron_suspend",
        "Last Run=.status.lastScheduledTime:date",
        AGE,
    ),
    "innodbclusters": (
        "Status=.status.cluster.status",
        "Online=.status.cluster.onlineInstances:integer",
        "Instances=.spec.instances:integer",
        "Routers=.spec.router.instances:integer",
        "Type=.status.cluster.type",
        AGE,
    ),
    "mysqlbackups": (
        "Cluster=.spec.clusterName",
        "Status=.status.status",
        "Output=.status.output",
        AGE,
    ),
    "customresourcedefinitions": ("Created At=.metadata.creationTimestamp",),
}
"""The columns of `kubectl get` by resource. A resource without an entry shows only its name and age."""


@dataclass(frozen=True)
class Column:
    """A column in the output of `kubectl get`.

    Attributes:
        value: Dotted path into the object, such as ``.status.phase``, or the name of a function in
            `tiphys.local.apiserver.tables`.
        type: One of string, integer or date. A date is shown as an age.
        wide: Whether the column is shown only with ``-o wide``.
    """

    name: str
    value: str
    type: str = "string"
    wide: bool = False


@dataclass(frozen=True)
class Kind:
    """A resource type served by the API.

    Attributes:
        group: API group, or an empty string for the core group.
        version: The only served version.
        plural: Resource name used in URLs, such as ``pods``.
        short: Short names that kubectl accepts.
        status: Whether the kind has a ``/status`` subresource. If so, writes to the main resource ignore the status.
        scale: Whether the kind has a ``/scale`` subresource.
        generation: Whether metadata.generation is incremented on changes outside of status and metadata.
        columns: Columns that `kubectl get` prints after NAME.
    """

    group: str
    version: str
    kind: str
    plural: str
    singular: str
    namespaced: bool = True
    short: tuple[str, ...] = ()
    status: bool = False
    scale: bool = False
    generation: bool = False
    columns: tuple[Column, ...] = ()

    @property
    def api_version(self) -> str:
        """The ``apiVersion`` value, which is ``group/version``, or ``v1`` for the core group."""
        return f"{self.group}/{self.version}" if self.group else self.version

    @property
    def prefix(self) -> str:
        """The URL prefix, either ``/api/v1`` or ``/apis/GROUP/VERSION``."""
        return f"/apis/{self.api_version}" if self.group else f"/api/{self.version}"

    @property
    def qualified(self) -> str:
        """The resource name used in error messages, which is ``plural.group``, or ``plural`` for the core group."""
        return f"{self.plural}.{self.group}" if self.group else self.plural

    @property
    def custom(self) -> bool:
        """Whether this is a custom resource. Custom resources do not support strategic merge patches."""
        return "." in self.group and not self.group.endswith("k8s.io")

    def path(self, namespace: str | None = None, name: str | None = None, subresource: str | None = None) -> str:
        """Return the URL path of the collection, of one object, or of its subresource."""
        parts = [self.prefix]
        if self.namespaced and namespace:
            parts += ["namespaces", namespace]
        parts.append(self.plural)
        parts += [part for part in (name, subresource) if part]
        return "/".join(parts)


def _columns(*columns: str) -> tuple[Column, ...]:
    """Parse column definitions in the format of `tiphys.local.api.registry`."""
    parsed = []
    for column in columns:
        name, value = column.split("=", 1)
        value, _, kind = value.partition(":")
        parsed.append(Column(name.lstrip("*"), value, kind or "string", name.startswith("*")))
    return tuple(parsed)


class _Table:
    """Builder for the kinds of one API group and version."""

    def __init__(self, group: str, version: str):
        self.group, self.version = group, version
        self.kinds: list[Kind] = []

    def add(
        self,
        kind: str,
        plural: str,
        *short: str,
        namespaced: bool = True,
        status: bool = False,
        scale: bool = False,
        generation: bool = False,
    ) -> _Table:
        self.kinds.append(
            Kind(
                self.group,
                self.version,
                kind,
                plural,
                singular=kind.lower(),
                namespaced=namespaced,
                short=short,
                status=status,
                scale=scale,
                generation=generation,
                columns=_columns(*COLUMNS.get(plural, (AGE,))),
            )
        )
        return self


_TABLES = (
    _Table("", "v1")
    .add("Namespace", "namespaces", "ns", namespaced=False, status=True)
    .add("Node", "nodes", "no", namespaced=False, status=True)
    .add("Pod", "pods", "po", status=True, generation=True)
    .add("Service", "services", "svc", status=True)
    .add("Endpoints", "endpoints", "ep")
    .add("Secret", "secrets")
    .add("ConfigMap", "configmaps", "cm")
    .add("Event", "events", "ev")
    .add("ServiceAccount", "serviceaccounts", "sa")
    .add("PersistentVolumeClaim", "persistentvolumeclaims", "pvc", status=True)
    .add("PersistentVolume", "persistentvolumes", "pv", namespaced=False, status=True),
    _Table("apps", "v1")
    .add("StatefulSet", "statefulsets", "sts", status=True, scale=True, generation=True)
    .add("Deployment", "deployments", "deploy", status=True, scale=True, generation=True)
    .add("ReplicaSet", "replicasets", "rs", status=True, scale=True, generation=True)
    .add("DaemonSet", "daemonsets", "ds", status=True, generation=True)
    .add("ControllerRevision", "controllerrevisions"),
    _Table("policy", "v1").add("PodDisruptionBudget", "poddisruptionbudgets", "pdb", status=True, generation=True),
    _Table("batch", "v1")
    .add("Job", "jobs", status=True, generation=True)
    .add("CronJob", "cronjobs", "cj", status=True, generation=True),
    _Table("discovery.k8s.io", "v1").add("EndpointSlice", "endpointslices"),
    _Table("networking.k8s.io", "v1")
    .add("NetworkPolicy", "networkpolicies", "netpol")
    .add("Ingress", "ingresses", "ing", status=True),
    _Table("rbac.authorization.k8s.io", "v1")
    .add("Role", "roles")
    .add("RoleBinding", "rolebindings")
    .add("ClusterRole", "clusterroles", namespaced=False)
    .add("ClusterRoleBinding", "clusterrolebindings", namespaced=False),
    _Table("coordination.k8s.io", "v1").add("Lease", "leases"),
    _Table("storage.k8s.io", "v1").add("StorageClass", "storageclasses", "sc", namespaced=False),
    _Table("authorization.k8s.io", "v1").add("SelfSubjectAccessReview", "selfsubjectaccessreviews", namespaced=False),
    _Table("argoproj.io", "v1alpha1")
    .add("Workflow", "workflows", "wf", generation=True)
    .add("WorkflowTemplate", "workflowtemplates", "wftmpl", generation=True)
    .add(
        "ClusterWorkflowTemplate",
        "clusterworkflowtemplates",
        "clusterwftmpl",
        "cwft",
        namespaced=False,
        generation=True,
    )
    .add("CronWorkflow", "cronworkflows", "cwf", "cronwf", generation=True)
    .add("WorkflowTaskResult", "workflowtaskresults", generation=True)
    .add("EventSource", "eventsources", "es", status=True, generation=True)
    .add("Sensor", "sensors", "sn", status=True, generation=True)
    .add("EventBus", "eventbus", "eb", status=True, generation=True),
    _Table("mysql.oracle.com", "v2")
    .add("InnoDBCluster", "innodbclusters", "ic", "ics", status=True, generation=True)
    .add("MySQLBackup", "mysqlbackups", "mbk", status=True, generation=True),
    _Table("apiextensions.k8s.io", "v1").add(
        "CustomResourceDefinition",
        "customresourcedefinitions",
        "crd",
        "crds",
        namespaced=False,
        status=True,
        generation=True,
    ),
)

KINDS: tuple[Kind, ...] = tuple(kind for table in _TABLES for kind in table.kinds)

_BY_PLURAL = {kind.plural: kind for kind in KINDS}
_BY_PATH = {(kind.group, kind.version, kind.plural): kind for kind in KINDS}
_BY_KIND = {(kind.api_version, kind.kind): kind for kind in KINDS}


def by_plural(plural: str) -> Kind:
    """Return the kind with this plural name.

    Raises:
        KeyError: The resource is unknown. The message lists the known resources.
    """
    try:
        return _BY_PLURAL[plural]
    except KeyError:
        names = ", ".join(sorted(_BY_PLURAL))
        raise KeyError(f"unknown resource {plural!r}; known plural names: {names}") from None


def by_path(group: str, version: str, plural: str) -> Kind | None:
    """Return the kind that is served under the given API group, version and plural name, or None."""
    return _BY_PATH.get((group, version, plural))


def by_kind(api_version: str, kind: str) -> Kind | None:
    """Return the registered kind for an object's ``apiVersion`` and ``kind``, or None."""
    return _BY_KIND.get((api_version, kind))
