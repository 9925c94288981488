"""Create a Job for each MySQLBackup, and mark the backup as failed if its pods exit without reporting a result."""

import logging
from collections.abc import Mapping
from typing import Any

from tiphys.local.api.client import Kube
from tiphys.local.api.errors import AlreadyExists, NotFound
from tiphys.local.api.informer import Informer, WorkQueue, reconcile_loop
from tiphys.local.api.timestamps import now
from tiphys.local.innodbcluster import names
from tiphys.local.innodbcluster.backup_spec import BackupSpec, output_name, parse_backup
from tiphys.local.innodbcluster.names import AWS_FOLDER
from tiphys.local.innodbcluster.spec import InvalidSpec, recorded_version
from tiphys.local.mysql.versions import TESTED
from tiphys.local.operator.pod_overrides import override_images

log = logging.getLogger(__name__)

ENDED = ("Completed", "Error")


class BackupController:
    def __init__(self, kube: Kube, backups: Informer, pods: Informer) -> None:
        self._kube, self._backups, self._pods = kube, backups, pods
        self._queue = WorkQueue()

    async def run(self) -> None:
        self._backups.on_change(lambda _change, obj: self._enqueue(obj["metadata"], obj["metadata"]["name"]))
        self._pods.on_change(self._pod_changed)
        await self._pods.synced()
        await self._backups.synced()
        for namespace, name in self._backups.objects:
            self._queue.add((namespace, name))
        await reconcile_loop(self._queue, self._reconcile)

    def _enqueue(self, meta: Mapping[str, Any], name: str) -> None:
        self._queue.add((str(meta["namespace"]), name))

    def _pod_changed(self, _change: str, pod: dict[str, Any]) -> None:
        if name := (pod["metadata"].get("labels") or {}).get(names.LABEL_BACKUP):
            self._enqueue(pod["metadata"], str(name))

    async def _reconcile(self, key: tuple[str, str]) -> float | None:
        obj = self._backups.objects.get(key)
        if obj is None or obj["metadata"].get("deletionTimestamp"):
            return None
        if (obj.get("status") or {}).get("status") in ENDED:
            return None
        output = output_name(obj)
        if not any(_belongs_to_job(pod, output) for pod in self._pods.objects.values()):
            await self._create_job(obj, output)
            return None
        # Bypass the cache, which may not yet contain the final status that a backup pod writes just before it exits.
        pods = [pod for pod in await self._kube.list("pods", key[0], labels=f"job-name={output}")]
        if pods and all((pod.get("status") or {}).get("phase") in ("Failed", "Succeeded") for pod in pods):
            current = await self._kube.get("mysqlbackups", key[1], key[0])
            if (current.get("status") or {}).get("status") not in ENDED:
                newest = max(pods, key=lambda pod: str(pod["metadata"]["creationTimestamp"]))
                name = newest["metadata"]["name"]
                await self._fail(
                    current,
                    f"pod {name} exited without reporting a result ({_exit_description(newest)}). Check the pod's log.",
                )
        return None

    async def _create_job(self, obj: dict[str, Any], output: str) -> None:
        namespace = obj["metadata"]["namespace"]
        name = str((obj.get("spec") or {}).get("clusterName") or "")
        try:
            try:
                cluster = await self._kube.get("innodbclusters", name, namespace)
            except NotFound:
                raise InvalidSpec(
                    f"spec.clusterName: InnoDBCluster {name!r} not found in namespace {namespace}"
                ) from None
            spec = parse_backup(obj, cluster)
        except InvalidSpec as error:
            await self._fail(obj, str(error))
            return
        try:
            await self._kube.create("jobs", backup_job(obj, spec, cluster))
        except AlreadyExists:
            return
        await self._kube.event(obj, "BackupStarted", f"Created Job {output} to run the dump", component=names.COMPONENT)

    async def _fail(self, obj: dict[str, Any], message: str) -> None:
        meta = obj["metadata"]
        log.info("backup-failed", extra={"backup": meta["name"], "error": message})
        status = {"status": "Error", "message": message, "completionTime": now(), "output": output_name(obj)}
        await self._kube.patch("mysqlbackups", meta["name"], {"status": status}, meta["namespace"], "status")
        await self._kube.event(obj, "BackupFailed", message, "Warning", names.COMPONENT)


def _belongs_to_job(pod: Mapping[str, Any], job: str) -> bool:
    return (pod["metadata"].get("labels") or {}).get("job-name") == job


def _exit_description(pod: Mapping[str, Any]) -> str:
    for container in (pod.get("status") or {}).get("containerStatuses") or []:
        if ended := (container.get("state") or {}).get("terminated"):
            return f"exit code {ended.get('exitCode')}"
    return str((pod.get("status") or {}).get("reason") or "no container ran")


def backup_job(obj: Mapping[str, Any], spec: BackupSpec, cluster: Mapping[str, Any]) -> dict[str, Any]:
    """Return the Job that runs the dump. Like Oracle's Job, it has no `backoffLimit`, so failed pods are replaced."""
    meta = obj["metadata"]
    owner = {"apiVersion": "mysql.oracle.com/v2", "kind": "MySQLBackup", "name": meta["name"], "uid": meta["uid"]}
    profile = obj["spec"].get("backupProfile") or {}
    version = (cluster.get("spec") or {}).get("version") or recorded_version(cluster) or TESTED
    labels = {
        "tier": "mysql",
        names.LABEL_CLUSTER: spec.cluster,
        names.LABEL_BACKUP: meta["name"],
        "app.kubernetes.io/name": "mysql-innodbcluster-backup-task",
        "app.kubernetes.io/managed-by": "mysql-operator",
    }
    container = {
        "name": "operator-backup-job",
        "image": f"{names.OPERATOR_IMAGE}:{version}",
        "command": ["backup", meta["name"]],
        "volumeMounts": [{"name": "s3-config-volume", "mountPath": AWS_FOLDER, "readOnly": True}],
    }
    pod = {
        "serviceAccountName": f"{spec.cluster}-sidecar-sa",
        "restartPolicy": "Never",
        "terminationGracePeriodSeconds": 60,
        "containers": [container],
        "volumes": [{"name": "s3-config-volume", "secret": {"secretName": spec.place.secret}}],
    }
    return {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {
            "name": spec.output,
            "namespace": meta["namespace"],
            "labels": labels,
            "ownerReferences": [{**owner, "controller": True, "blockOwnerDeletion": True}],
        },
        "spec": {
            "template": {
                "metadata": {
                    "labels": {**labels, **(profile.get("podLabels") or {})},
                    "annotations": profile.get("podAnnotations") or {},
                },
                "spec": override_images(pod),
            }
        },
    }
