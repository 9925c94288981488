"""Creates and removes a verification's scratch cluster, which is labeled with the workflow that owns it.

The step `verify-remove` normally deletes the cluster and its Secret. If the workflow was terminated or no longer
exists, `reap` deletes them. The cluster and the Secret also have an owner reference to the workflow, so Kubernetes
garbage-collects them.

The volumes contain a copy of the data and would outlive the cluster. The cluster is therefore recorded in the cleanup
journal (:mod:`steps.cluster.locks.journal`) before it is created, and stays there until its volumes are deleted. A
finalizer would not work, because Oracle's operator overwrites the list of finalizers (cluster_api.py, 9.1).
"""

import hashlib
import json
from collections.abc import Collection, Mapping

from steps.backups.dump_format.manifest import mark_in
from steps.backups.loading.time_zone import defer_time_zone
from steps.backups.scratch.labels import add_common_labels
from steps.backups.scratch.records import (
    ScratchTimes,
    VerificationRequest,
    now,
)
from steps.backups.scratch.spec import scratch_fields, scratch_profiles, source_from_backup
from steps.clients.kube.api import Object
from steps.clients.kube.metadata import Meta
from steps.clients.kube.owner import owner_of
from steps.clients.kube.retry import retry_on_conflict
from steps.clients.mysql.connection import Connection, query
from steps.clients.mysql.option_file import merge_settings
from steps.cluster.destruction.gate import Volumes, destroy
from steps.cluster.destruction.proofs import OwnScratchCluster
from steps.cluster.locks import journal
from steps.cluster.locks.cluster_lock import ClusterLock
from steps.cluster.model import client
from steps.cluster.model.client import CLUSTERS, Kube
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.labels import DRILLS_LABEL, ENVIRONMENT_LABEL
from steps.cluster.model.labels import SCRATCH_LABEL as LABEL
from steps.cluster.model.operator.data_volumes import grown_size, spec_with_size
from steps.cluster.model.operator.foreign_workloads import deletion_hazard
from steps.cluster.model.policy.masked import add_mark
from steps.cluster.model.releases import version_for
from steps.cluster.model.resource import Cluster
from steps.cluster.model.spec.build import with_layers
from steps.cluster.model.spec.innodbcluster import ClusterRequest, new_cluster, new_password, root_secret, secret_name
from steps.cluster.model.spec.merge import merge_specs
from steps.cluster.model.spec.profiles import Profiles
from steps.cluster.model.spec.quota import fit_quota
from steps.cluster.model.spec.source import SourceSpec
from steps.cluster.model.spec.taken_names import require_free_names
from steps.cluster.operations.creation.startup import StartupWatch, explaining_startup
from steps.cluster.operations.removal import delete_if_present, own_claims, wait_for_deletion, wait_for_stop
from steps.cluster.operations.shortcuts.watch import skipping_timers
from steps.cluster.state.waiting import ClusterSnapshot, wait_until
from steps.core import polling
from steps.core.declare import option, step, target_options
from steps.core.errors import Refused
from steps.core.log import log
from steps.core.parameters import OBJECT_NAME

NAME = "verify-backup"
"""The runbook name under which scratch clusters are recorded in the cleanup journal."""
OLD_FINALIZER = "tiphys.dev/scratch"
REQUESTED = "tiphys.dev/requested-at"
"""Annotation that records when the scratch cluster was requested, as an ISO timestamp with milliseconds."""

GRACE_SECONDS = 5
"""Grace period of a scratch server's pod. It cuts short the 60 s that the operator's preStop hook sleeps.

The data is discarded, so the server needs no clean shutdown. A shorter grace period in the deletion request would not
help, because the StatefulSet deletes the pods. The operator connects to the server during this period; if the server is
already gone, it retries for 16 s.
"""

REMOVE_SECONDS = 240.0
"""Timeout for a scratch cluster's servers to stop when it is removed."""


def start_scratch(kube: Kube, request: VerificationRequest, workflow: str) -> ScratchTimes:
    """Create the scratch cluster if needed, wait until its servers are ONLINE, and turn off their event schedulers."""
    cluster = create_or_resume(kube, request, workflow)
    requested = str(Meta(cluster).annotations[REQUESTED])
    credentials = root_credentials(kube, cluster)
    startup = StartupWatch(kube, request.scratch)

    def unmet(current: ClusterSnapshot) -> str:
        startup.check()
        return current.missing(request.servers, 0)

    goal = f"scratch cluster {request.scratch}: {request.servers} members ONLINE"
    deadline = polling.now() + request.timeout_seconds
    handle = ClusterHandle(kube, request.scratch, credentials)
    with explaining_startup(kube, request.scratch), skipping_timers(handle):
        snapshot = wait_until(handle, unmet, what=goal, deadline=deadline)
    assert snapshot.topology.primary is not None
    version = snapshot.topology.primary.version
    for member in snapshot.topology.members:
        with member.session(credentials) as connection:
            stop_events(connection)
    log("scratch-cluster-ready", cluster=request.scratch, version=version)
    return ScratchTimes(request.scratch, requested, now(), version, request.servers)


