"""Compares changes with the live tables, to find conflicts and the order in which changes must be undone.

The plan checks all changes without locks. Each batch checks its own changes again, and locks the rows that it needs.
"""

import sqlite3
from collections.abc import Iterator, Mapping, Sequence

from steps.clients.mysql.connection import quoted
from steps.clients.mysql.tokens import Name
from steps.undo.definitions import (
    Column,
    Definition,
    ForeignKey,
    Index,
    digest,
    identical,
    read_definition,
)
from steps.undo.server import Server
from steps.undo.staging import ID, Staging
from steps.undo.store import NetChange

# In the SQLite tables below, `row` is a hash of a live row's key, and `rule` is the name of a constraint.
# The SQLite column `value` is a hash of a key's value, and is the same for values that the collation treats as equal.
_FACTS = """
CREATE TABLE conflicts (change INTEGER PRIMARY KEY, reason TEXT);
CREATE TABLE edges (change INT, needs INT, PRIMARY KEY (change, needs)) WITHOUT ROWID;
CREATE TABLE live (change INT, tbl TEXT, row TEXT);               -- The change applies to this live row.
CREATE TABLE blocked (change INT, row TEXT, tbl TEXT, rule TEXT); -- This live row has the old image's unique value.
CREATE TABLE claims (change INT, value TEXT, rule TEXT);          -- The old image has this unique value.
CREATE TABLE offers (change INT, value TEXT, rule TEXT);          -- The undo adds this parent value.
CREATE TABLE releases (change INT, value TEXT, rule TEXT);        -- The undo removes this parent value,
CREATE TABLE children (change INT, row TEXT, tbl TEXT, rule TEXT); -- which this live row references.
CREATE TABLE needs (change INT, value TEXT, found INT, rule TEXT); -- The undo adds a reference to this parent value.
CREATE TABLE leaves (change INT, rule TEXT);                      -- The undo removes the live row's reference.
"""
_RESOLVE = """
CREATE INDEX live_rows ON live (tbl, row);
CREATE INDEX offered ON offers (rule, value);
CREATE INDEX released ON releases (rule, value);
CREATE INDEX leaving ON leaves (change, rule);

INSERT OR IGNORE INTO edges SELECT b.change, l.change FROM blocked b CROSS JOIN live l USING (tbl, row)
    WHERE l.change != b.change;
INSERT OR IGNORE INTO conflicts SELECT b.change, 'another row has its value of the key ' || rule
    FROM blocked b LEFT JOIN live l USING (tbl, row) WHERE l.change IS NULL;
INSERT OR IGNORE INTO conflicts SELECT change, 'another restored row has its value of the key ' || rule
    FROM claims WHERE (rule, value) IN (SELECT rule, value FROM claims GROUP BY 1, 2 HAVING COUNT(*) > 1);

INSERT OR IGNORE INTO edges SELECT n.change, o.change FROM needs n CROSS JOIN offers o USING (rule, value);
INSERT OR IGNORE INTO conflicts SELECT change, 'its parent row is missing for the foreign key ' || rule FROM needs n
    WHERE NOT EXISTS (SELECT 1 FROM offers o WHERE (o.rule, o.value) = (n.rule, n.value))
    AND (NOT found OR EXISTS (SELECT 1 FROM releases r WHERE (r.rule, r.value) = (n.rule, n.value)));

-- If a parent value moves from one row to another, both change together, and the children are not affected.
CREATE TABLE moves AS SELECT r.change AS source, o.change AS target, rule
    FROM releases r CROSS JOIN offers o USING (rule, value);
INSERT OR IGNORE INTO edges SELECT source, target FROM moves UNION ALL SELECT target, source FROM moves;
DELETE FROM children WHERE (change, rule) IN (SELECT source, rule FROM moves);

CREATE TABLE holders AS SELECT c.change, v.change AS child, c.rule FROM children c LEFT JOIN live l USING (tbl, row)
    LEFT JOIN leaves v ON (v.change, v.rule) = (l.change, c.rule);
INSERT OR IGNORE INTO edges SELECT change, child FROM holders WHERE child IS NOT NULL;
INSERT OR IGNORE INTO conflicts SELECT change, 'another row references it through the foreign key ' || rule
    FROM holders WHERE child IS NULL;
"""
_PAGE = 50_000


class Related:
    """Caches the definitions of the changed tables, and reads those of their parent and child tables on demand."""

    def __init__(self, server: Server, changed: Mapping[Name, Definition]) -> None:
        self._server, self.changed = server, changed
        self._known: dict[Name, Definition | None] = dict(changed)

    def get(self, name: Name) -> Definition | None:
        if name not in self._known:
            self._known[name] = read_definition(self._server, name)
        return self._known[name]


