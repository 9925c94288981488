"""Measures the hourly check of a namespace with many busy clusters.

Each cluster has the 17 backups that the default retention keeps, the binlog pieces of the 23 hours since the last one,
a week of backup runs with their pods, an archiver and a join guard. The clusters share the files of the pieces through
links. S3 is a real server behind a proxy that delays each request. The Kubernetes API is the local platform's. The
MySQL servers are stand-ins that are silent for a second, so every cluster's health is critical.

Usage: ``python bench/fleet_check.py [--clusters 10 --clusters 100] [--delay-ms 50]``. Prints one JSON line.
"""

import json
import os
import subprocess
import sys
import tempfile
import time
import uuid
from contextlib import closing
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

import click

sys.path.insert(0, str(Path(__file__).parents[1]))

from binlog_parts.slow_proxy import slow_proxy

from steps.backups.binlogs.archive.documents import History, Piece, Status
from steps.backups.binlogs.archive.layout import Archive
from steps.clients.mysql.gtid import GtidSet
from steps.cluster.model.client import CLUSTER_LABEL, Kube
from steps.core.errors import FoundCritical
from tests.help.backups.server import test_address
from tests.help.local.apiserver import ApiServer
from tests.help.s3.faults import Server, bucket_of
from tests.help.tiphys.fleet import Stored, add_cluster, add_namespace, finished_run

PROJECT = Path(__file__).parents[1]
BACKUP_HOURS = 23
BACKUP_DAYS = (0, 1, 2, 3, 4, 5, 6, 10, 17, 24, 31, 45, 60, 90, 120, 150, 180)
GROUP = str(uuid.uuid4())
STEP = """
import atexit, os, pathlib, time, steps.cli
status = pathlib.Path(os.environ["STEP_OUTPUTS"], "status")
atexit.register(lambda: status.write_text(pathlib.Path("/proc/self/status").read_text()))
from steps.orchestration.inspection import examine
from steps.runbooks.check_all_clusters import step
step._MAX_SECONDS = float("inf")  # Measure the whole check, also on a slow machine.
read_servers = examine.read_servers
examine.read_servers = lambda *arguments: time.sleep(1) or read_servers(*arguments)
steps.cli.main()
"""


class Folder:
    """Writes objects directly into the S3 server's folder, which is much faster than uploading them."""

    def __init__(self, path: Path) -> None:
        self.path = path

    def put(self, key: str, content: bytes) -> None:
        (self.path / key).parent.mkdir(parents=True, exist_ok=True)
        (self.path / key).write_bytes(content)

    put_new = put


def fields(kilobytes: int) -> list[dict[str, str]]:
    """Return small objects, which need much more memory than one string of their size."""
    return [{"name": f"FIELD_{number}", "value": f"value-{number:012d}"} for number in range(20 * kilobytes)]


def add_pod(kube: Kube, name: str, labels: dict[str, str]) -> None:
    container = {"name": "mysql", "image": "community-server:9.7.1", "env": fields(8)}
    kube.create("pods", {"metadata": {"name": name, "labels": labels}, "spec": {"containers": [container]}})


def add_run(kube: Kube, template: str, cluster: str, phase: str) -> None:
    run = finished_run(template, {}, cluster=cluster, labels={"workflows.argoproj.io/workflow-template": template})
    run["metadata"]["name"] += uuid.uuid4().hex[:8]
    run["metadata"]["labels"]["workflows.argoproj.io/completed"] = str(phase == "Succeeded").lower()
    run["status"] = {"phase": phase, "outputs": {"parameters": fields(34)}}
    kube.create("workflows", run)
    add_pod(kube, run["metadata"]["name"], {})


def add_objects(kube: Kube, name: str) -> dict:
    cluster = add_cluster(kube, name, backups="on", binlogs="on")
    kube.create("secrets", {"metadata": {"name": cluster["spec"]["secretName"]}, "stringData": {"rootPassword": "x"}})
    claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "5Gi"}}}
    for number in range(3):
        add_pod(kube, f"{name}-{number}", {CLUSTER_LABEL: name, "component": "mysqld"})
        kube.create("persistentvolumeclaims", {"metadata": {"name": f"datadir-{name}-{number}"}, "spec": claim})
    for _ in range(7):
        add_run(kube, "backup", name, "Succeeded")
    for template in ("archive-binlogs", "guard-joins"):
        add_run(kube, template, name, "Running")
    return cluster


