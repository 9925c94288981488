"""The rollback of set-config, which restores the stored configuration and the members' values from the lock."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from typing import Any

import mysql.connector

from steps.clients.mysql.connection import SERVER_PORT, Connection, session
from steps.clients.mysql.option_file import same_value, settings_of
from steps.clients.mysql.reserved import is_too_many_connections
from steps.cluster.locks.cluster_lock import ClusterLock, read_annotation
from steps.cluster.model.client import Kube
from steps.cluster.model.config import stored as cluster_config
from steps.cluster.model.config.stored import StoredConfig
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.operations.restarts.down_members import suspend_rollback, wait_for_members
from steps.cluster.operations.restarts.restart_plan import START_SECONDS, ServerInstance, server_instance
from steps.cluster.state.topology import server_addresses
from steps.core.errors import StepError, Temporary
from steps.core.log import log
from steps.runbooks.set_config.apply import SavedVariable, differences, read_variables, restore_variables
from steps.runbooks.set_config.restart import replace_crashing, roll

NAME = "set-config"
"""Name of the step. It is also stored in the `fault` field of the cluster lock."""

RESCUE = (
    "error 1040: all connections are in use. The server reserves one extra connection for an administrator. If it "
    "is free, run kubectl exec -it {pod} -c mysql -- mysql -uroot -p, then SET PERSIST max_connections = 151"
)


@dataclass(frozen=True)
class SavedConfig:
    """The state that set-config saves in the lock before its first change.

    Attributes:
        files: The stored configuration before the change.
        wrote: The configuration that the run writes.
        members: The previous variables of each member, by pod name.
        servers: The UID of each pod before the change.
    """

    files: StoredConfig
    wrote: StoredConfig
    members: Mapping[str, tuple[SavedVariable, ...]]
    servers: Mapping[str, str]

    @property
    def is_withdrawal(self) -> bool:
        """Whether the run only removes stored settings, because it could not read all members."""
        return not self.members

    def values(self) -> dict[str, Any]:
        """Serialize the saved state for storage in the cluster lock."""
        return asdict(self)

    @classmethod
    def of(cls, values: Mapping[str, Any]) -> SavedConfig:
        """Load the saved state from the cluster lock's values. Raise StepError if a manual edit made them invalid."""
        try:
            members = {
                str(pod): tuple(SavedVariable(**fields) for fields in variables)
                for pod, variables in values["members"].items()
            }
            return cls(
                StoredConfig(**values["files"]), StoredConfig(**values["wrote"]), members, dict(values["servers"])
            )
        except (KeyError, TypeError, AttributeError) as error:
            raise StepError(
                f"The state that set-config saved in the cluster lock is invalid ({error!r}). It was probably "
                "edited manually."
            ) from error


def undo(
    cluster: ClusterHandle,
    workflow: str,
    before: SavedConfig,
    *,
    stop_reason: Callable[[], str] = lambda: "",
) -> list[str]:
    """Restore and verify all settings, and return a description of each change. The call is idempotent.

    Args:
        workflow: Owner of the cluster lock.
        stop_reason: Polled while servers restart. A non-empty result stops the restarts.
        credentials: Defaults to the administrator in the cluster's Secret.

    Raises:
        StepError: Something could not be restored. The message names it.
    """
    changes = []
    current = cluster_config.read(cluster)
    if current != before.files:
        cluster_config.write(cluster, before.files, [before.wrote])
        changes.append("spec.mycnf and the ConfigMap were restored")
    static = any(not variable.dynamic for variables in before.members.values() for variable in variables)
    _restore_members(cluster, workflow, before, static)
    if static and (pods := _differing_pods(cluster, before)):
        identities = {pod: instance.uid for pod, instance in _instances(cluster).items()}
        roll(cluster, pods, identities, workflow=workflow, stop_reason=stop_reason)
        changes.append(f"restarted again: {', '.join(pods)}")
    remaining = _remaining_differences(cluster, before)
    if remaining:
        raise StepError(f"The rollback is incomplete: {'; '.join(remaining)}. Run check-cluster, then set-config.")
    if before.members:
        changes.append(f"the previous values were restored and verified on {', '.join(sorted(before.members))}")
    for line in changes:
        log("change-undone", what=line)
    return changes


