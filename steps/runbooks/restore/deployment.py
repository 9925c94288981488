"""Pure functions that choose the size and settings of the cluster that a restore deploys."""

from collections.abc import Sequence
from dataclasses import dataclass, replace

from steps.backups.dump_format.metadata import RestorePlan
from steps.backups.like import earlier_copy, sized_like
from steps.backups.loading.settings_plan import new_cluster_settings, settings_to_deploy
from steps.cluster.model.resource import Cluster
from steps.cluster.model.spec.build import build_cluster
from steps.cluster.model.spec.copy import lacking, spec_for
from steps.cluster.model.spec.innodbcluster import ClusterRequest, has_settings
from steps.cluster.model.spec.profiles import Profiles
from steps.cluster.model.spec.source import SourceSpec
from steps.core.errors import BadParameters


@dataclass(frozen=True)
class Deployment:
    """The parameters for the steps that deploy the cluster.

    Attributes:
        request: The parameters of deploy-cluster.
        overrides: The settings that create-copy applies to the copied mycnf.
        not_copied: Parts of the source's InnoDBCluster that the cluster will lack.
    """

    request: ClusterRequest
    overrides: str = ""
    not_copied: Sequence[str] = ()
    warning: str = ""


def plain_cluster(
    plan: RestorePlan,
    cluster: str,
    wanted: ClusterRequest,
    existing: Cluster | None,
    *,
    replay: bool,
    profiles: Profiles | None,
) -> Deployment:
    """Return the deployment parameters for a restore that does not copy a cluster spec (`like` is not set)."""
    request = replace(wanted, mycnf=settings_to_deploy(plan, wanted.mycnf, existing, replay=replay))
    if existing is not None:
        return Deployment(request)
    try:
        source = SourceSpec.parse(plan.cluster_spec, plan.place)
    except BadParameters:
        # Only warn if the backup has no valid cluster spec, because the spec is required only for `like=backup`.
        return Deployment(
            request,
            warning=f"{cluster} will not have the storage, resources, mycnf, TLS, placement or service account of the "
            "backup's source, and the backup does not record them. Set like=CLUSTER to copy them from a live cluster.",
        )
    lacks = lacking(source, build_cluster(cluster, request, profiles or Profiles()))
    sentences = [f"{cluster} will lack these parts of {source.name}: {', '.join(lacks)}."] if lacks else []
    warning = " ".join([*sentences, f"Set like=backup to reproduce {source.name}."]) if sentences else ""
    return Deployment(request, not_copied=[*lacks, *source.omitted], warning=warning)


def new_copy(
    plan: RestorePlan, cluster: str, wanted: ClusterRequest, source: SourceSpec, *, replay: bool
) -> Deployment:
    """Return the deployment parameters for a cluster that create-copy will create.

    Raises:
        Refused: A copied or requested server setting conflicts with one that the restore needs.
    """
    spec, omitted = spec_for(source, cluster)
    overrides = new_cluster_settings(plan, wanted.mycnf, replay=replay, copied=spec.get("mycnf", ""))
    warning = (
        f"These parts of {source.name} are not copied to {cluster}, because they belong to one cluster, would "
        f"attract its clients or may contain secrets: {', '.join(omitted)}. Add those that you need after the restore."
    )
    return Deployment(replace(sized_like(source, wanted), mycnf=""), overrides, omitted, warning if omitted else "")


def resumed_copy(existing: Cluster, wanted: ClusterRequest) -> Deployment:
    """Return the deployment parameters for a cluster that an interrupted restore created.

    Raises:
        Refused: The existing cluster was not created by a restore that used the `like` parameter.
    """
    copy = earlier_copy(existing)
    applied = has_settings(existing, wanted.mycnf)
    # If the requested `mycnf` differs from the cluster's settings, pass it on so that deploy-cluster refuses it.
    return Deployment(replace(sized_like(copy, wanted), mycnf="" if applied else wanted.mycnf))
