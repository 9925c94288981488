"""Opens a bucket that a Secret other than tiphys-s3 describes, and a folder of a bucket as if it were one."""

from collections.abc import Mapping
from typing import Any

from steps.clients.s3.bucket import Bucket
from steps.clients.s3.parallel import THREADS
from steps.clients.s3.refusals import ReadOnlyBucket
from steps.clients.s3.retry import READ_ONLY_FIELD, Origins
from steps.clients.s3.settings import SECRET, VARIABLES, Settings, check_key_names
from steps.core.errors import BadParameters


def settings_in(secret: str, values: Mapping[str, str]) -> Settings:
    """Read the values of a Secret. It also has the keys that tiphys-settings has for the installation's own bucket."""
    check_key_names(secret, values)
    environment = {
        each.name: values.get(each.key) or values.get(each.key.removeprefix("s3-"), "") for each in VARIABLES
    }
    if not environment["S3_BUCKET"]:
        raise BadParameters(f"The Secret {secret} has no key `bucket`. It needs the keys of {SECRET}; see docs/s3.md.")
    return Settings.read(environment, Origins(secret, options=secret, options_kind="Secret"))


def open_other(settings: Settings, *, may_write: bool = False, connections: int = 32) -> Bucket:
    """Return the bucket. Without `may_write`, no write request leaves this process."""

    def mark_read_only(parsed: dict[str, Any], **_: object) -> None:
        parsed[READ_ONLY_FIELD] = True

    def refuse_write(model: Any, **_: object) -> None:
        if model.http["method"] not in ("GET", "HEAD"):
            raise ReadOnlyBucket(f"Tiphys only reads the bucket of the Secret {settings.origins.secret}.")

    client = settings.client(connections + THREADS)
    if not may_write:
        client.meta.events.register("after-call.s3", mark_read_only)
        client.meta.events.register("before-call.s3", refuse_write)
    return Bucket(client, settings.bucket, write=settings.write, checksum=settings.checksum, prefix=settings.prefix)


def subfolder(bucket: Bucket, folder: str) -> Bucket:
    """Return a view that has only the objects under `folder`. It shares the bucket's client."""
    prefix = f"{bucket.prefix}{folder}/"
    return Bucket(bucket.client, bucket.name, write=bucket.write, checksum=bucket.checksum, prefix=prefix).own


def address_of(bucket: Bucket) -> str:
    return f"{bucket.client.meta.endpoint_url}/{bucket.name}"
