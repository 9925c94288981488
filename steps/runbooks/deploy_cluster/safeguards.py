"""The safeguards of a new cluster: its default labels, its first backup, and who allows drills."""

import os
from contextlib import closing

from steps.backups.catalog.listing import read_catalog
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.time_limits import short_time_limits
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.labels import BACKUPS_LABEL, BINLOGS_LABEL
from steps.cluster.model.origin import trigger_of
from steps.cluster.model.policy.declaration import DRILLS, ENVIRONMENT, PROTECTED
from steps.cluster.model.policy.declared import with_declared
from steps.cluster.model.policy.production import is_production
from steps.cluster.model.resource import Cluster
from steps.cluster.model.spec.innodbcluster import DEFAULT_LABELS, ClusterRequest
from steps.core.errors import Refused, StepError
from steps.core.log import log
from steps.orchestration.call import CALL
from steps.orchestration.incidents.targets import INCIDENTS_LABEL
from steps.orchestration.schedules.start import BACKUP, create_run, new_workflow
from steps.orchestration.standby.own_archive import run_schedule_now

_PRODUCTION_LABELS = dict.fromkeys((PROTECTED, BACKUPS_LABEL, BINLOGS_LABEL, INCIDENTS_LABEL), "on")


def new_labels(cluster: ClusterHandle, request: ClusterRequest) -> dict[str, str]:
    """Return the labels of a cluster without earlier data. The request and the declaration override the defaults.

    Raises:
        Refused: A production cluster would have no backups, and no parameter turns them off.
    """
    requested = request.creation_labels
    decided = with_declared(cluster.kube, Cluster(metadata={"name": cluster.name, "labels": requested})).labels
    has_bucket = bool(os.environ.get("S3_BUCKET"))
    defaults = dict(DEFAULT_LABELS)
    if has_bucket and not request.ttl:
        defaults[BACKUPS_LABEL] = "on"
    if is_production({ENVIRONMENT: decided.get(ENVIRONMENT, "")}):
        defaults |= _PRODUCTION_LABELS
    undecided = {key: value for key, value in defaults.items() if key not in decided}
    if not has_bucket and undecided.keys() & {BACKUPS_LABEL, BINLOGS_LABEL}:
        reason = "a production cluster gets backups and a binlog archive, but this installation has no bucket"
        raise Refused.because([f"{reason}: add one with `tiphys install`, or set backups=off and binlogs=off"])
    return undecided | requested


def refuse_drills_from_event(cluster: ClusterHandle) -> None:
    """Raise Refused if an event has started this run, which is about to allow drills on existing data."""
    run = os.environ.get("TIPHYS_WORKFLOW")
    trigger = trigger_of(cluster.kube.get("workflows", run)) if run else ""
    if trigger not in ("", CALL):
        reason = f"{cluster} or its volumes exist, and the trigger {trigger} may allow drills only on a new cluster"
        raise Refused.because([f"{reason}: omit drills, and label the cluster {DRILLS}=allowed"])


@short_time_limits()
def start_protection(kube: Kube, cluster: Cluster) -> None:
    """Start the archiver and the first backup of a new production cluster, instead of waiting for their schedules."""
    if not is_production(cluster.labels) or cluster.labels.get(BACKUPS_LABEL) != "on":
        return
    try:
        with closing(Bucket.from_environment(connections=32)) as bucket:
            earlier = read_catalog(bucket, cluster.name, leftovers=False).of(cluster.name, cluster.namespace)
        if earlier:
            return  # The user may be about to restore `latest`, which must not be a backup of the empty cluster.
        run_schedule_now(ClusterHandle(kube, cluster.name))
        suffix = f"first-{cluster.uid[:5]}"
        create_run(kube, new_workflow(kube.get("workflowtemplates", BACKUP), cluster, suffix))
    except StepError as error:
        log("warning-given", message=f"{cluster.name} has no backup until its schedule runs: {error}")
