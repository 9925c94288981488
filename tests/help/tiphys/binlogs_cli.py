"""Runs `tiphys binlogs` on the archive of the shared MySQL server."""

import base64
import json

import pytest
from click.testing import CliRunner

from tests.help.backups.binlogs import Archived, sql
from tests.help.mysql.group import as_new
from tiphys.cli import cli


def secret(name, **values):
    data = {key: base64.b64encode(value.encode()).decode() for key, value in values.items()}
    return {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "data": data}


@pytest.fixture(scope="module")
def bucket(bucket, kube):
    """The shared bucket. Its location and keys are stored in the Secret `tiphys-s3`, which `tiphys binlogs` reads."""
    location = {"endpoint": bucket.client.meta.endpoint_url, "region": "us-east-1", "bucket": bucket.name}
    kube.create("secrets", secret("tiphys-s3", **location, accessKey="key", secretKey="secret-of-tests"))
    return bucket


@pytest.fixture
def shop(server, bucket):
    as_new(server)
    sql(server, "CREATE SCHEMA shop", "CREATE TABLE shop.orders (id INT PRIMARY KEY, note LONGBLOB)")
    return Archived([server], bucket)


def run(cluster, command, *arguments, code=0):
    result = CliRunner().invoke(
        cli, [*command.split(), "-c", cluster.name, *map(str, arguments)], catch_exceptions=False
    )
    assert result.exit_code == code, result.output
    return json.loads(result.stdout) if {"--json", "json"} & set(arguments) else result.output


def listed(cluster, *arguments, code=0):
    found = run(cluster, "binlogs list", "--json", "--limit", 999, *arguments, code=code)
    return {transaction["gtid"]: transaction for transaction in found["transactions"]}
