"""Tracks the rows that differ between the source and the restored copy because changes were omitted."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field

from steps.backups.binlogs.statements.definition import Definition

MAX_KEYS = 400_000
"""Maximum number of keys in each of a table's key sets. A key takes about 100 bytes of memory.

If the limit is exceeded, the analysis assumes that any row of the table may differ.
"""

Values = Mapping[str, bytes | None]
"""A row image, keyed by column ID."""


def key_of(values: Values | None, columns: tuple[str, ...], label: tuple[str, ...] = ()) -> int | None:
    """Return a hash of a row's values in the key `columns`, or None if any of them is NULL or missing.

    The column IDs are hashed too, unless `label` is given to replace them. Passing the same label makes a foreign key
    value hash the same as the parent key value that it references.
    """
    parts = tuple(values.get(column) for column in columns) if values else ()
    return hash((label or columns, parts)) if parts and None not in parts else None


def keys_of(values: Values | None, keys: Iterable[tuple[str, ...]]) -> set[int]:
    """Return the hash of a row's value for each of `keys`, omitting values that are NULL or incomplete."""
    return {found for columns in keys if (found := key_of(values, columns)) is not None}


@dataclass
class RowDifferences:
    """The rows of one table that differ between the source and the restored copy. Keys are stored as hashes.

    A row that exists on both servers can differ only because a change was omitted, so all such rows are known. For rows
    that exist only in the copy, the keys may be unknown, for example after a skipped TRUNCATE. These extra rows affect
    the replay in only two cases: if one causes a duplicate key error, which the applier reports, or if the replay
    deletes a parent row that one of them references.

    Attributes:
        missing: Rows of the source that the copy lacks.
        changed: Rows that exist on both servers, each with the columns in which it differs.
        changed_anywhere: Columns that can differ in any row.
        only_in_copy: Values of unique and foreign keys that only the copy has.
        only_in_source: Values of unique keys that only the source has.
        cascaded: Columns of the foreign keys through which the source has deleted or changed unknown rows.
        unknown_extra: Whether the copy has additional rows whose keys are unknown.
        unknown_missing: Whether the source has rows with unknown keys that the copy lacks.
        reserved: AUTO_INCREMENT values below this number may belong to other rows in the copy.
    """

    missing: set[int] = field(default_factory=set)
    changed: dict[int, frozenset[str]] = field(default_factory=dict)
    changed_anywhere: frozenset[str] = frozenset()
    only_in_copy: set[int] = field(default_factory=set)
    only_in_source: set[int] = field(default_factory=set)
    cascaded: set[tuple[str, ...]] = field(default_factory=set)
    unknown_extra: bool = False
    unknown_missing: bool = False
    reserved: int = 0

    def __bool__(self) -> bool:
        return any(vars(self).values())

    @property
    def has_extra(self) -> bool:
        """Whether the restored copy has key values that the source lacks."""
        return self.unknown_extra or bool(self.only_in_copy or self.cascaded)

    def leave_out(self, table: Definition, before: Values | None, after: Values | None, changed: Iterable[str]) -> None:
        """Record a row change that is applied only on the source."""
        old, new = key_of(before, table.key), key_of(after, table.key)
        if after is not None and new is None:
            self.unknown_missing = True
        in_copy = before is not None and old not in self.missing
        differing = self._forget(old)
        unique = table.unique.values()
        if in_copy:
            keys = [*unique, *(foreign.columns for foreign in table.foreign.values())]
            self.only_in_copy |= keys_of(before, keys) - keys_of(after, keys)
            self.unknown_extra |= not keys_of(before, keys) or len(before or ()) < len(table.columns)
        self.only_in_source -= keys_of(before, unique) - keys_of(after, unique)
        self.only_in_source |= keys_of(after, unique) - keys_of(before, unique) - self.only_in_copy
        if new is not None and in_copy and new == old:
            self.changed[new] = differing.union(changed)
        elif new is not None:
            self.missing.add(new)
        self._limit()

    def apply(self, table: Definition, before: Values | None, after: Values | None) -> frozenset[str]:
        """Record a row change that both the source and the restored copy apply.

        Returns the columns in which the row differed between the two servers before the change.
        """
        differing, new = self._forget(key_of(before, table.key)), key_of(after, table.key)
        self._forget(new)
        if differing and new is not None:
            self.changed[new] = differing
        return differing | self.changed_anywhere if before is not None else frozenset()

    def lose_keys(self) -> None:
        """Discard the keys of the differing rows, and record only that the table has such rows.

        This is needed if the stored keys are no longer valid, for example because a key column has a new type.
        """
        self.changed_anywhere = self.changed_anywhere.union(*self.changed.values())
        self.unknown_extra = self.has_extra
        self.unknown_missing |= bool(self.missing)
        for keys in (self.missing, self.changed, self.only_in_copy, self.only_in_source):
            keys.clear()

    def _forget(self, key: int | None) -> frozenset[str]:
        if key is None:
            return frozenset()
        self.missing.discard(key)
        return self.changed.pop(key, frozenset())

    def _limit(self) -> None:
        if max(len(self.missing), len(self.changed), len(self.only_in_copy), len(self.only_in_source)) > MAX_KEYS:
            self.lose_keys()
