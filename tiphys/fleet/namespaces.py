"""Reads the InnoDBClusters, declared clusters, Workflows and S3 settings of one or all namespaces from Kubernetes."""

import functools
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

from steps.backups.status.keys import UsableKeys
from steps.clients.kube.api import Object
from steps.clients.kube.errors import Forbidden, NotFound
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import name_of
from steps.clients.s3.settings import Settings
from steps.cluster.model.client import CLUSTERS
from steps.cluster.model.labels import SCRATCH_LABEL
from steps.cluster.model.operator.images import tag
from steps.cluster.model.operator.server_container import SERVER_CONTAINER
from steps.cluster.model.policy.declared import CONFIG_MAP, Declarations
from steps.cluster.model.spec.innodbcluster import pod_name
from steps.core.errors import StepError
from tiphys.clients.declared import declarations_of
from tiphys.clients.keyring import read_usable_keys
from tiphys.clients.s3 import settings_of
from tiphys.clients.user import UserClient
from tiphys.errors import Busy
from tiphys.fleet.runs import SELECTORS


@dataclass
class Namespace:
    """The objects that were read from one namespace. A field that could not be read contains the error message."""

    name: str
    clusters: list[Object] | str
    declarations: Declarations = field(default_factory=Declarations)
    runs: list[Object] | str = ""
    settings: Settings | str = ""
    schedules: list[Object] | str = ""
    find_template: Callable[[str], Object | None] = lambda _: None
    keys: UsableKeys | None = None
    may_read_bucket: bool = True
    find_version: Callable[[str], str] = lambda _: ""


def list_clusters(cluster: UserClient) -> list[Object] | str:
    """Return a namespace's InnoDBClusters, or the reason why the API server refused to list them."""
    try:
        return cluster.all("innodbclusters")
    except NotFound:
        return []  # The MySQL operator's CRD is not installed, so there are no clusters.
    except (Forbidden, Busy) as error:
        return str(error)


def find_namespaces(cluster: UserClient) -> tuple[dict[str, list[Object] | None], list[str]]:
    """Find the namespaces that may contain clusters.

    Returns:
        A mapping from each namespace to its InnoDBClusters (None if they have not been listed yet), and notes that
        explain why the result may be incomplete.
    """
    found: dict[str, list[Object]] = {}
    try:
        for item in _list_everywhere(cluster, f"{cluster.resources[CLUSTERS]}/{CLUSTERS}"):
            found.setdefault(Meta(item).namespace, []).append(item)
    except (Forbidden, Busy) as error:
        names = _all_names(cluster)
        note = f"Only namespace {cluster.namespace} is shown: {error}"
        return dict.fromkeys(names or [cluster.namespace]), [] if names else [note]
    try:
        declaring = _list_everywhere(cluster, "/api/v1/configmaps", fieldSelector=f"metadata.name={CONFIG_MAP}")
    except (Forbidden, Busy) as error:
        return dict(found), [f"Declared clusters in namespaces without any InnoDBCluster are not shown: {error}"]
    return {**{Meta(item).namespace: [] for item in declaring}, **found}, []


def read_namespace(cluster: UserClient, name: str, known: Sequence[Object] | None, endpoint: str | None) -> Namespace:
    """Read a namespace, and record errors in the result instead of raising them.

    `known` contains the namespace's InnoDBClusters if the caller has already listed them. Otherwise it is None.
    """
    cluster = cluster.within(name)
    try:
        clusters = list_clusters(cluster) if known is None else known
    except StepError as error:
        clusters = str(error)
    if isinstance(clusters, str):
        return Namespace(name, clusters)
    permanent = [item for item in clusters if SCRATCH_LABEL not in Meta(item).labels]
    namespace = Namespace(name, permanent, declarations_of(cluster))
    try:  # A namespace without clusters can still have a mirror.
        namespace.settings = settings_of(cluster, endpoint)
    except StepError as error:
        namespace.settings = str(error)
        namespace.may_read_bucket = not isinstance(error, Forbidden)
    if permanent or namespace.declarations.entries:
        try:
            namespace.runs = [run for selector in SELECTORS for run in cluster.all("workflows", selector)]
        except StepError as error:
            namespace.runs = f"the runs cannot be read: {error}"
        try:
            namespace.schedules = cluster.all("cronworkflows")
        except StepError as error:
            namespace.schedules = f"the schedules cannot be read: {error}"
        namespace.keys = read_usable_keys(cluster)
        namespace.find_template = functools.cache(functools.partial(_find_template, cluster))
        namespace.find_version = functools.partial(_find_version, cluster)
    return namespace


def _find_template(cluster: UserClient, name: str) -> Object | None:
    try:
        return cluster.get("workflowtemplates", name)
    except StepError:
        return None


def _find_version(cluster: UserClient, name: str) -> str:
    """Return the MySQL version of a cluster's first server. The InnoDBCluster lacks one that the operator chose."""
    try:
        return tag(cluster.get("pods", pod_name(name, 0))["spec"], SERVER_CONTAINER)
    except StepError:
        return ""


def _list_everywhere(cluster: UserClient, path: str, **query: str) -> list[Object]:
    try:
        return list(cluster.call("GET", path, query=query).get("items") or [])
    except NotFound:
        return []


def _all_names(cluster: UserClient) -> list[str]:
    try:
        return [name_of(item) for item in _list_everywhere(cluster, "/api/v1/namespaces")]
    except Forbidden, Busy:
        return []
