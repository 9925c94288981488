"""Compares the import of scripts with the result of the `mysql` client on a plain server."""

import re

import pytest

from steps.core.errors import Refused, StepError
from tests.help.backups.binlogs import sql
from tests.help.mysql.group import as_new
from tests.help.runbooks.import_sql import contents, import_text, run_client

COUNTED = "CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY, n INT);"
KEYLESS = "CREATE TABLE t (id INT NOT NULL, n INT);"
NOT_UNIQUE = "CREATE TABLE t (id INT NOT NULL AUTO_INCREMENT, `ñ n` INT, KEY (id));"
KEEP_ZERO = "SET sql_mode = 'NO_AUTO_VALUE_ON_ZERO';"
PARENT = "CREATE TABLE p (id INT PRIMARY KEY); INSERT INTO p VALUES (1);"
CHILD = "CREATE TABLE t (id INT PRIMARY KEY, n INT)"
FOREIGN = "FOREIGN KEY (n) REFERENCES p (id) ON DELETE CASCADE"
ADD_COUNTER = "ALTER TABLE t MODIFY id INT NOT NULL AUTO_INCREMENT"
ADDED_KEY = re.compile(r"^  .*`my_row_key`.*\n", re.MULTILINE)


@pytest.fixture(autouse=True)
def empty_servers(server, standalone):
    as_new(server)
    as_new(standalone)


@pytest.fixture
def compare(server, standalone, bucket):
    """Loads a script both ways, runs `afterwards` on both servers, and compares definitions, counters and rows."""

    def read(host):
        found = contents(host, "shop")
        for name in ("p", "t"):
            definition, rows = found.get(name, ("", []))
            found[name] = ADDED_KEY.sub("", definition).replace("=MyISAM", "=InnoDB"), sorted(rows, key=repr)
        return found

    def run(text, afterwards="", **request):
        run_client(
            "mysql", standalone.address, input=f"CREATE DATABASE shop; USE shop; SET NAMES utf8mb4; {text}".encode()
        )
        result = import_text(bucket, [server], text, schema="shop", **request)
        for each in (standalone, server):
            run_client("mysql", each.address, "shop", input=afterwards.encode())
        assert read(server.address) == read(standalone.address)
        return result

    return run


@pytest.mark.parametrize(
    "text",
    [
        f"{COUNTED} INSERT INTO t (n) VALUES (1); ALTER TABLE t AUTO_INCREMENT = 500; INSERT INTO t (n) VALUES (3);",
        f"{COUNTED} ALTER TABLE t AUTO_INCREMENT 9; INSERT INTO t (n) VALUES (1); ALTER TABLE t AUTO_INCREMENT 70;",
        f"{COUNTED[:-1]} AUTO_INCREMENT = 5; ALTER TABLE t AUTO_INCREMENT = 40; INSERT INTO t (n) VALUES (1);",
        f"{NOT_UNIQUE} INSERT INTO t VALUES (NULL, 1); ALTER TABLE t AUTO_INCREMENT = 30;"
        " INSERT INTO t VALUES (NULL, 2); ALTER TABLE t ADD PRIMARY KEY (id), AUTO_INCREMENT = 60;",
        f"{KEYLESS} INSERT INTO t VALUES (7, 1), (0, 2); ALTER TABLE t ADD PRIMARY KEY (id); {ADD_COUNTER};",
        f"{CHILD}; INSERT INTO t VALUES (7, 1), (0, 2); {ADD_COUNTER}, AUTO_INCREMENT = 3;",
        f"{KEEP_ZERO} {KEYLESS} INSERT INTO t VALUES (7, 1), (0, 2); ALTER TABLE t ADD PRIMARY KEY (id);"
        f" {ADD_COUNTER}, AUTO_INCREMENT = 12;",
        f"{KEEP_ZERO} {KEYLESS} INSERT INTO t VALUES (7, 1), (0, 2); {ADD_COUNTER}, ADD PRIMARY KEY (id);",
        f"{KEYLESS} {ADD_COUNTER} PRIMARY KEY, AUTO_INCREMENT = 4; INSERT INTO t (n) VALUES (1);",
        f"{KEYLESS} REPLACE INTO t VALUES (1, 1); INSERT IGNORE INTO t VALUES (2, 1);"
        " ALTER TABLE t ADD PRIMARY KEY (id); REPLACE INTO t VALUES (1, 2); INSERT IGNORE INTO t VALUES (2, 2);",
    ],
)
def test_later_alter_table_does_not_change_earlier_rows(compare, text):
    compare(text)


