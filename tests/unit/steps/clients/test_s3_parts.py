"""All parts of a multipart upload except the last must have the same size, which some S3 servers require."""

import hashlib
import io
import os
import random
import threading
from typing import Any

import pytest
import zstandard
from botocore.exceptions import ClientError

from steps.backups.dump_format.layout import Chunk
from steps.backups.dump_format.result_set import Block
from steps.backups.dumping.writer import CONNECTIONS, BackupWriter
from steps.backups.encryption import Cipher, Key, Keyring
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.upload import Upload
from steps.core.errors import StepError

PART = 300_000


class Strict:
    """A fake S3 client for uploads that enforces Cloudflare R2's rule on part sizes."""

    def __init__(self) -> None:
        self.parts: dict[str, list[bytes]] = {}
        self.objects: dict[str, bytes] = {}

    def create_multipart_upload(self, Key: str, **_: Any) -> dict[str, str]:
        self.parts[Key] = []
        return {"UploadId": Key}

    def upload_part(self, Key: str, PartNumber: int, Body: Any, **_: Any) -> dict[str, str]:
        assert PartNumber == len(self.parts[Key]) + 1
        self.parts[Key].append(Body.read())
        return {"ETag": "x"}

    def complete_multipart_upload(self, Key: str, **_: Any) -> None:
        *whole, last = [len(part) for part in self.parts[Key]]
        if len(set(whole)) > 1 or last > max(whole, default=last):
            error = {"Code": "InvalidPart", "Message": "All non-trailing parts must have the same length."}
            raise ClientError({"Error": error, "ResponseMetadata": {"HTTPStatusCode": 400}}, "CompleteMultipartUpload")
        self.objects[Key] = b"".join(self.parts[Key])

    def abort_multipart_upload(self, Key: str, **_: Any) -> None:
        self.parts.pop(Key)

    def put_object(self, Key: str, Body: Any, **_: Any) -> dict[str, str]:
        self.objects[Key] = Body.read()
        return {}


@pytest.fixture
def bucket() -> Bucket:
    fake = Bucket(Strict(), "r2")
    fake.part_bytes = PART
    return fake


def send(upload: Upload, content: bytes, seed: int = 1) -> None:
    """Write `content` to the upload in blocks of varying length, as a compressor does."""
    rest, lengths = io.BytesIO(content), random.Random(seed)
    while piece := rest.read(lengths.choice((1, 999, 70_000, 400_000))):
        upload.write(piece)
    upload.finish()


def decrypt(cipher: Cipher, name: str, stored: bytes) -> bytes:
    stream = cipher.open(name, io.BytesIO(stored))
    return b"".join(iter(lambda: stream.read(1 << 20), b""))


@pytest.mark.parametrize("length", [0, PART - 1, PART, PART + 1, 3 * PART, 10 * PART + 7])
@pytest.mark.parametrize("encrypted", [False, True])
def test_all_parts_of_an_object_have_one_size(bucket: Bucket, encrypted: bool, length: int) -> None:
    cipher = Cipher.new(Keyring(Key.parse("k" * 43 + "=", "")), "demo-1")
    content = os.urandom(length)
    for seed in range(5):
        upload = Upload(bucket, "x", cipher.sealer if encrypted else None)
        send(upload, content, seed)
        stored = bucket.client.objects["x"]
        assert len(stored) == upload.size
        assert (decrypt(cipher, "x", stored) if encrypted else stored) == content


@pytest.mark.parametrize("encrypted", [False, True])
def test_caller_can_reuse_its_buffer_after_a_write(bucket: Bucket, encrypted: bool) -> None:
    cipher = Cipher.new(Keyring(Key.parse("k" * 43 + "=", "")), "demo-1")
    upload = Upload(bucket, "x", cipher.sealer if encrypted else None)
    blocks, buffer = [os.urandom(70_000) for _ in range(10)], bytearray()
    for block in blocks:
        buffer[:] = block
        upload.write(buffer)
    upload.finish()
    stored = bucket.client.objects["x"]
    assert (decrypt(cipher, "x", stored) if encrypted else stored) == b"".join(blocks)
    assert upload.sha256 == hashlib.sha256(stored).hexdigest()


def test_the_thousandth_part_is_no_larger_than_the_first(bucket: Bucket) -> None:
    bucket.part_bytes = 100
    send(Upload(bucket, "x"), os.urandom(100 * 1000 + 1))
    assert [len(part) for part in bucket.client.parts["x"]] == [100] * 1000 + [1]


def test_too_many_parts_error_suggests_analyze_table(bucket: Bucket, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("steps.clients.s3.upload.MAX_PARTS", 3)
    send(Upload(bucket, "x"), os.urandom(3 * PART))
    with pytest.raises(StepError, match=r"y exceeds the S3 limit of 3 parts.*ANALYZE TABLE"):
        send(Upload(bucket, "y"), os.urandom(3 * PART + 1))


def test_encrypted_last_chunk_has_the_right_name_without_a_known_row_count(bucket: Bucket) -> None:
    """A table's last chunk has `@@` in its file name, and encryption authenticates the name along with the data."""
    cipher = Cipher.new(Keyring(Key.parse("k" * 43 + "=", "")), "demo-1")
    writer = BackupWriter(bucket, "b/", lambda _: None, cipher)
    rows = [os.urandom(50_000).replace(b"\n", b"x") + b"\n" for _ in range(40)]
    for name, count in (("few", 2), ("part", 6), ("more", 40)):
        writer.chunks(name, [Block(memoryview(row), 1) for row in rows[:count]], 700_000)
        files = [file for file in writer.files if file.startswith(f"{name}@") and file.endswith(".zst")]
        assert files == [Chunk(name, n, n == len(files) - 1).file for n in range(len(files))]
        stored = [decrypt(cipher, file, bucket.client.objects[f"b/{file}"]) for file in files]
        plain = [zstandard.ZstdDecompressor().decompressobj().decompress(each) for each in stored]
        assert b"".join(plain) == b"".join(rows[:count])


def write_three_parts(writer: BackupWriter, name: str) -> None:
    upload = writer.upload(name)
    upload.write(bytes(2 * PART + 1))
    writer.finish(upload, upload.size)


def test_writer_does_not_wait_for_a_slow_completion(bucket: Bucket, monkeypatch: pytest.MonkeyPatch) -> None:
    complete = bucket.client.complete_multipart_upload
    written = threading.Event()

    def complete_late(**request: Any) -> None:
        assert written.wait(60)
        complete(**request)

    monkeypatch.setattr(bucket.client, "complete_multipart_upload", complete_late)
    writer = BackupWriter(bucket, "b/", lambda _: None)
    with writer.in_background():
        write_three_parts(writer, "x")
        assert len(bucket.client.parts["b/x"]) == 3 and not bucket.client.objects
        written.set()
    assert len(bucket.client.objects["b/x"]) == writer.files["x"].size == 2 * PART + 1


def test_failed_completion_fails_the_writer_and_aborts_the_queued_uploads(
    bucket: Bucket, monkeypatch: pytest.MonkeyPatch
) -> None:
    written = threading.Event()

    def refuse(**_: Any) -> None:
        assert written.wait(60)
        raise StepError("refused")

    monkeypatch.setattr(bucket.client, "complete_multipart_upload", refuse)
    writer = BackupWriter(bucket, "b/", lambda _: None)
    with pytest.raises(StepError, match="refused"), writer.in_background():
        for number in range(CONNECTIONS + 2):
            write_three_parts(writer, str(number))
        written.set()
    assert not bucket.client.parts
