"""Gives a successor the safeguards and schedules of its source."""

from steps.backups.catalog.model import Backup
from steps.backups.like import present_state, stored_spec
from steps.clients.s3.bucket import Bucket
from steps.cluster.model import removed_logins
from steps.cluster.model.client import Kube
from steps.cluster.model.labels import BACKUPS_LABEL, BINLOGS_LABEL
from steps.cluster.model.policy.declaration import DOMAIN, DRILLS
from steps.cluster.model.policy.declared import with_declared
from steps.cluster.model.spec.source import SourceSpec
from steps.core.advice import offer
from steps.core.log import log
from steps.core.submission import submit
from steps.runbooks.restore.lineage import SUCCEEDS_ANNOTATION

_NEED_CONSENT = (DRILLS, f"{DOMAIN}game-day")
"""The labels that permit faults, which a backup must not be able to set."""


def inherit_safeguards(kube: Kube, bucket: Bucket, name: str, backup: Backup, *, has_replayed: bool) -> None:
    """Add the source's labels and annotations, unless a parameter or a declaration has set them.

    Call this when the data is complete. Before that, a schedule could archive a partial history, and the label
    `protected` would make the restore's own steps ask for approval.
    """
    source = stored_spec(bucket, backup.name)
    # Archiving may have begun after the backup.
    labels = {BINLOGS_LABEL: "on"} if has_replayed else {}
    annotations = {SUCCEEDS_ANNOTATION: backup.cluster}
    # The source's InnoDBCluster or declaration can outlast its data, and has the changes since the backup.
    present = present_state(kube, backup.cluster) if backup.namespace == kube.namespace else None
    for spec in filter(None, [source, present and SourceSpec.of(present)]):
        labels |= {key: value for key, value in (spec.labels or {}).items() if key not in _NEED_CONSENT}
        annotations |= spec.annotations
    if present and (removed := present.annotations.get(removed_logins.ANNOTATION)):
        annotations[removed_logins.ANNOTATION] = removed
    cluster = with_declared(kube, kube.cluster(name))
    added = {
        "labels": {key: value for key, value in labels.items() if key not in cluster.labels},
        "annotations": {key: value for key, value in annotations.items() if key not in cluster.annotations},
    }
    kube.patch_cluster(name, {"metadata": added})
    log("safeguards-inherited", source=backup.cluster, **added)
    if source is None or source.labels is None:
        log("warning-given", message=f"{backup.name} does not record labels such as backups and protected. Set them.")
    settings = {**labels, **cluster.labels}
    if "on" in (settings.get(BACKUPS_LABEL), settings.get(BINLOGS_LABEL)):
        offer(submit("backup", f"New writes to {name} can be recovered only after its first backup.", cluster=name))
