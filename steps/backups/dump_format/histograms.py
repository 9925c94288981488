"""Reads which columns have a histogram. The histogram data is not dumped, because a restore recomputes it."""

from steps.backups.dump_format.columns import as_text
from steps.backups.dump_format.layout import Histogram
from steps.clients.mysql.connection import Connection, query

_SQL = (
    "SELECT schema_name, table_name, column_name, JSON_EXTRACT(histogram, '$.\"number-of-buckets-specified\"'),"
    " COALESCE(JSON_EXTRACT(histogram, '$.\"auto-update\"') = TRUE, 0)"
    " FROM information_schema.column_statistics ORDER BY 1, 2, 3"
)


def read_histograms(connection: Connection) -> dict[tuple[str, str], list[Histogram]]:
    """Return the histogram settings by (schema, table)."""
    histograms: dict[tuple[str, str], list[Histogram]] = {}
    for schema, table, column, buckets, auto_update in query(connection, _SQL):
        histogram = Histogram(as_text(column), int(as_text(buckets)), bool(auto_update))
        histograms.setdefault((as_text(schema), as_text(table)), []).append(histogram)
    return histograms
