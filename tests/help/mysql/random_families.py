"""Random tables that reference each other, and random statements that change them."""

from dataclasses import dataclass

KINDS = ("INT", "VARCHAR(8) COLLATE utf8mb4_0900_ai_ci")
ACTIONS = ("CASCADE", "CASCADE", "CASCADE", "SET NULL", "SET NULL", "RESTRICT")


def literal(value):
    return "NULL" if value is None else repr(value)


@dataclass
class Table:
    """A table with a unique `id`, a value `v`, and a column `rN` for each of its parents."""

    name: str
    kind: str
    parents: list

    def create(self, rng):
        # In some tables, the first reference is part of the primary key, so that a cascade changes that key.
        in_key = bool(self.parents) and self.parents[0] is not self and rng.random() < 0.3
        parts = [
            f"id {self.kind} NOT NULL",
            "v INT",
            "PRIMARY KEY (r0, id), UNIQUE (id)" if in_key else "PRIMARY KEY (id)",
        ]
        for at, parent in enumerate(self.parents):
            actions = [action for action in ACTIONS if not (in_key and at == 0 and action == "SET NULL")]
            rules = f"ON DELETE {rng.choice(actions)} ON UPDATE {rng.choice(actions)}"
            parts += [f"r{at} {parent.kind}", f"FOREIGN KEY (r{at}) REFERENCES {parent.name} (id) {rules}"]
        return f"CREATE TABLE {self.name} ({', '.join(parts)})"

    def key(self, number):
        return number if self.kind == "INT" else f"k{number}"

    def reference(self, rng, run):
        """Return the key of a random row. A text key may differ from the stored one in case."""
        value = rng.choice([key for (key,) in run(f"SELECT id FROM {self.name} ORDER BY id")] or [None])
        return literal(value.upper() if isinstance(value, str) and rng.random() < 0.5 else value)

    def insert(self, rng, run, number):
        columns = "".join(f", r{at}" for at in range(len(self.parents)))
        values = "".join(f", {parent.reference(rng, run)}" for parent in self.parents)
        return f"INSERT INTO {self.name} (id, v{columns}) VALUES ({literal(self.key(number))}, {number}{values})"

    def change(self, rng, run, number, weights):
        """Return a delete, key change, value change, insert or new reference, with these weights."""
        where = f"WHERE id = {self.reference(rng, run)}"
        statements = [
            f"DELETE FROM {self.name} {where}",
            f"UPDATE {self.name} SET id = {literal(self.key(number))} {where}",
            f"UPDATE {self.name} SET v = {number} {where}",
            self.insert(rng, run, number),
        ]
        if self.parents:
            statements.append(f"UPDATE {self.name} SET r0 = {self.parents[0].reference(rng, run)} {where}")
        return rng.choices(statements, weights[: len(statements)])[0]


def random_family(rng):
    """Return tables whose foreign keys form chains, diamonds and references to the same table."""
    tables = []
    for number in range(rng.randint(2, 5)):
        table = Table(f"t{number}", rng.choice(KINDS), [])
        table.parents = [rng.choice(tables) for _ in range(rng.choice([1, 1, 2]))] if tables else []
        if rng.random() < 0.25:
            table.parents.append(table)
        tables.append(table)
    return tables
