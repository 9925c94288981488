"""Rolls back a failed upgrade. The rollback is idempotent, and needs only the state saved in the cluster lock.

`spec.version` is restored first. Pods that failed with the new version are then deleted, because a StatefulSet
does not replace them. Upgraded members are downgraded one at a time, as in a rolling restart. If a newer series has
already changed their data files, nothing is forced and the group keeps serving.
"""

from collections.abc import Callable, Mapping
from typing import Any

from steps.clients.kube.api import Object
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import is_ready, name_of
from steps.cluster.locks.cluster_lock import ClusterLock, read_annotation
from steps.cluster.locks.record import rebuild_advice
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.operator.images import ROUTER_CONTAINER, has_run, resume_updates, tag, template_tag
from steps.cluster.model.operator.names import router_deployment
from steps.cluster.model.operator.server_container import SERVER_CONTAINER
from steps.cluster.model.version_path import Back
from steps.cluster.operations.restarts.down_members import delete_broken, suspend_rollback, wait_for_members
from steps.cluster.operations.restarts.restart import restart
from steps.cluster.operations.restarts.restart_plan import SPARED, Method, RestartOptions, server_instance
from steps.cluster.operations.restarts.revisions import REVISION_LABEL
from steps.cluster.state.waiting import ClusterSnapshot, read_cluster, wait_until
from steps.core.errors import Refused, StepError, Temporary, TimedOut
from steps.core.log import log
from steps.core.polling import now, poll

ROLLBACK_FAILED = "THE ROLLBACK ALSO FAILED"
"""Prefix of the message that `try_rollback` returns after a failed rollback."""
NAME = "upgrade-cluster"
"""Name of the step. It is also stored in the `fault` field of the cluster lock."""
OPERATOR_SECONDS = 120.0
"""Time allowed for the operator to update the pod templates to a new version."""
MEMBER_SECONDS = 720.0
"""Time allowed for a member to rejoin the group after its pod was recreated."""
ROUTERS_SECONDS = 300.0


class RollbackNotPossible(Refused):
    """An in-place rollback is impossible, because data files were upgraded or another client changed spec.version."""


def set_version(cluster: ClusterHandle, version: str, router: str | None) -> None:
    """Set the version of the servers and Routers in the InnoDBCluster.

    Args:
        router: New value of ``spec.router.version``, or None to leave it to the operator.
    """
    cluster.patch({"spec": {"version": version, "router": {"version": router}}})


def wait_for_operator(
    cluster: ClusterHandle, version: str, router: str | None, seconds: float, check: Callable[[], None] = lambda: None
) -> None:
    """Wait until the operator has updated the pod templates to the given versions, or raise TimedOut.

    Args:
        check: Called before each attempt. If it raises, the wait ends.
    """
    names = {"statefulsets": cluster.name, "deployments": router_deployment(cluster.name)}
    expected = {"statefulsets": version, "deployments": router if router is not None else version}
    for _ in poll(seconds, interval=0.5):
        check()
        servers = cluster.kube.get("statefulsets", cluster.name)
        routers = cluster.kube.find("deployments", names["deployments"])
        current_tags = {"statefulsets": template_tag(servers, SERVER_CONTAINER)}
        if routers is not None:
            current_tags["deployments"] = template_tag(routers, ROUTER_CONTAINER)
        if all(current_tags[kind] == expected[kind] for kind in current_tags):
            return
    details = ", ".join(f"{kind} {names[kind]} {found_tag or '(no tag)'}" for kind, found_tag in current_tags.items())
    raise TimedOut(
        f"The operator did not apply spec.version={version} within {seconds:.0f} s. The pod templates have: "
        f"{details}. For the reason, see the events in kubectl describe innodbcluster {cluster} "
        f"-n {cluster.namespace}. If the version is newer than the operator, upgrade the operator first."
    )


def wait_for_routers(
    cluster: ClusterHandle,
    version: str,
    *,
    seconds: float,
    check: Callable[[ClusterSnapshot], None] = lambda snapshot: None,
) -> None:
    """Wait until every Router has the given image tag and is ready.

    Args:
        check: Called with each snapshot. If it raises, the wait ends.

    Raises:
        TimedOut: The Routers were not ready within `seconds`.
    """

    def unmet(snapshot: ClusterSnapshot) -> str:
        check(snapshot)
        expected = snapshot.cluster.router_count
        upgraded = [pod for pod in snapshot.routers if tag(pod["spec"], ROUTER_CONTAINER) == version and is_ready(pod)]
        if len(upgraded) == len(snapshot.routers) >= expected:
            return ""
        return f"Routers of version {version} ready: {len(upgraded)} of {expected} ({len(snapshot.routers)} pods)"

    goal, deadline = f"{cluster}: Routers of version {version}", now() + seconds
    wait_until(cluster, unmet, what=goal, deadline=deadline)


