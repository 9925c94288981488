"""Opens a bucket that a Secret other than tiphys-s3 describes, and a folder of a bucket as if it were one."""

import re
from collections.abc import Mapping
from typing import Any

from steps.clients.s3.bucket import Bucket
from steps.clients.s3.parallel import THREADS
from steps.clients.s3.refusals import ReadOnlyBucket
from steps.clients.s3.retry import READ_ONLY_FIELD, SECRET_FIELD
from steps.clients.s3.settings import CONFIG_MAP, SECRET, VARIABLES, Settings, check_key_names
from steps.core.errors import BadParameters


def settings_in(secret: str, values: Mapping[str, str]) -> Settings:
    """Read the values of a Secret. It also has the keys that tiphys-settings has for the installation's own bucket."""
    check_key_names(secret, values)
    environment = {
        each.name: values.get(each.key) or values.get(each.key.removeprefix("s3-"), "") for each in VARIABLES
    }
    if not environment["S3_BUCKET"]:
        raise BadParameters(f"The Secret {secret} has no key `bucket`. It needs the keys of {SECRET}; see docs/s3.md.")
    try:
        return Settings.read(environment)
    except BadParameters as error:
        raise BadParameters(re.sub(f"{SECRET}|{CONFIG_MAP}", secret, str(error))) from error


def open_other(secret: str, settings: Settings, *, may_write: bool = False, connections: int = 32) -> Bucket:
    """Return the bucket. Its errors name `secret`. Without `may_write`, no write request leaves this process."""

    def name_secret(parsed: dict[str, Any], **_: object) -> None:
        parsed[SECRET_FIELD] = secret
        parsed[READ_ONLY_FIELD] = not may_write

    def refuse_write(model: Any, **_: object) -> None:
        if model.http["method"] not in ("GET", "HEAD"):
            raise ReadOnlyBucket(f"Tiphys only reads the bucket of the Secret {secret}.")

    client = settings.client(connections + THREADS)
    client.meta.events.register("after-call.s3", name_secret)
    if not may_write:
        client.meta.events.register("before-call.s3", refuse_write)
    return Bucket(client, settings.bucket, write=settings.write, checksum=settings.checksum, prefix=settings.prefix)


def subfolder(bucket: Bucket, folder: str) -> Bucket:
    """Return a view that has only the objects under `folder`. It shares the bucket's client."""
    prefix = f"{bucket.prefix}{folder}/"
    return Bucket(bucket.client, bucket.name, write=bucket.write, checksum=bucket.checksum, prefix=prefix).own


def address_of(bucket: Bucket) -> str:
    return f"{bucket.client.meta.endpoint_url}/{bucket.name}"
