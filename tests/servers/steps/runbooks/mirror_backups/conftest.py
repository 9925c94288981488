"""The fixture `site`, with a mirror in the direction `direction`."""

import secrets
from contextlib import ExitStack, closing

import pytest

from steps.backups.mirror.location import pulled_mirror
from tests.help.backups.mirror import Site
from tests.help.s3.faults import bucket_of
from tests.help.s3.second_bucket import bucket_secret, secret_values


@pytest.fixture
def direction():
    return "to_bucket"


@pytest.fixture
def site(kube, faulty, direction, monkeypatch):
    server, proxy = faulty
    proxy.meet()
    with ExitStack() as stack:
        client = stack.enter_context(closing(bucket_of(server.environment(), 64)))
        own, other = (client.root(f"{name}-{secrets.token_hex(3)}") for name in ("own", "other"))
        for bucket in (own, other):
            bucket.client.create_bucket(Bucket=bucket.name)
        for name, value in server.environment(S3_ENDPOINT=proxy.url, S3_BUCKET=own.name).items():
            monkeypatch.setenv(name, value)
        values = secret_values(server.environment(S3_ENDPOINT=proxy.url, S3_BUCKET=other.name))
        sides = (own, other) if direction == "to_bucket" else (other, pulled_mirror(own, "tiphys"))
        yield Site(*sides, {direction: stack.enter_context(bucket_secret(kube, values))}, proxy)