def add_pieces(archive: Archive, stored: Stored, pieces: int) -> None:
    first = len(stored.gtids(BACKUP_HOURS))
    for number in range(pieces):
        key = archive.new_file_key(number)
        archive.bucket.put(key, b"x")
        known = GtidSet.parse(f"{GROUP}:1-{first + number}")
        piece = Piece(number=number, known=known, newest=stored.time(BACKUP_HOURS * (1 - number / pieces)))
        # The check compares the last manifest of a folder with its file, whose key would name another cluster.
        is_compared = number % 1000 == 999 or number == pieces - 1
        has_file = number > 0 and not is_compared
        archive.append(replace(piece, file=key, size=1, key_since=1) if has_file else piece)


def fill(kube: Kube, objects: Path, count: int, pieces: int) -> None:
    shared = None
    for number in range(count):
        stored = Stored(Folder(objects), add_objects(kube, f"db-{number:03d}"), datetime.now(UTC))
        stored.group = GROUP
        for day in BACKUP_DAYS:
            stored.backup(24 * day + BACKUP_HOURS, "PASS" if day % 7 == 3 else "")
        created = stored.time(9000)
        names = {"namespace": kube.namespace, "cluster": stored.meta["name"], "id": f"{created:%Y%m%d-%H%M%S}-0"}
        cluster_created = datetime.fromisoformat(stored.meta["creationTimestamp"])
        archive = Archive(
            stored.bucket, History(group=GROUP, created=created, cluster_created=cluster_created, **names)
        )
        archive.save_history()
        now = stored.time(0)
        archive.save_status(Status(written=now, piece=pieces - 1, complete_until=now, max_lag_seconds=3600))
        if shared is None:
            add_pieces(archive, stored, pieces)
            shared = objects / archive.prefix
        else:
            for folder in ("pieces", "files"):
                link = objects / archive.prefix / folder
                link.symlink_to((shared / folder).relative_to(link.parent, walk_up=True))


def measure(namespace: str, environment: dict[str, str], outputs: Path, count: int) -> dict[str, float]:
    command = [sys.executable, "-c", STEP, "check-all-clusters", f"--namespace={namespace}"]
    outputs.mkdir()
    started = time.monotonic()
    with (outputs / "log").open("w") as log:
        step = subprocess.Popen(command, cwd=PROJECT, env={**environment, "STEP_OUTPUTS": str(outputs)}, stderr=log)
        _, status, usage = os.wait4(step.pid, 0)
    seconds = time.monotonic() - started
    step.returncode = os.waitstatus_to_exitcode(status)
    assert step.returncode == FoundCritical.exit_code, (outputs / "log").read_text()[-3000:]
    clusters = json.loads((outputs / "report.json").read_text())["clusters"]
    replays = [each for cluster in clusters for each in cluster["findings"] if each["check"].startswith("binlog ")]
    assert [each["severity"] for each in replays] == ["ok"] * count, replays[:2]
    cpu = usage.ru_utime + usage.ru_stime
    # `usage.ru_maxrss` would include the memory of this process, from which the step was forked.
    peak_kib = int((outputs / "status").read_text().partition("VmHWM:")[2].split()[0])
    return {"seconds": round(seconds, 1), "cpu_seconds": round(cpu, 1), "peak_mib": peak_kib // 1024}


def run_case(count: int, pieces: int, delay_ms: int) -> dict[str, float]:
    with tempfile.TemporaryDirectory() as folder, ApiServer(Path(folder)) as api, api.connect() as kube:
        server = Server(Path(folder) / "s3", test_address(96, 42))
        try:
            with closing(bucket_of(server.environment())) as bucket:
                bucket.client.create_bucket(Bucket=server.bucket)
            fill(add_namespace(kube, "fleet"), server.objects / server.bucket, count, pieces)
            with slow_proxy((server.host, server.port), delay_ms / 1000) as url:
                environment = {**os.environ, **server.environment(S3_ENDPOINT=url)}
                result = {"clusters": count, **measure("fleet", environment, Path(folder) / "outputs", count)}
        finally:
            server.stop()
    click.echo(result, err=True)
    return result


@click.command()
@click.option("--clusters", "counts", multiple=True, default=(10, 100), show_default=True)
@click.option("--pieces", default=BACKUP_HOURS * 900, show_default=True, help="Pieces since each last backup.")
@click.option("--delay-ms", default=50, show_default=True)
def main(counts: tuple[int, ...], pieces: int, delay_ms: int) -> None:
    cases = [run_case(count, pieces, delay_ms) for count in counts]
    click.echo(json.dumps({"bench": "fleet-check", "pieces": pieces, "delay_ms": delay_ms, "cases": cases}))


if __name__ == "__main__":
    main()
