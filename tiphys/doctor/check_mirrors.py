"""Checks the buckets of the declared mirrors, and says whether Object Lock protects the copies."""

from collections.abc import Iterator, Mapping

from steps.clients.s3.object_lock import default_retention
from steps.cluster.model.policy.mirror import declared_mirror
from steps.core.errors import StepError
from steps.orchestration.schedules.mirrors import with_mirror
from tiphys.clients.declared import clusters_with_declared, declarations_of
from tiphys.clients.location import location_of, open_location
from tiphys.clients.objects import ObjectClient
from tiphys.doctor.findings import OK, WARNING, Finding

CHECK = "mirror"


def check(kube: ObjectClient) -> Iterator[Finding]:
    """Yield nothing if a CRD or a permission is missing, because other checks report that."""
    try:
        clusters = with_mirror(declarations_of(kube), clusters_with_declared(kube), kube.namespace)
    except StepError:
        return
    for cluster in clusters:
        try:
            yield _check_buckets(kube, cluster.name, declared_mirror(cluster.annotations))
        except StepError as error:
            yield Finding(CHECK, WARNING, f"the mirror of {cluster.name} was not checked: {error}")


def _check_buckets(kube: ObjectClient, cluster: str, mirror: Mapping[str, str]) -> Finding:
    with (
        open_location(kube, location_of(kube, mirror.get("from-bucket"), None)),
        open_location(kube, location_of(kube, mirror.get("to-bucket"), None)) as copy,
    ):
        lock = default_retention(copy)
    subject = f"the mirror of {cluster} is in bucket {copy.name}"
    if lock:
        return Finding(CHECK, OK, f"{subject}, with Object Lock ({lock})")
    if not mirror.get("to-bucket"):
        return Finding(CHECK, OK, f"{subject}, without Object Lock; its source has no keys for it")
    text = f"{subject}, without Object Lock, so whoever reads this namespace's Secrets can delete both copies"
    return Finding(CHECK, WARNING, text, ("set a default retention on that bucket; see docs/mirror.md",))
