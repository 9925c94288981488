"""Starts S3 servers of several makers on loopback, without their telemetry and update checks."""

import json
import os
import secrets
import subprocess
import sys
from contextlib import ExitStack, closing, contextmanager, suppress

from botocore.exceptions import BotoCoreError, ClientError

from tests.help.local.platform import free_port
from tests.help.programs.needed_programs import on_demand, require
from tests.help.s3.dialects import DIALECTS, Varied, dialect_proxy
from tests.help.s3.faults import bucket_of
from tests.help.suite.leftovers import marked
from tests.help.waiting import eventually

HOST = "127.0.0.1"
KEY = "GK" + "0123456789ab" * 2  # Garage demands these formats.
SECRET = secrets.token_hex(32)
REGION = "us-east-1"


def _versitygw(start, folder, port):
    for name in ("objects", "attributes", "users"):
        (folder / name).mkdir()
    options = f"--port {HOST}:{port} --quiet --keep-alive --iam-dir {folder}/users"
    options += f" posix --sidecar {folder}/attributes {folder}/objects"
    start(require("versitygw"), options, ROOT_ACCESS_KEY=KEY, ROOT_SECRET_KEY=SECRET)


def _moto(start, folder, port):
    start(sys.executable, f"-m moto.server -H {HOST} -p {port}")


def _minio(start, folder, port):
    quiet = {"MINIO_BROWSER": "off", "MINIO_UPDATE": "off", "MINIO_CALLHOME_ENABLE": "off"}
    keys = {"MINIO_ROOT_USER": KEY, "MINIO_ROOT_PASSWORD": SECRET}
    start(on_demand("minio"), f"server --quiet --address {HOST}:{port} {folder}/data", **quiet, **keys)


def _rclone(start, folder, port):
    (folder / "data").mkdir()
    options = f"serve s3 --config /dev/null --addr {HOST}:{port} {folder}/data"
    start(on_demand("rclone"), options, RCLONE_AUTH_KEY=f'"{KEY},{SECRET}"')


def _seaweedfs(start, folder, port):
    identity = {"name": "test", "credentials": [{"accessKey": KEY, "secretKey": SECRET}], "actions": ["Admin"]}
    (folder / "s3.json").write_text(json.dumps({"identities": [identity]}))
    ports = {part: free_port() for part in ("master", "volume", "filer")} | {"s3": port}
    options = [
        f"server -dir={folder} -ip={HOST} -ip.bind={HOST} -master.telemetry=false",
        "-s3 -s3.config=s3.json -s3.port.iceberg=0 -volume.max=1000 -master.volumeSizeLimitMB=256",
        *(f"-{part}.port={number} -{part}.port.grpc={free_port()}" for part, number in ports.items()),
    ]
    start(on_demand("weed"), " ".join(options))


def _garage(start, folder, port):
    def garage(words):
        done = subprocess.run(
            [program, "-c", "garage.toml", *words.split()], cwd=folder, capture_output=True, text=True
        )
        return done.returncode == 0 and (done.stdout or True)

    program = on_demand("garage")
    rpc = f"{HOST}:{free_port()}"
    (folder / "garage.toml").write_text(f"""
        metadata_dir = "{folder}/meta"
        data_dir = "{folder}/data"
        replication_factor = 1
        rpc_bind_addr = "{rpc}"
        rpc_public_addr = "{rpc}"
        rpc_secret = "{SECRET}"
        s3_api = {{s3_region = "{REGION}", api_bind_addr = "{HOST}:{port}"}}
    """)
    start(program, "-c garage.toml server")
    eventually(lambda: garage("status"), "Garage to start")
    assert garage(f"layout assign -z a -c 5G {garage('node id -q')[:16]}") and garage("layout apply --version 1")
    assert garage(f"key import --yes -n test {KEY} {SECRET}") and garage("key allow --create-bucket test")


SERVERS = {
    "versitygw": _versitygw,
    "moto": _moto,
    "minio": _minio,
    "seaweedfs": _seaweedfs,
    "seaweedfs-versioned": _seaweedfs,
    "garage": _garage,
    "rclone": _rclone,
}
OWN = ["own"] if "TIPHYS_TEST_S3" in os.environ else []
"""A server that you have started. The variable has the steps' S3 variables as JSON."""


class Service:
    """An S3 endpoint on which a test can create buckets."""

    def __init__(self, name, environment):
        self.name = name
        self.environment = environment

    def new_bucket(self):
        """Return the variables that point a step to a new bucket."""
        environment = self.environment | {"S3_BUCKET": f"test-{secrets.token_hex(4)}"}
        with closing(bucket_of(environment)) as bucket:
            bucket.client.create_bucket(Bucket=bucket.name)
            if self.name.endswith("-versioned"):
                bucket.client.put_bucket_versioning(Bucket=bucket.name, VersioningConfiguration={"Status": "Enabled"})
        return environment

    def is_up(self):
        with suppress(BotoCoreError, ClientError):
            return self.new_bucket()


@contextmanager
def s3_service(name, folder):
    """Run one of `SERVERS`, or versitygw behind one of `DIALECTS` or behind the proxy `seed-NUMBER`."""
    if name == "own":
        yield Service(name, json.loads(os.environ["TIPHYS_TEST_S3"]))
        return

    def start(program, options, **variables):
        environment = marked({"HOME": str(folder), "PATH": os.defpath, **variables})
        log = stack.enter_context((folder / "log").open("w"))
        process = subprocess.Popen([program, *options.split()], env=environment, cwd=folder, stdout=log, stderr=log)
        stack.callback(process.wait)
        stack.callback(process.kill)

    with ExitStack() as stack:
        port = free_port()
        SERVERS.get(name, _versitygw)(start, folder, port)
        keys = {"AWS_ACCESS_KEY_ID": KEY, "AWS_SECRET_ACCESS_KEY": SECRET, "S3_REGION": REGION}
        service = Service(name, {"S3_ENDPOINT": f"http://{HOST}:{port}", **keys})
        eventually(service.is_up, f"{name} to start", 120, interval=0.2)
        if name not in SERVERS:
            dialect = DIALECTS[name]() if name in DIALECTS else Varied(int(name.removeprefix("seed-")))
            url = stack.enter_context(dialect_proxy(dialect, service.environment))
            service = Service(name, service.environment | {"S3_ENDPOINT": url, **dialect.settings})
        yield service
