"""A standalone mysqld and an S3 server (versitygw) for backup tests.

This mysqld is not in a replication group, so it accepts rows in tables without a primary key. It is not crash-safe.
"""

import os
import socket
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import count
from pathlib import Path
from typing import Any

import pytest

from steps.clients.mysql.connection import query, session
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.inventory import abort_upload, list_uploads
from steps.clients.s3.settings import Settings
from steps.cluster.state.topology import Member, Topology
from tests.help.local.platform import own_subnet
from tests.help.mysql.group import ROOT, SETTINGS, Server, as_new, free_ports
from tests.help.waiting import eventually
from tiphys.local.mysql import packages as mysql_packages
from tiphys.local.s3.programs import find_versitygw, keeps_attributes

QUICK = """
innodb_flush_log_at_trx_commit=0
innodb_flush_method=nosync
innodb_buffer_pool_size=64M
"""


def test_address(network: int, last: int) -> str:
    """Return a loopback address that no other test process uses."""
    return f"{own_subnet(network)}.{last}"


test_address.__test__ = False  # type: ignore[attr-defined]

STANDALONE = test_address(96, 42)
"""Address of the fixture `second_server`."""
_cluster_numbers = count()


@pytest.fixture(scope="module", name="server")
def standalone_server(second_server: Server) -> Server:
    """The shared standalone server, reset to an empty state.

    A test module that imports this fixture gets it in place of the usual `server` fixture.
    """
    assert second_server.address == STANDALONE
    as_new(second_server)
    with session(STANDALONE, 3306, ROOT) as connection:
        query(connection, "RESET BINARY LOGS AND GTIDS")
    return second_server


@pytest.fixture(name="connection")
def standalone_connection(server: Server) -> Iterator[Any]:
    """A connection to the server of `standalone_server`, which the test module must also import."""
    with session(STANDALONE, 3306, ROOT, read_timeout=120) as opened:
        yield opened


@contextmanager
def lone_server(folder: Path, address: str, settings: str = "") -> Iterator[Server]:
    """Run a server that is not in a replication group."""
    mysql_packages.ensure()
    (server_folder := folder / "mysqld").mkdir(parents=True)
    ports = free_ports(1)
    server = Server(server_folder, address, 7, ports, ports[0])
    (server_folder / "my.cnf").write_text(SETTINGS + QUICK + settings)
    try:
        server.start()
        server.wait()
        server.prepare()
        yield server
    finally:
        server.discard()


@contextmanager
def versity_bucket(folder: Path, address: str) -> Iterator[Bucket]:
    """Run versitygw over a folder, with one empty bucket."""
    program = find_versitygw()
    assert program is not None, "this test needs the fixture versitygw"
    (root := folder / "objects").mkdir(parents=True)
    (sidecar := folder / "attributes").mkdir()
    (port,) = free_ports(1)
    command = [str(program.path), "--port", f"{address}:{port}", "--quiet", "--keep-alive", "posix"]
    command += [] if keeps_attributes(root) else ["--sidecar", str(sidecar)]
    keys = {"ROOT_ACCESS_KEY": "key", "ROOT_SECRET_KEY": "secret-of-tests"}
    process = subprocess.Popen([*command, str(root)], env={**os.environ, **keys}, stdout=subprocess.DEVNULL)
    try:
        client = Settings(
            bucket="tests",
            endpoint=f"http://{address}:{port}",
            region="us-east-1",
            access_key=keys["ROOT_ACCESS_KEY"],
            secret_key=keys["ROOT_SECRET_KEY"],
        ).client(40)
        _make_bucket(client, process, address, port)
        bucket = Bucket(client, "tests")
        yield bucket
        bucket.close()
    finally:
        process.kill()
        process.wait()


def _make_bucket(client: Any, process: subprocess.Popen[bytes], address: str, port: int) -> None:
    def listening() -> bool:
        assert process.poll() is None, "versitygw exited"
        with socket.socket() as probe:
            return probe.connect_ex((address, port)) == 0

    # Wait for the port first, because the client does not retry a refused connection.
    eventually(listening, "versitygw to listen", interval=0.01)
    client.create_bucket(Bucket="tests")


def clear_bucket(bucket: Bucket) -> Bucket:
    """Delete all objects, abort all multipart uploads, and return the bucket."""
    for key in bucket.keys(""):
        bucket.delete(key)
    for upload in list_uploads(bucket, ""):
        abort_upload(bucket, upload)
    return bucket


def unique_cluster() -> str:
    """Return a new cluster name, so that two backups that start in the same second get different names."""
    return f"demo{next(_cluster_numbers)}"


def wait_for_a_free_name() -> None:
    """Sleep until the next second, because a backup's name contains the second in which it started."""
    time.sleep(1 - time.time() % 1)


def alone(address: str, cluster: str = "demo") -> Topology:
    """Return the topology of a cluster whose only member is the server at `address`."""
    with session(address, 3306, ROOT) as connection:
        uuid = str(query(connection, "SELECT @@server_uuid")[0][0])
    member = Member(uuid, address, 3306, "ONLINE", "PRIMARY", "9.7.4", f"{cluster}-0", address)
    return Topology(cluster, 1, (member,), member, True)
