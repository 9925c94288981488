"""The option READ ONLY of a schema. SHOW CREATE DATABASE writes it as a comment, which has no effect in a dump."""

import re
from collections.abc import Collection, Iterable, Iterator
from contextlib import contextmanager

from steps.backups.dump_format.metadata import RestorePlan
from steps.clients.mysql.connection import Connection, query, quoted
from steps.clients.mysql.schemas import READ_ONLY_SCHEMAS

_IN_DUMP = re.compile(r"^CREATE DATABASE .* /\* READ ONLY = 1 \*/;$", re.MULTILINE)


def read_only_in_dump(plan: RestorePlan) -> list[str]:
    """Return the schemas that are restored as a whole and were READ ONLY."""
    return [schema.name for schema in plan.schemas if not schema.partial and _IN_DUMP.search(schema.ddl)]


def read_only_on_server(connection: Connection, schemas: Collection[str]) -> list[str]:
    return [name for (name,) in query(connection, READ_ONLY_SCHEMAS) if name in schemas]


def set_read_only(connection: Connection, schemas: Iterable[str], *, is_on: bool) -> None:
    """Change the option of those schemas that exist and do not have that value yet."""
    if wanted := set(schemas):
        existing = wanted.intersection(name for (name,) in query(connection, "SHOW DATABASES"))
        read_only = set(read_only_on_server(connection, existing))
        for name in sorted(existing - read_only if is_on else read_only):
            query(connection, f"ALTER SCHEMA {quoted(name)} READ ONLY = {is_on:d}")


@contextmanager
def writable(connection: Connection, schema: str) -> Iterator[None]:
    """Lift READ ONLY during the block. Use this only while no application can write to the cluster."""
    lifted = read_only_on_server(connection, [schema])
    set_read_only(connection, lifted, is_on=False)
    try:
        yield
    finally:
        set_read_only(connection, lifted, is_on=True)
