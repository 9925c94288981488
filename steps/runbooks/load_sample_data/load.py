"""Loads sample rows in parallel, with one transaction per block, so that an interrupted load can resume.

Rows are written with large multi-row INSERTs, because LOAD DATA LOCAL would require changing a server setting. Each
block's transaction also inserts a row into a progress table in the same schema. The progress table records which blocks
are loaded, and marks the schema as created by load-sample-data.
"""

import json
import uuid
from collections.abc import Iterator
from dataclasses import asdict, dataclass
from threading import Lock

from steps.backups.dump_format.server_schema import read_libraries
from steps.clients.mysql.connection import SERVER_PORT, Connection, Credentials, query, quoted, session
from steps.cluster.destruction.gate import Schemas, destroy
from steps.cluster.destruction.proofs import OwnTables
from steps.cluster.state.restores.scope import displaced_schema_name
from steps.core.errors import Refused
from steps.core.log import Progress, log
from steps.core.text import join_names
from steps.core.threads import share_work
from steps.runbooks.load_sample_data.data import DDL, GENERATION, TABLES, Block, make_rows, plan_blocks

PROGRESS_TABLE = "tiphys_sample_data"
"""Name of the table that records each loaded block of sample rows. Its row -1 describes the requested data set."""

STATEMENT_BYTES = 1_000_000
"""Maximum size of one INSERT, far below max_allowed_packet (64 MiB) and the group's transaction limit (143 MB)."""

_IMMOVABLE_SQL = """
SELECT 'view', table_name FROM information_schema.views WHERE table_schema = %s
UNION ALL SELECT 'trigger', trigger_name FROM information_schema.triggers WHERE trigger_schema = %s
UNION ALL SELECT LOWER(routine_type), routine_name FROM information_schema.routines WHERE routine_schema = %s
UNION ALL SELECT 'event', event_name FROM information_schema.events WHERE event_schema = %s
UNION ALL SELECT 'a foreign key of', CONCAT(constraint_schema, '.', table_name)
FROM information_schema.referential_constraints
WHERE unique_constraint_schema = %s AND constraint_schema != unique_constraint_schema
"""


@dataclass(frozen=True)
class DataSet:
    """The parameters that determine a set of sample data.

    Attributes:
        rows: Number of rows, in all tables together.
        generation: The generator's version.
    """

    rows: int
    seed: int
    generation: int = GENERATION


@dataclass(frozen=True)
class SchemaContent:
    """The contents of a schema before a load.

    Attributes:
        tables: Names of its tables and views.
        asked: The data set that was requested for it, or None if load-sample-data did not create it.
        done: Numbers of the blocks that are already loaded.
        immovable: Objects that cannot be moved to another schema, such as routines. Sample data has none.
    """

    exists: bool
    tables: frozenset[str] = frozenset()
    asked: DataSet | None = None
    done: frozenset[int] = frozenset()
    immovable: tuple[str, ...] = ()

    @property
    def is_ours(self) -> bool:
        """Whether load-sample-data created the schema and all of its objects."""
        return self.asked is not None and not self.other_tables and not self.immovable

    @property
    def other_tables(self) -> frozenset[str]:
        """The tables that load-sample-data did not create."""
        return self.tables - {*TABLES, PROGRESS_TABLE} if self.asked else self.tables


def inspect_schema(connection: Connection, schema: str) -> SchemaContent:
    """Read a schema's objects and load progress."""
    if not query(connection, "SELECT 1 FROM information_schema.schemata WHERE schema_name=%s", [schema]):
        return SchemaContent(False)
    names = query(connection, "SELECT table_name FROM information_schema.tables WHERE table_schema=%s", [schema])
    tables = frozenset(str(row[0]) for row in names)
    objects = query(connection, _IMMOVABLE_SQL, [schema] * 5)
    objects += [("library", name) for name in read_libraries(connection, schema)]
    immovable = tuple(sorted(f"{kind} {name}" for kind, name in objects))
    marks_sql = f"SELECT number, note FROM {quoted(schema)}.{PROGRESS_TABLE}"
    marks = dict(query(connection, marks_sql)) if PROGRESS_TABLE in tables else {}
    if not marks:
        tables -= {PROGRESS_TABLE}  # It is empty if a load was killed right after creating it.
    requested = DataSet(**json.loads(marks[-1])) if -1 in marks else None
    return SchemaContent(True, tables, requested, frozenset(marks) - {-1}, immovable)


def choose_action(found: SchemaContent, schema: str, wanted: DataSet, replace: bool) -> str:
    """Return the action for a schema: "nothing", "resume" or "make" (recreate the schema).

    Raises:
        Refused: The schema has tables that load-sample-data did not create, and `replace` is false. Also raised if it
            has objects that cannot be moved aside.
    """
    if found.asked == wanted and {block.number for block in plan_blocks(wanted.rows)} <= found.done and not replace:
        return "nothing"
    if found.asked == wanted and found.tables >= set(TABLES) and not replace:
        return "resume"
    # Refuse to drop tables that this step did not create. Sample data may be dropped, because it can be regenerated.
    if found.immovable:
        raise Refused(
            f"Schema {schema} has objects that load-sample-data did not create and cannot move to another schema: "
            f"{join_names(found.immovable)}. Nothing was changed. Choose a different schema, or drop them yourself."
        )
    if (others := sorted(found.other_tables)) and not replace:
        raise Refused(
            f"Schema {schema} contains tables that load-sample-data did not create ({', '.join(others[:5])}). "
            "Nothing was changed. Choose a different schema, or set replace=true to move them to a schema named "
            f"{schema}__before_ID."
        )
    return "make"