@pytest.mark.parametrize("verb", ["REPLACE", "INSERT IGNORE"])
def test_later_key_does_not_discard_duplicates(server, bucket, verb):
    text = f"{KEYLESS} {verb} INTO t VALUES (1, 1), (1, 2); ALTER TABLE t ADD PRIMARY KEY (id);"
    with pytest.raises(StepError, match="Duplicate entry"):
        import_text(bucket, [server], text, schema="shop")
    assert not sql(server, "SHOW DATABASES LIKE 'shop'")


@pytest.mark.parametrize(
    "text",
    [
        f"{NOT_UNIQUE} INSERT INTO t VALUES (1, 1), (2, 2);",
        f"{NOT_UNIQUE} INSERT INTO t VALUES (1, 1), (1, 2); REPLACE t VALUE(1, 3); INSERT IGNORE t VALUES (1, 4);",
        f"{NOT_UNIQUE} INSERT INTO t VALUES ( ), (); INSERT INTO t () VALUES (1, 1), (1, 2); INSERT t (id) VALUES (1);",
        f"{KEEP_ZERO} {KEYLESS} INSERT INTO t VALUES (3, 1), (3, 2); ALTER TABLE t ADD KEY (id); {ADD_COUNTER};",
    ],
)
def test_invisible_key_allows_inserts_without_a_column_list(compare, text):
    compare(text, "INSERT INTO t VALUES (NULL, 8); REPLACE INTO t VALUES (NULL, 9);", invisible_key=True)


@pytest.mark.parametrize(
    "text",
    [
        f"{CHILD[:-1]}, {FOREIGN}) ENGINE = MyISAM;",
        f"SET default_storage_engine = 'myisam'; {CHILD[:-1]}, CONSTRAINT named {FOREIGN});",
        "CREATE TABLE t (FOREIGN KEY by_n (n, id) REFERENCES gone (a, b), id INT PRIMARY KEY, n INT,"
        f" CONSTRAINT {FOREIGN}, FOREIGN KEY (id) REFERENCES p (id)) ENGINE MyISAM;",
        f"{CHILD[:-1]}, {FOREIGN}, CONSTRAINT u UNIQUE KEY USING BTREE (N, id)) ENGINE = MyISAM;",
        f"{CHILD[:-1]}, CONSTRAINT a {FOREIGN}, CONSTRAINT b {FOREIGN}) ENGINE = MyISAM;",
        f"{CHILD[:-1]} REFERENCES p (id) ON DELETE CASCADE) ENGINE = MyISAM;",
        f"{CHILD[:-1]}, {FOREIGN}) ENGINE = MyISAM; ALTER TABLE t ENGINE = InnoDB;",
    ],
)
def test_foreign_key_that_the_engine_ignores_is_not_created(compare, server, text):
    compare(f"{PARENT} {text} INSERT INTO t VALUES (1, 1), (2, 0);", "DELETE FROM p;")
    assert len(sql(server, "TABLE shop.t")) == 2


def test_foreign_key_of_a_table_that_became_innodb_is_kept(compare, server):
    text = f"{PARENT} {CHILD} ENGINE = MyISAM; ALTER TABLE t ENGINE = InnoDB; ALTER TABLE t ADD {FOREIGN};"
    compare(f"{text} INSERT INTO t VALUES (1, 1);", "DELETE FROM p;")
    assert not sql(server, "TABLE shop.t")


