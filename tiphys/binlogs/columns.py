"""Matches updates against the values of `--column`."""

from collections.abc import Sequence

from steps.clients.mysql.binlog.row_images import Row
from tiphys.binlogs.keys import UnusableKey, column_positions, value_test
from tiphys.binlogs.table_layout import Layout


def column_name(option: str) -> str:
    """Return the name in a `--column` value, in lowercase."""
    return option.partition("=")[0].strip(" `").lower()


class ColumnFilter:
    """Matches the updated rows of one table in which any of the columns changed, to a given value if one is specified.

    Raises:
        UnusableKey: The table's column names are unknown, or a value does not fit its column.
    """

    def __init__(self, options: Sequence[str], layout: Layout) -> None:
        positions = column_positions(layout)
        if not layout.source and not all(column_name(option).startswith("@") for option in options):
            advice = "Specify the column by position, such as --column @2."
            raise UnusableKey(f"its column names are unknown ({layout.problem}). {advice}")
        self._tests = []
        for option in options:
            if (at := positions.get(column_name(option))) is not None:
                _, sign, value = option.partition("=")
                self._tests.append((at, value_test(value.strip(), layout.fields[at]) if sign else None))

    def matches(self, row: Row) -> bool:
        if row.before is None or row.after is None:
            return False
        changed = row.changed
        # A partial update of a JSON document has no complete value to compare.
        return any(
            at in changed and (test is None or (at not in row.diffs and test(row.after[at])))
            for at, test in self._tests
        )
