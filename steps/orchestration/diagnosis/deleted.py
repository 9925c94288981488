"""Recognizes a deleted cluster by the volumes or the backups that it has left, and says how to bring it back."""

import json
from collections.abc import Collection, Sequence
from dataclasses import replace

from steps.backups.catalog.model import Backup, Catalog
from steps.backups.status.backups import catalog_or_error
from steps.clients.kube.api import Object
from steps.clients.kube.errors import Forbidden
from steps.clients.kube.installation import may_be_same
from steps.clients.kube.kubectl import kubectl
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import name_of
from steps.cluster.health.finding import CRITICAL, Finding
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.operator.data_volumes import is_claim_of
from steps.cluster.model.resource import Cluster
from steps.cluster.operations.creation.first_volume import find_missing_first_volume
from steps.cluster.operations.creation.initial_data import removal_advice, will_load_initial_data
from steps.cluster.operations.creation.old_volumes import earlier_claims, servers_for
from steps.cluster.state.operator.sidecar import setup_failures
from steps.core.advice import Advice, Risk, manual
from steps.core.submission import submit
from steps.core.text import sentence

CHECK = "old volumes"


def newest_backup(catalog: Catalog, cluster: str, namespace: str, claims: Sequence[Object]) -> Backup | None:
    """Return the newest backup of the data on `claims`. Another cluster of that name may have had another version."""
    created = min(Meta(claim).created_at for claim in claims)
    for backup in catalog.of(cluster, namespace):
        is_ours = not backup.foreign and (not backup.owner or may_be_same(backup.owner, catalog.installation))
        if is_ours and backup.begin >= created:
            return backup
    return None


def ask_for_version(cluster: str, namespace: str) -> Advice:
    reason = f"The volumes of {cluster} remain, but their MySQL version is unknown. A newer one would upgrade them."
    command = submit("deploy-cluster", reason, cluster=cluster).command(namespace)
    action = "Apply the cluster's manifest with its last version, and check it again. Without a manifest, run:"
    return manual(f"{action}\n{command} -p version=LAST_VERSION", reason)


def deleted_cluster(cluster: ClusterHandle, severity: str = CRITICAL) -> list[Finding]:
    """Report the volumes of a cluster that has no InnoDBCluster."""
    claims = earlier_claims(cluster, None)
    if not claims:
        return []
    names = [name_of(claim) for claim in claims]
    seen = f"there is no InnoDBCluster {cluster}, but its volumes remain (PVC {', '.join(names)})"
    catalog = catalog_or_error(cluster.name)
    backup = None if isinstance(catalog, str) else newest_backup(catalog, cluster.name, cluster.namespace, claims)
    if gone := find_missing_first_volume(cluster, None, servers_for(claims)):
        cure = gone.move_volume
    elif backup:
        reason = f"{sentence(seen)} This starts it on them, with the version and the settings in backup {backup.name}."
        cure = submit("deploy-cluster", reason, cluster=cluster.name)
    else:
        cure = ask_for_version(cluster.name, cluster.namespace)
    advice = [cure]
    if own := [name_of(claim) for claim in claims if is_claim_of(claim, cluster.name)]:
        action = f"Only if it was deleted on purpose, run:\nkubectl delete pvc {' '.join(own)} -n {cluster.namespace}"
        advice.append(manual(action, f"Deleting the volumes of {cluster} destroys its data.", Risk.DATA_LOSS))
    finding = Finding(CHECK, severity, seen, "the cluster was deleted, but its data was not", advice=advice)
    return [finding.in_namespace(cluster.namespace)]


def lost_cluster(cluster: str, namespace: str) -> list[Finding]:
    """Report the backups of a cluster that has neither an InnoDBCluster nor volumes."""
    catalog = catalog_or_error(cluster)
    if isinstance(catalog, str) or not catalog.of(cluster, namespace):
        return []
    seen = f"there is no InnoDBCluster {cluster} and none of its volumes, but this namespace has backups of it"
    source = "its newest backup and any binlog archive"
    reason = f"{sentence(seen)} This restores it from {source}. If it has a standby, promote that instead."
    restore = submit("restore", reason, cluster=cluster, create=True, backup="latest")
    finding = Finding(
        "cluster", CRITICAL, seen, "the cluster is lost, unless it was deleted on purpose", advice=[restore]
    )
    return [finding.in_namespace(namespace)]


def unfinished_deletion(cluster: Cluster, servers: Sequence[Object]) -> list[Finding]:
    """Report a deleted InnoDBCluster that has outlived its servers. Operator 9.3 left one after it had restarted."""
    if servers or not cluster.is_being_deleted:
        return []
    seen = f"the InnoDBCluster {cluster.name} is deleted and has no servers, but a finalizer keeps it"
    patch = json.dumps({"metadata": {"uid": cluster.uid, "finalizers": None}})
    command = kubectl(f"patch innodbcluster {cluster.name} -n {cluster.namespace} --type=merge -p '{patch}'")
    action = f"If that lasts for a minute, run this, which keeps the volumes, and then run check-cluster:\n{command}"
    return [Finding(CHECK, CRITICAL, seen, "it cannot be created again", advice=[manual(action, sentence(seen))])]


def empty_group(kube: Kube, cluster: Cluster, members: Collection[str] = ()) -> list[Finding]:
    """Report a new InnoDBCluster whose first server lacks the data that the other servers' old volumes have."""
    if len(members) >= cluster.server_count:
        return []
    try:
        gone = find_missing_first_volume(ClusterHandle(kube, cluster.name), cluster, cluster.server_count, members)
    except Forbidden:
        return []
    if gone is None:
        return []
    impact = "the group has none of that data, and a rebuild would overwrite it"
    return [Finding(CHECK, CRITICAL, str(gone), impact, advice=[gone.move_volume, gone.delete_volumes])]


def recreated_without_secret(kube: Kube, cluster: Cluster) -> list[Finding]:
    """Report a new InnoDBCluster on old volumes that cannot be examined, because its root Secret is gone."""
    if cluster.is_initialized or kube.find("secrets", cluster.root_secret):
        return []
    findings = empty_group(kube, cluster) or recreated_cluster(kube, cluster, [])
    seen = f"its root Secret {cluster.root_secret} is gone"
    return [replace(each, seen=f"{each.seen}; {seen}").in_namespace(kube.namespace) for each in findings]


def recreated_cluster(kube: Kube, cluster: Cluster, servers: Sequence[Object]) -> list[Finding]:
    """Report a new InnoDBCluster whose servers the operator cannot set up, because they have earlier data."""
    read_only = [each for each in setup_failures(kube, servers, exits=1) if each.is_read_only]
    if cluster.is_initialized and not read_only:
        return []
    try:
        claims = earlier_claims(ClusterHandle(kube, cluster.name), cluster)
    except Forbidden:
        return []
    if not claims:
        return []
    seen = f"the InnoDBCluster {cluster.name} was created on the volumes of an earlier cluster"
    reason = f"{sentence(seen)} This gives the operator access to them, and keeps their data."
    routers = min(cluster.router_count, 9)
    cure = submit("deploy-cluster", reason, cluster=cluster.name, servers=cluster.server_count, routers=routers)
    if will_load_initial_data(cluster):
        cure = removal_advice(cluster)
    seen = "; ".join([seen, *map(str, read_only[:1])])
    impact = "the operator cannot set up these servers, and starts the Routers only once all have joined"
    return [Finding(CHECK, CRITICAL, seen, impact, advice=[cure])]
