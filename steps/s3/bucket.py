"""Objects in the S3 bucket: read, list, write, and write as a stream without a file or the whole in memory.

Every request is tried again where that may help (`steps.s3.retry`), and every write carries its CRC-32, so
that the server refuses what was damaged on its way.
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
from steps.s3.parallel import THREADS
from steps.s3.retry import ObjectNotFound, translate_errors, with_retries
from steps.s3.settings import Settings

__all__ = ["ObjectExists", "Bucket", "ObjectNotFound", "Sealer", "Upload", "translate_errors"]

PART_BYTES = 8 * 1024 * 1024
MAX_PARTS = 10_000
"""S3 takes no more parts than this in an object, each of 5 MiB at least but the last. Cloudflare R2 also wants them to
be of one size (its documentation, "Multipart upload")."""

SEND_BYTES = 256 * 1024
"""Sent at a time, and so what the network has to take within the connection's timeout."""


class ObjectExists(StepError):
    """There is another object of this name, which is not to be overwritten."""


class Bucket:
    """One bucket. Threads may share it.

    Args:
        client: of boto3.
        name: of the bucket.
        write: arguments of every write, such as ServerSideEncryption.
        checksum: whether writes carry their CRC-32.

    Attributes:
        part_bytes: size of an upload's parts.
    """

    def __init__(
        self, client: Any, name: str, *, write: Mapping[str, str] | None = None, checksum: bool = True
    ) -> None:
        self.client, self.name = client, name
        self.write, self.checksum = dict(write or {}), checksum
        self.part_bytes = PART_BYTES

    @classmethod
    def from_environment(cls, *, connections: int = 32) -> Bucket:
        """Return the bucket that the environment names (`steps.s3.settings.VARIABLES`).

        Args:
            connections: Connections that the caller's own threads use. The pool also has room for one `map_ahead`.

        Raises:
            BadParameters: a setting is missing or cannot be right.
        """
        settings = Settings.read(os.environ)
        client = settings.client(connections + THREADS)
        return cls(client, settings.bucket, write=settings.write, checksum=settings.checksum)

    def close(self) -> None:
        """Close the connections."""
        self.client.close()

    def put(self, key: str, content: bytes) -> None:
        """Write one object as a whole."""
        with_retries(f"write {key}", self.name, lambda: self._put(key, content))

    def put_new(self, key: str, content: bytes) -> None:
        """Write one object that must not be there yet, as far as the server can promise that.

        Raises:
            ObjectExists: there is another one of this name.
        """
        from botocore.exceptions import ClientError

        def act() -> None:
            try:
                self._put(key, content, IfNoneMatch="*")
            except ClientError as error:
                code = error.response["Error"]["Code"]
                if code == "NotImplemented":
                    log("condition-unsupported", key=key, reason="the S3 server does not know If-None-Match")
                    self._put(key, content)
                elif code not in ("PreconditionFailed", "412"):
                    raise
                # An earlier try of ours may have got there, and only its answer was lost.
                elif self.get(key) != content:
                    raise ObjectExists(
                        f"S3 bucket {self.name} has another {key} already; expected none. Somebody else writes there: "
                        "let them end, and run this again."
                    ) from error

        with_retries(f"write {key}", self.name, act)

    def _put(self, key: str, content: bytes, **condition: str) -> None:
        sum_ = self.crc32_argument(content)
        answer = self.client.put_object(
            Bucket=self.name, Key=key, Body=_Body(content), **self.write, **sum_, **condition
        )
        check_crc32(key, sum_, answer)

    def crc32_argument(self, content: bytes) -> dict[str, str]:
        """Return the argument that gives a write's CRC-32 to the server; none where checksums are off."""
        if not self.checksum:
            return {}
        return {"ChecksumCRC32": base64.b64encode(zlib.crc32(content).to_bytes(4, "big")).decode()}

    def get(self, key: str) -> bytes:
        """Return an object's content.

        Raises:
            ObjectNotFound: there is none.
        """

        def act() -> bytes:
            content: bytes = self.client.get_object(Bucket=self.name, Key=key)["Body"].read()
            return content

        return with_retries(f"read {key}", self.name, act)

    def stream(self, key: str, size: int = 1024 * 1024) -> Iterator[bytes]:
        """Yield an object's content in pieces of at most `size` bytes.

        Raises:
            ObjectNotFound: there is none.
        """
        stream = ObjectStream(self, key)
        try:
            while part := stream.read(size):
                yield part
        finally:
            stream.close()

    def keys(self, prefix: str, *, after: str = "") -> dict[str, int]:
        """Return the keys that begin with `prefix`, and their sizes in bytes; only those after `after` in order."""
        found: dict[str, int] = {}
        for page in self._pages(prefix, **({"StartAfter": after} if after else {})):
            found |= {str(item["Key"]): int(item["Size"]) for item in page.get("Contents", [])}
        return found

    def folders(self, prefix: str) -> list[str]:
        """Return the names of the folders right below `prefix`, which ends with a slash."""
        names: list[str] = []
        for page in self._pages(prefix, Delimiter="/"):
            names += [str(item["Prefix"])[len(prefix) :].rstrip("/") for item in page.get("CommonPrefixes", [])]
        return names

    def _pages(self, prefix: str, **more: str) -> Iterator[Any]:
        """Yield the pages of a listing; each is asked for again by itself where S3 fails."""

        def act() -> Any:
            return self.client.list_objects_v2(Bucket=self.name, Prefix=prefix, **more)

        while True:
            page = with_retries(f"list {prefix}", self.name, act)
            yield page
            if not page.get("IsTruncated"):
                return
            more["ContinuationToken"] = page["NextContinuationToken"]

    def delete(self, key: str) -> None:
        """Delete an object; none there is no error."""
        with_retries(f"delete {key}", self.name, lambda: self.client.delete_object(Bucket=self.name, Key=key))


