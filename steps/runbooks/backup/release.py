"""The `release-donor` step, which ends the clone session left on a server when a backup's pod is killed or lost."""

from dataclasses import dataclass

from steps.backups.physical.donor_session import (
    CLONE_LOCK,
    MONITOR_TIMEOUT_SECONDS,
    abandoned_session,
    end_session,
    holder,
)
from steps.clients.mysql.connection import SERVER_PORT, Credentials, session
from steps.cluster.model import client
from steps.cluster.model.credentials import root_credentials
from steps.cluster.state.topology import server_addresses
from steps.core.declare import parameter, step, target_options
from steps.core.errors import Temporary
from steps.core.log import log
from steps.core.polling import poll


@dataclass(frozen=True)
class ReleaseDonorOutputs:
    ended: int = parameter("Number of sessions that were ended.")


@step("release-donor")
@target_options
def release_donor(namespace: str, cluster: str) -> ReleaseDonorOutputs:
    """End the sessions that interrupted physical backups left on a cluster's servers, and free their archived redo.

    Running backups and clones between members are not affected.
    """
    kube = client.connect(namespace)
    if (resource := kube.find_cluster(cluster)) is None:
        return ReleaseDonorOutputs(0)
    credentials, ended = root_credentials(kube, resource), 0
    for pod, address in server_addresses(kube.servers(cluster)).items():
        try:
            ended += bool(address) and release(address, credentials, pod)
        except Temporary as error:  # Continue with the next server. A server that is down has no sessions to end.
            log("clone-session-not-ended", server=pod, why=str(error))
    return ReleaseDonorOutputs(ended)


def release(address: str, credentials: Credentials, pod: str) -> bool:
    """End an abandoned clone session on one server. Return whether there was one."""
    with session(address, SERVER_PORT, credentials, what=pod) as connection:
        # If a backup's node was lost, the backup looks active until its monitoring session times out, so keep polling.
        for _ in poll(MONITOR_TIMEOUT_SECONDS + 10, interval=0.5):
            if abandoned := abandoned_session(connection):
                end_session(connection, abandoned, pod)
                return True
            if holder(connection, CLONE_LOCK) is None:
                break
    return False
