"""The checks before an upgrade: upgrade path, configuration, accounts, group health and backups."""

from dataclasses import dataclass, replace
from datetime import timedelta

from steps.backups.physical.seeding.requirements import version_problems
from steps.clients.kube.metadata import Meta
from steps.clients.mysql.version import Version, parse_version, version_or_zero
from steps.cluster.locks.hold import lock_refusals
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.operator import version as operator_version
from steps.cluster.model.operator.images import ROUTER_CONTAINER, STRATEGY_ANNOTATION, tags, template_tag
from steps.cluster.model.operator.server_container import SERVER_CONTAINER
from steps.cluster.model.options import accepted_findings
from steps.cluster.model.releases import router_for
from steps.cluster.model.version_path import lowest, upgrade_path
from steps.cluster.operations.election import election_weights
from steps.cluster.operations.restarts.refusals import restart_refusals
from steps.cluster.operations.restarts.restart import reasons_not_to_restart
from steps.cluster.operations.restarts.restart_plan import restart_order
from steps.cluster.operations.switching.rules import SWITCH_LOSSES
from steps.cluster.state.waiting import ClusterSnapshot, read_settled_cluster
from steps.core.errors import BadParameters, StepError
from steps.core.parameters.spelling import duration_seconds
from steps.orchestration.frame.measured import NO_ROUTER
from steps.runbooks.upgrade_cluster.compatibility import ACCEPTABLE, findings
from steps.runbooks.upgrade_cluster.plan import UpgradePlan
from steps.runbooks.upgrade_cluster.revert import sync_refusals
from steps.runbooks.upgrade_cluster.survey import inspect_servers, server_versions
lazy from steps.backups.catalog.model import Catalog


@dataclass(frozen=True)
class UpgradeRequest:
    """The parsed parameters of an upgrade.

    Attributes:
        backup_max_age: Maximum age of the newest good backup, or None if no backup is required.
        make_backup: Whether to create a backup if none is recent enough.
        accepted: Names of the accepted findings.
        measure: Whether test clients write during the upgrade.
        allow_outage: Whether servers may restart in a cluster of one or two servers.
        sync_paused: Whether the user has confirmed that Argo CD or Flux will not revert the version.
    """

    version: Version
    backup_max_age: timedelta | None
    make_backup: bool
    accepted: tuple[str, ...]
    measure: bool
    allow_outage: bool
    sync_paused: bool


def parse_request(
    version: str,
    backup_max_age: str,
    make_backup: bool,
    accept: str | None,
    measure: bool,
    allow_outage: bool,
    sync_paused: bool,
) -> UpgradeRequest:
    """Parse the parameters of an upgrade. Raise BadParameters if `version`, `backup-max-age` or `accept` is invalid."""
    target = parse_version(version)
    if target is None or str(target) != version:
        raise BadParameters(f"version: {version!r} is not a version. Use three or four numbers, such as 9.7.4.")
    names = tuple(accepted_findings(accept, [*ACCEPTABLE, *SWITCH_LOSSES]))
    return UpgradeRequest(
        version=target,
        backup_max_age=parse_age(backup_max_age),
        make_backup=make_backup,
        accepted=names,
        measure=measure,
        allow_outage=allow_outage,
        sync_paused=sync_paused,
    )


def parse_age(text: str) -> timedelta | None:
    """Parse an age such as 24h, 90m or 2d, or raise BadParameters. Return None for 0."""
    if text == "0":
        return None
    seconds = duration_seconds(text)
    if seconds is None:
        raise BadParameters(
            f"backup-max-age: {text!r} is not a duration. Use a value such as 24h or 2d, or 0 to require no backup."
        )
    return timedelta(seconds=seconds)


def preflight(
    cluster: ClusterHandle, request: UpgradeRequest, backups: Catalog | str | None, workflow: str
) -> tuple[UpgradePlan, ClusterSnapshot]:
    """Run all checks without changing anything. Return the plan, including its obstacles, and the cluster snapshot.

    Args:
        backups: The backup catalog, or the reason why it could not be read. None if no backup is required.
        workflow: Name of this run's workflow. A cluster lock that this workflow holds does not block the upgrade.

    Raises:
        StepError: The servers cannot be queried, so no plan can be made.
    """
    snapshot = read_settled_cluster(cluster)
    if not snapshot.topology.members:
        raise StepError(f"Nothing was changed: {'; '.join(reasons_not_to_restart(snapshot, allow_outage=True))}")
    reasons = lock_refusals(snapshot.cluster, workflow)
    if request.measure and not snapshot.ready_routers:
        reasons.append(NO_ROUTER)
    versions = server_versions(snapshot.topology, cluster.credentials)
    images = tags(snapshot.servers, SERVER_CONTAINER)
    previous_version = _previous_version(cluster.kube, snapshot, request.version)
    # Also consider the versions in the image tags, because a restarted server runs the version of its pod's image.
    all_versions = [*versions.values(), *filter(None, map(parse_version, images.values()))]
    path = upgrade_path(lowest(all_versions), request.version)
    highest = max(versions.values())
    if not path.refused and highest > request.version:
        path = upgrade_path(highest, request.version)
    reasons += [path.refused] if path.refused else []
    obstacles = operator_version.finding(
        operator_version.read_operator(cluster.kube, snapshot.cluster, snapshot.servers), request.version
    )
    obstacles += findings(
        inspect_servers(cluster.kube, snapshot.cluster, snapshot.topology, cluster.credentials),
        path.current,
        request.version,
    )
    if not path.refused:
        reasons += [str(finding) for finding in obstacles if finding.stops and finding.name not in request.accepted]
    outdated = [pod for pod, tag in images.items() if tag != str(request.version)]
    outdated += [pod for pod, version in versions.items() if version != request.version and pod not in outdated]
    order = restart_order(outdated, snapshot.topology, election_weights(snapshot.topology, cluster.credentials))
    routers = tags(snapshot.routers, ROUTER_CONTAINER)
    router_version = router_for(str(request.version), snapshot.cluster.router_version)
    current_tags = (router_version, str(request.version))
    allow_outage = request.allow_outage or not order
    reasons = (
        restart_refusals(snapshot, cluster.credentials, order, allow_outage=allow_outage, accepted=request.accepted)
        + reasons
    )
    backup, missing = _backup(cluster.name, cluster.namespace, request, backups, path.current)
    if missing and not request.make_backup and order:
        reasons.append(missing)
    plan = UpgradePlan(
        cluster=cluster.name,
        path=path,
        versions=versions,
        images=images,
        order=tuple(order),
        primary=snapshot.topology.primary_pod,
        routers=snapshot.cluster.router_count,
        routers_behind=tuple(f"{pod} {tag}" for pod, tag in routers.items() if tag not in current_tags),
        router_version=router_version,
        old=previous_version,
        backup=missing or backup,
        make_backup=bool(missing) and request.make_backup and bool(order),
        findings=tuple(obstacles),
        refusals=tuple(reasons),
        warnings=_warnings(snapshot, versions, images, request.version),
        updates_paused=STRATEGY_ANNOTATION in Meta(cluster.kube.get("statefulsets", cluster.name)).annotations,
    )
    if not (plan.is_done or path.refused or request.sync_paused):
        plan = replace(plan, refusals=(*sync_refusals(snapshot.cluster, str(request.version)), *plan.refusals))
    return plan, snapshot


