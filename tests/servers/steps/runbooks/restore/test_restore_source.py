"""Tests of reading a dump from an S3 server, including connection failures."""

import time
from typing import Any

import pytest

from steps.backups.dump_format.metadata import read_plan
from steps.backups.dump_format.source import S3Source, read_all
from steps.clients.s3 import retry
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.download import ObjectStream
from steps.core.errors import StepError, Temporary
from tests.help.backups.sample_dump import SAMPLE_DUMP


@pytest.mark.variation
def test_dump_in_s3_has_the_same_content_as_the_folder(moto_bucket: Bucket) -> None:
    for file in SAMPLE_DUMP.iterdir():
        moto_bucket.put(f"backups/vector/{file.name}", file.read_bytes())
    moto_bucket.put("backups/vector/deeper/x.json", b"{}")
    found = S3Source(moto_bucket, "backups/vector/")
    assert found.files() == {file.name: file.stat().st_size for file in SAMPLE_DUMP.iterdir()}
    for file in SAMPLE_DUMP.iterdir():
        assert read_all(found, file.name) == file.read_bytes()
    plan = read_plan(found)
    assert len(plan.chunks) == 9 and sum(table.rows or 0 for table in plan.tables) == 9100


class Breaking:
    """An S3 client wrapper whose downloads are reset or end early after 3,000 bytes."""

    def __init__(self, client: Any, kind: str, tagged: bool = True) -> None:
        self.client, self.kind, self.ranges, self.tagged = client, kind, list[str](), tagged

    def get_object(self, **arguments: Any) -> Any:
        response = self.client.get_object(**arguments)
        self.ranges.append(arguments.get("Range", "all"))
        body, kind = response["Body"], self.kind

        class Body:
            given = 0

            def read(self, size: int) -> bytes:
                if self.given >= 3000:
                    if kind == "cut":
                        raise ConnectionResetError("by the test")
                    return b""
                part: bytes = body.read(min(size, 1000))
                self.given += len(part)
                return part

            def close(self) -> None:
                body.close()

        return {key: value for key, value in response.items() if self.tagged or key != "ETag"} | {"Body": Body()}


@pytest.mark.parametrize(("kind", "tagged"), [("cut", True), ("short", True), ("cut", False)])
def test_interrupted_download_resumes_at_its_offset(
    moto_bucket: Bucket, kind: str, tagged: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(retry, "BACKOFF_SECONDS", (0, 0))
    content = bytes(range(256)) * 40
    moto_bucket.put("x", content)
    client = Breaking(moto_bucket.client, kind, tagged)
    stream, seen = ObjectStream(Bucket(client, moto_bucket.name), "x"), b""
    while part := stream.read(4096):
        seen += part
    assert seen == content
    assert client.ranges == ["all", "bytes=3000-", "bytes=6000-", "bytes=9000-"]


@pytest.mark.parametrize("tagged", [True, False])
def test_download_fails_if_object_changes_before_it_resumes(
    moto_bucket: Bucket, tagged: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(retry, "BACKOFF_SECONDS", (0,))
    moto_bucket.put("x", b"a" * 9000)
    stream = ObjectStream(Bucket(Breaking(moto_bucket.client, "cut", tagged), moto_bucket.name), "x")
    for _ in range(3):
        stream.read(1000)
    # Without an ETag, a change is detected by the modification time, which has a resolution of one second.
    time.sleep(0 if tagged else 1.1)
    moto_bucket.put("x", b"b" * 9000)
    with pytest.raises(StepError, match="412|Precondition"):
        stream.read(1000)


def test_missing_file_backup_and_bucket_give_distinct_errors(
    moto_bucket: Bucket, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(retry, "BACKOFF_SECONDS", (0,))
    with pytest.raises(StepError, match="nothing") as caught:
        read_all(S3Source(moto_bucket, "backups/nothing/"), "@.json")
    assert not isinstance(caught.value, Temporary)
    with pytest.raises(StepError, match="contains no backup"):
        read_plan(S3Source(moto_bucket, "backups/nothing/"))
    with pytest.raises(StepError, match="NoSuchBucket|bucket"):
        read_plan(S3Source(Bucket(moto_bucket.client, "elsewhere"), "backups/vector/"))
    moto_bucket.put("empty", b"")
    assert ObjectStream(moto_bucket, "empty").read(10) == b""
