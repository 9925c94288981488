"""Guards against a GitOps sync that reverts `spec.version`, which would start the old image on upgraded data files."""

from typing import Any

from steps.cluster.model.releases import router_setting
from steps.cluster.model.resource import Cluster
from steps.cluster.model.spec import gitops
from steps.core.errors import StepError


class VersionReverted(StepError):
    """Another client changed spec.version during the upgrade."""


def sync_refusals(cluster: Cluster, target: str) -> list[str]:
    """Return a refusal if Argo CD or Flux manages the cluster, because a sync would revert the new version."""
    manager = gitops.manager_of(cluster)
    if manager is None or not manager.syncs:
        return []
    return [
        (
            f"{manager} manages {cluster['metadata']['name']}, and a sync would revert spec.version. The old image "
            "would then start on upgraded data files, which can destroy the data. Pause the sync "
            f"({manager.pause}), run the upgrade with sync-paused=true, set version {target} in Git, and only then "
            "resume the sync"
        )
    ]


def git_change(cluster: Cluster, target: str) -> str:
    """Log and return the change that the user must make in Git. Return "" if no GitOps tool manages the cluster."""
    spec: dict[str, Any] = {"version": target}
    if router := router_setting(target, cluster.router_version):
        spec["router"] = {"version": router}
    advice = (
        "Make the change after the upgrade has succeeded and before the manifest is applied again, because the old "
        "image on upgraded data files can destroy the data."
    )
    return gitops.announce(cluster, spec, advice)


def require_version(cluster: Cluster, target: str) -> None:
    """Raise VersionReverted if spec.version is no longer the version that this run set."""
    current = cluster.spec.get("version")
    if current == target:
        return
    manager = gitops.manager_of(cluster)
    pause = f"Pause the sync ({manager.pause})" if manager and manager.syncs else "Stop the tool that changes it"
    raise VersionReverted(
        f"spec.version of {cluster['metadata']['name']} was changed from {target} to {current or '(unset)'} during "
        f"the upgrade, {f'probably by {manager}' if manager else 'by another client'}, so the upgrade was stopped. "
        f"Do not delete a pod that runs {target}, because its replacement would start a different MySQL version on "
        f"the upgraded data files. {pause}, then run the upgrade again."
    )
