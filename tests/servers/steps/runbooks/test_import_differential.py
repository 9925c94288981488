"""Compares imports with the `mysql` client, for own inputs, random scripts and the files in TIPHYS_IMPORT_INPUTS."""

import os
import random
import re
from functools import partial
from pathlib import Path

import pytest

from steps.clients.mysql.connection import query, session
from steps.core.errors import Refused, StepError
from tests.help.mysql.group import ROOT, as_new
from tests.help.runbooks.import_comparison import compare as compare  # Imported as a pytest fixture.
from tests.help.runbooks.import_sql import SHOP, import_text

ITEM = "CREATE TABLE item (id INT AUTO_INCREMENT PRIMARY KEY, label VARCHAR(30));\n"
PART = "CREATE TABLE part (id INT PRIMARY KEY, item INT, FOREIGN KEY (item) REFERENCES item (id) ON DELETE CASCADE);\n"
NAMED = PART.replace("FOREIGN", "CONSTRAINT whole FOREIGN")
FILLED = f"{ITEM}{PART}INSERT INTO item (label) VALUES ('a'), ('b'); INSERT INTO part VALUES (1, 1), (2, 2);"
COPY = "INSERT INTO item (label) SELECT label FROM item ORDER BY id;"
PLAIN = {
    "the quickstart's file": (Path(__file__).parents[4] / "examples/shop.sql")
    .read_text()
    .replace("CREATE DATABASE shop;", ""),
    "replace that cascades": f"{FILLED} REPLACE INTO item VALUES (1, 'new');",
    "ignored orphan": f"{FILLED} INSERT IGNORE INTO part VALUES (3, 3); INSERT INTO item VALUES (3, 'late');",
    "key to its own table": "CREATE TABLE n (id INT KEY, up INT, FOREIGN KEY (up) REFERENCES n (id));"
    + "".join(f"INSERT INTO n VALUES ({n + 1}, {n or 'NULL'});" for n in range(20)),
    "key in a column": f"{ITEM} CREATE TABLE c (id INT KEY, item INT REFERENCES item (id)); INSERT c VALUES (1, NULL);",
    "copies": f"{FILLED}{COPY}{COPY} INSERT INTO part SELECT id + 10, id FROM item WHERE (id % 2) IN (1) LIMIT 3;",
    "missing parent": f"SET foreign_key_checks = 0; {NAMED} INSERT INTO part VALUES (4, 5);",
    "old header, national string, no last delimiter": f"-- MySQL dump 10.8\n{ITEM} INSERT INTO item VALUES (1, N'ä')",
    "use with a delimiter": "DELIMITER $$\nUSE shop$$\nCREATE PROCEDURE p() BEGIN DO 1; END$$\n",
    "windows line ends": f"{ITEM}INSERT INTO item VALUES (1, 'a\nb');\n".replace("\n", "\r\n"),
}
SCRIPTS = {
    "unnamed key to a missing parent": f"SET foreign_key_checks = 0; {PART} INSERT INTO part VALUES (4, 5);",
    "copy with a function": f"{FILLED} INSERT INTO item (label) SELECT DATABASE() FROM item;",
    "copy from two tables": f"{FILLED} INSERT INTO part SELECT 9, 1 FROM item, part LIMIT 1;",
    "copy with a qualified name": f"{FILLED} INSERT INTO item (label) SELECT label FROM shop.item;",
    "copy of a variable": f"{FILLED} SET @a = 'x'; INSERT INTO item (label) SELECT @a FROM item;",
    "copies that grow": ITEM + "INSERT INTO item (label) VALUES ('a');" + 13 * COPY,
    "schema options": f"ALTER DATABASE COLLATE latin1_bin; {ITEM}",
    "expressions": f"""{ITEM} SET @old = @@unique_checks; SET unique_checks = IF(@old IS NULL, 1, @old);
        SET timestamp = 1e9, auto_increment_increment = 7; SELECT @a := 'x'\\G
        INSERT INTO item (label) VALUES (CONVERT('{{}}' USING utf8mb4)), (NOW()), (@a);
        SET sql_mode = CONCAT(@@sql_mode, ',NO_BACKSLASH_ESCAPES'); INSERT INTO item VALUES (90, 'c:\\');
        INSERT IGNORE INTO item VALUES (90, ''), (91, ''); INSERT INTO item VALUES (92, ROW_COUNT());""",
    "counter per group": "CREATE TABLE g (a INT, b INT AUTO_INCREMENT, PRIMARY KEY (a, b))"
    " ENGINE MyISAM ROW_FORMAT FIXED; INSERT INTO g (a) VALUES (1), (1), (2);",
    "definers and calls": f"""{ITEM}DELIMITER //
        DROP PROCEDURE IF EXISTS p; CREATE DEFINER = root@localhost PROCEDURE p() BEGIN
          SELECT 1; INSERT INTO item () VALUES (); TABLE item; END//
        CREATE FUNCTION f() RETURNS INT RETURN 1// CALL p()//
        CREATE DEFINER = 'repl'@'%' VIEW v AS SELECT f()//\nexit\n""",
    "latin1": f"SET NAMES latin1; {ITEM} INSERT INTO item SELECT 1, 'é'; SELECT 'é'; RENAME TABLE item TO `ü*`;".encode(
        "latin1"
    ),
}
EXTERNAL = sorted(Path(folder).glob("*.sql")) if (folder := os.environ.get("TIPHYS_IMPORT_INPUTS")) else []