class Sealer(Protocol):
    """Encrypts an object's content on its way out."""

    def seal(self, content: bytes, last: bool) -> bytes:
        """Return what is stored of the next piece; `last` ends the object."""
        ...


class Upload:
    """Writes one object as its content comes, keeping at most one part in memory.

    The object's name is fixed when the first part is full, so `key` may change until `begun`. All parts but the last
    have one size. An upload that is neither finished nor aborted leaves no object, but parts that cost storage.

    Args:
        bucket: where it goes.
        key: its name.
        sealer: makes what encrypts the content, for an object of the name that it is given.

    Attributes:
        size: bytes that were sent so far; all of them once it is finished.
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
        """Whether the key is fixed: parts are sent under it, or it is in what was encrypted."""
        return bool(self._id or self._sealer)

    @property
    def sha256(self) -> str:
        """SHA-256 of what is stored, in hex, once it is finished."""
        return self._sha256.hexdigest()

    def write(self, content: bytes) -> None:
        """Append to the object.

        Raises:
            StepError: S3 refuses it, or it needs more parts than S3 takes.
        """
        if self._new_sealer is None:
            self._buffer += content
        else:
            self._plain += content
            if self.begun or len(self._plain) >= self._part_bytes:
                self._seal(last=False)
        while len(self._buffer) >= self._part_bytes:
            self._send(self._take_buffered(self._part_bytes))

    def finish(self) -> None:
        """Send the rest; the object exists after this."""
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

        def act() -> None:
            nonlocal tried
            before, tried = tried, True
            if not (before and self._is_complete()):
                self.bucket.client.complete_multipart_upload(
                    Bucket=self.bucket.name, Key=self.key, UploadId=self._id, MultipartUpload={"Parts": self._parts}
                )

        with_retries(f"complete {self.key}", self.bucket.name, act)

    def abort(self) -> None:
        """Throw away what was sent; the object does not exist. Errors are only logged: another one is on its way."""
        if not self._id:
            return
        try:
            with translate_errors(f"abort {self.key}", self.bucket.name):
                self.bucket.client.abort_multipart_upload(Bucket=self.bucket.name, Key=self.key, UploadId=self._id)
        except StepError as error:
            log("upload-not-aborted", key=self.key, upload=self._id, reason=str(error))
        self._id = ""

    def _seal(self, *, last: bool) -> None:
        """Encrypt what was written, some at a time: a whole part would be in memory once more."""
        if self._sealer is None:
            assert self._new_sealer is not None
            self._sealer = self._new_sealer(self.key)
        plain, self._plain = memoryview(self._plain), bytearray()
        for at in range(0, len(plain), SEND_BYTES):
            self._buffer += self._sealer.seal(bytes(plain[at : at + SEND_BYTES]), False)
        if last:
            self._buffer += self._sealer.seal(b"", True)

    def _take_buffered(self, size: int) -> bytes:
        """Take bytes out of the buffer, as they are to be stored."""
        content = bytes(memoryview(self._buffer)[:size])
        del self._buffer[:size]
        self._sha256.update(content)
        self.size += len(content)
        return content

    def _send(self, content: bytes) -> None:
        bucket, client = self.bucket.name, self.bucket.client
        if len(self._parts) == MAX_PARTS:
            raise StepError(
                f"S3 bucket {bucket}: {self.key} is longer than the {MAX_PARTS:,} parts of {self._part_bytes:,} bytes "
                "that S3 takes. A backup's files grow so long only where the server's statistics of a table are far "
                "off: run ANALYZE TABLE there, then back up again."
            )
        if not self._id:
            kind = {"ChecksumAlgorithm": "CRC32"} if self.bucket.checksum else {}

            tries = 0

            def begin() -> str:
                nonlocal tries
                tries += 1
                made = client.create_multipart_upload(Bucket=bucket, Key=self.key, **self.bucket.write, **kind)
                return str(made["UploadId"])

            self._id = with_retries(f"begin {self.key}", bucket, begin)
            if tries > 1:
                self._abort_others()
        number, sum_ = len(self._parts) + 1, self.bucket.crc32_argument(content)

        def act() -> str:
            sent = client.upload_part(
                Bucket=bucket, Key=self.key, UploadId=self._id, PartNumber=number, Body=_Body(content), **sum_
            )
            check_crc32(self.key, sum_, sent)
            return str(sent["ETag"])

        etag = with_retries(f"write part {number} of {self.key}", bucket, act)
        self._parts.append({"ETag": etag, "PartNumber": number, **sum_})

    def _abort_others(self) -> None:
        """Throw away what an earlier try has begun, of which only the answer was lost. Errors are only logged."""
        bucket, client = self.bucket.name, self.bucket.client
        try:
            with translate_errors(f"look for other uploads of {self.key}", bucket):
                for one in client.list_multipart_uploads(Bucket=bucket, Prefix=self.key).get("Uploads", []):
                    if one["Key"] == self.key and one["UploadId"] != self._id:
                        client.abort_multipart_upload(Bucket=bucket, Key=self.key, UploadId=one["UploadId"])
        except StepError as error:
            log("uploads-not-aborted", key=self.key, reason=str(error))

    def _is_complete(self) -> bool:
        """Return whether the object is there after all: a try whose answer was lost has ended the upload."""
        from botocore.exceptions import ClientError

        try:
            answer = self.bucket.client.head_object(Bucket=self.bucket.name, Key=self.key)
        except ClientError as error:
            if error.response["ResponseMetadata"]["HTTPStatusCode"] == 404:
                return False
            raise
        return bool(answer["ContentLength"] == self.size)


class _Body(io.BytesIO):
    """Content that goes out in large blocks: each has the timeout to itself, where bytes at once would share it."""

    def read(self, size: int | None = -1, /) -> bytes:
        return super().read(size if size is None or size < 0 else max(size, SEND_BYTES))


def check_crc32(key: str, sent: Mapping[str, str], answer: Mapping[str, Any]) -> None:
    """Compare the CRC-32 that the server says it stored with the one of what was sent; most servers say it.

    Raises:
        Temporary: they differ.
    """
    stored = answer.get("ChecksumCRC32")
    if sent and stored and stored != sent["ChecksumCRC32"]:
        raise Temporary(f"{key} arrived damaged: its CRC-32 is {stored}, sent was {sent['ChecksumCRC32']}")
