"""Formats the output of `tiphys binlogs show`."""

from collections.abc import Iterator
from typing import Any

from rich.cells import cell_len, chop_cells

from steps.backups.binlogs.archive.documents import iso
from steps.clients.mysql.binlog.files import LIVE_HISTORY
from steps.clients.mysql.tokens import Name
from steps.core.text import WIDTH, counted
from tiphys.binlogs.cells import Bare, Value
from tiphys.binlogs.listing import change_lines, transaction_values
from tiphys.binlogs.row_search import RowSearch, ShownRow
from tiphys.binlogs.summary import Summary
from tiphys.binlogs.table_layout import ENUM, SET, Layout
from tiphys.binlogs.text import printable, quoted_lines, wrap

MAX_VALUE_CHARACTERS = 300
_MAX_NAME_WIDTH = 24


def show_document(summary: Summary, search: RowSearch) -> dict[str, Any]:
    """Return a transaction and the rows that `search` collected from it, as JSON-serializable values."""
    return {
        **transaction_values(summary),
        "tables": [
            {
                **name._asdict(),
                "columns": [field.name for field in layout.fields],
                "key": [layout.fields[at].name for at in layout.key],
                "namesFrom": layout.source or None,
                "namesUnknown": layout.problem or None,
            }
            for name, layout in _layouts(search).items()
        ],
        "matchedRows": search.matched,
        "rows": [
            {
                "kind": row.change.kind,
                **row.change.name._asdict(),
                "before": _image_values(row.before),
                "after": _image_values(row.after),
                "changed": row.changed,
            }
            for row in search.rows
        ],
    }


def show_lines(summary: Summary, search: RowSearch) -> Iterator[str]:
    """Yield lines of text that describe a transaction and the rows that `search` collected from it."""
    yield from wrap(f"{iso(summary.committed)} {summary.gtid}", rest="  ")
    yield from change_lines(summary)
    yield from quoted_lines(summary.statement)
    for row in search.rows:
        yield ""
        yield from _row_lines(row)
    notes = [_names_note(name, layout, summary.history == LIVE_HISTORY) for name, layout in _layouts(search).items()]
    if hidden := search.matched - len(search.rows):
        notes.insert(0, f"Not shown: {counted(hidden, 'row')}. Use a higher --limit, or --table and --key.")
    if not search.matched and any(summary.changes.values()):
        notes.append("No row matches the options.")
    if summary.incomplete:
        notes.append("Some columns are not in the binary log, because binlog_row_image was not FULL.")
    if summary.changes and not summary.statement:
        notes.append("The statement was not logged. To log statements, set binlog_rows_query_log_events=ON.")
    yield from [""] * bool(notes)
    for note in notes:
        yield from wrap(note)


def _layouts(search: RowSearch) -> dict[Name, Layout]:
    return {row.change.name: row.layout for row in search.rows}


def _names_note(name: Name, layout: Layout, is_live: bool = False) -> str:
    unlabelled = any(field.code in (ENUM, SET) and not field.labels for field in layout.fields)
    numbers = " ENUM and SET values are shown as numbers." if unlabelled else ""
    if layout.source:
        return f"The column names of {name} are from {layout.source}.{numbers}"
    advice = "" if is_live else " If the table is unchanged, forward a port to MySQL and add --mysql HOST:PORT."
    return (
        f"The column names of {name} are unknown: {layout.problem}.{numbers}{advice} "
        "To log the names in future, set binlog_row_metadata=FULL."
    )


def _image_values(image: dict[str, Value] | None) -> dict[str, Any] | None:
    if image is None:
        return None
    return {
        name: [edit._asdict() for edit in value] if isinstance(value, list) else value for name, value in image.items()
    }


def _row_lines(row: ShownRow) -> Iterator[str]:
    yield from wrap(f"{row.change.kind} {row.change.name}")
    before, after = row.before or {}, row.after or {}
    names = [field.name for field in row.layout.fields if field.name in before or field.name in after]
    width = min(max((cell_len(printable(name)) for name in names), default=0), _MAX_NAME_WIDTH)
    room = WIDTH - width - 6
    for name in names:
        texts = [_text(before[name] if name in before else after[name])]
        if name in row.changed:
            texts = [texts[0] if name in before else "(not logged)", f"-> {_text(after[name])}"]
            texts = [" ".join(texts)] if cell_len(" ".join(texts)) <= room else texts
        label = f"  {'*' if name in row.changed else ' '} {printable(name)}"
        if cell_len(label) > width + 4:
            yield from chop_cells(label, WIDTH)
            label = ""
        for line in (line for text in texts for line in chop_cells(text, room)):
            yield label + " " * (width + 6 - cell_len(label)) + line
            label = ""


def _text(value: Value) -> str:
    if value is None:
        return "NULL"
    if isinstance(value, list):
        value = Bare("; ".join(" ".join(filter(None, edit)) for edit in value) or "(no change)")
    text = str(value)[:MAX_VALUE_CHARACTERS]
    more = f"... ({len(str(value)):,} characters, all with --json)" if len(str(value)) > len(text) else ""
    if isinstance(value, str) and not isinstance(value, Bare):
        text = "'" + text.replace("\\", "\\\\").replace("'", "''") + "'"
    return printable(text) + more
