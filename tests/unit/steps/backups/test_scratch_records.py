"""Tests that the verification records of every release open whole, and that damaged ones are rejected.

``data/verification-records.jsonl`` has each form of each file, as written by the first release with that form. Every
field has a placeholder value that differs from its default.
"""

import json
from typing import Any

import pytest

from steps.backups.scratch import records
from steps.backups.scratch.records import dump_record, parse_record
from steps.core.documents import walk
from steps.core.errors import BadParameters
from tests.help import PROJECT

SAMPLES = [json.loads(line) for line in (PROJECT / "tests/data/verification-records.jsonl").read_text().splitlines()]
KINDS = {
    records.ORDER: records.VerificationRequest,
    records.OBJECTS: records.ObjectsResult,
    records.SCRATCH: records.ScratchTimes,
    records.RESTORATION: records.RestoreResult,
    records.CHECKS: records.DataResult,
    records.REPLAY: records.ReplayResult,
}


def leaves(document: Any) -> set[tuple[str, Any]]:
    return {(path, value) for path, value in walk(document) if not isinstance(value, dict | list)}


@pytest.mark.parametrize("sample", SAMPLES, ids=lambda sample: f"{sample['release']}-{sample['file']}")
def test_released_record_opens_whole(sample: dict[str, Any]) -> None:
    record = parse_record(KINDS[sample["file"]], json.dumps(sample["content"]).encode(), sample["file"])
    assert leaves(sample["content"]) <= leaves(json.loads(dump_record(record)))


@pytest.mark.parametrize(
    "content",
    [
        b"",
        b"[]",
        b"null",
        b'{"schema": 1, "notes": null}',
        b'{"schema": 1, "comparison": {"diferences": []}}',
        b'{"schema": 1, "comparison": {"differences": [{"kind": "table"}]}}',
        dump_record(records.ObjectsResult(1, 2, 3.0)),
    ],
)
def test_damaged_record_is_rejected(content: bytes) -> None:
    with pytest.raises(BadParameters, match="replay.json is not a valid record"):
        parse_record(records.ReplayResult, content, "replay.json")
