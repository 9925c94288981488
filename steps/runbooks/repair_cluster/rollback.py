"""The cleanup after an interrupted repair. A group that the repair has started keeps running."""

from steps.cluster.locks.record import ClusterLock
from steps.cluster.model.client import Kube
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.operations.repair import actions
from steps.cluster.operations.repair.plan import Action, Kind
from steps.cluster.operations.repair.survey import Surveyor
from steps.core.errors import Temporary
from steps.core.log import log
from steps.core.polling import poll


def reset_servers(kube: Kube, cluster: str, lock: ClusterLock) -> None:
    """Reset the bootstrap flag and the forced member list, which a killed step can leave set.

    Raises:
        Temporary: A server is still running the step's last statement.
    """
    resource = kube.find_cluster(cluster)
    if resource is None or not lock.previous_state.get("actions"):
        return
    surveyor = Surveyor(ClusterHandle(kube, cluster, root_credentials(kube, resource)))
    for _ in poll(actions.STATEMENT_SECONDS, interval=1):
        survey = surveyor.survey()
        busy = [
            pod for pod, status in survey.servers.items() if status.busy and pod == lock.previous_state.get("source")
        ]
        for pod, status in survey.servers.items():
            if status.leftovers and not status.busy:
                actions.take(kube, surveyor.cluster.credentials, survey, Action(Kind.RESET, pod, ""))
                log("change-undone", what=f"reset {', '.join(status.leftovers)} on {pod}")
        if not busy:
            return
    raise Temporary(f"{busy[0]} is still starting or forcing its group. Run repair-cluster again.")
