"""Random JSON documents that MySQL builds from typed values, and a comparison that does not use the dump's code."""

import json
import random

from tests.help.backups.binlogs import sql

COLUMNS = {
    "TIMESTAMP(3) NULL": ["'2026-01-02 03:04:05.678'", "'1970-01-01 00:00:01'", "'2038-01-19 03:14:07'", "0"],
    "TINYBLOB": ["x'00ff'", "''"],
    "BLOB": ["REPEAT(x'0a5c27', 40)"],
    "MEDIUMBLOB": ["'m'"],
    "LONGBLOB": ["REPEAT('l', 70000)"],
    "BINARY(16)": ["UUID_TO_BIN(UUID())", "''"],
    "BIT(12)": ["5", "0"],
    "BIT(64)": ["18446744073709551615"],
    "VARCHAR(9) CHARACTER SET utf16": ["'ab'"],
    "FLOAT": ["1.1"],
}
"""Types that only a column has, with values."""
KEYS = ["a", "price", "", "it's", 'q"', "back\\", "ü😀", "a.b[0]", "*", "\t\n", "1", "a: b"]
LOOKALIKES = ["2026-01-02", "03:04:05.000000", "2026-01-02 03:04:05.000000", "base64:type15:YQ==", "19.90", "\0", '\\"']


def literal(text):
    return f"_utf8mb4 x'{text.encode().hex()}'"


def typed_value(rng):
    def digits(most):
        return "".join(rng.choices("0123456789", k=rng.randint(1, most)))

    column = rng.randrange(len(COLUMNS))
    sign = rng.choice(["", "-"])
    return rng.choice(
        [
            # This has the storage size and the text of a double, and is equal to it.
            f"CAST({rng.randint(100000, 999999)}.{rng.randint(0, 9)}{rng.randint(1, 9)} AS DECIMAL(8,2))",
            f"{sign}{digits(35)}.{digits(30)}",
            f"CAST({sign}{digits(65)} AS DECIMAL(65,0))",
            rng.choice(["19.90", "0.00", "5.", "1 / 3", "0.1234567890123456789012345678901234567890"]),
            f"CAST('{rng.choice(['2026-01-02', '0000-00-00', '2026-02-31', '9999-12-31'])}' AS DATE)",
            f"CAST('{rng.choice(['03:04:05.000006', '-838:59:59', '0'])}' AS TIME(6))",
            f"CAST('{rng.choice(['2026-01-02 03:04:05.6', '0000-00-00 00:00:00'])}' AS DATETIME(6))",
            f"x'{rng.randbytes(rng.choice([0, 3, 100])).hex()}'",
            f"(SELECT c{column} FROM kinds WHERE id = {rng.randrange(len(list(COLUMNS.values())[column]))})",
            f"{rng.random() * 1000!r}e0 / 7",
            f"{sign}{rng.random()!r}e0 * 1e{rng.randint(-300, 300)}".replace("e-05e0", "e0"),
        ]
    )


def ordinary_value(rng):
    numbers = [f"{rng.randint(0, 99999) / 100}e0", str(rng.randint(-(2**63), 2**64 - 1)), "7", "-0e0"]
    return rng.choice(
        [*numbers, literal(rng.choice(LOOKALIKES + KEYS)), "NULL", "TRUE", "JSON_ARRAY()", "JSON_OBJECT()"]
    )


def document(rng, value, depth=0):
    """Return SQL for a random document. `value` returns the SQL for each of its scalars."""
    kind = rng.choice(["scalar", "array", "object"] if depth < 3 else ["scalar"])
    if kind == "scalar":
        return value() if depth else f"JSON_EXTRACT(JSON_ARRAY({value()}), '$[0]')"
    count = rng.randint(1, 4)
    if kind == "array":
        return f"JSON_ARRAY({', '.join(document(rng, value, depth + 1) for _ in range(count))})"
    members = (f"{literal(key)}, {document(rng, value, depth + 1)}" for key in rng.sample(KEYS, count))
    return f"JSON_OBJECT({', '.join(members)})"


def schema_statements(seeds):
    """Return the statements for the schema `docs`, with a table for each seed."""
    kinds = ", ".join(f"c{number} {kind}" for number, kind in enumerate(COLUMNS))
    statements = ["CREATE SCHEMA docs", "USE docs", "SET sql_mode = 'ALLOW_INVALID_DATES', time_zone = '+00:00'"]
    statements.append(f"CREATE TABLE kinds (id INT PRIMARY KEY, {kinds})")
    for row in range(4):
        values = ", ".join(each[row % len(each)] for each in COLUMNS.values())
        statements.append(f"INSERT INTO kinds VALUES ({row}, {values})")
    for seed in seeds:
        rng = random.Random(seed)
        # With a small share, a single value decides whether the table needs a types file.
        share = rng.choice([0.02, 0.05, 0.5])

        def value(rng=rng, share=share):
            return typed_value(rng) if rng.random() < share else ordinary_value(rng)

        key = rng.choice(["id INT PRIMARY KEY", "id DOUBLE PRIMARY KEY", "id INT NOT NULL UNIQUE"])
        parts = " PARTITION BY KEY (id) PARTITIONS 2" if seed % 4 == 0 and "INT" in key else ""
        statements.append(f"CREATE TABLE t{seed} (one JSON, {key}, note TEXT, two JSON){parts}")
        statements.append(f"SET time_zone = '{rng.choice(['-08:00', '+00:00', '+09:00'])}'")
        for row in range(rng.randint(1, 12)):
            two = rng.choice(["NULL", document(rng, value)])
            statements.append(f"INSERT INTO t{seed} VALUES ({document(rng, value)}, {row}, '\"[{{\\t', {two})")
    return statements


def paths(value, path="$"):
    yield path
    if isinstance(value, dict):
        for key, child in value.items():
            yield from paths(child, f"{path}.{json.dumps(key)}")
    elif isinstance(value, list):
        for index, child in enumerate(value):
            yield from paths(child, f"{path}[{index}]")


def describe(server, table, columns=("one", "two")):
    """Return the text of each document, and the result of JSON_TYPE at each of its paths."""
    found = {}
    for column in columns:
        texts = sql(server, f"SELECT id, CAST({column} AS CHAR) FROM {table} WHERE {column} IS NOT NULL")
        wanted = json.dumps([[row, path] for row, text in texts for path in paths(json.loads(text))])
        listed = f"JSON_TABLE({literal(wanted)}, '$[*]' COLUMNS (id INT PATH '$[0]', path TEXT PATH '$[1]')) listed"
        kind = f"REPLACE(JSON_TYPE(JSON_EXTRACT({column}, path)), 'UNSIGNED ', '')"
        found[column] = (
            sorted(texts),
            sorted(sql(server, f"SELECT id, path, {kind} FROM {listed} JOIN {table} USING (id)")),
        )
    return found
