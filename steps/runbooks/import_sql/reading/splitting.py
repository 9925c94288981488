"""Splits a SQL file into statements."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from steps.runbooks.import_sql.reading.model import RawStatement


def split(chunks: Iterable[bytes], whole_file: bool = True) -> Iterator[RawStatement]:
    """Yield the statements and client commands. Raises BadFile."""
    raise NotImplementedError