def roll_back(cluster: ClusterHandle, lock: ClusterLock) -> list[str]:
    """Restore the version that a cluster had before an upgrade, and return a description of each change.

    Nothing is done if the cluster has been deleted.

    Args:
        lock: The cluster lock that the upgrade acquired.

    Raises:
        RollbackNotPossible: An in-place rollback is impossible. The message names the alternatives.
        Temporary: The rollback should be retried later.
        StepError: A member does not rejoin with the old version either.
    """
    resource = cluster.find()
    before = lock.previous_state
    if resource is None or not before.get("version") or resource.is_being_deleted:
        return []
    old, router = str(before["version"]), before.get("router")
    current = resource.version
    if current not in ("", old, str(before.get("target"))):
        raise RollbackNotPossible(
            f"spec.version of {cluster} is {current}, which this run did not set, so it was not changed."
        )
    changes = []
    _require_rollback_possible(cluster.servers(), before)
    if current == str(before.get("target")) != old:
        set_version(cluster, old, router)
        changes.append(f"spec.version set back to {old}")
        log("version-restored", cluster=cluster.name, version=old)
    wait_for_operator(cluster, old, router, OPERATOR_SECONDS)
    changes += _delete_broken(cluster.kube, read_cluster(cluster), old)
    if down := wait_for_members(cluster, MEMBER_SECONDS):
        return [*changes, _finish_without(cluster, lock, old, down)]
    changes += _restore_servers(cluster, lock, old)
    wait_for_routers(cluster, router or old, seconds=ROUTERS_SECONDS)
    # Re-enable rolling updates last, so that the StatefulSet does not start replacing pods during the rollback.
    resume_updates(cluster.kube, cluster.name)
    log("upgrade-rolled-back", cluster=cluster.name, version=old)
    return changes


def _require_rollback_possible(servers: list[Object], before: Mapping[str, Any]) -> None:
    if before.get("back", Back.IN_PLACE) == Back.IN_PLACE:
        return
    target = str(before.get("target"))
    changed = [name_of(pod) for pod in servers if tag(pod["spec"], SERVER_CONTAINER) == target and has_run(pod)]
    if changed and len(servers) == 1:
        raise RollbackNotPossible(
            f"{changed[0]}, the only server, has already run {target}, and {before['version']} cannot use "
            f"data files of another series, so nothing was rolled back. Fix the server and run {NAME} with "
            f"version={target} again, or restore a backup into a new cluster of version {before['version']}."
        )
    if changed:
        subject = f"{', '.join(changed)} {'has' if len(changed) == 1 else 'have'}"
        raise RollbackNotPossible(
            f"{subject} already run {target}, and {before['version']} cannot use data files of "
            "another series, so nothing was rolled back. The group keeps serving with both versions, and the "
            f"StatefulSet does not replace pods (update strategy OnDelete). Either fix the cause and run {NAME} with "
            f"version={target} again to resume, or follow the rollback plan that the run printed."
        )


def _delete_broken(kube: Kube, snapshot: ClusterSnapshot, old: str) -> list[str]:
    upgraded = [pod for pod in snapshot.servers if tag(pod["spec"], SERVER_CONTAINER) != old]
    deleted = delete_broken(kube, snapshot, upgraded, "it did not start with the new version")
    return [f"deleted pod {name}, which did not start" for name in deleted]


def _finish_without(cluster: ClusterHandle, lock: ClusterLock, old: str, down: list[str]) -> str:
    """Finish a rollback while members are down, and return advice. Raise StepError if a pod must still be replaced.

    Replacing a pod now would risk the quorum, and the StatefulSet replaces every pod of another revision as soon as its
    rolling updates are enabled.
    """
    revision = (cluster.kube.get("statefulsets", cluster.name).get("status") or {}).get("updateRevision")
    outdated = [
        f"pod {name_of(pod)} must be replaced"
        for pod in cluster.servers()
        if tag(pod["spec"], SERVER_CONTAINER) != old or Meta(pod).labels.get(REVISION_LABEL) != revision
    ]
    if outdated:
        raise suspend_rollback(cluster, lock.workflow, down, outdated)
    resume_updates(cluster.kube, cluster.name)
    log("upgrade-rolled-back", cluster=cluster.name, version=old)
    return f"every pod has version {old}. {rebuild_advice(cluster.name, down).rstrip('.')}"


def _restore_servers(cluster: ClusterHandle, lock: ClusterLock, old: str) -> list[str]:
    identities = {
        name_of(pod): server_instance(pod).uid if tag(pod["spec"], SERVER_CONTAINER) != old else SPARED
        for pod in cluster.servers()
    }
    remaining = [name for name, uid in identities.items() if uid != SPARED]
    if not remaining:
        return []
    restart(
        cluster,
        # Allow downtime, because the user already had to accept it to upgrade a cluster of one or two servers.
        RestartOptions(method=Method.POD, original_identities=identities, allow_outage=True),
        workflow=lock.workflow,
    )
    return [f"{name} was downgraded to {old}" for name in remaining]


def rollback_from_lock(kube: Kube, cluster: str, lock: ClusterLock) -> None:
    """Roll back an interrupted upgrade if that is possible in place. The exit handler and `reap` call this.

    Nothing is done unless `lock` is set on the InnoDBCluster. A run that never acquired the lock has changed nothing,
    and another run may have set the current version.
    """
    resource = kube.find_cluster(cluster)
    if resource is None or read_annotation(resource) != lock:
        return
    try:
        for change in roll_back(ClusterHandle(kube, cluster), lock):
            log("change-undone", what=change)
    except RollbackNotPossible as error:
        log("rollback-refused", cluster=cluster, why=str(error))


def try_rollback(cluster: ClusterHandle, lock: ClusterLock) -> str:
    """Roll back, and return a sentence that describes the result.

    If the rollback fails, the exit handler or `reap` retries it.
    """
    try:
        changes = roll_back(cluster, lock)
    except RollbackNotPossible as error:
        return str(error)
    except Temporary:
        raise
    except StepError as error:
        log("rollback-failed", cluster=cluster.name, why=str(error))
        return f"{ROLLBACK_FAILED}: {error}"
    snapshot = read_cluster(cluster)
    details = "; ".join(changes) or "nothing had been changed yet"
    return (
        f"The cluster was rolled back to {lock.previous_state['version']}: {details}. Group status: "
        f"{snapshot.topology.summary()}."
    )
