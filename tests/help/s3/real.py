"""A private versitygw with an empty bucket. Tests that use it also need the fixture `versitygw`."""

import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from botocore.exceptions import BotoCoreError, ClientError

from steps.clients.s3.bucket import Bucket
from tests.help.local.platform import own_subnet
from tiphys.local.process.settings import Settings
from tiphys.local.s3 import programs
from tiphys.local.s3.credentials import Credentials, list_bucket, load_or_make


@dataclass(frozen=True)
class OwnSettings(Settings):
    """Platform settings with an S3 address that is unique to this test process."""

    host: str = ""

    @property
    def s3_host(self) -> str:
        return self.host


@contextmanager
def own_s3(folder: Path, network: int) -> Iterator[tuple[Bucket, Credentials]]:
    """Run an S3 server (versitygw) that stores its data in `folder`, and yield its bucket and credentials."""
    program = programs.find_versitygw()
    assert program is not None
    settings = OwnSettings(folder, network=network, host=f"{own_subnet(network)}.2")
    credentials = load_or_make(settings)
    process = subprocess.Popen(
        programs.command(program, settings),
        env=dict(programs.environment(program, credentials, folder)),
        stdin=subprocess.DEVNULL,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
    )
    try:
        for _ in range(300):
            try:
                list_bucket(credentials)
                break
            except BotoCoreError, ClientError:
                assert process.poll() is None, "versitygw exited"
                time.sleep(0.1)
        client = credentials.client()
        yield Bucket(client, credentials.bucket), credentials
        client.close()
    finally:
        process.kill()
        process.wait(60)