def _restore_members(cluster: ClusterHandle, workflow: str, before: SavedConfig, static: bool) -> None:
    """Restore the members' variables, first on those that respond. Raise StepError if a member stays down."""
    failure = ""
    try:
        _on_each_member(cluster, before, restore_variables)
    except Temporary as error:
        failure = str(error)
    if not (static or failure):
        return
    deleted: set[str] = set()
    down = wait_for_members(
        cluster,
        START_SECONDS,
        lambda snapshot: static and replace_crashing(cluster.kube, snapshot, before.servers, deleted),
    )
    others = replace(before, members={pod: saved for pod, saved in before.members.items() if pod not in down})
    _on_each_member(cluster, others, restore_variables)
    if down:
        stopped = suspend_rollback(cluster, workflow, down, _remaining_differences(cluster, others))
        raise StepError(f"{stopped} {failure}".strip())


def _instances(cluster: ClusterHandle) -> dict[str, ServerInstance]:
    return {instance.pod: instance for instance in map(server_instance, cluster.servers())}


def _on_each_member(
    cluster: ClusterHandle,
    before: SavedConfig,
    action: Callable[[Connection, tuple[SavedVariable, ...]], Any],
) -> dict[str, Any]:
    """Run an action on every member and return the results by pod name. Raise errors only after trying all members."""
    addresses = server_addresses(cluster.servers())
    instances = cluster.read().server_count
    results, failures = {}, []
    for pod, saved in before.members.items():
        if not addresses.get(pod):
            # An unavailable member fails the rollback, because its mysqld-auto.cnf may still have the new values.
            if int(pod.rpartition("-")[2]) < instances:
                failures.append(f"{pod}: it is unavailable")
            else:
                log("member-skipped", pod=pod, why="it is no longer a member")
            continue
        try:
            with session(addresses[pod], SERVER_PORT, cluster.credentials, what=pod) as connection:
                results[pod] = action(connection, saved)
        except (mysql.connector.Error, StepError) as error:
            is_full = is_too_many_connections(error)
            rescue = f" ({RESCUE.format(pod=f'{pod} -n {cluster.namespace}')})" if is_full else ""
            failures.append(f"{pod}: {getattr(error, 'msg', '') or error}{rescue}")
    if failures:
        raise Temporary(f"These members could not be restored: {'; '.join(failures)}. The cluster stays locked.")
    return results


def _differing_pods(cluster: ClusterHandle, before: SavedConfig) -> list[str]:
    """Return the pods that still have a static variable to restore.

    A variable is restored if it matches either its previous runtime value or its previously configured value.
    """

    def differs(connection: Connection, saved: tuple[SavedVariable, ...]) -> bool:
        static = [variable for variable in saved if not variable.dynamic]
        return any(
            not _accepted(original, current, before.files)
            for original, current in zip(static, _now(connection, static), strict=True)
        )

    return [pod for pod, differ in _on_each_member(cluster, before, differs).items() if differ]


def _accepted(saved: SavedVariable, current: SavedVariable, files: StoredConfig) -> bool:
    """Return whether a static variable has been rolled back.

    It must equal either the value that the server ran with before the change, or the value that was configured then.
    """
    written = saved.persisted or settings_of(files.config_map).get(saved.name, saved.value)
    return same_value(current.value, saved.value) or same_value(current.value, written)


def _remaining_differences(cluster: ClusterHandle, before: SavedConfig) -> list[str]:
    """Describe everything that still differs from the saved state."""

    def compare(connection: Connection, saved: tuple[SavedVariable, ...]) -> list[str]:
        after = [
            replace(current, value=original.value)
            if not original.dynamic and _accepted(original, current, before.files)
            else current
            for original, current in zip(saved, _now(connection, saved), strict=True)
        ]
        return differences(saved, after)

    remaining = [f"{pod}: {line}" for pod, lines in _on_each_member(cluster, before, compare).items() for line in lines]
    return remaining + (["the stored configuration differs"] if cluster_config.read(cluster) != before.files else [])


def _now(connection: Connection, saved: Sequence[SavedVariable]) -> list[SavedVariable]:
    return read_variables(connection, {variable.name: variable.dynamic for variable in saved})


def undo_from_lock(kube: Kube, cluster: str, lock: ClusterLock) -> list[str]:
    """Roll back an interrupted run of set-config, and return a description of each change.

    Do nothing if `lock` is not set on the InnoDBCluster. A run that never acquired the lock has changed nothing.
    """
    resource = kube.find_cluster(cluster)
    if resource is None or read_annotation(resource) != lock:
        return []
    return undo(ClusterHandle(kube, cluster), lock.workflow, SavedConfig.of(lock.previous_state))