LATE_COUNTER = f"{KEYLESS} INSERT INTO t VALUES (7, 1), (0, 2); {ADD_COUNTER} PRIMARY KEY;"
ALTERED = f"{NOT_UNIQUE} ALTER TABLE t ADD m INT; REPLACE INTO t VALUES (1, 1, 1), (1, 2, 2);"
LATE_FOREIGN = f"{PARENT} {CHILD} ENGINE = MyISAM; ALTER TABLE t ADD {FOREIGN};"
MYISAM_PARENT = f"SET foreign_key_checks = 0; {CHILD[:-1]}, {FOREIGN}); CREATE TABLE p (id INT KEY) ENGINE = MyISAM;"


@pytest.mark.parametrize(
    ("text", "advice", "corrected"),
    [
        (LATE_COUNTER, "Define AUTO_INCREMENT in CREATE TABLE", f"{COUNTED} INSERT INTO t VALUES (7, 1), (0, 2);"),
        (ALTERED, "List the columns", ALTERED.replace("t VALUES", "t (id, `ñ n`, m) VALUES")),
        (LATE_FOREIGN, "Remove the foreign key", f"{PARENT} {CHILD} ENGINE = MyISAM;"),
        (LATE_FOREIGN, "use InnoDB for shop.t", LATE_FOREIGN.replace("MyISAM", "InnoDB")),
        (f"{PARENT} {CHILD[:-1]}, {FOREIGN}); ALTER TABLE t ENGINE = MyISAM;", "Remove the", f"{PARENT} {CHILD};"),
        (MYISAM_PARENT, "use InnoDB for shop.p", MYISAM_PARENT.replace("MyISAM", "InnoDB")),
    ],
)
def test_script_that_would_get_another_meaning_is_refused(compare, server, bucket, text, advice, corrected):
    before = sql(server, "SELECT @@gtid_executed")
    with pytest.raises(Refused, match=f"line 1: .*{advice}"):
        import_text(bucket, [server], text, schema="shop", invisible_key=True)
    assert sql(server, "SELECT @@gtid_executed") == before
    compare(corrected, invisible_key=True)


@pytest.mark.parametrize(
    "text",
    [
        f"CREATE DATABASE IF NOT EXISTS live; USE live; {COUNTED}",
        f"{PARENT}\nUSE live; {COUNTED}",
        COUNTED.replace(" t ", " live.t "),
        f"{COUNTED} CREATE VIEW live.t AS SELECT 1;",
        f"{COUNTED} CREATE PROCEDURE live.p() DO 1;",
        f"CREATE DATABASE live; {COUNTED}",
        "CREATE PROCEDURE p() DELETE FROM `live`.t; CREATE EVENT e ON SCHEDULE EVERY 1 DAY DO CALL p();",
    ],
)
def test_schema_option_refuses_a_file_that_changes_another_schema(server, bucket, text):
    sql(server, "CREATE DATABASE live", "CREATE TABLE live.t (id INT PRIMARY KEY)")
    before = sql(server, "SELECT @@gtid_executed")
    with pytest.raises(Refused, match="schema is shop, but the file or its events could change live"):
        import_text(bucket, [server], text, schema="shop", replace=True)
    assert sql(server, "SELECT @@gtid_executed") == before


def test_advice_for_a_file_that_names_another_schema_works(compare, server, bucket):
    names = "CREATE DATABASE live; USE live;"
    with pytest.raises(Refused, match=r"remove the file's .*USE.* omit schema"):
        import_text(bucket, [server], names + COUNTED, schema="shop")
    compare(COUNTED)
    assert not sql(server, "SHOW DATABASES LIKE 'live'")
    import_text(bucket, [server], names + COUNTED)
    import_text(bucket, [server], names + COUNTED, schema="live", replace=True)
    assert sql(server, "SHOW TABLES IN live") == [("t",)]
    event = "CREATE EVENT e ON SCHEDULE AT '2037-01-01' DO DELETE FROM live.t;"
    import_text(bucket, [server], f"USE shop; {event}")
    import_text(bucket, [server], event.replace("live.", ""), schema="shop", replace=True)
