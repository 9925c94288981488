"""Formats the output of `tiphys binlogs status`, and the recoverable periods in `tiphys backups`."""

from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime, timedelta
from typing import Any

from steps.backups.binlogs.archive.documents import Gap, iso
from steps.backups.binlogs.archive.layout import Extent
from steps.backups.binlogs.archive.spans import Span, recoverable_spans, span_of
from steps.backups.catalog.missing_files import lacking_files
from steps.backups.catalog.model import Backup, Catalog
from steps.backups.status.keys import UsableKeys, limited_to_keys, needed_keys, why_unusable
from steps.backups.status.stored_pieces import with_losses_after
from steps.clients.s3.bucket import Bucket
from steps.core.text import join_names
from steps.core.timestamps import format_time
from tiphys.binlogs.reading import read_extents
from tiphys.binlogs.text import wrap
from tiphys.runs.backups import age
from tiphys.runs.printed import submit_command

SILENT_SECONDS = 60.0
"""An archiver is reported as stopped if it has not updated its status for this many seconds.

If the archiver's configured maximum lag is longer than this, the maximum lag is used as the threshold.
"""


def as_stored(
    extent: Extent, backups: Sequence[Backup], damage: list[str], *, check_all: bool = False
) -> tuple[Extent, list[Backup]]:
    """Return a history with its lost pieces as gaps, and the backups without those that have lost files.

    Unless `check_all` is set, only the objects of the latest recovery point are looked for. Losses of files are added
    to `damage`. As for `latest`, a differential does not count if its base has a problem.
    """
    newest_first = sorted(backups, key=lambda each: each.begin, reverse=True)
    intact = [each for each in newest_first if not each.base_problem]
    oldest_checked = None
    for backup in [each for each in newest_first if span_of(each, extent)]:
        if backup.base_problem:
            damage.append(f"The backup {backup.describe_base_problem()}.")
        elif lacking := lacking_files(extent.archive.bucket, backup.name):
            damage.append(f"The backup {backup.name} lacks {lacking}.")
            intact.remove(backup)
        else:
            oldest_checked = backup
            if not check_all:
                break
    return with_losses_after(extent, oldest_checked) if oldest_checked else extent, intact


def backup_spans(
    bucket: Bucket, backups: Sequence[Backup], keys: Mapping[str, UsableKeys | None] | None
) -> tuple[dict[str, Span], list[str]]:
    """Return the recoverable periods by backup name, and the errors from unreadable binlog histories.

    `keys` has the known keys, by the namespace of the backups.
    """
    spans, damage = {}, []
    for namespace, cluster in sorted({(backup.namespace, backup.cluster) for backup in backups}):
        extents, problems = read_extents(bucket, namespace, cluster)
        damage += problems
        for extent in reversed(extents):
            readable, usable = limited_to_keys(extent, backups, (keys or {}).get(namespace))
            stored, intact = as_stored(readable, usable, damage)
            spans.update({backup.name: span for backup in intact if (span := span_of(backup, stored))})
    return spans, damage


def key_warnings(backups: Sequence[Backup], namespace: str, keys: UsableKeys | None) -> list[str]:
    """Name the backups of a namespace that cannot be restored with `keys`."""
    if keys is None:
        return []
    by_key: dict[str, list[str]] = {}
    for backup in (each for each in backups if each.namespace == namespace):
        for key in needed_keys(backup) - keys:
            by_key.setdefault(key, []).append(backup.name)
    return [f"A restore of {join_names(names, 3)} needs {why_unusable(key)}." for key, names in by_key.items()]


def span_values(span: Span | None) -> dict[str, Any] | None:
    if span is None:
        return None
    return {"begin": iso(span.begin), "end": iso(span.end), "gap": span.gap and _gap_values(span.gap)}


def span_text(span: Span) -> str:
    """Format a recoverable period in whole seconds. Its start and end are both valid values for `until`."""
    return f"{format_time(span.begin)} to {format_time(span.end)}{' (gap)' if span.gap else ''}"