@pytest.mark.quick_cases("expressions", "the quickstart's file")
@pytest.mark.both_versions
@pytest.mark.parametrize("name", [*PLAIN, *SCRIPTS])
@pytest.mark.slow
def test_input_gives_the_result_of_mysql(compare, name):
    result = compare((PLAIN | SCRIPTS)[name])
    assert bool(result.found.script) == (name in SCRIPTS)
    assert len(result.notes) == (name == "ignored orphan"), "only its skipped row gives a warning"


@pytest.mark.variation
def test_unnamed_keys_of_replaced_tables_keep_their_indexes(compare):
    result = compare(f"DROP TABLE IF EXISTS part, item; {FILLED}", before=FILLED, replace=True)
    assert not result.found.script


@pytest.mark.variation
def test_script_with_every_type_and_kind_of_object(compare):
    assert compare(SHOP, schema="").found.script


@pytest.mark.variation
@pytest.mark.parametrize("first", ["", "DO 1;"], ids=["plain", "script"])
def test_settings_of_the_cluster_apply(compare, first):
    text = "CREATE TABLE t (n TINYINT KEY, at TIMESTAMP); INSERT INTO t VALUES (999, '2020-01-01');"
    result = compare(f"{first}{text} CREATE PROCEDURE p() DO 1;", "SET GLOBAL sql_mode = '', time_zone = '+09:00';")
    assert "values may have been changed" in result.notes[0]


@pytest.mark.variation
def test_uncommitted_rows_are_rolled_back_with_a_note(compare):
    assert "rolled back" in compare(f"{ITEM} SET autocommit = 0; INSERT INTO item VALUES (1, 'a');").notes[0]


@pytest.mark.variation
def test_source_reads_a_subfolder(compare, tmp_path):
    (tmp_path / "parts").mkdir()
    (tmp_path / "parts/item.sql").write_text(ITEM.rstrip(";\n"))
    compare("source parts/item.sql\nINSERT INTO item VALUES (1, 'a');")


@pytest.mark.variation
@pytest.mark.parametrize(
    ("text", "message"),
    [
        (f"{ITEM}{NAMED}INSERT INTO part VALUES (1, 9);", "line 3 of the file .*1452"),
        (f"{ITEM}{PART}INSERT INTO part VALUES (1, 9); INSERT INTO item VALUES (9, '');", "line 3 of the file .*1452"),
        (PART, "line 1 of the file .*1824"),
        (f"mysqldump: [Warning] Using a password\n{ITEM}", "line 1: .*Delete it"),
        (
            f"/*!40101 SET NAMES utf8 */; {ITEM} INSERT INTO item VALUES (1, 'Zürich');".encode()
            .decode("cp850")
            .encode("utf-16"),
            "PowerShell",
        ),
    ],
    ids=["orphan", "late parent", "missing parent", "message", "powershell"],
)
def test_input_that_mysql_rejects_changes_nothing(compare, text, message):
    assert re.search(message, str(compare(text, fails=True)))


