"""The only code that deletes a volume or drops a table. It does so only with a proof, which it reads at that moment.

The proofs are in :mod:`steps.cluster.destruction.proofs`, except for those that need a higher layer:
:class:`steps.cluster.state.held_by_members.HeldByMembers` and :class:`steps.backups.last_backup.BackedUp`.
"""

from abc import ABC, abstractmethod
from collections.abc import Collection, Iterator
from contextlib import suppress
from dataclasses import dataclass

from steps.clients.kube.errors import Conflict, NotFound
from steps.clients.kube.metadata import Meta
from steps.clients.mysql.connection import Connection, query, quoted
from steps.clients.mysql.tokens import Name
from steps.cluster.model.client import Kube
from steps.core.blocker import Refusal, cures
from steps.core.errors import Refused
from steps.core.text import join_names


@dataclass(frozen=True)
class Volumes:
    """Volume claims as they were read. A newer claim with the same name is not deleted."""

    kube: Kube
    claims: Collection[Meta]

    def __str__(self) -> str:
        return f"PVC {join_names([claim.name for claim in self.claims])}"


@dataclass(frozen=True)
class Tables:
    connection: Connection
    names: Collection[tuple[str, str]]

    def __str__(self) -> str:
        return join_names([str(table) for table in self.tables()])

    def tables(self) -> list[Name]:
        return [Name(*name) for name in self.names]


@dataclass(frozen=True)
class Schemas:
    connection: Connection
    names: Collection[str]

    def __str__(self) -> str:
        return f"schema {join_names(list(self.names))}"

    def tables(self) -> list[Name]:
        """Return the tables and views that the schemas have now."""
        sql = "SELECT table_schema, table_name FROM information_schema.tables WHERE table_schema = %s"
        return [Name(*row) for schema in self.names for row in query(self.connection, sql, [schema])]


type Target = Volumes | Tables | Schemas


class Proof[T: Target](ABC):
    """A reason why the target may be destroyed."""

    @abstractmethod
    def objections(self, target: T) -> Iterator[Refusal]:
        """Read the evidence, and yield each reason why it does not hold now. An error also stops the destruction."""


def require[T: Target](target: T, proof: Proof[T]) -> None:
    """Raise Refused unless the proof holds. Call this before a preparation that cannot be undone."""
    if objections := list(proof.objections(target)):
        reasons = "; ".join(map(str, objections))
        raise Refused(f"Refused to delete {target}: {reasons}.", advice=cures(objections))


def destroy[T: Target](target: T, proof: Proof[T]) -> None:
    """Delete whatever still exists of the target. Raise Refused, and delete nothing, unless the proof holds."""
    require(target, proof)
    match target:
        case Volumes(kube, claims):
            for claim in claims:
                with suppress(NotFound, Conflict):
                    kube.delete("persistentvolumeclaims", claim.name, uid=claim.uid)
        case Tables(connection, names) if names:
            query(connection, f"DROP TABLE IF EXISTS {', '.join(table.sql for table in target.tables())}")
        case Schemas(connection, names):
            for schema in names:
                _drop_schema(connection, schema)


def drop_if_empty(connection: Connection, schema: str) -> None:
    """Drop a schema that Tiphys has created, unless it has a table or a view."""
    if not Schemas(connection, [schema]).tables():
        _drop_schema(connection, schema)


def _drop_schema(connection: Connection, schema: str) -> None:
    query(connection, f"DROP SCHEMA IF EXISTS {quoted(schema)}")
