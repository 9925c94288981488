"""Removes stored settings from a cluster that is degraded or down, possibly because of them."""

from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import replace

from steps.clients.kube.api import Object
from steps.clients.mysql.connection import SERVER_PORT, Credentials, session
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.operations.restarts.down_members import wait_for_members
from steps.cluster.operations.restarts.restart_plan import START_SECONDS, server_instance
from steps.cluster.state.topology import server_addresses
from steps.cluster.state.waiting import ClusterSnapshot
from steps.core.errors import StepError
from steps.core.termination import abort_if_stopped
from steps.runbooks.set_config.plan import config_with_settings
from steps.runbooks.set_config.restart import crashed_container, replace_crashing
from steps.runbooks.set_config.rollback import SavedConfig
from steps.runbooks.set_config.settings import Setting, forbidden
from steps.runbooks.set_config.side_effects import find_side_effects
from steps.runbooks.set_config.survey import TIMEOUT, read_stored


def plan_withdrawal(
    kube: Kube, snapshot: ClusterSnapshot, credentials: Credentials, requested: Sequence[Setting]
) -> SavedConfig | None:
    """Return the change of the stored configuration, or None unless the request only removes settings from it."""
    if not all(each.is_default for each in requested) or forbidden(requested):
        return None
    files = read_stored(ClusterHandle(kube, snapshot.cluster.name))
    if config_with_settings(files, requested) == files:
        return None
    removed = [*requested, *_companions(snapshot, credentials, requested)]
    return SavedConfig(files=files, wrote=config_with_settings(files, removed), members={}, servers={})


def _companions(snapshot: ClusterSnapshot, credentials: Credentials, requested: Sequence[Setting]) -> list[Setting]:
    """Return the settings that must be removed too, according to the first server that responds."""
    for pod, address in server_addresses(snapshot.servers).items():
        with (
            suppress(StepError),
            session(address, SERVER_PORT, credentials, what=pod, timeout=TIMEOUT, read_timeout=TIMEOUT) as connection,
        ):
            return find_side_effects(connection, requested).added
    return []


def restart_crashed(cluster: ClusterHandle, stop_reason: Callable[[], str]) -> list[str]:
    """Replace the pods whose servers crash, because each keeps its copy of the settings. Return their names."""
    deleted: set[str] = set()

    def replace_one(snapshot: ClusterSnapshot) -> str:
        abort_if_stopped(stop_reason)
        # A server that runs again may be in the middle of a recovery or a clone.
        stopped = [pod for pod in snapshot.servers if _has_crashed(pod) and not server_instance(pod).container]
        return replace_crashing(cluster.kube, replace(snapshot, servers=stopped), {}, deleted)

    if any(map(_has_crashed, cluster.servers())):
        wait_for_members(cluster, START_SECONDS, replace_one)
    return sorted(deleted)


def _has_crashed(pod: Object) -> bool:
    return bool(crashed_container(pod, 1))
