"""The deploy-cluster step, which creates or updates a cluster and verifies that it accepts writes."""

from __future__ import annotations

import os
from dataclasses import dataclass

import click

from steps.backups.loading.stored_request import mark_new_cluster
from steps.clients.kube.errors import Conflict
from steps.clients.mysql.connection import ROUTER_RW_PORT, SERVER_PORT, Credentials
from steps.cluster import client, tls
from steps.cluster.client import CLUSTERS, Kube
from steps.cluster.cluster_set import cluster_set_of
from steps.cluster.credentials import root_credentials
from steps.cluster.operator.accounts import revoke_foreign_access
from steps.cluster.operator.old_volumes import OldVolumes, claim_of, describe_old_data, leftover_claims, unused_claims
from steps.cluster.operator.rejection import rejection_error
from steps.cluster.policy.declared import with_declared
from steps.cluster.spec import gitops
from steps.cluster.spec.innodbcluster import (
    CREATED_BY_ANNOTATION,
    KEEP,
    QUANTITY,
    SETTINGS,
    VERSION,
    ClusterRequest,
    compare,
    drills_of,
    even_count_warning,
    new_cluster,
    new_password,
    root_secret,
    secret_name,
)
from steps.cluster.spec.quota import fit_quota
from steps.cluster.waiting import ClusterRejected, ClusterSnapshot, is_rejected, wait_until
from steps.cluster.write_check import prove_write
from steps.core.declare import option, parameter, step, target_options
from steps.core.errors import Refused, Temporary
from steps.core.log import log
from steps.core.polling import now, poll_until


@dataclass(frozen=True)
class DeployClusterOutputs:
    change: str = parameter("Effect on the InnoDBCluster: created, changed or unchanged.", is_global=True)
    primary: str = parameter("Pod of the primary.", is_global=True)
    members_online: int = parameter("Number of members that are ONLINE.", is_global=True)
    drills: str = parameter(
        "Whether drills may inject faults into the cluster: allowed (the default for a new cluster) or forbidden.",
        is_global=True,
    )
    router_address: str = parameter("Address and port of the Router for writes.", is_global=True)
    seconds: float = parameter("Seconds until the cluster was ready and tested.", is_global=True)
    summary: str = parameter(
        "Summary of the result, including whether the volumes of an earlier cluster with this name were reused.",
        is_global=True,
    )
    git_change: str = parameter(gitops.OUTPUT_HELP, is_global=True, default="")


@step("deploy-cluster")
@target_options
@option(
    "--servers", type=click.IntRange(1, 9), default=3, help="Number of MySQL servers. An odd number is recommended."
)
@option("--routers", type=click.IntRange(0, 9), default=2, help="Number of MySQL Routers, which clients connect to.")
@option(
    "--version",
    type=VERSION,
    default=None,
    help="MySQL version. If empty, the operator uses the newest version that it supports.",
)
@option(
    "--mycnf",
    type=SETTINGS,
    default=None,
    help="Server settings of a new cluster, as name=value pairs separated by semicolons. If empty, the defaults apply.",
)
@option("--storage", type=QUANTITY, default="5Gi", help="Volume size of each server in a new cluster.")
@option(
    "--environment",
    type=click.Choice(["test", "production", KEEP]),
    default=KEEP,
    help="Purpose of the cluster. In production, drills need an approval. With keep, an existing cluster is not "
    "changed, and a new one is set to test.",
)
@option(
    "--drills",
    type=click.Choice(["allowed", "forbidden", KEEP]),
    default=KEEP,
    help="Whether drills may inject faults into this cluster. With keep, an existing cluster is not changed, and a "
    "new one allows drills.",
)
@option(
    "--backups",
    type=click.Choice(["on", "off", KEEP]),
    default=KEEP,
    help="Whether backups of this cluster are created, verified and pruned on schedule. With keep, an existing "
    "cluster keeps its setting, and a new cluster has no scheduled backups.",
)
@option(
    "--binlogs",
    type=click.Choice(["on", "off", KEEP]),
    default=KEEP,
    help="Whether every transaction is archived for point-in-time recovery. With keep, an existing cluster keeps "
    "its setting, and a new cluster does not archive.",
)
@option(
    "--timeout-seconds",
    type=click.IntRange(10, 7200),
    default=600,
    help="Seconds to wait until all members are ONLINE and all Routers are ready.",
)
def deploy_cluster(
    namespace: str,
    cluster: str,
    servers: int,
    routers: int,
    version: str | None,
    mycnf: str | None,
    storage: str,
    environment: str,
    drills: str,
    backups: str,
    timeout_seconds: int,
    binlogs: str = KEEP,
) -> DeployClusterOutputs:
    """Create an InnoDBCluster, or update an existing one to match the options.

    The step waits until performance_schema shows every member as ONLINE and every Router is ready. It then writes a row
    through the Router and reads it back on every member. Running it again changes nothing. It never removes servers or
    Routers; use scale-cluster for that.
    """
    started = now()
    kube = client.connect(namespace)
    request = ClusterRequest(
        servers=servers,
        routers=routers,
        version=version or "",
        mycnf=mycnf or "",
        storage=storage,
        environment=environment,
        drills=drills,
        backups=backups,
        binlogs=binlogs,
    )
    if warning := even_count_warning(servers):
        log("warning-given", message=warning)
    leftover = leftover_claims(kube, cluster, servers)
    if leftover:
        log("warning-given", message=describe_old_data(cluster, leftover))
    if unused := unused_claims(kube, cluster, servers):
        hint = (
            "may contain newer data of the earlier cluster, which will be ignored. To use that data, deploy as "
            "many servers as the earlier cluster had."
        )
        log("warning-given", message=f"PVC {', '.join(unused)} {hint}")
    existing = kube.find_cluster(cluster)
    change = create_or_update(kube, cluster, request)
    git_change = gitops.announce(existing, compare(existing, request).patch.get("spec", {})) if existing else ""
    resource = kube.cluster(cluster)
    credentials = root_credentials(kube, resource)
    old = OldVolumes.of(kube, resource, credentials, servers)

    def unmet(snapshot: ClusterSnapshot) -> str:
        missing = snapshot.missing(servers, routers)
        return "; ".join(filter(None, [old.adopt(snapshot), missing])) if missing else ""

    goal = f"{cluster}: {servers} members ONLINE, {routers} Routers ready"
    try:
        snapshot = wait_until(
            kube,
            cluster,
            credentials,
            unmet,
            what=goal,
            deadline=started + timeout_seconds,
        )
    except ClusterRejected as error:
        raise rejection_error(kube, resource) from error
    host, port = write_address(kube, cluster, snapshot)
    members = {member.pod: member.address for member in snapshot.topology.members}
    if not cluster_set_of(snapshot.topology, credentials).is_replica:
        write_seconds = _verify_write(host, port, members, credentials, deadline=started + timeout_seconds)
        log("write-verified", address=f"{host}:{port}", members=len(members), seconds=round(write_seconds, 3))
    primary = snapshot.topology.primary
    if old.pods and primary:
        revoke_foreign_access(kube, cluster, primary.address, credentials)
    used = leftover or [claim_of(pod) for pod in old.adopted]
    return DeployClusterOutputs(
        change=change,
        primary=primary.pod if primary else "",
        members_online=snapshot.topology.online,
        drills=drills_of(with_declared(kube, resource)),
        router_address=f"{host}:{port}" if routers else "",
        seconds=round(now() - started, 3),
        summary="; ".join([f"{cluster}: {change}", *([describe_old_data(cluster, used)] if used else [])]),
        git_change=git_change,
    )


