"""The ``LOAD DATA`` statements for a table's chunks."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass

from steps.backups.documents import InvalidDump
from steps.backups.dump_format import layout
from steps.backups.dump_format.ddl_reader import computed_parts, create_table, enums_without_empty
from steps.backups.dump_format.metadata import TablePlan
from steps.backups.dump_format.stored_columns import UTC, columns_of_type, timestamp_columns
from steps.backups.loading.json_documents import document_sql
from steps.clients.mysql.connection import quoted

DECODERS = ("FROM_BASE64", "UNHEX", "STRING_TO_VECTOR")
EMPTY_ENUMS = "@tiphys_empty"
"""The user variable that counts the empty strings loaded into ENUM columns (see `LoadStatements.counting`)."""
MASK_KEY = "@tiphys_mask_key"
"""The user variable with `RestorePlan.mask_key`."""


@dataclass(frozen=True)
class LoadStatements:
    """The LOAD DATA statements for one table.

    Attributes:
        strict: The default statement. Any warning is treated as an error.
        counting: A slower variant that counts empty strings loaded into ENUM columns that do not allow them. Each such
            string causes one warning. This attribute is empty if the table has no such column.
        computed: Columns and keys that the server computes. A warning about one of them does not mean that a loaded
            value was changed.
        json_columns: The columns whose documents the statements take from `TypedDocuments`, by position.
        is_masked: Whether the server's messages could quote a value that must stay secret.
    """

    strict: str
    counting: str
    computed: frozenset[str]
    json_columns: Mapping[int, str]
    is_masked: bool = False


def load_statements_for(table: TablePlan, *, typed: bool = False) -> LoadStatements:
    """Return the statements for a table. `typed` selects those for a chunk that has a types file."""
    definition = create_table(table.ddl) or ""
    enums = [name for name in enums_without_empty(definition) if name in table.meta.columns]
    times = [name for name in timestamp_columns(definition) if name in table.meta.columns]
    times = times if table.meta.time_zone not in ("", UTC) else []
    rebuilt = columns_of_type(definition, "json") if typed else []
    documents = {at: name for at, name in enumerate(table.meta.columns) if name in rebuilt}
    strict = load_statement(table.meta, (), times, documents.values(), table.masks)
    counting = load_statement(table.meta, enums, times, documents.values(), table.masks) if enums else ""
    return LoadStatements(strict, counting, computed_parts(definition), documents, bool(table.masks))


def load_statement(
    table: layout.Table,
    counted: Collection[str] = (),
    times: Collection[str] = (),
    documents: Collection[str] = (),
    masks: Mapping[str, str] | None = None,
) -> str:
    """Return the LOAD DATA statement for a table's chunks.

    Args:
        counted: ENUM columns in which to count empty strings. The user variable `EMPTY_ENUMS` holds the count.
        times: TIMESTAMP columns to mark as UTC. Needed if the session's time zone is not UTC.
        documents: JSON columns whose documents may have been rebuilt with their types.
        masks: Expressions that replace the loaded values of columns. The server evaluates them in order.
    """
    if table.dialect != (known := layout.Table("", "", []).dialect):
        raise InvalidDump(
            f"Rows of {table.schema}.{table.table} are written as {table.dialect}, but only {known} is supported."
        )
    variables = {name: f"@v{number}" for number, name in enumerate(table.columns) if name in table.decode}
    for name, decoder in table.decode.items():
        if decoder not in DECODERS or name not in variables:
            raise InvalidDump(f"Column {name} of {table.schema}.{table.table} needs the unsupported decoder {decoder}.")
    if not table.charset.isidentifier():
        raise InvalidDump(f"Rows of {table.schema}.{table.table} have the invalid character set {table.charset!r:.60}")
    sources = {name: f"{table.decode[name]}({variable})" for name, variable in variables.items()}
    for number, name in enumerate(table.columns):
        if name in counted:
            variable = variables[name] = f"@v{number}"
            sources[name] = f"IF({variable} = '' AND ({EMPTY_ENUMS} := {EMPTY_ENUMS} + 1), {variable}, {variable})"
        if name in times:
            variable = variables[name] = f"@v{number}"
            # Append the UTC offset to the value, so that the session's time zone has no effect.
            # Zero dates are left unchanged, because they cannot have an offset.
            sources[name] = f"IF({variable} LIKE '0000%', {variable}, CONCAT({variable}, '{UTC}'))"
        if name in documents:
            variable = variables[name] = f"@v{number}"
            sources[name] = document_sql(number, variable)
    columns = ", ".join(variables.get(name) or quoted(name) for name in table.columns)
    decoded = ", ".join(f"{quoted(name)} = {source}" for name, source in [*sources.items(), *(masks or {}).items()])
    return (
        f"LOAD DATA LOCAL INFILE 'rows' INTO TABLE {quoted(table.schema)}.{quoted(table.table)}"
        f" CHARACTER SET {table.charset} FIELDS TERMINATED BY '\\t' ENCLOSED BY '' ESCAPED BY '\\\\'"
        f" LINES STARTING BY '' TERMINATED BY '\\n' ({columns})" + (f" SET {decoded}" if decoded else "")
    )
