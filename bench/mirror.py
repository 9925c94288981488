"""Compares a mirror's first copy with `rclone copy`, and measures the lag of a mirror that follows.

Usage: ``python bench/mirror.py [--megabytes 2000] [--pieces 5000] [--delay-ms 0 --delay-ms 30]``. Prints one JSON line
for each delay. It starts its own servers, installs rclone, and needs GNU time.
"""

import hashlib
import json
import os
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from contextlib import nullcontext
from dataclasses import replace
from functools import partial
from pathlib import Path

import click

sys.path.insert(0, str(Path(__file__).parents[1]))

from backup_parts import rclone
from backup_parts.turns import Figures, take_turns
from binlog_parts.slow_proxy import slow_proxy

from steps.backups.dump_format.manifest import File, Manifest
from steps.clients.s3.bucket import Bucket
from steps.cluster.model.client import Kube
from steps.runbooks.archive_binlogs.bundler import Bundler
from tests.help.local.apiserver import ApiServer
from tests.help.s3.faults import Server, bucket_of, faulty_s3
from tests.help.s3.pieces import GeneratedArchive
from tests.help.s3.second_bucket import bucket_secret, secret_values
from tests.help.waiting import eventually

FILE_MEGABYTES = 20


def fill(bucket: Bucket, megabytes: int, pieces: int) -> GeneratedArchive:
    made = GeneratedArchive(bucket, cluster="shop").add(pieces, size=4000)
    Bundler(made.archive).write_missing()
    folder = f"backups/{made.back_up(0)}/"
    content = os.urandom(FILE_MEGABYTES * 10**6)
    entry = File(len(content), hashlib.sha256(content).hexdigest())
    files = {f"{number}.zst": entry for number in range(megabytes // FILE_MEGABYTES)}
    for name in files:
        bucket.put(folder + name, content)
    bucket.put(f"{folder}tiphys.json", replace(Manifest.parse(bucket.get(f"{folder}tiphys.json")), files=files).dump())
    return made


def timed(command: list[str], environment: dict[str, str]) -> dict[str, float]:
    done = subprocess.run(["time", "-f", "%e %M", *command], env=environment, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr[-2000:]
    seconds, kibibytes = done.stderr.splitlines()[-1].split()
    return {"seconds": float(seconds), "peak_mib": int(kibibytes) // 1024}


def lags(made: GeneratedArchive, copy: Bucket) -> list[float]:
    found = []
    for number in range(7):
        time.sleep(number / 2)
        key = made.archive.manifest_key(made.add().last.number)
        archived = time.monotonic()
        eventually(lambda key=key: copy.keys(key), "the piece", 120)
        found.append(round(time.monotonic() - archived, 1))
    return found[1:]  # The first includes the start of the step.


def measure(kube: Kube, server: Server, made: GeneratedArchive, url: str, rounds: int) -> dict[str, object]:
    environment = rclone.environment(server.environment(S3_ENDPOINT=url)) | {"STEP_OUTPUTS": str(server.folder)}
    copy = made.bucket.root("copy")

    def first_copy(*command: str) -> Figures:
        shutil.rmtree(server.objects / copy.name, ignore_errors=True)
        shutil.rmtree(server.objects / server.bucket / "history", ignore_errors=True)  # The mirror's status.
        copy.client.create_bucket(Bucket=copy.name)
        figures = timed(list(command), environment)
        assert copy.keys("backups/") == made.bucket.keys("backups/")
        return figures

    with bucket_secret(kube, secret_values(server.environment(S3_ENDPOINT=url, S3_BUCKET=copy.name))) as secret:
        step = [str(Path(sys.executable).with_name("step")), "mirror-backups", "--namespace=tiphys", "--cluster=shop"]
        sides = {
            "rclone": partial(first_copy, rclone.program(), "copy", f"a:{server.bucket}", "b:copy"),
            "mirror": partial(first_copy, *step, f"--to-bucket={secret}"),
        }
        results = take_turns(sides, rounds)
        follow = [*step, f"--to-bucket={secret}", "--follow=true"]
        with subprocess.Popen(follow, env=environment, stderr=subprocess.DEVNULL) as follower:
            try:
                seen = lags(made, copy)
            finally:
                follower.terminate()
    return {**results, "lag": {"median": statistics.median(seen), "max": max(seen)}}


@click.command()
@click.option("--megabytes", default=2000)
@click.option("--pieces", default=5000)
@click.option("--delay-ms", "delays", multiple=True, type=int, default=[0, 30])
@click.option("--rounds", default=5)
def main(megabytes: int, pieces: int, delays: list[int], rounds: int) -> None:
    with (
        tempfile.TemporaryDirectory(prefix="tiphys-bench-") as name,
        faulty_s3(Path(name), "127.0.0.1") as (server, _),
        ApiServer(Path(tempfile.mkdtemp(dir=name))) as api,
        api.connect() as kube,
    ):
        made = fill(bucket_of(server.environment()), megabytes, pieces)
        for delay in delays:
            with slow_proxy((server.host, server.port), delay / 1000) if delay else nullcontext(server.url) as url:
                results = measure(kube, server, made, url, rounds)
            size = {"megabytes": megabytes, "pieces": pieces, "delay_ms": delay}
            print(json.dumps({"bench": "mirror", **size, **results}), flush=True)


if __name__ == "__main__":
    main()
