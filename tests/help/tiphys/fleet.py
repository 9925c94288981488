"""Clusters, runs and bucket contents for the tests and the benchmark of `tiphys clusters`."""

import json
import uuid
from datetime import UTC, datetime, timedelta

from steps.backups.binlogs.archive.documents import History, Piece, Status
from steps.backups.binlogs.archive.layout import Archive
from steps.backups.dump_format.manifest import Manifest
from steps.clients.mysql.gtid import GtidSet
from steps.cluster.model.resource import Cluster
from steps.cluster.model.spec.innodbcluster import ClusterRequest, new_cluster
from steps.runbooks.game_day.history import folder, sortable_time

HOURLY = {"workflows.argoproj.io/cron-workflow": "check-all-clusters"}


def add_namespace(kube, name, s3=None, prefix=""):
    """Create a namespace and return a client for it. `s3` is a mapping of the S3 environment variables."""
    kube.create("namespaces", {"metadata": {"name": name}})
    kube = kube.within(name)
    if s3:
        keys = {"endpoint": "S3_ENDPOINT", "region": "S3_REGION", "bucket": "S3_BUCKET"}
        keys |= {"accessKey": "AWS_ACCESS_KEY_ID", "secretKey": "AWS_SECRET_ACCESS_KEY"}
        kube.create("secrets", {"metadata": {"name": "tiphys-s3"}, "stringData": {k: s3[v] for k, v in keys.items()}})
        kube.create("configmaps", {"metadata": {"name": "tiphys-settings"}, "data": {"s3-prefix": prefix}})
    return kube


def add_cluster(kube, name, **labels):
    """Create an InnoDBCluster. By default it has no labels, like a cluster from Oracle's Helm chart."""
    cluster = new_cluster(name, ClusterRequest(3, 1, version="9.7.1"))
    cluster["metadata"]["labels"] = {f"tiphys.dev/{key}": value for key, value in labels.items()}
    return Cluster(kube.create("innodbclusters", cluster))


def declare(kube, **entries):
    kube.create("configmaps", {"metadata": {"name": "tiphys-clusters"}, "data": entries})


def finished_run(template, outputs, *, at=None, cluster="", labels=None, padding=0):
    """Return a finished Workflow. `padding` adds that many bytes, to simulate the size of a real Workflow's status."""
    status = {
        "phase": "Succeeded",
        "finishedAt": (at or datetime.now(UTC)).strftime("%Y-%m-%dT%H:%M:%SZ"),
        "outputs": {"parameters": [{"name": name, "value": value} for name, value in outputs.items()]},
        "message": "x" * padding,
    }
    return {
        "apiVersion": "argoproj.io/v1alpha1",
        "kind": "Workflow",
        "metadata": {"name": f"{template}-{uuid.uuid4().hex[:5]}", "labels": labels or {}},
        "spec": {
            "workflowTemplateRef": {"name": template},
            "arguments": {"parameters": [{"name": "cluster", "value": cluster}]},
        },
        "status": status,
    }


class Stored:
    """Fills a bucket with test data for a cluster that commits one transaction an hour.

    The methods take times as a number of hours before `now`.
    """

    def __init__(self, bucket, cluster, now):
        self.bucket, self.meta, self.now, self.group = bucket, cluster["metadata"], now, str(uuid.uuid4())

    def time(self, hours):
        return self.now.replace(microsecond=0) - timedelta(hours=hours)

    def gtids(self, hours):
        return GtidSet.parse(f"{self.group}:1-{10_000 - int(hours)}")

    def backup(self, hours, verdict=""):
        at = self.time(hours)
        name = f"{self.meta['name']}-{at:%Y%m%d-%H%M%S}"
        source = {"cluster": self.meta["name"], "namespace": self.meta["namespace"], "server_version": "9.7.4"}
        source |= {"server": "s", "pod": "p", "begin": at.isoformat(), "end": at.isoformat()}
        tables = {"shop": {f"table_{number}": number for number in range(100)}}
        manifest = Manifest(name=name, gtid_executed=str(self.gtids(hours)), tables=tables, files={}, **source)
        self.bucket.put(f"backups/{name}/tiphys.json", manifest.dump())
        if verdict:
            record = {"verdict": verdict, "at": self.time(hours - 1).isoformat(), "run": "verify"}
            self.bucket.put(f"verifications/{name}/verify.json", json.dumps(record).encode())
        return name

    def archive(self, hours, gaps=()):
        """Store a binlog archive that covers the last `hours` hours."""
        history = History(
            namespace=self.meta["namespace"],
            cluster=self.meta["name"],
            id=f"{self.time(9000):%Y%m%d-%H%M%S}-0",
            group=self.group,
            created=self.time(9000),
            cluster_created=datetime.fromisoformat(self.meta["creationTimestamp"]),
        )
        archive = Archive(self.bucket, history)
        archive.append(Piece(number=0, known=self.gtids(hours), newest=self.time(hours)))
        archive.append(Piece(number=1, known=self.gtids(0), newest=self.time(0), gaps=tuple(gaps)))
        archive.save_status(Status(written=self.time(0), piece=1, complete_until=self.time(0), max_lag_seconds=10))
        archive.save_history()

    def drill(self, hours, verdict, fault="crash"):
        at = self.time(hours)
        key = folder(self.meta["namespace"], self.meta["name"], fault) + f"{sortable_time(at.isoformat())}-drill.json"
        self.bucket.put(key, json.dumps({"verdict": verdict, "at": at.isoformat(), "run": "drill"}).encode())
