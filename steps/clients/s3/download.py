"""Streaming download of one object that resumes after connection failures."""

from collections.abc import Callable
from typing import Any, Protocol

from steps.clients.s3.retry import with_retries
from steps.core.errors import Temporary


class _Bucket(Protocol):
    """The attributes of `steps.clients.s3.bucket.Bucket` that a download needs."""

    client: Any
    name: str

    def read(self, key: str, request: Callable[[str], bytes]) -> bytes: ...


class ObjectStream:
    """A readable stream of one object. If the connection breaks, reading resumes at the same offset.

    Resumed requests use If-Match to ensure that the object has not changed. They use If-Unmodified-Since if the object
    has no ETag, which happens if files were copied directly into the directory of a file-based S3 server.
    """

    def __init__(self, bucket: _Bucket, key: str, start: int = 0) -> None:
        self.bucket, self.key = bucket, key
        self.offset, self.size = start, -1
        self._precondition: dict[str, Any] = {}
        self._body: Any = None
        self._full_key = key

    def read(self, size: int, /) -> bytes:
        """Return up to `size` bytes, or no bytes at the end of the object.

        Raises:
            StepError: The object does not exist, access is denied, or the object was replaced during the download.
            Temporary: The read still failed after several attempts.
        """
        if self.size < 0:
            return self.bucket.read(self.key, lambda full_key: self._read_from(full_key, size))
        return self._read_from(self._full_key, size)

    def _read_from(self, full_key: str, size: int) -> bytes:
        self._full_key = full_key

        def attempt() -> bytes:
            try:
                return self._read(size)
            except Exception:
                self.close()
                raise

        return with_retries(f"read {full_key} (at byte {self.offset})", self.bucket.name, attempt)

    def _read(self, size: int) -> bytes:
        if self.offset == self.size:
            return b""
        if self._body is None:
            resume_arguments = {"Range": f"bytes={self.offset}-", **self._precondition} if self.offset else {}
            response = self.bucket.client.get_object(Bucket=self.bucket.name, Key=self._full_key, **resume_arguments)
            if self.size < 0 or not self.offset:
                self.size = self.offset + int(response["ContentLength"])
                etag, modified = response.get("ETag"), response.get("LastModified")
                self._precondition = {"IfMatch": etag} if etag else {"IfUnmodifiedSince": modified} if modified else {}
            self._body = response["Body"]
            if not self.size:
                return b""
        part: bytes = self._body.read(size)
        if not part:
            raise Temporary(f"{self.key} ended after {self.offset} of {self.size} bytes")
        self.offset += len(part)
        return part

    def close(self) -> None:
        if self._body is not None:
            self._body.close()
            self._body = None
