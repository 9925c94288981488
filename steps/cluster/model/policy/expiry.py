"""The time to live of a temporary cluster or account."""

from datetime import UTC, datetime, timedelta

from steps.cluster.model.client import CLUSTERS, Kube
from steps.cluster.model.policy.declared import with_declared
from steps.cluster.model.policy.production import is_production
from steps.cluster.model.resource import Cluster
from steps.core.declare import option
from steps.core.errors import BadParameters, Refused
from steps.core.log import log
from steps.core.parameters import Text
from steps.core.parameters.spelling import duration_seconds
from steps.core.timestamps import parse_time

TEMPORARY = "tiphys.dev/temporary"
"""Annotation with the cluster's own UID. A copy of the annotations therefore makes no other cluster temporary."""
EXPIRES = "tiphys.dev/expires"
EXPIRY_TRIGGER = "expiry"
"""The trigger of the runs of `delete-cluster` that `reap` starts."""

TTL = Text("a duration such as 4h or 7d", "0-9smhd", 12, first="1-9", last="smhd", form="duration")
_LONGEST = timedelta(days=365)

ttl_option = option(
    "--ttl",
    type=TTL,
    default=None,
    help="Time after which a new cluster is deleted without a backup, such as 4h. For an existing cluster that was "
    "created with it, the deletion is postponed until that long from now.",
)


def end_of(ttl: str, earlier: datetime | None = None) -> datetime:
    """Return when a time to live that starts now will end. It never ends before `earlier`."""
    seconds = duration_seconds(ttl)
    if not seconds or seconds > _LONGEST.total_seconds():
        raise BadParameters(f"ttl must be a duration of at most {_LONGEST.days}d, such as 4h.")
    end = datetime.now(UTC).replace(microsecond=0) + timedelta(seconds=seconds)
    return max(end, earlier or end)


def expiry_of(cluster: Cluster) -> datetime | None:
    """Return when a cluster expires, or None if it is permanent. It must have its declared labels."""
    is_temporary = TEMPORARY in cluster.annotations and cluster.annotations[TEMPORARY] == cluster.uid
    if not is_temporary or is_production(cluster.labels):
        return None
    return parse_time(cluster.annotations.get(EXPIRES))


def check_ttl(kube: Kube, cluster: Cluster, ttl: str, *, is_new: bool) -> None:
    """Raise Refused if a run may not give this time to live to a planned or existing cluster."""
    end_of(ttl)
    declared = with_declared(kube, cluster, strict=True)
    if is_production(declared.labels):
        raise Refused.because([f"{cluster.name} is a production cluster, which never expires: omit ttl"])
    if not is_new and expiry_of(declared) is None:
        raise Refused.because([f"{cluster.name} exists, and only a new cluster can be made temporary: omit ttl"])


def set_expiry(kube: Kube, cluster: Cluster, ttl: str) -> str:
    """Make a cluster temporary, or postpone its deletion. Return a sentence with the time."""
    end = end_of(ttl, expiry_of(cluster)).isoformat()
    # With the UID, the patch fails if the name has passed to another cluster.
    annotations = {TEMPORARY: cluster.uid, EXPIRES: end}
    changed = kube.patch_cluster(cluster.name, {"metadata": {"uid": cluster.uid, "annotations": annotations}})
    if changed.is_being_deleted:
        raise Refused(f"{cluster.name} is already being deleted, so its expiry cannot be postponed.")
    return f"It will be deleted without a backup after {end}."


def end_expiry_of_production(kube: Kube, cluster: Cluster) -> None:
    """Make a production or protected cluster permanent for good. It must have its declared labels."""
    if TEMPORARY in cluster.annotations and is_production(cluster.labels):
        kube.annotate(CLUSTERS, cluster.name, {TEMPORARY: None, EXPIRES: None})
        log("expiry-ended", cluster=cluster.name)
