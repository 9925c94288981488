"""A second bucket and its Secret, for `from-bucket` and `to-bucket`."""

import secrets
import tempfile
from contextlib import contextmanager
from pathlib import Path

from steps.clients.s3.settings import VARIABLES
from tests.help.local.apiserver import object_of
from tests.help.s3.faults import faulty_s3


def secret_values(environment):
    return {each.key: environment[each.name] for each in VARIABLES if each.name in environment}


@contextmanager
def bucket_secret(kube, values):
    """Yield the name of a new Secret."""
    name = f"bucket-{secrets.token_hex(3)}"
    kube.create("secrets", object_of("Secret", name, stringData=values))
    try:
        yield name
    finally:
        kube.delete("secrets", name)


@contextmanager
def local_second_bucket(kube):
    with (
        tempfile.TemporaryDirectory() as folder,
        faulty_s3(Path(folder), "127.0.0.1") as (server, _),
        bucket_secret(kube, secret_values(server.environment())) as name,
    ):
        yield name
