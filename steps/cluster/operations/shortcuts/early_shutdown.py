"""Shuts down the server of a deleted pod as soon as the operator is done with it.

The pod's preStop hook sleeps for 60 s before it does the same, so that the operator can first remove the member.
"""

import re
from collections.abc import Sequence

from steps.clients.kube.api import Object
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import address_of, is_terminating, name_of
from steps.clients.mysql.connection import SERVER_PORT, query, session
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.operator.names import POD_FINALIZERS
from steps.cluster.model.operator.server_container import SERVER_CONTAINER, is_running
from steps.cluster.state.topology import View, query_view
from steps.core.documents import lookup
from steps.core.log import log

TIMEOUT_SECONDS = 3.0

_OPERATOR_HOOK = re.compile(r"sh -c sleep \d+ && mysqladmin -ulocalroot shutdown")
"""The preStop hook of operators 8.4.0 to 26.10.0. Any other hook may have work to do, and is left to finish."""


def released_servers(pods: Sequence[Object]) -> list[Object]:
    """Return the deleted pods whose servers only wait for their hook.

    There are none while the operator holds any deleted pod, because it may need the other servers to remove that one.
    """
    deleted = [pod for pod in pods if is_terminating(pod)]
    if any(finalizer in POD_FINALIZERS for pod in deleted for finalizer in Meta(pod).finalizers):
        return []
    return [pod for pod in deleted if _has_operator_hook(pod) and is_running(pod)]


def _has_operator_hook(pod: Object) -> bool:
    server = next(each for each in pod["spec"]["containers"] if each["name"] == SERVER_CONTAINER)
    command = lookup(server, "lifecycle", "preStop", "exec", "command") or []
    return _OPERATOR_HOOK.fullmatch(" ".join(command)) is not None


def shut_down(cluster: ClusterHandle, pod: Object) -> bool:
    """Shut down a released server cleanly, unless a group still depends on it. Return whether that was done."""
    name = name_of(pod)
    address = address_of(pod)
    with session(
        address, SERVER_PORT, cluster.credentials, what=name, timeout=TIMEOUT_SECONDS, read_timeout=TIMEOUT_SECONDS
    ) as connection:
        if _is_needed(cluster, query_view(connection)):
            return False
        # Another pod can get the address. If this one still runs now, the session is with its server.
        if Meta(pod).uid not in {Meta(each).uid for each in released_servers(cluster.servers())}:
            return False
        query(connection, "SHUTDOWN")
    log("server-stopped-early", cluster=cluster.name, pod=name)
    return True


def _is_needed(cluster: ClusterHandle, view: View) -> bool:
    """Return whether a released server is still in a group, and is not the last member of a deleted cluster.

    The operator also releases a pod whose member it has failed to remove, and never removes a cluster's only member.
    It cannot dissolve a group that is read-only, as after the last backup of a deletion.
    """
    if len(view.group) != 1:
        return bool(view.group)
    resource = cluster.find()
    return resource is not None and not resource.is_being_deleted
