"""Chooses the file name stems of a new dump. Readers take them from the dump's JSON files."""

from __future__ import annotations

from steps.backups.dumps.layout import SEPARATE_FILES, escape

MAX_BASENAME_BYTES = 225
"""Maximum length of a file name stem. File-based S3 servers limit the full file name, with its suffix, to 255 bytes."""

_RESERVED_SUFFIXES = (".pre", ".triggers", *(f".{kind}" for kind in SEPARATE_FILES))
"""Suffixes that an object's base name (file name stem) must not end with.

For example, the SQL file of a table named ``t.triggers`` would collide with the triggers file of table ``t``.
"""


class BaseNames:
    """Assigns each object a unique, escaped base name (file name stem) of at most `MAX_BASENAME_BYTES`."""

    def __init__(self) -> None:
        # Reserve "tiphys", because a schema with this base name would overwrite the manifest, tiphys.json.
        self._used: set[str] = {"tiphys"}
        self._counter = 0

    def of(self, *names: str) -> str:
        """Return the file name stem of a schema, a table (schema, table) or a partition (schema, table, partition)."""
        base = "@".join(escape(name) for name in names)
        # Compare file names in lower case, because names that differ only in case collide on some file systems.
        while (
            len(base.encode()) > MAX_BASENAME_BYTES
            or base.lower() in self._used
            or base.lower().endswith(_RESERVED_SUFFIXES)
        ):
            number = str(self._counter)
            self._counter += 1
            base = base.encode()[: MAX_BASENAME_BYTES - len(number)].decode(errors="ignore") + number
        self._used.add(base.lower())
        return base