def random_statements(generator, tables, count):
    """Return statements whose result depends on their order. Each table has the columns id and n."""
    for _ in range(count):
        (a, b), n = generator.sample(tables, 2), generator.randrange(1, 60)
        name = f"x{generator.getrandbits(40)}"
        yield generator.choice(
            [
                *[f"INSERT INTO {a} (n) VALUES ({n}), ({n} * 2), (@v);"] * 4,
                f"REPLACE INTO {a} (id, n) VALUES ({n % 9}, {n});",
                f"INSERT INTO {a} (id, n) VALUES ({n}, 0) ON DUPLICATE KEY UPDATE n = n + 1;",
                f"INSERT INTO {a} (n) SELECT n FROM {b} ORDER BY id, n LIMIT 3;",
                f"UPDATE {a} SET n = LAST_INSERT_ID() WHERE id % 3 = {n % 3};",
                f"DELETE FROM {a} WHERE n < {n // 2}; -- it's; a comment",
                f"ALTER TABLE {a} AUTO_INCREMENT = {n * 10 + 5000};",
                f"ALTER TABLE {a} ADD {name} VARCHAR(9) DEFAULT 'é;{n}', ADD KEY ({name});",
                f"SELECT MAX(id) INTO @v FROM {a};",
                f"SET sql_mode = '{generator.choice(['', 'NO_AUTO_VALUE_ON_ZERO', 'ANSI_QUOTES', 'TRADITIONAL'])}';",
                f"BEGIN; INSERT INTO {a} (n) VALUES ({n}); {generator.choice(['COMMIT', 'ROLLBACK'])};",
                f"CREATE TRIGGER {name} BEFORE INSERT ON {a} FOR EACH ROW SET NEW.n = (NEW.n * 2 + {n}) % 999;",
                f"CREATE OR REPLACE VIEW v{n % 2} AS SELECT id FROM {a} WHERE n > {n};",
                f"CREATE TABLE {name} (PRIMARY KEY (id)) SELECT DISTINCT id FROM {a};",
                f"DELIMITER //\nCREATE PROCEDURE {name}() BEGIN UPDATE {a} SET n = n + 1; END//\n"
                f"DELIMITER ;\nCALL {name};",
                f"SET @s = CONCAT('UPDATE t', '{a[1:]} SET n = n - 1'); PREPARE s FROM @s; EXECUTE s;",
            ]
        )


@pytest.mark.variation
@pytest.mark.parametrize("seed", [*range(2), *(pytest.param(seed, marks=pytest.mark.soak) for seed in range(2, 100))])
def test_random_script_gives_the_result_of_mysql(compare, seed):
    generator, tables = random.Random(seed), ["t0", "t1", "t2", "t3"]
    create = "CREATE TABLE {} (id INT NOT NULL AUTO_INCREMENT, n INT, {} (id)) ENGINE = {};".format
    old = tables[: 2 * (seed % 2)]
    before = [
        *(create(name, "PRIMARY KEY", "InnoDB") for name in old),
        *random_statements(generator, old, 4 * len(old)),
    ]
    lines = [
        create(name, generator.choice(["PRIMARY KEY", "KEY"]), generator.choice(["InnoDB", "MyISAM"]))
        for name in tables[len(old) :]
    ]
    lines += random_statements(generator, tables, 40)
    compare("\n".join(lines), "\n".join(before), invisible_key=True, replace=True)


if EXTERNAL:

    @pytest.mark.timeout(3600)
    @pytest.mark.parametrize("file", EXTERNAL, ids=lambda file: file.stem)
    def test_external_file_gives_the_result_of_mysql(compare, file):
        """A first line that starts with `-- Expected` can name options and allow a refusal. NAME.before runs first."""
        comment = "".join(re.findall(r"\A-- Expected.*", file.read_text(errors="replace")))
        before = "".join(re.findall(r"SET GLOBAL \w+ = '\w*'", comment))
        before += "".join(each.read_text() for each in file.parent.glob(f"{file.stem}.before"))
        schema = "".join(re.findall(r"--schema (\w+)", comment))
        try:
            result = compare(
                file, before, schema=schema, fails="maybe", invisible_key="without --invisible-key" not in comment
            )
        except StepError as error:
            assert "a refusal" in comment, error
            print(f"{file.name}: refused: {error}")
        else:
            print(f"{file.name}:", f"both fail: {result}" if isinstance(result, Exception) else f"equal {result.notes}")


@pytest.mark.variation
@pytest.mark.parametrize("way", ["plain", "script", "existing table"])
def test_timestamp_values_are_read_in_the_named_zone(bucket, server, standalone, way):
    table = "CREATE TABLE visits (id INT PRIMARY KEY, at TIMESTAMP);"
    rows = "INSERT INTO visits VALUES (1, '1970-01-01 09:00:07');"
    for each in (server, standalone):
        as_new(each)
    load = partial(import_text, bucket, [server], scratch=standalone, schema="zones")
    text = {"plain": table + rows, "script": f"DO 1; {table}{rows}", "existing table": rows}[way]
    if way == "existing table":
        load(table)
    with pytest.raises(Refused, match="line 1: the file has TIMESTAMP values"):
        load(text)
    with pytest.raises(Refused, match="does not know the time zone"):
        load(text, time_zone="Mars/Olympus")
    load(text, time_zone="+09:00", replace=True)
    with session(server.address, 3306, ROOT) as connection:
        assert query(connection, "SELECT UNIX_TIMESTAMP(at) FROM zones.visits") == [(7,)]
