"""Tests that dump processing is linear in the number of tables. They count function calls, not time."""

import json
import sys
import threading
from collections.abc import Callable
from pathlib import Path
from typing import Any

from steps.backups.dump_format import layout
from steps.backups.dump_format.manifest import File, Manifest
from steps.backups.dump_format.metadata import read_plan
from steps.backups.dump_format.source import FolderSource

FEW = 150


def calls(work: Callable[[], Any]) -> int:
    """Return the number of Python and C function calls that `work` makes, including those in its new threads."""
    counts: dict[int, int] = {}

    def count(frame: Any, event: str, argument: Any) -> None:
        if event in ("call", "c_call"):
            thread = threading.get_ident()
            counts[thread] = counts.get(thread, 0) + 1

    before = sys.getprofile()
    threading.setprofile(count)
    sys.setprofile(count)
    try:
        work()
    finally:
        sys.setprofile(before)
        threading.setprofile(None)
    return sum(counts.values())


def assert_linear(work: Callable[[int], Callable[[], Any]]) -> None:
    """Assert that doubling the number of tables roughly doubles the number of function calls.

    `work` takes a number of tables, does the setup, and returns the function to measure.
    """
    few, many = (calls(work(tables)) for tables in (FEW, 2 * FEW))
    assert few > FEW
    assert many < 2.2 * few


def manifest(tables: int) -> Manifest:
    names = [f"s@t{number}{end}" for number in range(tables) for end in (".json", ".sql", "@@0.tsv.zst")]
    texts = ["name", "cluster", "namespace", "server", "pod", "9.7.4", "", "2026-01-01", "2026-01-01"]
    return Manifest(*texts, tables={}, files={name: File(1, "") for name in names})


def test_a_manifest_finds_the_chunks_of_each_table_in_one_pass():
    def work(tables):
        backup = manifest(tables)
        return lambda: [backup.chunks(f"s@t{number}") for number in range(tables)]

    assert_linear(work)


def test_a_dump_of_many_tables_is_read_in_one_pass(tmp_path: Path):
    def work(tables):
        folder = tmp_path / str(tables)
        folder.mkdir()
        names = [f"t{number}" for number in range(tables)]
        schema = layout.Schema("s", names, [], [], [], [], {name: f"s@{name}" for name in names})
        (folder / "@.json").write_text(json.dumps({"version": layout.VERSION, "schemas": ["s"]}))
        (folder / "s.json").write_bytes(schema.dump())
        (folder / "s.sql").write_text("CREATE DATABASE `s`;")
        for name in names:
            (folder / f"s@{name}.json").write_bytes(layout.Table("s", name, ["id"]).dump())
            (folder / f"s@{name}.sql").write_text(f"CREATE TABLE `{name}` (\n  `id` int,\n  PRIMARY KEY (`id`)\n);")
            (folder / f"s@{name}@@0.tsv.zst").write_bytes(b"")
        lengths = {f"s@{name}@@0.tsv.zst": 0 for name in names}
        (folder / "@.done.json").write_bytes(layout.Done("", {}, {}, lengths).dump())
        return lambda: read_plan(FolderSource(folder))

    assert_linear(work)
