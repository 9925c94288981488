"""Fixtures for API servers and S3. All tests in tests/servers can use them."""

from contextlib import closing
from uuid import uuid4

import boto3
import pytest

from steps.clients.s3.bucket import Bucket
from tests.help.backups.server import clear_bucket, test_address, versity_bucket
from tests.help.local.apiserver import ApiServer
from tests.help.s3.faults import faulty_s3

S3_NETWORK = 96


@pytest.fixture(scope="module")
def api(tmp_path_factory):
    """An API server that the tests of a module share. An unhandled exception in it fails the module."""
    with ApiServer(tmp_path_factory.mktemp("api")) as server:
        yield server
    assert '"trace"' not in server.log()


@pytest.fixture
def own_api(tmp_path):
    """An API server for one test."""
    with ApiServer(tmp_path) as server:
        yield server


@pytest.fixture(scope="module")
def kube(api):
    """A client of `api` for the namespace tiphys. KUBECONFIG points to that server during the test."""
    with api.connect() as client:
        yield client


@pytest.fixture(name="kube")
def own_kube(own_api):
    """A client of `own_api`. A test module that imports this fixture gets it in place of the usual `kube`."""
    with own_api.connect() as client:
        yield client


@pytest.fixture(scope="module")
def bucket(versitygw, tmp_path_factory):
    """A bucket on versitygw that is empty when the module starts."""
    with versity_bucket(tmp_path_factory.mktemp("s3"), test_address(S3_NETWORK, 40)) as created:
        yield created


@pytest.fixture(name="bucket")
def cleared_bucket(bucket):
    """The module's bucket, emptied before each test. A module that imports this fixture gets it as `bucket`."""
    return clear_bucket(bucket)


@pytest.fixture
def empty_bucket(versitygw, tmp_path_factory):
    """A bucket on versitygw for one test."""
    with versity_bucket(tmp_path_factory.mktemp("s3"), test_address(S3_NETWORK, 40)) as created:
        yield created


@pytest.fixture(scope="module")
def faulty(versitygw, tmp_path_factory):
    """A versitygw, and a proxy in front of it that injects faults."""
    with faulty_s3(tmp_path_factory.mktemp("s3"), test_address(S3_NETWORK, 39)) as server_and_proxy:
        yield server_and_proxy


@pytest.fixture(scope="module")
def moto_client():
    """A boto3 client of moto's S3 server, for tests that must also run without versitygw."""
    from moto.server import ThreadedMotoServer

    server = ThreadedMotoServer("127.0.0.1", 0, verbose=False)
    server.start()
    host, port = server.get_host_and_port()
    keys = {"aws_access_key_id": "key", "aws_secret_access_key": "secret", "region_name": "us-east-1"}
    with closing(boto3.client("s3", endpoint_url=f"http://{host}:{port}", **keys)) as client:
        yield client
    server.stop()


@pytest.fixture(scope="module")
def moto_bucket(moto_client):
    """A bucket on moto that is empty when the module starts."""
    return new_bucket(moto_client)


@pytest.fixture
def own_moto_bucket(moto_client):
    """A bucket on moto for one test."""
    return new_bucket(moto_client)


def new_bucket(client):
    """Create an empty bucket on the server of a boto3 client."""
    # All moto servers in one process share their buckets, so the name must be unique.
    name = f"test-{uuid4().hex}"
    client.create_bucket(Bucket=name)
    return Bucket(client, name)
