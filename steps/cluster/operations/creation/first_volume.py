"""Recognizes old volumes that the group cannot use, because pod 0 has none.

The operator creates a group only on pod 0. If that starts empty, the volumes with the data look like diverged members.
"""

from collections.abc import Collection, Sequence
from dataclasses import dataclass

from steps.clients.kube.metadata import Meta
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.resource import Cluster
from steps.cluster.model.spec.innodbcluster import claim_name, pod_name
from steps.cluster.operations.creation.old_volumes import data_claims
from steps.core.advice import Advice, Risk, manual
from steps.core.errors import Refused
from steps.core.text import sentence


@dataclass(frozen=True)
class MissingFirstVolume:
    """`claims` have the data of an earlier cluster, but the volume of its pod 0 is gone."""

    cluster: ClusterHandle
    claims: Sequence[str]

    def __str__(self) -> str:
        return (
            f"the earlier data of {self.cluster} is on PVC {', '.join(self.claims)}, but the operator starts the "
            f"group on {pod_name(self.cluster.name, 0)}, whose old volume is gone"
        )

    @property
    def move_volume(self) -> Advice:
        action = (
            f"To keep that data, rebuild no member. Move the volume of {self.claims[0]} to the claim "
            f"{claim_name(self.cluster.name, 0)}, as docs/restore.md#the-first-volume-is-gone describes. "
            "Then run check-cluster."
        )
        return manual(action, sentence(str(self)))

    @property
    def delete_volumes(self) -> Advice:
        action = "Only if you do not need that data, delete these claims and their pods. Then run check-cluster."
        reason = f"Deleting PVC {', '.join(self.claims)} destroys the earlier data of {self.cluster}."
        return manual(action, reason, Risk.DATA_LOSS)

    def refusal(self) -> Refused:
        return Refused(sentence(str(self)), advice=[self.move_volume, self.delete_volumes])


def find_missing_first_volume(
    handle: ClusterHandle, existing: Cluster | None, servers: int, members: Collection[str] = ()
) -> MissingFirstVolume | None:
    """Return the old claims of a cluster that starts, or has started, without them.

    Args:
        servers: The number of servers, beyond which claims are ignored.
        members: The pods in the running group.
    """
    cluster = handle.name
    by_name = {each.name: each for each in map(Meta, data_claims(handle, servers))}
    used = {number: claim for number in range(servers) if (claim := by_name.get(claim_name(cluster, number)))}
    old = [number for number, claim in used.items() if existing is None or claim.created_at < existing.created_at]
    if not old or 0 in old:
        return None
    if existing and existing.is_initialized:
        # A claim that is younger than the group is that of a rebuilt member, which has the group's data.
        has_started_group = 0 in used and used[0]["metadata"]["creationTimestamp"] <= existing["status"]["createTime"]
        has_old_member = any(pod_name(cluster, number) in members for number in old)
        if not has_started_group or has_old_member or pod_name(cluster, 0) not in members:
            return None
    return MissingFirstVolume(handle, [claim_name(cluster, number) for number in old])
