"""The commands that list records, with 100 backups and 100 finished runs for each unit of scale."""

from dataclasses import replace
from datetime import UTC, datetime, timedelta

from command_parts.stopwatch import Stopwatch
from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.manifest import MANIFEST
from steps.backups.dump_format.source import stored_manifest
from steps.clients.s3.bucket import Bucket
from tiphys.clients.s3 import bucket_of

CLUSTER = "records"


def measure(watch: Stopwatch, scale: int) -> None:
    platform = watch.platform
    platform.succeeds("deploy-cluster", cluster=CLUSTER, servers=1, routers=0)
    run = platform.succeeds("backup", cluster=CLUSTER)
    backup = run.outputs["backup"]
    with bucket_of(platform.api) as bucket:
        _copy_backup(bucket, backup, 100 * scale)
    for number in range(100 * scale):
        metadata = {"name": f"backup-{number}", "labels": run.workflow["metadata"]["labels"]}
        platform.kube.create("workflows", run.workflow | {"metadata": metadata})
    for _ in watch.rounds:
        watch.time("runs", "kubectl", lambda: platform.kubectl("get", "workflows"))
        watch.time("clusters", "kubectl", lambda: platform.kubectl("get", "innodbclusters"))
        for command in ("--help", "runbooks", "runs", "history", "undelivered", "status", "token", "kubeconfig"):
            watch.tiphys(command, job=command)
        watch.tiphys("clusters", may_fail=True)
        watch.tiphys("sessions", "-c", CLUSTER)
        watch.tiphys("backups", "list")
        for command in ("show", "keep", "release"):
            watch.tiphys("backups", command, backup)
        for command in ("wait", "logs"):
            watch.tiphys(command, run.name, job=command)
        watch.submit("check-cluster", cluster=CLUSTER, fail_on="never")
        watch.submit("prune-backups", "prune-backups, dry run", cluster=CLUSTER)


def _copy_backup(bucket: Bucket, name: str, count: int) -> None:
    """Store the manifest of a backup under the names of earlier hours. Listings read nothing else."""
    manifest = replace(stored_manifest(bucket, backup_prefix(name)), files={})
    for hours in range(1, count):
        taken = datetime.now(UTC).replace(microsecond=0) - timedelta(hours=hours)
        copy = replace(
            manifest, name=f"{CLUSTER}-{taken:%Y%m%d-%H%M%S}", begin=taken.isoformat(), end=taken.isoformat()
        )
        bucket.put(backup_prefix(copy.name) + MANIFEST, copy.dump())
