"""Reads and formats the records that `tiphys history` lists."""

import textwrap
from collections.abc import Iterable, Iterator, Sequence

from steps.backups.binlogs.archive.documents import DamagedArchive, decode
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.parallel import map_ahead
from steps.clients.s3.retry import ObjectNotFound
from steps.cluster.model.origin import describe_origin
from steps.core.errors import StepError
from steps.core.text import WIDTH
from steps.orchestration.notify.run import Run
from steps.orchestration.run_record import FOLDER, RunRecord, is_change, record_of
from tiphys.clients.s3 import bucket_of
from tiphys.clients.user import UserClient
from tiphys.runs.listing import table

Entry = tuple[RunRecord, bool]
"""A record, and whether it was read from the bucket."""


def read_history(
    cluster: UserClient, only: str | None, limit: int, endpoint: str | None
) -> tuple[list[Entry], list[str]]:
    """Return the newest changes, and the reasons why some may be missing. A stored record replaces its Workflow's."""
    runs = (run for run in map(Run, cluster.each("workflows")) if is_change(run) and only in (None, run.cluster))
    entries = {record.key: (record, False) for record in map(record_of, runs)}
    problems: list[str] = []

    def read(bucket: Bucket, key: str) -> dict[str, Entry]:
        try:
            return {key: (decode(key, bucket.get(key), RunRecord.parse), True)}
        except (DamagedArchive, ObjectNotFound) as error:
            problems.append(str(error))
            return {}

    try:
        with bucket_of(cluster, endpoint) as bucket:
            folder = "/".join(filter(None, [FOLDER, cluster.namespace, only]))
            for found in map_ahead(lambda key: read(bucket, key), _newest(bucket.keys(f"{folder}/"), limit)):
                entries |= found
    except StepError as error:
        problems.append(str(error))
    return [entries[key] for key in _newest(entries, limit)], problems


def _newest(keys: Iterable[str], limit: int) -> list[str]:
    return sorted(keys, key=lambda key: key.rpartition("/")[2], reverse=True)[:limit]


def history_lines(entries: Sequence[Entry]) -> Iterator[str]:
    """Yield a table. The names are below each row, because a shortened name could be someone else's."""
    rows = [
        {
            "started (UTC)": record.started_at[:16].replace("T", " "),
            "cluster": record.cluster,
            "runbook": record.runbook,
            "result": record.result,
        }
        for record, _ in entries
    ]
    heading, *lines = table(rows, list(rows[0]))
    yield heading
    for line, (record, is_stored) in zip(lines, entries, strict=True):
        run = record.run if is_stored else f"{record.run} (from its Workflow)"
        origin = describe_origin(record.submitter, record.trigger, record.approver) or "No names were recorded."
        yield line
        yield from textwrap.wrap(f"  {run}: {origin}", WIDTH, subsequent_indent="  ", break_on_hyphens=False)
