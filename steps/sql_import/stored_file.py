"""Writes and reads a SQL file in the bucket.

An upload of `tiphys import` consists of MAGIC, one line of JSON with its key and encryption, and a zstd stream that is
encrypted like a file of a backup. Any other object is a user's own file, which is read as it is and never deleted.
"""

import hashlib
import json
import uuid
from collections.abc import Iterable, Iterator
from contextlib import closing

lazy import zstandard

from steps.backups.dump_format.source import Stream
from steps.backups.encryption import Cipher, Keyring, check_plain_allowed
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.download import ObjectStream
from steps.clients.s3.retry import ObjectNotFound
from steps.clients.s3.upload import Upload
from steps.core.errors import BadParameters, StepError
from steps.core.log import Progress

MAGIC = b"tiphys import 1\n"
HEADER_BYTES = 512
BLOCK_BYTES = 1024 * 1024


def upload_file(bucket: Bucket, chunks: Iterable[bytes], keyring: Keyring | None) -> str:
    """Compress, encrypt and upload SQL text, and return its new key."""
    key = f"imports/upload-{uuid.uuid4().hex[:16]}"
    cipher = Cipher.new(keyring, key) if keyring else None
    seal = cipher.sealer(key).seal if cipher else lambda content, _last: content
    header = json.dumps({"name": key, "encryption": cipher.description if cipher else None})
    compressor = zstandard.ZstdCompressor(level=1, write_checksum=True, threads=2).compressobj()
    upload = Upload(bucket, key)
    try:
        upload.write((MAGIC + header.encode()).ljust(HEADER_BYTES))
        for chunk in chunks:
            upload.write(seal(compressor.compress(chunk), False))
        upload.write(seal(compressor.flush(), True))
        upload.finish()
    except BaseException:
        upload.abort()
        raise
    return key


class StoredFile:
    """A SQL file in the bucket, which can be read several times.

    Attributes:
        sha256: Digest of the content. It is empty until the file has been read once.

    Raises:
        BadParameters: The key does not exist.
        Refused: The file is not encrypted, but must be.
    """

    def __init__(self, bucket: Bucket, key: str, keyring: Keyring | None) -> None:
        self.bucket, self.key = bucket, key
        self.sha256 = ""
        try:
            with closing(ObjectStream(bucket, key)) as stored:
                head = _read_exactly(stored, HEADER_BYTES)
                self._size = stored.size
        except ObjectNotFound:
            raise BadParameters(
                f"{bucket.url(key)} does not exist. Set file to a key in the bucket, or upload one with tiphys import."
            ) from None
        self._header = json.loads(head.removeprefix(MAGIC)) if head.startswith(MAGIC) else {}
        self._cipher = Cipher.of(self._header, keyring) if self._header.get("encryption") else None
        if self._cipher is None:
            action = "Upload the file with tiphys import. If you trust this one, set accept=unencrypted."
            check_plain_allowed(keyring, bucket.url(key), action)

    @property
    def is_upload(self) -> bool:
        """Whether `tiphys import` wrote this key. A user's copy of an upload does not count."""
        return bool(self._header.get("name") == self.key)

    def chunks(self, activity: str) -> Iterator[bytes]:
        """Yield the decrypted content, and log the progress under the name `activity`."""
        bar = Progress(activity, self._size, "bytes")
        digest = hashlib.sha256()
        with closing(ObjectStream(self.bucket, self.key)) as stored:
            if self._header:
                _read_exactly(stored, HEADER_BYTES)
            stream: Stream = self._cipher.open(self._header["name"], stored) if self._cipher else stored
            while chunk := stream.read(BLOCK_BYTES):
                digest.update(chunk)
                yield chunk
                bar.advance(stored.offset - bar.done)
        if self.sha256 not in ("", digest.hexdigest()):
            raise StepError(f"{self.key} was replaced during the import. Run the import again.")
        self.sha256 = digest.hexdigest()
        bar.finish()


def _read_exactly(stream: Stream, size: int) -> bytes:
    content = b""
    while len(content) < size and (part := stream.read(size - len(content))):
        content += part
    return content
