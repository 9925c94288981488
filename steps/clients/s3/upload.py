"""Streaming uploads with bounded memory, and the request body and checksum check that every write uses."""

import base64
import hashlib
import io
from collections import deque
from collections.abc import Callable, Mapping
from contextlib import nullcontext, suppress
from typing import Any, Protocol

lazy from botocore.exceptions import ClientError

from steps.clients.s3.retry import translate_errors, with_retries
from steps.clients.s3.signing import known_sha256
from steps.core.errors import StepError, Temporary
from steps.core.log import log

MAX_PARTS = 10_000
"""Maximum number of parts in an S3 multipart upload.

Every part except the last must be at least 5 MiB. Cloudflare R2 also requires these parts to have the same size (see
"Multipart upload" in its documentation).
"""

SEND_BYTES = 256 * 1024
"""Size of the blocks in which a request body is sent. The connection timeout applies to each block."""

SMALL_BYTES = 32 * 1024
"""Size up to which a body fits into a socket's buffer, so that sending it succeeds even if the server rejects it."""


class Sealer(Protocol):
    """Encrypts an object's content during an upload."""

    def seal(self, content: bytes, last: bool) -> bytes:
        """Encrypt the next block of content and return the bytes to store. `last` marks the end of the object."""
        ...


class _Bucket(Protocol):
    """The attributes of `steps.clients.s3.bucket.Bucket` that an upload needs."""

    client: Any
    name: str
    prefix: str
    write: dict[str, str]
    checksum: bool
    part_bytes: int

    @property
    def own(self) -> _Bucket: ...

    def full_key(self, key: str) -> str: ...

    def keys(self, prefix: str) -> dict[str, int]: ...

    def put(self, key: str, content: bytes) -> None: ...

    def crc32_argument(self, content: bytes) -> dict[str, str]: ...


class _Queue:
    """A queue of bytes that copies them only once, when they are taken."""

    def __init__(self) -> None:
        self._blocks: deque[memoryview] = deque()
        self._size = 0

    def __len__(self) -> int:
        return self._size

    def add(self, content: bytes) -> None:
        if content:
            # `bytes` copies only a mutable buffer, which the caller might reuse.
            self._blocks.append(memoryview(bytes(content)))
            self._size += len(self._blocks[-1])

    def take(self, size: int) -> bytes:
        """Remove and return the first `size` bytes, or all bytes if there are fewer."""
        taken = []
        while size and self._blocks:
            block = self._blocks.popleft()
            if len(block) > size:
                self._blocks.appendleft(block[size:])
                block = block[:size]
            taken.append(block)
            size -= len(block)
            self._size -= len(block)
        return b"".join(taken)