def tables_to_keep(connection: Connection, schema: str, found: SchemaContent, replace: bool) -> frozenset[str]:
    """Return the tables that hold a user's data, and must be moved aside before the schema is recreated.

    The sample tables are moved too if they have more rows than were loaded, or if a foreign key links them to a user's
    table.

    Raises:
        Refused: Rows were added to the sample tables, and `replace` is false.
    """
    links = query(
        connection,
        "SELECT table_name, referenced_table_name FROM information_schema.referential_constraints"
        " WHERE constraint_schema = %s AND unique_constraint_schema = constraint_schema",
        [schema],
    )
    loaded = (
        sum(block.rows for block in plan_blocks(found.asked.rows) if block.number in found.done) if found.asked else 0
    )
    added = found.asked and found.tables >= set(TABLES) and count_rows(connection, schema) > loaded
    if added and not replace:
        raise Refused(
            f"The sample tables in {schema} have rows that load-sample-data did not create. Nothing was changed. "
            f"Choose a different schema, or set replace=true to move the tables to a schema named {schema}__before_ID."
        )
    others = found.other_tables
    linked = any((child in others) != (parent in others) for child, parent in links)
    return found.tables if added or linked else others


def move_aside(connection: Connection, schema: str, found: SchemaContent, replace: bool) -> str:
    """Move `tables_to_keep` to a new schema, in one statement. Return its name, or "" if there are none."""
    if not (tables := tables_to_keep(connection, schema, found, replace)):
        return ""
    aside = displaced_schema_name(schema, uuid.uuid4().hex)
    pairs = (f"{quoted(schema)}.{quoted(table)} TO {quoted(aside)}.{quoted(table)}" for table in sorted(tables))
    query(connection, f"CREATE SCHEMA {quoted(aside)}")
    query(connection, f"RENAME TABLE {', '.join(pairs)}")
    log("tables-displaced", tables=len(tables), schemas={schema: aside})
    return aside


def create_schema(connection: Connection, schema: str, wanted: DataSet) -> None:
    """Drop the schema, recreate it with empty tables, and record the data set's parameters in the progress table."""
    name = quoted(schema)
    found = inspect_schema(connection, schema)
    own = {PROGRESS_TABLE, *found.tables} - found.other_tables  # `tables` omits an empty progress table.
    destroy(Schemas(connection, [schema]), OwnTables(lambda table: table.table in own))
    query(connection, f"CREATE SCHEMA {name} CHARACTER SET utf8mb4")
    query(connection, f"CREATE TABLE {name}.{PROGRESS_TABLE} (number INT PRIMARY KEY, note VARCHAR(500) NOT NULL)")
    query(connection, f"INSERT INTO {name}.{PROGRESS_TABLE} VALUES (-1, %s)", [json.dumps(asdict(wanted))])
    query(connection, f"USE {name}")
    for table in TABLES:
        query(connection, f"CREATE TABLE {table} ({DDL[table]})")


def load(
    host: str,
    credentials: Credentials,
    schema: str,
    wanted: DataSet,
    todo: list[Block],
    *,
    parallel: int,
    progress: Progress,
) -> None:
    """Write blocks over `parallel` connections. The first error stops all of them.

    Raises:
        StepError: A server error, as translated by `session`. Committed blocks are kept.
    """
    progress_lock = Lock()

    def work(blocks: Iterator[Block]) -> None:
        with session(host, SERVER_PORT, credentials, what="the primary", read_timeout=300) as connection:
            _skip_checks(connection, schema)
            for block in blocks:
                write_block(connection, wanted.seed, block)
                with progress_lock:
                    progress.advance(block.rows)

    share_work(work, todo, min(parallel, len(todo)))


def _skip_checks(connection: Connection, schema: str) -> None:
    """Set the default schema, and disable foreign key and uniqueness checks, which the generated rows do not need."""
    query(connection, f"USE {quoted(schema)}")
    query(connection, "SET SESSION foreign_key_checks=0, unique_checks=0, innodb_lock_wait_timeout=60")


def write_block(connection: Connection, seed: int, block: Block) -> None:
    """Insert a block of sample rows and record it in the progress table, in one transaction."""
    rows = make_rows(seed, block)
    query(connection, "START TRANSACTION")
    for table in TABLES:
        for values in batches(rows[table]):
            query(connection, f"INSERT INTO {table} VALUES {values}")
    query(connection, f"INSERT INTO {PROGRESS_TABLE} VALUES (%s, %s)", [block.number, f"{block.rows} rows"])
    query(connection, "COMMIT")


def batches(rows: list[str], limit: int = STATEMENT_BYTES) -> Iterator[str]:
    """Yield the rows as comma-separated batches of up to about `limit` characters each."""
    if not rows:
        return
    batch_size = max(1, limit // (max(map(len, rows[:50])) + 8))
    for start in range(0, len(rows), batch_size):
        yield ",".join(rows[start : start + batch_size])


def count_rows(connection: Connection, schema: str) -> int:
    counts = " + ".join(f"(SELECT COUNT(*) FROM {quoted(schema)}.{table})" for table in TABLES)
    return int(query(connection, f"SELECT {counts}")[0][0])