class Checks:
    """Compares row changes with the live tables, and records the results in the SQLite database `db`.

    Afterwards, `resolve` writes the conflicts to the table `conflicts`, and the dependencies between changes to the
    table `edges`.

    Args:
        locking: Lock the live rows without waiting. Unique keys are not checked in this mode, because the server
            rejects duplicates itself.

    Attributes:
        drifted: IDs of the locked changes whose live row differs from the plan, but not in a column to restore.
    """

    def __init__(self, server: Server, db: sqlite3.Connection, related: Related, *, locking: bool = False) -> None:
        self._server, self._db, self._related, self._locking = server, db, related, locking
        self.drifted: set[int] = set()
        db.executescript(_FACTS)

    def examine(self, staging: Staging, changes: Sequence[NetChange]) -> None:
        """Load one table's changes into its staging table, and compare them with the live rows.

        The caller must roll back the inserts into the staging table.
        """
        table = staging.table.definition
        has_old, has_new = any(change.old for change in changes), any(change.new for change in changes)
        if not has_new and not self._locking and self._keys_are_free(staging, changes):
            return
        staging.load(changes)
        if has_new:
            self._compare_rows(staging, changes)
        for index in table.indexes if has_old and not self._locking else ():
            if index.unique:
                self._check_unique(staging, index)
        for key in table.parents:
            self._check_as_child(staging, key)
        for key in table.children:
            self._check_as_parent(staging, key, has_new)

    def resolve(self) -> None:
        self._db.executescript(_RESOLVE)

    def _keys_are_free(self, staging: Staging, changes: Sequence[NetChange]) -> bool:
        """Return True if the deleted rows can be reinserted without being staged and checked.

        Two conditions must hold. The only constraint that the rows could violate is a unique key on one integer column,
        and no live row uses any of the deleted key values.
        """
        table = staging.table.definition
        unique = [part.column for index in table.indexes if index.unique for part in index.parts]
        related = table.parents or any(key.child in self._related.changed for key in table.children)
        column = unique[0] if len(unique) == 1 else None
        if related or staging.table.interleaved or column is None or not column.is_integer:
            return False
        signed = "unsigned" not in column.type
        keys = [int.from_bytes(change.key[1:], "little", signed=signed) for change in changes]
        select = f"SELECT 1 FROM {table.name.sql} WHERE {column.of('')}"
        if not self._server.run_private(f"{select} BETWEEN {min(keys)} AND {max(keys)} LIMIT 1"):
            return True
        return not self._server.run_private(f"{select} IN ({','.join(map(str, keys))}) LIMIT 1")

    def _lock(self, mode: str, alias: str) -> str:
        return f" FOR {mode} OF {alias} NOWAIT" if self._locking else ""

    def _record(self, facts: str, rows: Sequence[Sequence[str]], *constants: object) -> None:
        if rows:
            marks = ", ".join("?" * (len(rows[0]) + len(constants)))
            texts = [str(constant) for constant in constants]
            self._db.executemany(f"INSERT OR IGNORE INTO {facts} VALUES ({marks})", ([*row, *texts] for row in rows))

    def _compare_rows(self, staging: Staging, changes: Sequence[NetChange]) -> None:
        table = staging.table.definition
        assert table.key
        same = identical([column for column in table.columns if not column.virtual], "n", "l")
        if staging.table.rules:
            # For a row that differs, select one character per column, which is "x" if that column differs.
            each = ("'='" if one.virtual else f"IF({identical([one], 'n', 'l')}, '=', 'x')" for one in table.columns)
            same = f"IF({same}, '1', CONCAT({', '.join(each)}))"
        rows = self._server.fields(
            [f"-n.{ID}", table.identity("l"), same],
            f"{staging.sql} n LEFT JOIN {staging.live_join('n', 'l')} WHERE n.{ID} < 0{self._lock('UPDATE', 'l')}",
        )
        by_id = {change.id: change for change in changes} if staging.table.rules else {}
        for row in rows if by_id else ():
            if row[1] and row[2] != "1":
                guarded = staging.table.restored(by_id[int(row[0])], guarded_only=True)
                if guarded is not None and all(row[2][at] == "=" for at in guarded):
                    row[2] = "1"
                    if self._locking:
                        self.drifted.add(int(row[0]))
        self._record("live (change, row, tbl)", [row[:2] for row in rows if row[2] == "1"], table.name)
        reasons = [(row[0], "changed again" if row[1] else "deleted since") for row in rows if row[2] != "1"]
        self._record("conflicts", reasons)

    def _check_unique(self, staging: Staging, index: Index) -> None:
        table = staging.table.definition
        # Alias the staged values, so that column names in a functional index expression resolve to the live table.
        values = ", ".join(f"{part.of('')} AS `tiphys {at}`" for at, part in enumerate(index.parts))
        old = f"(SELECT {ID}, {values} FROM {staging.sql} WHERE {ID} > 0) o"
        match = " AND ".join(part.matches("l", f"o.`tiphys {at}`") for at, part in enumerate(index.parts))
        rows = self._server.fields(
            [f"o.{ID}", table.identity("l")], f"{old} STRAIGHT_JOIN {table.name.sql} l ON {match}"
        )
        rule = f"{quoted(index.name)} of {table.name}"
        self._record("blocked", rows, table.name, rule)
        if staging.table.interleaved:
            value = digest(
                [part.column.weight("", part.length) if part.column else part.of("") for part in index.parts]
            )
            rows = self._server.fields([ID, value], f"{staging.sql} WHERE {ID} > 0 AND {value} IS NOT NULL")
            self._record("claims", rows, rule)

    def _check_as_child(self, staging: Staging, key: ForeignKey) -> None:
        columns = staging.table.definition.named(key.child_columns)
        found = "0"
        if parent := self._related.get(key.parent):
            match = _equal(parent.named(key.parent_columns), "p", columns, "s")
            found = f"IFNULL((SELECT 1 FROM {key.parent.sql} p WHERE {match} LIMIT 1{self._lock('SHARE', 'p')}), 0)"
        needs, changed = _differing(staging, columns, ">"), key.parent in self._related.changed
        fields = [f"s.{ID}", _value(columns), found]
        self._record("needs", self._server.fields(fields, needs if changed else f"{needs} AND NOT {found}"), key)
        # A row that has no parent cannot be updated either, if the update changes its entry in the key's index.
        if (entry := staging.table.definition.checked_with(key)) != columns:
            moved = f"{_differing(staging, columns, '>', compared=entry)} AND {identical(columns, 's', 't')}"
            self._record("needs", self._server.fields(fields, f"{moved} AND NOT {found}"), key)
        if changed:
            self._record("leaves", self._server.fields([f"-s.{ID}"], _differing(staging, columns, "<")), key)

    def _check_as_parent(self, staging: Staging, key: ForeignKey, has_new: bool) -> None:
        table = staging.table.definition
        columns = table.named(key.parent_columns)
        self._record(
            "offers", self._server.fields([f"s.{ID}", _value(columns)], _differing(staging, columns, ">")), key
        )
        released = (
            self._server.fields([f"-s.{ID}", _value(columns)], _differing(staging, columns, "<")) if has_new else []
        )
        self._record("releases", released, key)
        if not released or (child := self._related.get(key.child)) is None:
            return
        for index in table.indexes if self._locking else ():
            # Also lock the parent row's entry in the referenced index, because a child insert locks only that entry.
            if index != table.key and index.columns[: len(columns)] == columns:
                join = f"STRAIGHT_JOIN {table.name.sql} l FORCE INDEX ({quoted(index.name)})"
                source = _differing(staging, columns, "<", f"{join} ON {_equal(columns, 'l', columns, 's')}")
                self._server.run_private(f"SELECT COUNT(*) FROM {source}{self._lock('UPDATE', 'l')}")
        join = f"STRAIGHT_JOIN {child.name.sql} c ON {_equal(child.named(key.child_columns), 'c', columns, 's')}"
        for rows in self._children(child, _differing(staging, columns, "<", join)):
            self._record("children", rows, child.name, key)

    def _children(self, child: Definition, source: str) -> Iterator[list[list[str]]]:
        """Yield the live rows that reference the staged rows. Read them in pages, because there may be very many."""
        lock = self._lock("SHARE", "c")
        # If the undo does not change the child table, any child row is a conflict, so only check that one exists.
        if child.name not in self._related.changed:
            yield self._server.fields(["id", "'-'"], f"(SELECT DISTINCT -s.{ID} AS id FROM {source}{lock}) found")
            return
        select = f"SELECT -s.{ID} AS id, {child.identity('c')} AS child FROM {source}"
        after = ""
        while True:
            page = f"({select}{after} ORDER BY 1, 2 LIMIT {_PAGE}{lock}) found"
            yield (rows := self._server.fields(["id", "child"], page))
            if len(rows) < _PAGE:
                return
            number, identity = max((int(row[0]), row[1]) for row in rows)
            after = f" AND s.{ID} <= {-number} AND (s.{ID} < {-number} OR {child.identity('c')} > '{identity}')"


def _equal(columns: Sequence[Column], alias: str, others: Sequence[Column], other_alias: str) -> str:
    return " AND ".join(
        f"{one.of(alias)} = {other.of(other_alias)}" for one, other in zip(columns, others, strict=True)
    )


def _value(columns: Sequence[Column]) -> str:
    return digest([column.weight("s") for column in columns])


def _differing(
    staging: Staging, columns: Sequence[Column], side: str, join: str = "", compared: Sequence[Column] = ()
) -> str:
    """Return FROM and WHERE clauses that select the staged row images in which `columns` changed and are not NULL.

    Pass ">" as `side` to select old images, or "<" to select new images. The selected images have the alias `s`.
    If `compared` is given, those columns must have changed instead.
    """
    present = " AND ".join(f"{column.of('s')} IS NOT NULL" for column in columns)
    return (
        f"{staging.sql} s LEFT JOIN {staging.sql} t ON t.{ID} = -s.{ID} {join}"
        f" WHERE s.{ID} {side} 0 AND {present} AND NOT {identical(compared or columns, 's', 't')}"
    )
