"""Writes the HTML and JSON reports. They are the only place where row values appear."""

import json
from dataclasses import asdict, replace
from importlib.metadata import version
from pathlib import Path

from steps.backups.binlogs.archive.documents import iso
from steps.core.report.page import Tile, render
from steps.core.text import counted
from steps.undo.result import Result, Verdict

_STYLES = {
    Verdict.PLANNED: ("accent", "i"),
    Verdict.UNDONE: ("good", "✓"),
    Verdict.NOTHING_TO_DO: ("good", "✓"),
    Verdict.INCOMPLETE: ("warn", "!"),
    Verdict.REFUSED: ("bad", "✕"),
}


def write_reports(result: Result, namespace: str, folder: Path, sealed_note: str = "") -> tuple[Path, Path]:
    """Write report.html and report.json, and return their paths. With `sealed_note`, they have no row values."""
    if sealed_note:
        tables = [replace(each, samples=[], conflict_samples=[], updated_later_samples=[]) for each in result.tables]
        result = replace(result, tables=tables)
    document = {
        "verdict": result.verdict.value,
        "summary": result.sentence,
        "namespace": namespace,
        "cluster": result.cluster,
        "gtids": str(result.gtids),
        "committed": [iso(time) for time in result.committed],
        "rows": result.rows,
        "conflicts": result.conflicts,
        "undo_gtids": str(result.undo_gtids),
        "notes": result.remarks,
        "conflicts_avoided_by_column_level": result.avoidable,
        "tables": [asdict(table) for table in result.tables],
    }
    planned = result.verdict == Verdict.PLANNED
    rows = "unknown" if result.uncounted else f"{result.rows:,}"
    tiles = [
        Tile("Rows to change" if planned else "Rows changed", rows, counted(len(result.tables), "table")),
        Tile(
            "Conflicts", f"{result.conflicts:,}", "these rows keep their live values", "bad" if result.conflicts else ""
        ),
        Tile(
            "Transactions",
            f"{len(result.gtids):,}",
            f"from {result.committed[0]:%Y-%m-%d %H:%M:%S} UTC" if result.committed else "",
        ),
    ]
    color, mark = _STYLES[result.verdict]
    context = {
        "result": result,
        "namespace": namespace,
        "verdict": result.verdict.value.upper(),
        "color": color,
        "mark": mark,
        "sentence": result.sentence,
        "tiles": tiles,
        "sealed_note": sealed_note,
        "program": version("tiphys"),
    }
    html, data = folder / "report.html", folder / "report.json"
    html.write_text(render(Path(__file__).with_name("report.html.j2"), context), encoding="utf-8")
    data.write_text(json.dumps(document, indent=1) + "\n")
    return html, data
