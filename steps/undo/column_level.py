"""The rules of `level=column`: which columns of an updated row are restored, and which later changes conflict."""

from collections.abc import Sequence

from steps.clients.mysql.binlog.row_images import Image
from steps.clients.mysql.binlog.rows import Width
from steps.clients.mysql.connection import quoted
from steps.undo.definitions import Definition
from steps.undo.images import full_image, split_values


class ColumnRules:
    """Compares the row images of one table column by column. Columns are identified by their positions.

    Some columns are valid only together, so they form a group that is restored as a whole: the columns of a foreign
    key, and a generated column with the columns that it is computed from.
    """

    def __init__(self, definition: Definition, widths: Sequence[Width]) -> None:
        columns = list(enumerate(definition.columns))
        self._widths = widths
        self._stored = [at for at, column in columns if not column.virtual]
        keys = [key.child_columns for key in definition.parents] + [key.parent_columns for key in definition.children]
        self._groups = [set(definition.positions(definition.named(names))) for names in keys]
        for at, column in columns:
            if expression := column.expression.lower():
                self._groups.append(
                    {at, *(other for other, each in columns if quoted(each.name.lower()) in expression)}
                )
        unique = [index for index in definition.indexes if index.unique]
        self._timestamps = {
            at
            for at, column in columns
            if "on update" in column.extra
            and not any(at in group for group in self._groups)
            and not any(index.uses(column) for index in unique)
        }

    def restored(self, old: bytes, new: bytes) -> set[int]:
        """Return the columns that the undo writes if the row has not changed since."""
        return self._restored(split_values(self._widths, old), split_values(self._widths, new))

    def guarded(self, old: bytes, new: bytes) -> set[int]:
        """Return the columns in which a later change is a conflict."""
        return self.restored(old, new) - self._timestamps

    def rebase(self, old: bytes, new: bytes, before: bytes, after: bytes) -> bytes | None:
        """Apply a later update (from `before` to `after`) to the image `old`. Return None if it is a conflict."""
        right, wrong, earlier, later = (split_values(self._widths, image) for image in (old, new, before, after))
        guarded = self._restored(right, wrong) - self._timestamps
        if guarded & (self._differing(wrong, earlier) | self._differing(earlier, later)):
            return None
        return full_image(later | {at: right[at] for at in guarded})

    def _differing(self, one: Image, other: Image) -> set[int]:
        return {at for at in self._stored if one[at] != other[at]}

    def _restored(self, old: Image, new: Image) -> set[int]:
        columns = self._differing(old, new)
        while partial := [group for group in self._groups if group & columns and group - columns]:
            columns = columns.union(*partial)
        return columns
