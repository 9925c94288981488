"""Builds the commands that repair the effects of a transaction."""

import re
import shlex
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple

from rich.cells import cell_len

from steps.backups.dump_format.server_schema import SYSTEM_SCHEMAS
from steps.clients.mysql.binlog.files import LIVE_HISTORY
from steps.clients.mysql.tokens import Name
from steps.core.text import WIDTH
from tiphys.binlogs.filters import ROW_KINDS
from tiphys.binlogs.summary import Summary
from tiphys.binlogs.text import wrap


class Remedy(NamedTuple):
    """A suggested command and its description. `words` are its shell-quoted parts."""

    text: str
    words: list[str]

    def lines(self) -> Iterator[str]:
        yield from wrap(self.text)
        yield from command_lines(self.words)


def command_lines(words: Sequence[str]) -> Iterator[str]:
    """Wrap a shell command. Words are kept whole, except for a GTID set that is longer than a line."""
    line = f"  {words[0]}"
    for word in words[1:]:
        if cell_len(f"{line} {word} \\") > WIDTH:
            yield f"{line} \\"
            line = "   "
        line += f" {word}"
        # The shell joins these lines into one word, so they cannot be indented.
        while word.startswith("-p gtid=") and len(line) > WIDTH - 2 and (end := line.rfind(":", 1, WIDTH - 1)) > 0:
            yield f"{line[:end]}\\"
            line = line[end:]
    yield line


def shell_word(text: str) -> str:
    """Quote a word for a shell. Control characters are written as escape sequences."""
    if text.isprintable():
        return shlex.quote(text)
    data = text.encode(errors="surrogateescape")
    return "$'" + "".join(chr(b) if 32 <= b < 127 and b not in b"'\\" else f"\\x{b:02x}" for b in data) + "'"


def remedies(
    summaries: Sequence[Summary],
    cluster: str,
    options: Sequence[str],
    program: str = "tiphys",
    *,
    with_fallback: bool = False,
    undo_parameters: Sequence[str] = (),
    with_undo: bool = True,
) -> list[Remedy]:
    """Return the `recover-table` and `undo-transaction` commands that can repair the damage done by transactions.

    If there are several transactions, the GTID is shown as a placeholder. So are the table names, unless they are the
    same for all the transactions.

    Args:
        with_fallback: Whether to add a `recover-table` command to use if `undo-transaction` refuses the transaction.
        undo_parameters: Further parameters of `undo-transaction`, such as level=column.
        with_undo: Whether to include `undo-transaction`.
    """
    gtid = str(summaries[0].gtid) if len(summaries) == 1 else "GTID"
    subject = "this transaction" if len(summaries) == 1 else "a transaction"

    def submit(template: str, *parameters: str) -> list[str]:
        return submit_words(program, template, options, f"cluster={cluster}", *parameters)

    found = []
    archived = [summary for summary in summaries if summary.history != LIVE_HISTORY]
    if tables := {names for summary in archived if (names := _tables_to_recover(summary))}:
        reason = ""
        if len(summaries) == 1 and summaries[0].incomplete:
            reason = "The row images are incomplete, so the changes cannot be undone. "
        names = tables.pop() if len(tables) == 1 else "SCHEMA.TABLE"
        for text, more in (
            (
                f"{reason}To preview putting the tables back as they were before {subject}:",
                ("replace=true", "dry-run=true"),
            ),
            ("To put them back (live tables are moved aside, with their later changes):", ("replace=true",)),
            ("To copy them into a side schema instead, without changing a live table:", ()),
        ):
            found.append(Remedy(text, submit("recover-table", f"tables={names}", f"before-gtid={gtid}", *more)))
    if with_undo and any(map(can_be_undone, summaries)):
        if with_fallback and archived:
            names = _tables_to_recover(replace(summaries[0], incomplete=True))
            text = "If a table has been altered since, recover it:"
            found.append(Remedy(text, submit("recover-table", f"tables={names}", f"before-gtid={gtid}")))
        preview, undo = (
            submit("undo-transaction", f"gtid={gtid}", *undo_parameters, *more) for more in ((), ("dry-run=false",))
        )
        found.append(Remedy(f"To preview undoing all row changes of {subject} on the live cluster:", preview))
        found.append(Remedy("To undo them:", undo))
    return found


def submit_words(program: str, template: str, options: Sequence[str], *parameters: str) -> list[str]:
    return [f"{program} submit {template}", *options, *(f"-p {shell_word(pair)}" for pair in parameters), "--wait"]


def archive_note(summaries: Sequence[Summary]) -> list[str]:
    """Return lines that explain why no `recover-table` command is shown, if a transaction would need one."""
    if not any(summary.history == LIVE_HISTORY and _tables_to_recover(summary) for summary in summaries):
        return []
    text = (
        "DDL and incomplete row images cannot be undone, and recover-table needs a transaction to be archived. If the "
        "archiver is only behind, run this again later. Otherwise restore the tables from a backup; see "
        "docs/which-recovery.md."
    )
    return ["", *wrap(text)]


def can_be_undone(summary: Summary) -> bool:
    return (
        not summary.incomplete
        and all(kind in ROW_KINDS for kind, _ in summary.changes)
        and any(_is_users(name) for _, name in summary.changes)
    )


def _tables_to_recover(summary: Summary) -> str:
    names = [name for _, name in summary.changes] if summary.incomplete else summary.damaged
    texts = (str(name) if name.table else f"{name}.*" for name in names if _is_users(name))
    return ",".join(dict.fromkeys(texts))


def _is_users(name: Name) -> bool:
    """Return False for the system schemas, and for the `TemporaryNames` of a restore or an import."""
    is_temporary = any(re.fullmatch(r"tiphys_[0-9a-f]{8}_(\d+|[a-z]+_[0-9a-f]{12})", part) for part in name)
    return name.schema not in SYSTEM_SCHEMAS and not is_temporary