def stop_events(connection: Connection) -> None:
    """Disable a server's event scheduler persistently, so that events cannot change rows before the comparison."""
    if query(connection, "SELECT @@global.event_scheduler")[0][0] != "DISABLED":
        query(connection, "SET PERSIST event_scheduler = OFF")


@step("verify-remove")
@target_options
@option("--workflow", required=True, type=OBJECT_NAME, help="Name of the workflow that owns the scratch cluster.")
def verify_remove(namespace: str, cluster: str, workflow: str) -> None:
    """Delete this workflow's scratch cluster with its volumes and Secret. Other clusters are not touched."""
    kube = client.connect(namespace)
    remove(kube, scratch_name(cluster, workflow), workflow)
    journal.remove(kube, workflow)


def scratch_name(cluster: str, workflow: str) -> str:
    """Return the deterministic name of a workflow's scratch cluster, at most 28 characters long."""
    return f"verify-{cluster[:14].rstrip('-')}{_name_suffix(workflow)}"


def _name_suffix(workflow: str) -> str:
    return f"-{hashlib.sha256(workflow.encode()).hexdigest()[:6]}"


def _is_scratch_of(cluster: Cluster, workflow: str) -> bool:
    """Return whether a cluster is a workflow's scratch cluster. Both its label and its name must match."""
    return cluster.labels.get(LABEL) == workflow and cluster.name.endswith(_name_suffix(workflow))


def scratch_cluster(
    name: str,
    workflow: str,
    source: Cluster | None,
    owner: Object | None,
    order: VerificationRequest,
    stored: SourceSpec | None = None,
    profiles: Profiles | None = None,
) -> Cluster:
    """Build the InnoDBCluster resource for a scratch cluster.

    Args:
        source: The cluster whose backup is verified, or None if it no longer exists.
        owner: Owner reference to the workflow, or None outside a workflow.
        stored: The spec to use if the source no longer exists.
    """
    request = ClusterRequest(servers=order.servers, routers=0, environment="test", drills="forbidden")
    resource = new_cluster(name, request)
    recorded = json.loads(order.cluster_spec or "{}")
    version = version_for(order.server_version, recorded)
    resource["spec"].update({"version": version} if version else {})
    model = SourceSpec.of(Cluster({"metadata": {"name": order.cluster}, **source})) if source else stored
    copied = scratch_fields(model, name) if model else {}
    resource["spec"].update(copied)
    resource = with_layers(resource, request, profiles or Profiles(), copied)
    if order.mode == "upgrade":
        resource["spec"]["version"] = version
    if order.mode == "script" and (mycnf := resource["spec"].get("mycnf")):
        # A script may use MyISAM, and must not reach other servers through FEDERATED tables.
        mycnf = mycnf if "[mysqld]" in mycnf else f"[mysqld]\n{mycnf}"
        resource["spec"]["mycnf"] = merge_settings(mycnf, {}, removed=["disabled_storage_engines", "federated"])
    pod_spec = resource["spec"].get("podSpec") or {}
    resource["spec"]["podSpec"] = {**pod_spec, "terminationGracePeriodSeconds": GRACE_SECONDS}
    metadata = resource["metadata"]
    metadata["labels"] = {
        "app.kubernetes.io/part-of": "tiphys",
        LABEL: workflow,
        ENVIRONMENT_LABEL: "test",
        DRILLS_LABEL: "forbidden",
    }
    metadata["annotations"] = {REQUESTED: now()}
    add_mark(resource, mark_in(recorded))
    if owner:
        metadata["ownerReferences"] = [owner]
    defer_time_zone(resource)
    return Cluster(resource)


def create_or_resume(kube: Kube, order: VerificationRequest, workflow: str) -> Cluster:
    """Create the scratch cluster, or return the one that an earlier attempt of this workflow created.

    Raises:
        Refused: Another cluster or workload has one of its names, or the cluster is being deleted.
        BadParameters: The cleanup journal does not exist.
    """
    name = order.scratch
    found = kube.find_cluster(name)
    if found is not None:
        if found.labels.get(LABEL) != workflow or found.is_being_deleted:
            raise Refused(
                f"InnoDBCluster {name} is not this run's scratch cluster, or is being deleted. Start a new "
                "verification."
            )
        log("scratch-cluster-found", cluster=name)
        return found
    resource, secret = new_scratch(kube, order, workflow)
    if kube.find("secrets", secret_name(name)) is None:
        kube.create("secrets", secret)
    fit_quota(kube, resource)
    resource = Cluster(kube.create(CLUSTERS, resource))
    log("scratch-cluster-created", cluster=name, servers=order.servers, version=resource.version)
    return resource


