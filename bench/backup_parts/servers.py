"""The S3 server of the benchmarks, and the CPU time of their MySQL servers."""

import os
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import boto3
import click

from steps.clients.s3.bucket import Bucket
from tests.help.mysql.group import Server, free_ports
from tiphys.local.s3.programs import find_versitygw

BUCKET, KEY, SECRET = "bench", "bench", "only-for-the-bench"


@contextmanager
def s3_server(folder: Path) -> Iterator[Bucket]:
    """Run versitygw on a folder, and yield a bucket."""
    program = find_versitygw()
    if program is None:
        raise click.ClickException("versitygw was not found. Run `python -m tiphys.local.s3.build`, or add it to PATH.")
    (folder / "s3" / BUCKET).mkdir(parents=True)
    (folder / "meta").mkdir()
    address = f"127.0.0.1:{free_ports(1)[0]}"
    options = ["--port", address, "--region", "us-east-1", "--quiet", "--keep-alive", "posix"]
    process = subprocess.Popen(
        [program.path, *options, "--sidecar", folder / "meta", folder / "s3"],
        env={"ROOT_ACCESS_KEY": KEY, "ROOT_SECRET_KEY": SECRET, "PATH": os.environ["PATH"]},
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
    )
    keys = {"aws_access_key_id": KEY, "aws_secret_access_key": SECRET, "region_name": "us-east-1"}
    client = boto3.client("s3", endpoint_url=f"http://{address}", **keys)
    try:
        for _ in range(100):
            try:
                client.list_objects_v2(Bucket=BUCKET)
                break
            except Exception:
                time.sleep(0.1)
        yield Bucket(client, BUCKET)
    finally:
        client.close()
        process.terminate()
        process.wait()


def s3_environment(endpoint: str) -> dict[str, str]:
    """Return the environment variables that configure a step to use the bucket from `s3_server`."""
    keys = {"AWS_ACCESS_KEY_ID": KEY, "AWS_SECRET_ACCESS_KEY": SECRET}
    return {"S3_ENDPOINT": endpoint, "S3_BUCKET": BUCKET, "S3_REGION": "us-east-1", **keys}


def used(servers: list[Server]) -> float:
    """Return the total CPU seconds that the servers have used so far."""
    total = 0
    for server in servers:
        assert server.process is not None
        fields = Path(f"/proc/{server.process.pid}/stat").read_text().rpartition(")")[2].split()
        total += int(fields[11]) + int(fields[12])
    return total / os.sysconf("SC_CLK_TCK")
