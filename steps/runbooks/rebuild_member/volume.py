"""Finds and deletes a member's PersistentVolumeClaim and the pod that holds it.

Kubernetes keeps a deleted claim until no pod uses it, and the StatefulSet then creates a new claim with the same name.
Only the UID distinguishes the two, so every deletion is conditional on the UID that the plan recorded.
"""

import signal
from contextlib import suppress

from steps.clients.kube.api import Object
from steps.clients.kube.errors import Conflict, NotFound
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import is_terminating, name_of
from steps.cluster.destruction.gate import Proof, Volumes, destroy
from steps.cluster.locks.record import ClusterLock
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.operations.creation.old_volumes import claim_of
from steps.core.log import log
from steps.runbooks.rebuild_member.plan import NAME


def find_claim(kube: Kube, pod: str) -> Object | None:
    """Return the PersistentVolumeClaim of a server's pod, or None if the claim does not exist."""
    return next((claim for claim in kube.all("persistentvolumeclaims") if name_of(claim) == claim_of(pod)), None)


def old_claim(kube: Kube, pod: str, uid: str) -> Object | None:
    """Return the pod's volume claim if it still has the UID `uid`, or None if the claim was removed or replaced."""
    claim = find_claim(kube, pod)
    return claim if claim is not None and Meta(claim).uid == uid else None


def claim_refusals(kube: Kube, pod: str, claim: Object | None) -> list[str]:
    """Return the reasons why a member's volume claim must not be deleted.

    The claim must exist, the member's pod must use it, and no other pod may use it.
    """
    name = claim_of(pod)
    if claim is None:
        return [f"the claim {name} does not exist: if the StatefulSet does not create it, check its events"]
    reasons = []
    for each in kube.all("pods"):
        volumes = each["spec"].get("volumes") or []
        uses_it = any((volume.get("persistentVolumeClaim") or {}).get("claimName") == name for volume in volumes)
        if name_of(each) == pod and not uses_it:
            reasons.append(f"{pod} does not use the claim {name}: check the volumes in the cluster's spec.podSpec")
        elif name_of(each) != pod and uses_it:
            reasons.append(f"pod {name_of(each)} also uses the claim {name} and would block its deletion: delete it")
    return reasons


def is_in_service(cluster: ClusterHandle, pod: str, uid: str) -> bool:
    """Return whether the volume claim with the UID `uid` is still in service.

    A claim is in service until it is marked for deletion and its pod has stopped using it.
    """
    claim = old_claim(cluster.kube, pod, uid)
    return claim is not None and (not is_terminating(claim) or _holder(cluster, pod, uid) is not None)


def delete(cluster: ClusterHandle, pod: str, uid: str, proof: Proof[Volumes]) -> None:
    """Delete the volume claim with the UID `uid`, and then the pod that uses the claim.

    SIGTERM is deferred until both are deleted.
    """
    mask = signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGTERM})
    try:
        if claim := old_claim(cluster.kube, pod, uid):
            destroy(Volumes(cluster.kube, [Meta(claim)]), proof)
            log("member-claim-deleted", claim=claim_of(pod), uid=uid)
        if (holder := _holder(cluster, pod, uid)) is not None:
            # Ignore a pod that has already been deleted or replaced.
            # A replacement pod can be left alone, because it cannot mount the deleted volume claim.
            with suppress(NotFound, Conflict):
                cluster.kube.delete("pods", pod, uid=Meta(holder).uid)
                log("member-pod-deleted", pod=pod)
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, mask)


def unfinished_message(cluster: str, pod: str) -> str:
    """Return the message for a rebuild that deleted a member's volume claim but not the member's pod."""
    return (
        f"The claim {claim_of(pod)} is marked for deletion, which cannot be undone. {pod} keeps its data until the pod "
        f"is deleted. Another run of {NAME} on {cluster} finishes the rebuild."
    )


def report_unfinished(kube: Kube, cluster: str, lock: ClusterLock) -> None:
    """Log a warning if a rebuild deleted the member's volume claim but not the member's pod.

    `lock` is the cluster lock that the rebuild held before it was stopped or refused. The pod is deliberately not
    deleted, because the member may have become the primary since then.
    """
    pod, uid = (str(lock.previous_state.get(key) or "") for key in ("member", "claim_uid"))
    # Do nothing if the pod name in the cluster lock is invalid, which can only result from a manual edit.
    if not pod.rpartition("-")[2].isdecimal():
        return
    claim = old_claim(kube, pod, uid)
    if claim is not None and is_terminating(claim) and _holder(ClusterHandle(kube, cluster), pod, uid) is not None:
        log("rebuild-unfinished", cluster=cluster, message=unfinished_message(cluster, pod))


def _holder(cluster: ClusterHandle, pod: str, uid: str) -> Object | None:
    """Return the member's pod if it still uses the claim with the UID `uid` and is not terminating, or else None."""
    found = next((server for server in cluster.servers() if name_of(server) == pod), None)
    if found is None or is_terminating(found) or not found["spec"].get("nodeName"):
        return None
    # The new claim cannot be created while the old claim exists.
    # If the old volume claim still exists now, the pod that was just read must be using that claim.
    return found if old_claim(cluster.kube, pod, uid) is not None else None
