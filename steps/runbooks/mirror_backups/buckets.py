"""The two sides of a mirror, and the copy of one object between them."""

import hashlib
import io
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass

from steps.backups.mirror.record import MirrorRecords
from steps.clients.s3.bucket import Bucket, ObjectExists
from steps.clients.s3.conditional import probe_key
from steps.clients.s3.download import ObjectStream
from steps.clients.s3.inventory import server_time
from steps.clients.s3.other_buckets import address_of
from steps.clients.s3.retry import ObjectUnreadable, StorageFull, is_of_read
from steps.clients.s3.signing import known_sha256
from steps.clients.s3.upload import Upload
from steps.core.errors import Refused, StepError

BLOCK_BYTES = 1 << 20
"""An object up to this size is copied in one conditional write. A larger one waits for a stream."""
_SINGLE_PUT_BYTES = 24 << 20
"""Up to this size, a stream holds the whole object. Each part of a larger one is hashed again for its signature."""


class DamagedSource(StepError):
    """A part of the source contradicts its manifest or what has already been copied."""


@contextmanager
def rejecting_unreadable() -> Iterator[None]:
    """Treat an archived or denied object like a damaged one, so that all others are still copied."""
    try:
        yield
    except ObjectUnreadable as error:
        if not is_of_read(error):
            raise
        raise DamagedSource(str(error)) from error


@dataclass(frozen=True)
class Sides:
    """The buckets of a mirror, and the cluster whose backups the source has."""

    source: Bucket
    mirror: Bucket
    namespace: str
    cluster: str

    @property
    def records(self) -> MirrorRecords:
        return MirrorRecords(self.mirror, self.namespace, self.cluster)

    def check_access(self, *, may_write: bool) -> None:
        """Raise StepError if a bucket rejects its keys, or if both sides are the same bucket."""
        for bucket in (self.source, self.mirror):
            server_time(bucket)
        if address_of(self.source) == address_of(self.mirror) or (may_write and self._source_sees_writes()):
            reason = f"both sides are the bucket {self.mirror.name}, so the copy would be lost with the original"
            raise Refused.because([f"{reason}. Specify the Secret of another bucket"])

    def _source_sees_writes(self) -> bool:
        """Write a test object, because one server can have several addresses. A full mirror must still be pruned."""
        with suppress(StorageFull), probe_key(self.mirror, self.records.key) as key:
            # The first conditional write makes its own test. Among the copies, that would disturb versitygw, which
            # removes an empty folder while another thread writes into it.
            self.mirror.put_new(key, b"")
            with suppress(ObjectUnreadable):
                return bool(self.source.root(self.source.name).keys(self.mirror.full_key(key)))
        return False


class Copier:
    """Copies objects whose hash is known. It streams at most `streams` at a time, which limits its memory."""

    def __init__(self, source: Bucket, mirror: Bucket, streams: int) -> None:
        self._source = source
        self._mirror = mirror
        # glibc keeps freed memory for each thread, so the same few threads do all streaming.
        self._streams = ThreadPoolExecutor(streams)

    def copy(self, key: str, size: int, sha256: str, content: bytes | None = None) -> None:
        """Copy an object, unless the mirror has all of it. `content` saves the download.

        Raises:
            DamagedSource: The object has another hash on one of the sides. Nothing was written.
        """
        if size > BLOCK_BYTES:
            self._streams.submit(self._stream, key, size, sha256).result()
            return
        if content is None:
            content = self._download(key, size)
        _require((len(content), hashlib.sha256(content).hexdigest()) == (size, sha256), key)
        self.put(key, content, matches_hash=True)

    def put(self, key: str, content: bytes, *, matches_hash: bool = False) -> None:
        """Write an object. Only a truncated copy is replaced."""
        try:
            self._mirror.put_new(key, content)
        except ObjectExists:
            stored = self._mirror.get(key)
            is_truncated = len(stored) < len(content) if matches_hash else content.startswith(stored)
            if not is_truncated:
                raise DamagedSource(f"{key} differs from its copy") from None
            self._mirror.put(key, content)

    def _download(self, key: str, size: int) -> bytes:
        buffer = io.BytesIO()  # Unlike `join`, it never holds the content twice.
        with closing(ObjectStream(self._source, key)) as stream:
            buffer.writelines(_blocks(stream, size))
        return buffer.getvalue()

    def _stream(self, key: str, size: int, sha256: str) -> None:
        if self._mirror.keys(key).get(key, 0) >= size:
            _require(digest_of(self._mirror, key) == sha256, key)
            return
        if size <= _SINGLE_PUT_BYTES:
            content = self._download(key, size)
            _require(hashlib.sha256(content).hexdigest() == sha256, key)
            with known_sha256(content, sha256):
                self._mirror.put(key, content)
            return
        upload = Upload(self._mirror, key)
        try:
            with closing(ObjectStream(self._source, key)) as stream:
                for block in _blocks(stream, size):
                    upload.write(block)
            upload.finish(check=lambda: _require(upload.sha256 == sha256, key))
        except BaseException:
            upload.abort()
            raise


def _blocks(stream: ObjectStream, size: int) -> Iterator[bytes]:
    while block := stream.read(BLOCK_BYTES):
        _require(stream.size == size, stream.key)
        yield block


def _require(matches: bool, key: str) -> None:
    if not matches:
        raise DamagedSource(f"{key} does not match the hash in its manifest")


def digest_of(bucket: Bucket, key: str) -> str:
    digest = hashlib.sha256()
    for block in bucket.stream(key):
        digest.update(block)
    return digest.hexdigest()
