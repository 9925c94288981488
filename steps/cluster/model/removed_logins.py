"""The record of the logins that were removed from a cluster, each with the access that it had."""

from urllib.parse import parse_qsl, urlencode

from steps.clients.kube.retry import retry_on_conflict
from steps.cluster.model.application_account import CUSTOM_ACCESS, PRIVILEGES
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.resource import Cluster

ANNOTATION = "tiphys.dev/removed-logins"
_MOST_LOGINS = 500


def removed_logins(cluster: Cluster) -> dict[str, str]:
    """Return the former access by user name, oldest first. A login stays here if it is created again."""
    return dict(parse_qsl(cluster.annotations.get(ANNOTATION, ""), keep_blank_values=True))


def has_damaged_removals(cluster: Cluster) -> bool:
    """Return whether the record is damaged. Any login may then have been removed, with any access."""
    return not set(removed_logins(cluster).values()) <= {*PRIVILEGES, CUSTOM_ACCESS}


def record_removal(cluster: ClusterHandle, user: str, access: str) -> None:
    def record() -> None:
        resource = cluster.read()
        others = [entry for entry in removed_logins(resource).items() if entry[0] != user]
        text = urlencode([*others, (user, access)][-_MOST_LOGINS:])
        if text != resource.annotations.get(ANNOTATION):
            cluster.patch({"metadata": {"annotations": {ANNOTATION: text}}}, resource_version=resource.resource_version)

    retry_on_conflict(record, f"The removal of {user} could not be recorded")
