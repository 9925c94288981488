"""Refuses to dump the columns that have a masking policy, which MySQL 9.7 Enterprise applies to every SELECT."""

from collections.abc import Iterable

from steps.backups.dump_format.server_schema import SchemaInfo
from steps.core.errors import Refused
from steps.core.text import join_names


def require_unmasked(catalog: Iterable[SchemaInfo]) -> None:
    """Raise Refused if a dump could hold masked values instead of the stored ones. It would also lack the policies."""
    tables = [table for schema in catalog for table in schema.tables]
    masked = [f"{table.schema}.{table.name}" for table in tables if table.has_masking_policy]
    if masked:
        raise Refused(
            f"A dump cannot hold the original values of {join_names(masked)}, because a column has a MASKING POLICY. "
            "Use a physical backup (method=physical), or exclude each such table."
        )
