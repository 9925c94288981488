"""Reading, listing and writing S3 objects, including streaming uploads with bounded memory.

Requests are retried after temporary errors (see `steps.s3.retry`). Writes include a CRC-32 checksum, so that the server
rejects content that was corrupted in transit.
"""

from __future__ import annotations

import base64
import hashlib
import io
import os
import zlib
from collections.abc import Callable, Iterator, Mapping
from typing import Any, Protocol

from steps.errors import StepError, Temporary
from steps.log import log
from steps.s3.download import ObjectStream
from steps.s3.layers import Layered
from steps.s3.parallel import THREADS
from steps.s3.retry import ObjectNotFound, translate_errors, with_retries
from steps.s3.settings import Settings

__all__ = ["ObjectExists", "Bucket", "ObjectNotFound", "Sealer", "Upload", "translate_errors"]

PART_BYTES = 8 * 1024 * 1024
MAX_PARTS = 10_000
"""Maximum number of parts in an S3 multipart upload.

Every part except the last must be at least 5 MiB. Cloudflare R2 also requires these parts to have the same size (see
"Multipart upload" in its documentation).
"""

SEND_BYTES = 256 * 1024
"""Size of the blocks in which a request body is sent. The connection timeout applies to each block."""


class ObjectExists(StepError):
    """The key already exists, and its object must not be overwritten."""


class Bucket(Layered):
    """A thread-safe client for one S3 bucket.

    Requests are retried with backoff. Methods raise `Temporary` if the server is still unavailable after the last
    attempt,
    and `StepError` for permanent errors such as a missing bucket or invalid credentials.

    Args:
        client: A boto3 S3 client.
        name: Bucket name.
        write: Extra arguments for every write request, such as ServerSideEncryption.
        checksum: Whether to send a CRC-32 checksum with every write.
        prefix: Key prefix with a trailing slash, or an empty string. See `steps.s3.layers`.

    Attributes:
        part_bytes: Part size for multipart uploads.
    """

    def __init__(
        self, client: Any, name: str, *, write: Mapping[str, str] | None = None, checksum: bool = True, prefix: str = ""
    ) -> None:
        self.client = client
        self.write, self.checksum = dict(write or {}), checksum
        self.part_bytes = PART_BYTES
        super().__init__(name, prefix, self.root(name) if prefix else None)

    @classmethod
    def from_environment(cls, *, connections: int = 32) -> Bucket:
        """Return the bucket that is configured by the environment variables in `steps.s3.settings.VARIABLES`.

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

    def close(self) -> None:
        """Close the client's connections."""
        self.client.close()

    def put(self, key: str, content: bytes) -> None:
        """Write an object in a single request, replacing any existing object with this key."""
        with_retries(f"write {self.full_key(key)}", self.name, lambda: self._put(key, content))

    def put_new(self, key: str, content: bytes) -> None:
        """Write an object only if the key does not exist yet.

        If the server does not support conditional writes, this is logged and the object is written unconditionally.

        Raises:
            ObjectExists: An object with this key and different content already exists.
        """
        from botocore.exceptions import ClientError

        def attempt() -> None:
            try:
                self._put(key, content, IfNoneMatch="*")
            except ClientError as error:
                code = error.response["Error"]["Code"]
                if code == "NotImplemented":
                    log("condition-unsupported", key=key, reason="the S3 server does not support If-None-Match")
                    self._put(key, content)
                elif code not in ("PreconditionFailed", "412"):
                    raise
                # An earlier attempt may have written this object before its response was lost, so compare the content.
                elif self.get(key) != content:
                    raise ObjectExists(
                        f"S3 bucket {self.name} already contains {key} with different content. Another process is "
                        "writing to this location. Wait for it to finish, then run this again."
                    ) from error

        with_retries(f"write {self.full_key(key)}", self.name, attempt)

    def _put(self, key: str, content: bytes, **condition: str) -> None:
        checksum = self.crc32_argument(content)
        response = self.client.put_object(
            Bucket=self.name, Key=self.full_key(key), Body=_Body(content), **self.write, **checksum, **condition
        )
        check_crc32(key, checksum, response)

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

    def head(self, key: str, size: int) -> bytes:
        """Return the first `size` bytes of an object. Raise ObjectNotFound if the key does not exist."""
        return self.read(key, lambda full_key: self._get(full_key, Range=f"bytes=0-{size - 1}"))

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
            pages = layer._pages(prefix, **({"StartAfter": layer.full_key(after)} if after else {}))
            items = (item for page in pages for item in page.get("Contents", []))
            return {layer.relative_key(item["Key"], prefix): int(item["Size"]) for item in items}

        return {key: size for sizes in self.each_layer(prefix, in_layer) for key, size in sizes.items()}

    def folders(self, prefix: str) -> list[str]:
        """Return the names of the folders directly under `prefix`, which must end with a slash."""

        def in_layer(layer: Bucket) -> list[str]:
            items = (item for page in layer._pages(prefix, Delimiter="/") for item in page.get("CommonPrefixes", []))
            return [str(item["Prefix"]).removeprefix(layer.full_key(prefix)).rstrip("/") for item in items]

        return list(dict.fromkeys(name for names in self.each_layer(prefix, in_layer) for name in names))

    def _pages(self, prefix: str, **arguments: str) -> Iterator[Any]:
        """Yield the pages of a listing. Each page is retried separately."""
        prefix = self.full_key(prefix)

        def attempt() -> Any:
            return self.client.list_objects_v2(Bucket=self.name, Prefix=prefix, **arguments)

        while True:
            page = with_retries(f"list {prefix}", self.name, attempt)
            yield page
            if not page.get("IsTruncated"):
                return
            arguments["ContinuationToken"] = page["NextContinuationToken"]

    def delete(self, key: str) -> None:
        """Delete an object. A missing object is not an error."""
        key = self.full_key(key)
        with_retries(f"delete {key}", self.name, lambda: self.client.delete_object(Bucket=self.name, Key=key))