def new_scratch(kube: Kube, order: VerificationRequest, workflow: str) -> tuple[Cluster, Object]:
    """Record the scratch cluster in the cleanup journal, and return the InnoDBCluster and Secret to create."""
    name = order.scratch
    owner = owner_of(kube, workflow)
    # A backup from elsewhere may be unrelated to the local cluster with that name.
    source = None if order.location.parameters and order.cluster_spec else kube.find_cluster(order.cluster)
    if source and (size := grown_size(source, kube.all("persistentvolumeclaims"))):
        source = Cluster({**source, "spec": merge_specs(source.spec, spec_with_size(size))})
    stored = (
        None if source else source_from_backup(kube, order.cluster_spec, order.backup, authenticated=order.encrypted)
    )
    resource = scratch_cluster(name, workflow, source, owner, order, stored, scratch_profiles(kube))
    require_free_names(kube, resource)
    # Do not overwrite a cleanup journal entry that another runbook in this workflow has written.
    # An existing journal entry is enough, because the cleanup of its runbook also removes the scratch cluster.
    if (entry := journal.find(kube, workflow)) is None or entry.lock.operation == NAME:
        journal.add(ClusterHandle(kube, name), ClusterLock(workflow, NAME, now()))
    secret = root_secret(name, new_password())
    secret["metadata"]["labels"][LABEL] = workflow
    add_common_labels(resource, secret)
    if owner:
        secret["metadata"]["ownerReferences"] = [owner]
    return resource, secret


def is_scratch(cluster: Cluster) -> bool:
    return LABEL in cluster.labels


def remove(kube: Kube, name: str, workflow: str, seconds: float = REMOVE_SECONDS) -> bool:
    """Delete a scratch cluster, its volumes and its Secret. Return whether the cluster or any volume existed.

    Args:
        workflow: The owning workflow. A cluster of another workflow is not touched.
        seconds: Timeout for each of two waits: for the servers to stop, and for the operator to remove its finalizers.
            The first wait is extended if the pods' grace period is longer.

    Raises:
        Refused: The deletion would stop another workload, or nothing records that the volumes are the run's.
        Temporary: A timeout expired. Calling this again continues the removal.
    """
    found = kube.find_cluster(name)
    if found is not None and not _is_scratch_of(found, workflow):
        log("scratch-cluster-skipped", cluster=name, why=f"it is not the scratch cluster of {workflow}")
        return False
    if found is not None and not found.is_being_deleted:
        if hazard := deletion_hazard(kube, found):
            raise Refused(f"The scratch cluster {name} was not removed. {hazard}")
        kube.delete(CLUSTERS, name, uid=found.uid)
        log("scratch-cluster-deletion-started", cluster=name)
    wait_for_stop(kube, name, seconds)
    if claims := own_claims(kube, name):
        destroy(Volumes(kube, claims), OwnScratchCluster(ClusterHandle(kube, name), workflow, found))
    secret = kube.find("secrets", secret_name(name))
    if secret is not None and Meta(secret).labels.get(LABEL) == workflow:
        delete_if_present(kube, "secrets", secret_name(name))
    retry_on_conflict(
        lambda: _remove_finalizer(kube, name), f"The finalizer of scratch cluster {name} could not be removed"
    )
    wait_for_deletion(kube, name, seconds)
    log("scratch-cluster-removed", cluster=name, volumes=len(claims), there_was_one=found is not None)
    return found is not None or bool(claims)


def _remove_finalizer(kube: Kube, name: str) -> None:
    """Remove the finalizer that Tiphys 0.1.0 and earlier added to scratch clusters. Nothing else removes it."""
    found = kube.find_cluster(name)
    if found and OLD_FINALIZER in (finalizers := Meta(found).finalizers):
        patch = {"metadata": {"finalizers": [finalizer for finalizer in finalizers if finalizer != OLD_FINALIZER]}}
        kube.patch_cluster(name, patch, resource_version=found.resource_version)


def orphans(clusters: Collection[Cluster], phases: Mapping[str, str], over: Collection[str]) -> list[tuple[str, str]]:
    """Return the name and workflow of each scratch cluster whose workflow has ended or no longer exists.

    Args:
        clusters: The InnoDBClusters. List them before the workflows, or a new workflow's cluster could look orphaned.
        phases: The phase of every workflow, by name.
        over: The phases that mean a workflow has ended.
    """
    found = []
    for cluster in clusters:
        workflow = cluster.labels.get(LABEL)
        if workflow is None or not _is_scratch_of(cluster, workflow):
            continue
        if workflow not in phases or phases[workflow] in over:
            found.append((cluster.name, workflow))
    return found
