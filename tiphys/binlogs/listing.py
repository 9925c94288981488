"""Formats the output of `tiphys binlogs list`."""

from collections.abc import Iterator, Sequence
from typing import Any

from steps.backups.binlogs.archive.documents import iso
from steps.clients.mysql.binlog.files import LIVE_HISTORY
from steps.clients.mysql.binlog.rows import ROW_EVENTS
from steps.clients.mysql.name_pattern import suggestion
from steps.core.text import counted
from tiphys.binlogs.remedies import command_lines
from tiphys.binlogs.shortlist import Omitted, Shortlist
from tiphys.binlogs.summary import Change, Summary
from tiphys.binlogs.text import quoted_lines, wrap
from tiphys.binlogs.window import Window

MAX_OMITTED_LINES = 10
MAX_STATEMENT_CHARACTERS = 400


def list_document(shortlist: Shortlist, window: Window) -> dict[str, Any]:
    """Return the result of a binlog search as JSON-serializable values."""
    shown, omitted = shortlist.result()
    return {
        "begin": iso(window.begin),
        "end": iso(window.end),
        "matched": shortlist.matched,
        "transactions": [
            {**transaction_values(summary), "unusual": any(shortlist.rarity(summary, item) for item in summary.changes)}
            for summary in shown
        ],
        "omitted": [
            {**_change_values(group.change), "transactions": group.transactions, "maxRows": group.max_rows}
            for group in omitted
        ],
    }


def transaction_values(summary: Summary) -> dict[str, Any]:
    commit = str(summary.xa_commit) if summary.xa_commit else None
    xa = {"xaCommit": commit} if summary.is_prepared_part else {}
    return {
        "time": iso(summary.committed),
        "gtid": str(summary.gtid),
        "history": summary.history,
        "changes": [{**_change_values(change), "rows": rows} for change, rows in summary.changes.items()],
        "statement": summary.statement or None,
        **xa,
    }


def list_lines(shortlist: Shortlist, window: Window, tables: Sequence[str]) -> Iterator[str]:
    """Yield the result of a binlog search as text."""
    shown, omitted = shortlist.result()
    scope = f" on {', '.join(tables)}" if tables else ""
    yield from wrap(f"{counted(shortlist.matched, 'transaction')}{scope} from {window}")
    if not shortlist.matched:
        others = [] if any(shortlist.names.values()) else [str(name) for name in shortlist.names if name.table]
        yield from wrap("Try a longer period, such as --window 1h." + suggestion(tables, others))
    elif shortlist.only_unusual and not shown:
        yield "None of them is unusual."
    has_headings = len({summary.history for summary in shown} - {LIVE_HISTORY}) > 1
    for history in dict.fromkeys(summary.history for summary in shown) if has_headings else [""] * bool(shown):
        yield f"\nHistory {history}:" if history else ""
        for summary in shown:
            if history in ("", summary.history):
                yield from _transaction_lines(summary, window, shortlist)
    if omitted:
        yield f"\nNot shown: {counted(shortlist.matched - len(shown), 'transaction')}"
        yield from _omitted_lines(omitted)
        if not shortlist.only_unusual:
            yield "The largest transactions of each table and kind of change are shown first,"
            yield "alternating with unusual ones. To see others, use --table, --kind, --key,"
            yield "--column, --unusual, a shorter --window or a higher --limit."


def restore_lines(shortlist: Shortlist, cluster: str, options: str, program: str) -> Iterator[str]:
    """Yield instructions for restoring to just before a transaction. `options` selects the Kubernetes cluster."""
    shown = shortlist.result()[0]
    gtid = shown[0].gtid if len(shown) == 1 else "GTID"
    yield "\nTo restore into a new cluster up to just before a transaction, run this command."
    yield "To keep the later transactions too, use skip-gtid instead of before-gtid."
    yield from command_lines(
        [
            f"{program} submit restore {options}".rstrip(),
            *("--wait", "-p create=true", "-p like=backup", "-p backup=latest", f"-p from-cluster={cluster}"),
            *(f"-p cluster={cluster[:19].rstrip('-')}-restored", f"-p before-gtid={gtid}"),
        ]
    )


def _change_values(change: Change) -> dict[str, str | None]:
    return {"kind": change.kind, "schema": change.name.schema or None, "table": change.name.table or None}


def change_lines(summary: Summary, shortlist: Shortlist | None = None) -> Iterator[str]:
    """Yield a line for each change in a transaction. Changes that `shortlist` considers unusual are marked."""
    for change, rows in summary.changes.items():
        kind, name = change
        if kind in ROW_EVENTS.values():
            rarity = shortlist.rarity(summary, change) if shortlist else None
            size = "rows not counted" if rows is None else counted(rows, "row")
            mark = f" (unusual: {rarity[0]:,} of {rarity[1]:,})" if rarity else ""
            yield from wrap(f"{kind} {name}: {size}{mark}", "    ")
        elif name.schema:
            yield from wrap(f"{kind} {name}", "    ")
    if not summary.changes:
        yield "    no changes"
    if summary.xa_commit:
        yield from wrap(f"XA COMMIT: {summary.xa_commit}", "    ")
    elif summary.is_prepared_part:
        yield "    XA PREPARE: it has an effect only if it was committed later"


def _transaction_lines(summary: Summary, window: Window, shortlist: Shortlist) -> Iterator[str]:
    yield from wrap(f"{window.format(summary.committed, 'microseconds')} {summary.gtid}", rest="  ")
    yield from change_lines(summary, shortlist)
    more = "... (more with --json)" if len(summary.statement) > MAX_STATEMENT_CHARACTERS else ""
    yield from quoted_lines(summary.statement[:MAX_STATEMENT_CHARACTERS] + more)


def _omitted_lines(omitted: Sequence[Omitted]) -> Iterator[str]:
    for (kind, name), transactions, rows in omitted[:MAX_OMITTED_LINES]:
        size = f" of at most {counted(rows, 'row')}" if rows else ""
        yield from wrap(f"{kind} {name}".strip() + f": {counted(transactions, 'transaction')}{size}", "    ")
    if rest := omitted[MAX_OMITTED_LINES:]:
        yield f"    and {counted(len(rest), 'more line')} (all with --json)"
