"""Reading, listing and writing S3 objects. Streaming uploads are in `steps.clients.s3.upload`.

Requests are retried after temporary errors (see `steps.clients.s3.retry`). Writes include a CRC-32 or MD5 digest, so
that the server rejects content that was corrupted in transit.
"""

import base64
import copy
import os
import zlib
from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Any

from steps.clients.s3.conditional import create_by_claims, enforces_conditions
from steps.clients.s3.download import ObjectStream
from steps.clients.s3.layers import Layered
from steps.clients.s3.parallel import THREADS
from steps.clients.s3.retry import ObjectNotFound, http_status, with_retries
from steps.clients.s3.settings import Settings
from steps.clients.s3.small_objects import with_small_objects
from steps.clients.s3.upload import RequestBody, check_crc32, md5_argument
from steps.core.errors import StepError
from steps.core.log import log

PART_BYTES = 8 * 1024 * 1024
MAX_KEYS = 1000
"""S3 lists or deletes at most this many keys in one request."""


class ObjectExists(StepError):
    """The key already exists, and its object must not be overwritten."""


class Bucket(Layered):
    """A thread-safe client for one S3 bucket.

    Requests are retried with backoff. Methods raise `Temporary` if the server is still unavailable after the last
    attempt, and `StepError` for permanent errors such as a missing bucket or invalid credentials.

    Args:
        client: A boto3 S3 client.
        name: Bucket name.
        write: Extra arguments for every write request, such as ServerSideEncryption.
        checksum: Whether to send a CRC-32 checksum with every write, instead of Content-MD5.
        prefix: Key prefix with a trailing slash, or an empty string. See `steps.clients.s3.layers`.

    Attributes:
        part_bytes: Part size for multipart uploads.
    """

    def __init__(
        self, client: Any, name: str, *, write: Mapping[str, str] | None = None, checksum: bool = True, prefix: str = ""
    ) -> None:
        self.client = client
        self.write, self.checksum = dict(write or {}), checksum
        self.part_bytes = PART_BYTES
        self._supports: dict[str, bool] = {}  # A dict, so that the copies made by `own` share it.
        super().__init__(name, prefix, self.root(name) if prefix else None)

    @classmethod
    def from_environment(cls, *, connections: int = 32) -> Bucket:
        """Return the bucket that is configured by the environment variables in `steps.clients.s3.settings.VARIABLES`.

        Args:
            connections: Number of connections that the caller's threads need. The pool is made larger than this, so
                that one `map_ahead` call can run at the same time.

        Raises:
            BadParameters: A setting is missing or invalid.
        """
        settings = Settings.read(os.environ)
        client = settings.client(connections + THREADS)
        return cls(client, settings.bucket, write=settings.write, checksum=settings.checksum, prefix=settings.prefix)

    def root(self, name: str) -> Bucket:
        """Return a `Bucket` for the bucket `name` that has no key prefix and shares this bucket's client."""
        return Bucket(self.client, name, write=self.write, checksum=self.checksum)

    def for_small_objects(self, prefix: str) -> Bucket:
        """Return a view whose `put` and `get` need less CPU time. Use it only for those two, under `prefix`.

        This sends one request. The view's `get` fails for an object that is larger than `small_objects.MAX_BYTES`.
        """
        view = copy.copy(self.own)
        view.client = with_small_objects(self.client, next(self._pages(prefix, {"MaxKeys": 1})))
        return view

    def close(self) -> None:
        """Close the client's connections."""
        self.client.close()

    def put(self, key: str, content: bytes) -> None:
        """Write an object in a single request, replacing any existing object with this key."""
        self.put_with(key, content)

    def put_with(self, key: str, content: bytes, **arguments: str) -> Any:
        """Like `put`, but with extra arguments for PutObject. Return the response."""
        return with_retries(f"write {self.full_key(key)}", self.name, lambda: self._put(key, content, **arguments))

    def put_new(self, key: str, content: bytes, *, placeholder: bool = False) -> None:
        """Write an object only if the key does not exist yet.

        The first call tests whether the server supports conditional writes. See `steps.clients.s3.conditional`.

        Args:
            placeholder: Whether the caller will overwrite the object later.

        Raises:
            ObjectExists: An object with this key and different content already exists.
        """
        if "conditions" not in self._supports:
            self._supports["conditions"] = enforces_conditions(self, key)
            if not self._supports["conditions"]:
                log("condition-unsupported", key=key, reason="the S3 server does not support If-None-Match")
        if self._supports["conditions"]:
            created = self._put_if_absent(key, content)
        else:
            created = create_by_claims(self.own, key, content, placeholder=placeholder)
        if not created:
            raise ObjectExists(
                f"S3 bucket {self.name} already contains {key} with different content. Another process is writing to "
                "this location. Wait for it to finish, then run this again."
            )

    def _put_if_absent(self, key: str, content: bytes) -> bool:
        try:
            self.put_with(key, content, IfNoneMatch="*")
        except StepError as error:
            if http_status(error) != 412:
                raise
            # MinIO can close the connection after such a response without saying so. This drops the idle connections.
            self.client.close()
            # An earlier attempt may have written this object before its response was lost, so compare the content.
            return self.get(key) == content
        return True

    def _put(self, key: str, content: bytes, **condition: str) -> Any:
        checksum = self.crc32_argument(content)
        digest = checksum or md5_argument(content)
        response = self.client.put_object(
            Bucket=self.name, Key=self.full_key(key), Body=RequestBody(content), **self.write, **digest, **condition
        )
        check_crc32(key, checksum, response)
        return response

    def crc32_argument(self, content: bytes) -> dict[str, str]:
        """Return the CRC-32 argument for a write request, or an empty dict if checksums are disabled."""
        if not self.checksum:
            return {}
        return {"ChecksumCRC32": base64.b64encode(zlib.crc32(content).to_bytes(4, "big")).decode()}

    def get(self, key: str) -> bytes:
        """Return an object's content.

        Raises:
            ObjectNotFound: The key does not exist.
        """
        return self.read(key, self._get)

    def head(self, key: str, size: int, start: int = 0) -> bytes:
        """Return up to `size` bytes of an object from `start`. Raise ObjectNotFound if the key does not exist."""
        return self.read(key, lambda full_key: self._get(full_key, Range=f"bytes={start}-{start + size - 1}"))

    def _get(self, full_key: str, **arguments: str) -> bytes:
        def attempt() -> bytes:
            content: bytes = self.client.get_object(Bucket=self.name, Key=full_key, **arguments)["Body"].read()
            return content

        return with_retries(f"read {full_key}", self.name, attempt)

    def stream(self, key: str, size: int = 1024 * 1024) -> Iterator[bytes]:
        """Yield an object's content in blocks of at most `size` bytes, resuming if the connection breaks.

        Raises:
            ObjectNotFound: The key does not exist.
        """
        stream = ObjectStream(self, key)
        try:
            while part := stream.read(size):
                yield part
        finally:
            stream.close()

    def keys(self, prefix: str, *, after: str = "") -> dict[str, int]:
        """Return the size in bytes of each object under `prefix`, by key, starting after the key `after`."""

        def in_layer(layer: Bucket) -> dict[str, int]:
            return {layer.relative_key(each["Key"], prefix): int(each["Size"]) for each in layer.entries(prefix, after)}

        merged = {key: size for sizes in self.each_layer(prefix, in_layer) for key, size in sizes.items()}
        return dict(sorted(merged.items()))

    def folders(self, prefix: str) -> list[str]:
        """Return the names of the folders directly under `prefix`, which must end with a slash."""

        def in_layer(layer: Bucket) -> list[str]:
            items = (
                item for page in layer._pages(prefix, {"Delimiter": "/"}) for item in page.get("CommonPrefixes", [])
            )
            return [str(item["Prefix"]).removeprefix(layer.full_key(prefix)).rstrip("/") for item in items]

        return sorted({name for names in self.each_layer(prefix, in_layer) for name in names})

    def entries(self, prefix: str, after: str = "", limit: int = 0) -> Iterator[Any]:
        """Yield the server's entries for this layer's objects, in its order, until at least `limit` have come."""
        start = self.full_key(after) if after else ""
        is_sorted = self._supports.get("order", True)
        limit = limit if is_sorted else 0
        arguments: dict[str, Any] = {"StartAfter": start} if start and is_sorted else {}
        if limit:
            arguments["MaxKeys"] = limit
        seen: set[str] = set()
        for page in self._pages(prefix, arguments):
            if is_sorted and _is_from_rclone(page):
                self._supports["order"] = False
                yield from self.entries(prefix, after)
                return
            # In a versioned bucket, SeaweedFS also returns the start key.
            entries = [each for each in page.get("Contents", []) if each["Key"] > start]
            yield from entries
            if limit:
                seen.update(each["Key"] for each in entries)
                if len(seen) >= limit:
                    return
                # Any page can be short or empty. Ask for one more key than is needed, in case the server repeats one.
                arguments["MaxKeys"] = min(limit - len(seen) + 1, MAX_KEYS)

    def _pages(self, prefix: str, arguments: dict[str, Any]) -> Iterator[Any]:
        """Yield the pages of a listing. Each page is retried separately."""
        prefix = self.full_key(prefix)

        def attempt() -> Any:
            return self.client.list_objects_v2(Bucket=self.name, Prefix=prefix, **arguments)

        while True:
            page = with_retries(f"list {prefix}", self.name, attempt)
            yield page
            if not page.get("IsTruncated"):
                return
            if token := page.get("NextContinuationToken"):
                arguments["ContinuationToken"] = token
            elif (end := _end_of(page)) > arguments.get("StartAfter", ""):
                arguments.pop("ContinuationToken", None)
                arguments["StartAfter"] = end
            else:
                raise StepError(
                    f"S3 bucket {self.name}: the listing of {prefix} is truncated, and the server does not say where "
                    "it continues. Tiphys needs a server that implements ListObjectsV2."
                )

    def delete(self, key: str) -> None:
        """Delete an object. A missing object is not an error."""
        key = self.full_key(key)
        with suppress(ObjectNotFound):  # Google Cloud Storage answers NoSuchKey.
            with_retries(f"delete {key}", self.name, lambda: self.client.delete_object(Bucket=self.name, Key=key))


def _is_from_rclone(page: Any) -> bool:
    """Recognize a server that lists by time, so that only a whole listing can show which keys follow another.

    It calls itself AmazonS3, but its host ID is the request ID four times.
    """
    metadata = page.get("ResponseMetadata", {})
    request = metadata.get("RequestId", "").encode()
    return bool(request) and metadata.get("HostId") == base64.b64encode(request * 4).decode()


def _end_of(page: Any) -> str:
    """Return the start key of the page after this one. The digit 0 follows the slash that ends a folder."""
    keys = [each["Key"] for each in page.get("Contents", [])]
    folders = [each["Prefix"].removesuffix("/") + "0" for each in page.get("CommonPrefixes", [])]
    return str(max([*keys, *folders], default=""))
