"""Reads the restores that a cluster has recorded. Health checks and backups look for unfinished ones."""

import json
from dataclasses import dataclass, field

from steps.clients.mysql.connection import Connection, query
from steps.cluster.state.restores.scope import ExistingObjects, Scope

SCHEMA = "tiphys"
"""The schema that contains the restore's state tables.

Failure drills also keep their table of test writes in this schema. They drop the schema only if it contains no other
tables.
"""

LOCK = "tiphys.restore"
"""Name of the MySQL user lock that a running restore holds."""

PHASES = ("aside", "tables", "rows", "indexes", "objects", "done")
"""The phases of a restore, in order.

``aside`` moves conflicting objects out of the way, ``tables`` creates schemas and tables, ``rows`` loads the data,
``indexes`` adds the deferred indexes, and ``objects`` creates views, routines, triggers, events and grants.
"""

ROLLING_BACK, ROLLED_BACK = "retreat", "undone"
"""The two phases of a failed restore: rollback in progress, and rollback finished.

A rollback puts back the objects that the restore moved aside.
"""

ENDED_PHASES = ("done", ROLLED_BACK)

STAGING_PHASES = ("staging-tables", "staging-rows", "staging-indexes", "staging-objects")
SWAP, SWAPPED, DISCARDING = "swap", "swapped", "discarding"
REPLACE_PHASES = (*STAGING_PHASES, SWAP, SWAPPED, DISCARDING)
"""The phases of a restore that loads into staging schemas.

In every phase, the live tables contain either all of the old data or all of the new data.
"""

IN_PLACE = "in-place"
"""The only phase of an import that loads into new schemas without staging them."""

DAMAGED = "damaged"
"""Phase of a restore that committed rows which were later found to be damaged."""


@dataclass
class Restore:
    """One row of the ``restores`` table.

    Attributes:
        id: Random ID that is generated at the start.
        backup: Location of the dump.
        fingerprint: Fingerprint of the dump (see `RestorePlan`).
        scope: Schemas and tables being restored.
        invisible_key: Whether tables without a key get an invisible primary key.
        accounts: Accounts that were missing at the start, or None if accounts have not been checked yet.
        workflow: Workflow that started the restore.
        gtids: "wanted" if the cluster should adopt the backup's GTID set. The outcome replaces this value later.
        failure: Reason why the restore is being rolled back.
        seconds: Elapsed time of the restore, as measured by the server.
    """

    id: str
    backup: str
    fingerprint: str
    scope: Scope
    invisible_key: bool
    accounts: list[str] | None
    phase: str
    workflow: str
    gtids: str = ""
    failure: str = ""
    seconds: float = field(default=0.0)

    @property
    def prefix(self) -> str:
        """The prefix of the names of its temporary objects."""
        return f"tiphys_{self.id[:8]}_"


def in_place_marker(restore: Restore) -> str:
    """Return the name of the view that an unfinished import in place has in each schema that it has created."""
    return f"{restore.prefix}importing"


def marked_schemas(restore: Restore, existing: ExistingObjects) -> set[str]:
    """Return the schemas that an import in place has created. A later schema with the same name has no marker."""
    marker = in_place_marker(restore)
    return {schema for schema in restore.scope.schemas if (schema, marker) in existing.tables}


def was_dropped(restore: Restore, existing: ExistingObjects) -> bool:
    """Return whether none of the objects remain that an unfinished restore has loaded without staging them."""
    if restore.phase == IN_PLACE:
        return not marked_schemas(restore, existing)
    is_moving_tables = restore.phase in (*REPLACE_PHASES, "aside", ROLLING_BACK)
    return not is_moving_tables and not restore.scope.conflicts(existing)


def read_restores(connection: Connection) -> list[Restore]:
    """Return all restores that are recorded on the cluster, newest first."""
    table_exists = query(
        connection,
        "SELECT 1 FROM information_schema.tables WHERE table_schema=%s AND table_name='restores'",
        [SCHEMA],
    )
    if not table_exists:
        return []
    rows = query(
        connection,
        "SELECT id, backup, fingerprint, names, tables, invisible_key, accounts, phase, workflow, gtids, failure,"
        " TIMESTAMPDIFF(MICROSECOND, started, COALESCE(finished, CURRENT_TIMESTAMP(3))) / 1000000"
        f" FROM {SCHEMA}.restores ORDER BY started DESC, id",
    )
    return [
        Restore(
            id=str(row[0]),
            backup=str(row[1]),
            fingerprint=str(row[2]),
            scope=Scope(frozenset(json.loads(row[3])), frozenset((s, t) for s, t in json.loads(row[4]))),
            invisible_key=bool(row[5]),
            accounts=None if row[6] is None else [str(name) for name in json.loads(row[6])],
            phase=str(row[7]),
            workflow=str(row[8]),
            gtids=str(row[9]),
            failure=str(row[10] or ""),
            seconds=float(row[11]),
        )
        for row in rows
    ]