class Sealer(Protocol):
    """Encrypts an object's content during an upload."""

    def seal(self, content: bytes, last: bool) -> bytes:
        """Encrypt the next block of content and return the bytes to store. `last` marks the end of the object."""
        ...


class Upload:
    """A streaming upload of one object that keeps at most one part in memory.

    `key` may be changed until the first part is full (see `begun`). All parts except the last have the same size.
    An upload that is neither finished nor aborted creates no object, but its parts still use storage.

    Args:
        sealer: Factory that takes the object's key and returns its encryptor. None disables encryption.

    Attributes:
        size: Number of bytes sent so far. After `finish`, this is the size of the object.
    """

    def __init__(self, bucket: Bucket, key: str, sealer: Callable[[str], Sealer] | None = None) -> None:
        self.bucket, self.key = bucket, key
        self.size = 0
        self._sha256 = hashlib.sha256()
        self._plain, self._buffer = bytearray(), bytearray()
        self._part_bytes = bucket.part_bytes
        self._new_sealer = sealer
        self._sealer: Sealer | None = None
        self._id = ""
        self._parts: list[dict[str, Any]] = []

    @property
    def begun(self) -> bool:
        """Whether the upload has sent a part or started encrypting. After that, its `key` must not be changed."""
        return bool(self._id or self._sealer)

    @property
    def _full_key(self) -> str:
        return self.bucket.full_key(self.key)

    @property
    def sha256(self) -> str:
        """Hex SHA-256 digest of the stored bytes. It is valid after `finish`."""
        return self._sha256.hexdigest()

    def write(self, content: bytes) -> None:
        """Append content to the object. Raise StepError if S3 rejects a part or the object has too many parts."""
        if self._new_sealer is None:
            self._buffer += content
        else:
            self._plain += content
            if self.begun or len(self._plain) >= self._part_bytes:
                self._seal(last=False)
        while len(self._buffer) >= self._part_bytes:
            self._send(self._take_buffered(self._part_bytes))

    def finish(self) -> None:
        """Send the remaining content and complete the upload, which creates the object."""
        if self._new_sealer is not None:
            self._seal(last=True)
        while self._id and len(self._buffer) > self._part_bytes:
            self._send(self._take_buffered(self._part_bytes))
        content = self._take_buffered(len(self._buffer))
        if not self._id:
            self.bucket.put(self.key, content)
            return
        if content:
            self._send(content)
        tried = False

        def attempt() -> None:
            nonlocal tried
            is_retry, tried = tried, True
            if not (is_retry and self._is_complete()):
                self.bucket.client.complete_multipart_upload(
                    Bucket=self.bucket.name,
                    Key=self._full_key,
                    UploadId=self._id,
                    MultipartUpload={"Parts": self._parts},
                )

        with_retries(f"complete {self.key}", self.bucket.name, attempt)

    def abort(self) -> None:
        """Discard the uploaded parts. Errors are only logged, so that they do not hide the original error."""
        if not self._id:
            return
        try:
            with translate_errors(f"abort {self.key}", self.bucket.name):
                self.bucket.client.abort_multipart_upload(
                    Bucket=self.bucket.name, Key=self._full_key, UploadId=self._id
                )
        except StepError as error:
            log("upload-not-aborted", key=self.key, upload=self._id, reason=str(error))
        self._id = ""

    def _seal(self, *, last: bool) -> None:
        """Encrypt the pending content in small blocks, to avoid a second copy of a whole part in memory."""
        if self._sealer is None:
            assert self._new_sealer is not None
            self._sealer = self._new_sealer(self.key)
        plain, self._plain = memoryview(self._plain), bytearray()
        for offset in range(0, len(plain), SEND_BYTES):
            self._buffer += self._sealer.seal(bytes(plain[offset : offset + SEND_BYTES]), False)
        if last:
            self._buffer += self._sealer.seal(b"", True)

    def _take_buffered(self, size: int) -> bytes:
        """Remove `size` bytes from the buffer and return them, updating the object's digest and size."""
        content = bytes(memoryview(self._buffer)[:size])
        del self._buffer[:size]
        self._sha256.update(content)
        self.size += len(content)
        return content

    def _send(self, content: bytes) -> None:
        bucket, client = self.bucket.name, self.bucket.client
        if len(self._parts) == MAX_PARTS:
            raise StepError(
                f"S3 bucket {bucket}: {self.key} exceeds the S3 limit of {MAX_PARTS:,} parts of {self._part_bytes:,} "
                "bytes. A backup file only grows this large if the table's statistics are very inaccurate. Run "
                "ANALYZE TABLE on that table, then back up again."
            )
        if not self._id:
            algorithm = {"ChecksumAlgorithm": "CRC32"} if self.bucket.checksum else {}

            tries = 0

            def begin() -> str:
                nonlocal tries
                tries += 1
                created = client.create_multipart_upload(
                    Bucket=bucket, Key=self._full_key, **self.bucket.write, **algorithm
                )
                return str(created["UploadId"])

            self._id = with_retries(f"begin {self.key}", bucket, begin)
            if tries > 1:
                self._abort_others()
        number, checksum = len(self._parts) + 1, self.bucket.crc32_argument(content)

        def attempt() -> str:
            response = client.upload_part(
                Bucket=bucket, Key=self._full_key, UploadId=self._id, PartNumber=number, Body=_Body(content), **checksum
            )
            check_crc32(self.key, checksum, response)
            return str(response["ETag"])

        etag = with_retries(f"write part {number} of {self.key}", bucket, attempt)
        self._parts.append({"ETag": etag, "PartNumber": number, **checksum})

    def _abort_others(self) -> None:
        """Abort any duplicate multipart uploads of this key that were created by retried requests.

        Errors are logged, not raised.
        """
        bucket, client = self.bucket.name, self.bucket.client
        try:
            with translate_errors(f"look for other uploads of {self.key}", bucket):
                for upload in client.list_multipart_uploads(Bucket=bucket, Prefix=self._full_key).get("Uploads", []):
                    if upload["Key"] == self._full_key and upload["UploadId"] != self._id:
                        client.abort_multipart_upload(Bucket=bucket, Key=self._full_key, UploadId=upload["UploadId"])
        except StepError as error:
            log("uploads-not-aborted", key=self.key, reason=str(error))

    def _is_complete(self) -> bool:
        """Return whether an earlier attempt completed the upload even though its response was lost."""
        from botocore.exceptions import ClientError

        # Check for the object with a listing, because S3 may deny HeadObject for a key that does not exist.
        if self.bucket.prefix:
            return self.bucket.own.keys(self.key).get(self.key) == self.size
        try:
            response = self.bucket.client.head_object(Bucket=self.bucket.name, Key=self.key)
        except ClientError as error:
            if error.response["ResponseMetadata"]["HTTPStatusCode"] == 404:
                return False
            raise
        return bool(response["ContentLength"] == self.size)


class _Body(io.BytesIO):
    """A request body that is read in large blocks, so that the timeout applies per block instead of per request."""

    def read(self, size: int | None = -1, /) -> bytes:
        return super().read(size if size is None or size < 0 else max(size, SEND_BYTES))


def check_crc32(key: str, sent: Mapping[str, str], answer: Mapping[str, Any]) -> None:
    """Raise Temporary if the server reports a different CRC-32 than the one sent. Not every server reports one."""
    stored = answer.get("ChecksumCRC32")
    if sent and stored and stored != sent["ChecksumCRC32"]:
        raise Temporary(
            f"{key} was corrupted in transit: the server reports CRC-32 {stored}, expected {sent['ChecksumCRC32']}"
        )
