"""Checks the free space of the backup volume, if the installation has one."""

import os
from contextlib import closing

from steps.clients.s3 import gateway
from steps.clients.s3.bucket import Bucket, translate_errors
from steps.cluster.health.finding import CRITICAL, OK, WARNING, Finding
from steps.cluster.health.storage import DISK_FULL, DISK_HIGH
from steps.core.advice import manual, submit
from steps.core.errors import StepError

CHECK = "backup-volume"


def check_backup_volume(cluster: str) -> list[Finding]:
    if os.environ.get("S3_BUCKET") != gateway.NAME:
        return []
    try:
        with closing(Bucket.from_environment()) as bucket, translate_errors("reach the gateway", bucket.name):
            headers = bucket.client.head_bucket(Bucket=bucket.name)["ResponseMetadata"]["HTTPHeaders"]
    except StepError as error:
        return [Finding(CHECK, WARNING, str(error), "backups fail", f"check the pod of the Deployment {gateway.NAME}")]
    used = float(headers.get(gateway.USAGE_HEADER, 0))
    seen = f"the backup volume is {used:.0%} full"
    if used < DISK_HIGH:
        return [Finding(CHECK, OK, seen)]
    advice = [
        submit("prune-backups", f"{seen.capitalize()}. This shows what pruning frees.", cluster=cluster, dry_run=True),
        manual("Enlarge the claim, as docs/backup-volume.md describes.", "A larger volume keeps all backups."),
    ]
    means = "backups and binlog archiving stop when it is full"
    return [Finding(CHECK, WARNING if used < DISK_FULL else CRITICAL, seen, means, advice=advice)]