def _previous_version(kube: Kube, snapshot: ClusterSnapshot, target: Version) -> str:
    """Return the version to roll back to, from the cluster's spec or else from its images."""
    requested = snapshot.cluster.version
    if requested and requested != str(target):
        return requested
    servers = kube.find("statefulsets", snapshot.cluster.name)
    template_version = template_tag(servers, SERVER_CONTAINER)
    if template_version and template_version != str(target):
        return template_version
    # An earlier upgrade stopped partway, so take the previous version from the servers that still run it.
    others = set(tags(snapshot.servers, SERVER_CONTAINER).values()) - {str(target), ""}
    # Choose the lowest version other than the target. Tags that are not version numbers sort last.
    ordered = sorted(others, key=lambda tag: (parse_version(tag) is None, version_or_zero(tag), tag))
    return ordered[0] if ordered else requested or template_version


def _backup(
    cluster: str, namespace: str, request: UpgradeRequest, backups: Catalog | str | None, current: Version
) -> tuple[str, str]:
    """Check for a recent backup. Return `(description, "")` if the check passes, and `("", refusal)` if it fails.

    A physical backup is considered only if it can be restored on `current`, the version before the upgrade.
    """
    if request.backup_max_age is None or backups is None:
        return "not required (backup-max-age=0)", ""
    limit = _hours(request.backup_max_age)
    if isinstance(backups, str):
        return "", f"cannot check for a backup newer than {limit}: {backups}"
    candidates = backups.latest(cluster, namespace, physical=True)
    full = [backup for backup in candidates if backup.verdict != "FAIL" and not backup.selection]
    good = [
        backup for backup in full if not (backup.physical and version_problems(backup.server_version, str(current)))
    ]
    usable = f" that {current} can restore" if full[:1] != good[:1] else ""
    run = "run backup, or set make-backup=true"
    if not good:
        return "", f"there is no good full backup of {cluster}{usable}: {run}"
    newest = good[0]
    age = backups.at - newest.data_time
    if age > request.backup_max_age:
        return "", f"the newest good backup {newest.name}{usable} is {_hours(age)} old, but the limit is {limit}: {run}"
    return f"{newest.name}, {_hours(age)} old" + (", verified" if newest.verdict == "PASS" else ""), ""


def _hours(age: timedelta) -> str:
    seconds = age.total_seconds()
    if seconds < 120:
        return f"{seconds:.0f} s"
    return f"{seconds / 60:.0f} min" if seconds < 7200 else f"{seconds / 3600:.0f} h"


def _warnings(
    snapshot: ClusterSnapshot, versions: dict[str, Version], images: dict[str, str], target: Version
) -> tuple[str, ...]:
    warnings = []
    mismatched = sorted(
        pod for pod, tag in images.items() if pod in versions and parse_version(tag) not in (None, versions[pod])
    )
    if mismatched:
        mismatches = (f"{pod} has image {images[pod]} but reports version {versions[pod]}" for pod in mismatched)
        warnings.append(f"image and server versions differ: {', '.join(mismatches)}")
    routers = tags(snapshot.routers, ROUTER_CONTAINER)
    router = router_for(str(target), snapshot.cluster.router_version)
    newest = max(target, version_or_zero(router))
    if newer := sorted({tag for tag in routers.values() if version_or_zero(tag) > newest}):
        warnings.append(f"Routers run {', '.join(newer)}, which is newer than {target}; they will be set to {router}")
    if snapshot.cluster.spec.get("readReplicas"):
        warnings.append(
            "the read replicas are not upgraded, and MySQL does not support a replica that is older than its source"
        )
    if snapshot.cluster_set.role == "primary" and snapshot.cluster_set.clusters > 1:
        warnings.append(f"the replica clusters of the ClusterSet are not upgraded; upgrade them to {target} first")
    return tuple(warnings)