class Upload:
    """A streaming upload of one object that keeps at most one part in memory.

    `key` may be changed until the first part is full (see `begun`). All parts except the last have the same size.
    An upload that is neither finished nor aborted creates no object, but its parts still use storage.

    Args:
        sealer: Factory that takes the object's key and returns its encryptor. None disables encryption.

    Attributes:
        size: Number of bytes sent so far. After `finish`, this is the size of the object.
    """

    def __init__(self, bucket: _Bucket, key: str, sealer: Callable[[str], Sealer] | None = None) -> None:
        self.bucket, self.key = bucket, key
        self.size = 0
        self._sha256 = hashlib.sha256()
        self._plain, self._buffer = _Queue(), _Queue()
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
            self._buffer.add(content)
        else:
            self._plain.add(content)
            if self.begun or len(self._plain) >= self._part_bytes:
                self._seal(last=False)
        while len(self._buffer) >= self._part_bytes:
            self._send(self._take_buffered(self._part_bytes))

    def finish(self, check: Callable[[], None] | None = None) -> None:
        """Send the remaining content and complete the upload, which creates the object.

        Args:
            check: Called as soon as `size` and `sha256` are final. If it raises an error, no object is created.
        """
        self.send_rest(check)
        self.complete()

    def send_rest(self, check: Callable[[], None] | None = None) -> None:
        """Do the first half of `finish`. Afterwards, the upload holds no content in memory."""
        if self._new_sealer is not None:
            self._seal(last=True)
        while self._id and len(self._buffer) > self._part_bytes:
            self._send(self._take_buffered(self._part_bytes))
        content = self._take_buffered(len(self._buffer))
        if check:
            check()
        if not self._id:
            with known_sha256(content, self.sha256):
                self.bucket.put(self.key, content)
        elif content:
            self._send(content)

    def complete(self) -> None:
        """Do the second half of `finish`. This can take minutes, because some servers copy all parts."""
        if not self._id:
            return
        request = {"Bucket": self.bucket.name, "Key": self._full_key, "UploadId": self._id}
        tried = False

        def attempt() -> None:
            nonlocal tried
            is_retry, tried = tried, True
            if is_retry and self._is_complete():
                return
            try:
                self.bucket.client.complete_multipart_upload(**request, MultipartUpload={"Parts": self._parts})
            except ClientError as error:
                code = error.response.get("Error", {}).get("Code")
                if code == "InvalidPart":
                    self._refresh_etags(request)
                elif not (is_retry and code == "NoSuchUpload"):  # An earlier attempt may be about to succeed.
                    raise
                raise Temporary(f"S3 bucket {self.bucket.name}: cannot complete {self.key}: {error}") from error

        with_retries(f"complete {self.key}", self.bucket.name, attempt, may_be_slow=True)

    def _refresh_etags(self, request: dict[str, str]) -> None:
        """A part's first attempt can replace its retry. The content is the same, but with KMS, the ETag is not."""
        with suppress(StepError), translate_errors("list parts", self.bucket.name):  # The policy need not allow this.
            for page in self.bucket.client.get_paginator("list_parts").paginate(**request):
                for part in page.get("Parts", []):
                    self._parts[part["PartNumber"] - 1]["ETag"] = part["ETag"]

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
        while block := self._plain.take(SEND_BYTES):
            self._buffer.add(self._sealer.seal(block, False))
        if last:
            self._buffer.add(self._sealer.seal(b"", True))

    def _take_buffered(self, size: int) -> bytes:
        """Remove `size` bytes from the buffer and return them, updating the object's digest and size."""
        content = self._buffer.take(size)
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
        digest = checksum or md5_argument(content)

        def attempt() -> str:
            response = client.upload_part(
                Bucket=bucket,
                Key=self._full_key,
                UploadId=self._id,
                PartNumber=number,
                Body=RequestBody(content),
                **digest,
            )
            check_crc32(self.key, checksum, response)
            return str(response["ETag"])

        # At the first part, the digest of the object so far is that of the part.
        with known_sha256(content, self.sha256) if number == 1 else nullcontext():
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


class RequestBody(io.BytesIO):
    """A request body that is read in large blocks, so that the timeout applies per block instead of per request."""

    def __init__(self, initial_bytes: bytes = b"") -> None:
        super().__init__(initial_bytes)
        self.content = initial_bytes

    def read(self, size: int | None = -1, /) -> bytes:
        return super().read(size if size is None or size < 0 else max(size, SEND_BYTES))


def send_small_body_at_once(params: dict[str, Any], **_: object) -> None:
    """Handle botocore's event `before-call`. For a stream, it would send the headers and wait for 100 Continue."""
    body = params["body"]
    if isinstance(body, RequestBody) and len(body.content) <= SMALL_BYTES:
        params["body"] = body.content


def md5_argument(content: bytes) -> dict[str, str]:
    """Return the digest for a server that lacks CRC-32. A bucket with Object Lock rejects a write without either."""
    return {"ContentMD5": base64.b64encode(hashlib.md5(content, usedforsecurity=False).digest()).decode()}


def check_crc32(key: str, sent: Mapping[str, str], answer: Mapping[str, Any]) -> None:
    """Raise Temporary if the server reports a different CRC-32 than the one sent. Not every server reports one."""
    stored = answer.get("ChecksumCRC32")
    if sent and stored and stored != sent["ChecksumCRC32"]:
        raise Temporary(
            f"{key} was corrupted in transit: the server reports CRC-32 {stored}, expected {sent['ChecksumCRC32']}"
        )
