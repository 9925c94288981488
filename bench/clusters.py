"""Measures `tiphys clusters -A` for 40 clusters in 25 namespaces, with and without concurrent requests.

Each cluster has the 17 backups that the default retention keeps, five verifications, a week of binlogs and 26 drill
records. Each namespace has three hourly checks, and every second cluster has five recent drill runs of 100 kB. A proxy
delays each S3 request. The times include the start of the process.

Usage: ``python bench/clusters.py [--layout prefixes|flat|one-name] [--delay-ms 30]``. Prints one JSON line. It starts
its own servers. With ``one-name``, the namespaces share a bucket without prefixes, and all use the same cluster names.
"""

import json
import os
import resource
import socket
import socketserver
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from contextlib import closing, suppress
from datetime import UTC, datetime, timedelta
from pathlib import Path

import click

sys.path.insert(0, str(Path(__file__).parents[1]))

from steps.cluster.model.client import Kube
from tests.help.backups.server import test_address
from tests.help.local.apiserver import ApiServer
from tests.help.s3.faults import Server, bucket_of
from tests.help.tiphys.fleet import HOURLY, Stored, add_cluster, add_namespace, finished_run

CLUSTERS, NAMESPACES = 40, 25
BACKUP_DAYS = (0, 1, 2, 3, 4, 5, 6, 10, 17, 24, 31, 45, 60, 90, 120, 150, 180)
VERIFIED_DAYS = (3, 10, 17, 24, 31)
SEQUENTIAL = """
import functools, tiphys.cli, tiphys.fleet.survey as module
module.survey = functools.partial(module.survey, workers=1)
tiphys.cli.main()
"""


class DelayingProxy(socketserver.ThreadingTCPServer):
    """A TCP proxy that delays and counts GET requests."""

    daemon_threads = True
    request_queue_size = 256

    def __init__(self, target: tuple[str, int], seconds: float) -> None:
        super().__init__((target[0], 0), socketserver.BaseRequestHandler)
        self.target, self.seconds = target, seconds
        self.requests: list[bytes] = []
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def finish_request(self, request: socket.socket, _address: object) -> None:
        with socket.create_connection(self.target) as server:
            threading.Thread(target=self._copy, args=(server, request), daemon=True).start()
            self._copy(request, server)
            server.shutdown(socket.SHUT_RDWR)

    def _copy(self, source: socket.socket, sink: socket.socket) -> None:
        with suppress(OSError):
            sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while data := source.recv(1 << 16):
                if data.startswith(b"GET /"):
                    self.requests.append(data[:200])
                    time.sleep(self.seconds)
                sink.sendall(data)


class Folder:
    """Writes objects directly into the S3 server's folder, which is much faster than uploading them."""

    def __init__(self, path: Path) -> None:
        self.path = path

    def put(self, key: str, content: bytes) -> None:
        (self.path / key).parent.mkdir(parents=True, exist_ok=True)
        (self.path / key).write_bytes(content)

    put_new = put


def fill(kube: Kube, objects: Path, environment: dict[str, str], layout: str) -> dict[tuple[str, str], str]:
    """Create all namespaces and clusters, and return the newest backup of each cluster."""
    newest = {}
    for index in range(NAMESPACES):
        name = f"team-{index:02d}"
        prefix = f"{name}/" if layout == "prefixes" else ""
        team = add_namespace(kube, name, environment, prefix)
        numbers = range(index, CLUSTERS, NAMESPACES)
        clusters = {n: f"db-{n // NAMESPACES if layout == 'one-name' else n}" for n in numbers}
        for number, cluster in clusters.items():
            now = datetime.now(UTC).replace(second=0) - timedelta(minutes=3 * number)
            stored = Stored(Folder(objects / prefix), add_cluster(team, cluster), now)
            backups = [stored.backup(24 * day + 5, "PASS" if day in VERIFIED_DAYS else "") for day in BACKUP_DAYS]
            newest[name, cluster] = backups[0]
            stored.archive(24 * 7)
            for week in range(26):
                stored.drill(24 * 7 * week + 200, "PASS")
            for _ in range(5 * (number % 2)):
                run = finished_run("failover-drill", {"verdict": "PASS"}, cluster=cluster, padding=100_000)
                team.create("workflows", run)
        for _ in range(3):
            outputs = {"clusters": " ".join(f"{cluster}=ok" for cluster in clusters.values())}
            team.create("workflows", finished_run("check-all-clusters-once", outputs, labels=HOURLY, padding=15_000))
    return newest


def measure(program: list[str], proxy: DelayingProxy, newest: dict[tuple[str, str], str]) -> dict[str, float]:
    proxy.requests.clear()
    before, started = resource.getrusage(resource.RUSAGE_CHILDREN), time.monotonic()
    done = subprocess.run([sys.executable, *program, "clusters", "-A", "--json"], check=True, stdout=subprocess.PIPE)
    seconds, after = time.monotonic() - started, resource.getrusage(resource.RUSAGE_CHILDREN)
    rows = json.loads(done.stdout)["clusters"]
    assert all(row["health"]["status"] == "ok" and row["recoverable"] and row["drill"] for row in rows), rows
    assert {(row["namespace"], row["cluster"]): row["backup"]["name"] for row in rows} == newest
    cpu = after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime
    return {"seconds": round(seconds, 2), "cpu_seconds": round(cpu, 2), "s3_requests": len(proxy.requests)}


@click.command()
@click.option("--layout", type=click.Choice(["prefixes", "flat", "one-name"]), default="prefixes", show_default=True)
@click.option("--delay-ms", default=30, show_default=True)
@click.option("--rounds", default=3, show_default=True)
@click.option("--baseline/--no-baseline", default=True, help="Also run once without concurrency.")
def main(layout: str, delay_ms: int, rounds: int, baseline: bool) -> None:
    with tempfile.TemporaryDirectory() as folder, ApiServer(Path(folder)) as api, api.connect() as kube:
        server = Server(Path(folder) / "s3", test_address(96, 41))
        try:
            proxy = DelayingProxy((server.host, server.port), delay_ms / 1000)
            environment = server.environment(S3_ENDPOINT=f"http://{server.host}:{proxy.server_address[1]}")
            with closing(bucket_of(server.environment())) as bucket:
                bucket.client.create_bucket(Bucket=server.bucket)
            newest = fill(kube, server.objects / server.bucket, environment, layout)
            # Run the CLI once before timing it, so that its bytecode is cached as in a real installation.
            os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
            os.environ.setdefault("PYTHONPYCACHEPREFIX", str(Path(folder) / "bytecode"))
            subprocess.run(
                [sys.executable, "-m", "tiphys.cli", "clusters", "-n", "team-00"], check=True, stdout=sys.stderr
            )
            runs = [measure(["-m", "tiphys.cli"], proxy, newest) for _ in range(rounds)]
            result = {"layout": layout, **{key: statistics.median(run[key] for run in runs) for key in runs[0]}}
            click.echo(f"concurrent: {runs}", err=True)
            if baseline:
                result["sequential"] = measure(["-c", SEQUENTIAL], proxy, newest)
        finally:
            server.stop()
    click.echo(json.dumps(result))


if __name__ == "__main__":
    main()
