"""Records that an installation uses a backup key, and stops a writer that has lost it."""

import os
from collections.abc import Iterator

from steps.backups.binlogs.archive.incomplete import lenient_archives_of
from steps.backups.binlogs.archive.key_periods import key_periods
from steps.backups.catalog.listing import read_catalog
from steps.backups.encryption import PLAIN, Keyring, fingerprint_in
from steps.backups.key_policy import KEY_RECORD, RETIRED_VARIABLE, USED, USED_VARIABLE, missing_key
from steps.clients.s3.bucket import Bucket
from steps.cluster.model.client import Kube
from steps.core.errors import StepError
from steps.core.log import log


def record_key(kube: Kube, keyring: Keyring | None) -> None:
    """Record the current key, if there is one. A failure stops nothing, because this step's data is encrypted."""
    if keyring is None or os.environ.get(USED_VARIABLE) == keyring.current.fingerprint:
        return
    try:
        kube.patch("configmaps", KEY_RECORD, {"data": {USED: keyring.current.fingerprint}})
    except StepError as error:
        log("warning-given", message=f"The use of the backup key was not recorded in {KEY_RECORD}. {error}")


def require_key_if_used(bucket: Bucket, keyring: Keyring | None, namespace: str, cluster: str) -> None:
    """Refuse a writer without a key if the cluster's newest backup or binlog is encrypted.

    This covers an installation that has no record yet, because it was just upgraded or reinstalled.
    """
    if keyring:
        return
    retired = os.environ.get(RETIRED_VARIABLE, "").strip()
    for name, fingerprint in _newest_data(bucket, namespace, cluster):
        if fingerprint not in (PLAIN, retired):
            raise missing_key(f"{name} of {cluster} is encrypted with", fingerprint)


def _newest_data(bucket: Bucket, namespace: str, cluster: str) -> Iterator[tuple[str, str]]:
    catalog = read_catalog(bucket, cluster, leftovers=False)
    own_backups = [each for each in catalog.of(cluster, namespace) if not each.foreign]
    if own_backups:
        yield "The newest backup", fingerprint_in(own_backups[0].encryption)
    for archive in lenient_archives_of(bucket, namespace, cluster, []):
        if periods := key_periods(archive.extent()):
            yield "The newest archived binlog", periods[-1].last.key
            return
