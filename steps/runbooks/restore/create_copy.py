"""The `create-copy` step, which creates a restore's InnoDBCluster from the spec that the `like` parameter selects."""

from contextlib import closing

from steps.backups.key_policy import accept_unencrypted
from steps.backups.like import LIKE_ANNOTATION, SERVERS_ANNOTATION, earlier_copy, sized_like, source_for
from steps.backups.loading.time_zone import defer_time_zone
from steps.backups.restoring.stored_request import mark_new_cluster
from steps.clients.mysql.option_file import settings_of
from steps.cluster.model import client
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.resource import Cluster
from steps.cluster.model.spec.copy import differences
from steps.cluster.model.spec.creation import create_cluster, plan_cluster
from steps.cluster.model.spec.innodbcluster import (
    ClusterRequest,
    my_cnf,
)
from steps.cluster.model.spec.references import references
from steps.cluster.model.spec.source import SourceSpec
from steps.core.declare import step
from steps.core.log import log
from steps.runbooks.restore import request
from steps.runbooks.restore.copies import start_expiry
from steps.runbooks.restore.options import NewClusterOptions


@step("create-copy")
def create_copy(options: NewClusterOptions) -> None:
    """Create an InnoDBCluster with the spec of a backup's source or of another cluster.

    Nothing is created if the spec refers to a missing object, or if the server certificate is not valid for the new
    pods. This step does not wait for the servers to start. deploy-cluster does that afterwards.
    """
    if not options.like:
        return
    accept_unencrypted(options.accept, options.backup)
    kube, cluster = client.connect(options.namespace), options.cluster
    if (existing := kube.find_cluster(cluster)) is not None:
        earlier_copy(existing)
        log("cluster-unchanged", cluster=cluster)
        return
    handle = ClusterHandle(kube, cluster)
    with closing(options.location(options.namespace).open(4)) as bucket:
        found = request.resolve(handle, bucket, backup=options.backup, from_cluster=None, schemas=None, tables=None)
        source = source_for(handle, options.like, found.source, found.name, role=options.restore_role)
    created = create(handle, source, sized_like(source, options.requested), options.start_with)
    start_expiry(kube, created, options.ttl)


def create(cluster: ClusterHandle, source: SourceSpec, wanted: ClusterRequest, start_with: int) -> Cluster:
    """Create an InnoDBCluster from the source's spec, along with its root Secret. Return the created resource.

    Raises:
        Refused: The cluster would be unable to start. Nothing was created.
    """
    resource = checked_copy(cluster, source, wanted, start_with)
    spec = resource["spec"]
    # A time zone in the `mycnf` parameter stays, because deploy-cluster compares that parameter with the spec.
    if "time_zone" not in settings_of(my_cnf(wanted.mycnf)):
        defer_time_zone(resource)
    mark_new_cluster(resource)
    created = create_cluster(cluster.kube, resource)
    uses = [f"{kind} {name}" for kind, name in references(spec, optional=True)]
    log(
        "cluster-created", cluster=cluster.name, servers=start_with, routers=wanted.routers, like=source.name, uses=uses
    )
    if changed := differences(spec, created.spec, depth=2):
        log(
            "warning-given",
            message=f"The API server removed or changed these fields of {cluster}: {', '.join(changed)}. The "
            "operator's CRD may be older than the source's, or an admission webhook may have changed them.",
        )
    return created


def checked_copy(cluster: ClusterHandle, source: SourceSpec, wanted: ClusterRequest, start_with: int) -> Cluster:
    """Return the InnoDBCluster to create. Raise Refused if that cluster would be unable to start."""
    resource = plan_cluster(cluster, wanted, source)
    resource["spec"]["instances"] = start_with
    resource["metadata"]["annotations"] = {LIKE_ANNOTATION: source.name, SERVERS_ANNOTATION: str(wanted.servers)}
    return resource