def history_values(extent: Extent, catalog: Catalog, *, newest: bool) -> dict[str, Any]:
    """Return a binlog history as JSON-serializable values.

    `newest` is true if this is the latest history archived under the cluster's name.
    """
    history, status, state = extent.archive.history, extent.status, _state(extent, catalog.at, newest)
    lag = max((catalog.at - extent.complete_until).total_seconds(), 0)
    return {
        "name": history.name,
        "namespace": history.namespace,
        "cluster": history.cluster,
        "id": history.id,
        "parent": history.parent or None,
        "state": state,
        "problem": (status and status.problem) or None,
        "warning": extent.clock_warning or None,
        "lastSeen": status and iso(status.written),
        "lagSeconds": None if state == "ended" else round(lag),
        "begin": iso(extent.begin),
        "end": iso(extent.complete_until),
        "recoverable": [span_values(span) for span in recoverable_spans(catalog.backups, extent)],
        "gaps": [_gap_values(gap) for gap in _gaps(extent)],
        "begunByFork": history.begun_by and history.begun_by.document(),
        "endedByFork": history.ended_by and history.ended_by.document(),
        "foreignBackups": list(history.foreign_backups),
    }


def history_lines(extent: Extent, catalog: Catalog, *, newest: bool) -> Iterator[str]:
    """Yield the status of a binlog history as lines of text."""
    history, state = extent.archive.history, _state(extent, catalog.at, newest)
    spans = recoverable_spans(catalog.backups, extent)
    foreign = [backup.name for backup in catalog.backups if backup.name in history.foreign_backups]
    rows = [
        ("state", state if state == "ended" else f"{state}, {age(extent.complete_until, catalog.at)} behind"),
        ("problem", extent.status.problem if extent.status and state != "ended" else ""),
        ("warning", extent.clock_warning),
        ("parent", history.parent),
        ("began", f"after a fork {history.begun_by}" if history.begun_by else ""),
        ("forked", str(history.ended_by or "")),
        ("archived", span_text(Span(extent.begin, extent.complete_until))),
        *(("recoverable", text) for text in list(map(span_text, spans)) or ["nothing (no usable backup)"]),
        *(("gap", str(gap)) for gap in _gaps(extent)),
        *(("skips", f"backup {name}, which has transactions that the primary lacks") for name in foreign),
    ]
    command = ""
    if state == "stopped" or (newest and history.ended_by):
        rows.append(("next step", "if the cluster exists, check its label tiphys.dev/binlogs and its runs:"))
        command = f"tiphys runs -n {history.namespace}"
    elif state != "ended" and (not spans or spans[-1].gap):
        rows.append(("next step", "create a backup:"))
        command = submit_command("backup", history.namespace, cluster=history.cluster)
    yield from wrap(history.name)
    for label, text in rows:
        yield from wrap(text, f"  {label:<13}")
    if command:
        yield f"    {command}"


def _state(extent: Extent, now: datetime, newest: bool) -> str:
    if extent.archive.history.ended_by:
        return "ended"
    status = extent.status
    last_seen, max_lag = (status.written, status.max_lag_seconds) if status else (extent.newest, 0)
    if now - last_seen > timedelta(seconds=max(SILENT_SECONDS, max_lag)):
        return "stopped" if newest else "ended"
    if status is None:
        return "starting"
    if status.problem:
        return "interrupted"
    return "lagging" if now - extent.complete_until > timedelta(seconds=max_lag) else "archiving"


def _gaps(extent: Extent) -> list[Gap]:
    """Return the gaps in the part of the binlog archive that has not been pruned."""
    return [gap for gap in extent.last.gaps if gap not in extent.first.gaps]


def _gap_values(gap: Gap) -> dict[str, str]:
    return {"gtids": str(gap.gtids), "after": iso(gap.after), "found": iso(gap.found)}
