"""Checks the free space of the backup volume, if the installation has one."""

import os
from contextlib import closing

from steps.clients.s3 import gateway
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.retry import translate_errors
from steps.cluster.health.finding import CRITICAL, OK, WARNING, Finding
from steps.cluster.health.storage import DISK_FULL, DISK_HIGH
from steps.core.advice import Advice, manual
from steps.core.errors import StepError
from steps.core.submission import submit
from steps.core.text import format_bytes

CHECK = "backup-volume"
_ENLARGE = "Enlarge the claim, as docs/backup-volume.md describes."


def room_advice(cluster: str) -> list[Advice]:
    """Return the advice for a backup that does not fit. Pruning comes second, because it may free nothing."""
    action = _ENLARGE if _has_volume() else "Add space to the S3 server, or raise the bucket's quota."
    prune = submit("prune-backups", "This shows what pruning frees instead.", cluster=cluster, dry_run=True)
    return [manual(action, "There is no room for the next backup."), prune]


def _has_volume() -> bool:
    return os.environ.get("S3_BUCKET") == gateway.NAME


def check_backup_volume(cluster: str, backup_bytes: int) -> list[Finding]:
    """Check the volume's usage, and that it has room for another backup of `backup_bytes`."""
    if not _has_volume():
        return []
    try:
        with closing(Bucket.from_environment()) as bucket, translate_errors("reach the gateway", bucket.name):
            headers = bucket.client.head_bucket(Bucket=bucket.name)["ResponseMetadata"]["HTTPHeaders"]
    except StepError as error:
        return [Finding(CHECK, WARNING, str(error), "backups fail", f"check the pod of the Deployment {gateway.NAME}")]
    used = float(headers.get(gateway.USAGE_HEADER, 0))
    seen = f"the backup volume is {used:.0%} full"
    free = int(headers.get(gateway.FREE_HEADER, backup_bytes))
    if used < DISK_HIGH and free < backup_bytes:
        seen = f"the backup volume has {format_bytes(free)} free, and a backup needs about {format_bytes(backup_bytes)}"
        return [Finding(CHECK, WARNING, seen, "the next backup will fail", advice=room_advice(cluster))]
    if used < DISK_HIGH:
        return [Finding(CHECK, OK, seen)]
    advice = [
        submit("prune-backups", f"{seen.capitalize()}. This shows what pruning frees.", cluster=cluster, dry_run=True),
        manual(_ENLARGE, "A larger volume keeps all backups."),
    ]
    means = "backups and binlog archiving stop when it is full"
    return [Finding(CHECK, WARNING if used < DISK_FULL else CRITICAL, seen, means, advice=advice)]