def create_or_update(kube: Kube, cluster: str, request: ClusterRequest) -> str:
    """Create or update the InnoDBCluster. Return "created", "changed" or "unchanged".

    Raises:
        BadParameters: The server settings are invalid. Nothing was created.
        ClusterRejected: A cluster with this name exists, and the operator has rejected it.
        Refused: The request would remove a server or a Router, or needs a different runbook.
        Temporary: The cluster is being deleted.
    """
    existing = kube.find_cluster(cluster)
    if existing is None:
        # Validate before creating anything, so that a refused request does not leave a Secret behind.
        resource = new_cluster(cluster, request)
        mark_new_cluster(resource)
        # Refuse the request if Tiphys would be unable to verify the new cluster's TLS certificate.
        tls.trust_for(kube, resource)
        fit_quota(kube, resource)
        if kube.find("secrets", secret_name(cluster)) is None:
            kube.create("secrets", root_secret(cluster, new_password()))
            log("secret-created", secret=secret_name(cluster))
        try:
            kube.create(CLUSTERS, resource)
        except Conflict:
            return create_or_update(kube, cluster, request)  # Another client has just created the cluster.
        log("cluster-created", cluster=cluster, servers=request.servers, routers=request.routers)
        return "created"
    if existing.is_being_deleted:
        raise Temporary(
            f"InnoDBCluster {cluster} is being deleted. Wait for the deletion to finish, then deploy it again."
        )
    if is_rejected(existing) and not kube.servers(cluster):
        raise rejection_error(kube, existing)
    difference = compare(existing, request)
    if difference.refusals:
        raise Refused(". ".join(difference.refusals) + ". Nothing was changed.")
    for note in difference.notes:
        log("difference-ignored", cluster=cluster, what=note)
    creator = (existing.annotations).get(CREATED_BY_ANNOTATION)
    is_new = bool(creator) and creator == os.environ.get("TIPHYS_WORKFLOW")
    if not difference.patch:
        log("cluster-unchanged", cluster=cluster)
        return "created" if is_new else "unchanged"
    kube.patch_cluster(cluster, difference.patch, resource_version=existing.resource_version)
    log("cluster-changed", cluster=cluster, patch=difference.patch)
    return "created" if is_new else "changed"


def write_address(kube: Kube, cluster: str, snapshot: ClusterSnapshot) -> tuple[str, int]:
    """Return the host and port for writes: the Router Service, or the primary if there are no Routers."""
    if snapshot.routers:
        return kube.service_address(cluster), ROUTER_RW_PORT
    assert snapshot.topology.primary is not None
    return snapshot.topology.primary.address, SERVER_PORT


def _verify_write(host: str, port: int, members: dict[str, str], credentials: Credentials, *, deadline: float) -> float:
    """Verify that the cluster accepts a write. Retry until the deadline, because a Router may still be starting."""
    for _ in poll_until(deadline, interval=1):
        try:
            return prove_write(host, port, members, credentials)
        except Temporary as error:
            log("condition-unmet", goal="a write through Router", missing=str(error))
            last_error = error
    raise last_error
