"""Tests of scripts: their order, their adaptations, existing objects and the isolation of the scratch server."""

import pytest

from steps.backups.swap import replace as swap
from steps.core.errors import Refused, StepError
from steps.runbooks.import_sql.step import summary
from steps.sql_import.script.needs import Needs
from steps.sql_import.script.session import ScriptSession
from tests.help.backups.binlogs import sql
from tests.help.killing import Killed
from tests.help.mysql.group import as_new
from tests.help.runbooks.import_comparison import compare as compare  # Imported as a pytest fixture.
from tests.help.runbooks.import_comparison import describe
from tests.help.runbooks.import_sql import import_text, run_client
from tests.help.runbooks.replace import die

COUNTED = "CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY, n INT);"
KEYLESS = "CREATE TABLE t (id INT NOT NULL, n INT);"
NOT_UNIQUE = "CREATE TABLE t (id INT NOT NULL AUTO_INCREMENT, `ñ n` INT, KEY (id));"
KEEP_ZERO = "SET sql_mode = 'NO_AUTO_VALUE_ON_ZERO';"
PARENT = "CREATE TABLE p (id INT PRIMARY KEY); INSERT INTO p VALUES (1);"
CHILD = "CREATE TABLE t (id INT PRIMARY KEY, n INT)"
FOREIGN = "FOREIGN KEY (n) REFERENCES p (id) ON DELETE CASCADE"
ADD_COUNTER = "ALTER TABLE t MODIFY id INT NOT NULL AUTO_INCREMENT"


@pytest.fixture(autouse=True)
def empty_servers(server, standalone):
    as_new(server)
    as_new(standalone)


@pytest.fixture
def load(server, standalone, bucket):
    return lambda text, **request: import_text(bucket, [server], text, standalone, **{"schema": "shop", **request})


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
@pytest.mark.soak
def test_later_alter_table_does_not_change_earlier_rows(compare, text):
    compare(text)


@pytest.mark.parametrize("verb", ["REPLACE", "INSERT IGNORE"])
@pytest.mark.soak
def test_later_key_does_not_discard_duplicates(server, load, verb):
    text = f"{KEYLESS} {verb} INTO t VALUES (1, 1), (1, 2); ALTER TABLE t ADD PRIMARY KEY (id);"
    with pytest.raises(StepError, match="Duplicate entry"):
        load(text)
    assert not sql(server, "SHOW DATABASES LIKE 'shop'")


@pytest.mark.variation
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
    compare(text, "", "INSERT INTO t VALUES (NULL, 8); REPLACE INTO t VALUES (NULL, 9);", invisible_key=True)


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
@pytest.mark.soak
def test_foreign_key_that_the_engine_ignores_is_not_created(compare, server, text):
    compare(f"{PARENT} {text} INSERT INTO t VALUES (1, 1), (2, 0);", afterwards="DELETE FROM p;")
    assert len(sql(server, "TABLE shop.t")) == 2


@pytest.mark.variation
def test_foreign_key_of_a_table_that_became_innodb_is_kept(compare, server):
    text = f"{PARENT} {CHILD} ENGINE = MyISAM; ALTER TABLE t ENGINE = InnoDB; ALTER TABLE t ADD {FOREIGN};"
    compare(f"{text} INSERT INTO t VALUES (1, 1);", afterwards="DELETE FROM p;")
    assert not sql(server, "TABLE shop.t")


LATE_COUNTER = f"{KEYLESS} INSERT INTO t VALUES (7, 1), (0, 2); {ADD_COUNTER} PRIMARY KEY;"
ALTERED = f"{NOT_UNIQUE} ALTER TABLE t ADD m INT; REPLACE INTO t VALUES (1, 1, 1), (1, 2, 2);"
LATE_FOREIGN = f"{PARENT} {CHILD} ENGINE = MyISAM; ALTER TABLE t ADD {FOREIGN};"


@pytest.mark.variation
@pytest.mark.parametrize("text", [LATE_COUNTER, ALTERED, LATE_FOREIGN])
def test_adaptation_does_not_change_the_meaning(compare, text):
    compare(text, invisible_key=True)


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


@pytest.mark.variation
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


EXISTING = f"""{PARENT} {COUNTED[:-2]}, {FOREIGN}) AUTO_INCREMENT = 50; CREATE TABLE log (id INT AUTO_INCREMENT KEY);
    CREATE DEFINER = root@localhost TRIGGER g AFTER INSERT ON t FOR EACH ROW INSERT INTO log VALUES ();
    INSERT INTO t (n) VALUES (1); CREATE VIEW v AS TABLE t; CREATE VIEW a AS TABLE v;
    CREATE PROCEDURE clean() DELETE FROM p; CREATE TABLE other (id INT KEY); INSERT INTO other VALUES (3);"""
APPEND = "INSERT INTO t (n) VALUES (1);"


def soak(*values):
    return [pytest.param(value, marks=pytest.mark.soak) for value in values]


@pytest.mark.variation
@pytest.mark.parametrize(
    "text",
    [
        APPEND,
        *soak(
            "CREATE TABLE c (UNIQUE (id)) TABLE a;", "TABLE t;", f"CREATE TABLE IF NOT EXISTS t (n INT KEY); {APPEND}"
        ),
    ],
)
def test_script_reads_and_extends_existing_tables(compare, text):
    assert "shop.other" not in compare(text, EXISTING).needs.names


@pytest.mark.parametrize(
    "text",
    [
        "CALL clean();",
        *soak(
            "RENAME TABLE other TO moved;",
            "DROP TABLE IF EXISTS other;",
            "DROP TRIGGER IF EXISTS g; DROP VIEW a; DROP PROCEDURE clean;",
            "ALTER TABLE t DROP FOREIGN KEY t_ibfk_1, DROP n;",
            "SET @s = CONCAT('UPDATE ot', 'her SET id = 4'); PREPARE s FROM @s; EXECUTE s;",
        ),
    ],
)
def test_existing_rows_and_objects_change_only_with_replace(compare, load, server, text):
    existing = EXISTING.partition("CREATE VIEW")[0] if "ALTER" in text else EXISTING
    run_client("mysql", server.address, input=f"CREATE DATABASE shop; USE shop; {existing}".encode())
    before = describe(server)
    with pytest.raises(Refused, match="--replace"):
        load(text)
    assert describe(server) == before
    compare(text, existing, replace=True)


@pytest.mark.quick_cases("ScriptSession-run-p")
@pytest.mark.parametrize(("owner", "function", "table"), [(swap, "_stage", "t"), (ScriptSession, "run", "p")])
@pytest.mark.slow
def test_write_during_the_import_refuses_the_swap(load, server, monkeypatch, owner, function, table):
    load(f"{PARENT} {CHILD};")
    original = getattr(owner, function)

    def write_afterwards(*arguments):
        original(*arguments)
        sql(server, f"INSERT INTO shop.{table} (id) VALUES (7)")

    monkeypatch.setattr(owner, function, write_afterwards)
    with pytest.raises(Refused, match=f"shop.{table} changed on the cluster"):
        load("INSERT INTO t SELECT id, id FROM p;")
    assert sql(server, "SELECT id FROM shop.t") == [(7,)] * (table == "t")


@pytest.mark.slow
def test_table_that_was_not_copied_is_never_replaced(load, server, monkeypatch):
    load(PARENT)
    use = Needs.use
    monkeypatch.setattr(Needs, "use", lambda self, _text: use(self, "shop"))
    with pytest.raises(Refused, match="not copied"):
        load("CREATE TABLE IF NOT EXISTS p (id INT KEY);", replace=True)
    assert sql(server, "TABLE shop.p") == [(1,)]


@pytest.mark.slow
def test_retry_after_the_swap_does_not_add_the_rows_again(load, server, monkeypatch):
    load(COUNTED)
    with monkeypatch.context() as patch, pytest.raises(Killed):
        patch.setattr(swap, "_finish", lambda *_: die())
        load(APPEND)
    load(APPEND)
    assert sql(server, "TABLE shop.t") == [(1, 1)]


@pytest.mark.slow
def test_schema_option_refuses_a_script_that_writes_to_another_schema(load, server):
    load(PARENT, schema="live")
    with pytest.raises(Refused, match="could change live"):
        load(f"{COUNTED} DELETE FROM live.p;", replace=True)
    assert sql(server, "TABLE live.p") == [(1,)]


@pytest.mark.variation
@pytest.mark.parametrize(
    "text",
    [
        "SELECT 1 INTO OUTFILE 'rows.txt';",
        "LOAD DATA LOCAL INFILE 'rows.txt' INTO TABLE t;",
        "INSERT INTO t (n) SELECT COUNT(*) FROM mysql.user;",
        "PREPARE s FROM 'SET sql_log_bin = 1'; EXECUTE s;",
        "CREATE DEFINER = root@localhost PROCEDURE p() SET GLOBAL max_connections = 150; CALL p();",
        "system true",
    ],
)
def test_script_has_no_rights_on_the_server(load, server, text):
    with pytest.raises(Refused, match="line 2: (a script cannot use|the client command)"):
        load(f"{COUNTED}\n{text}")
    assert not describe(server)


@pytest.mark.variation
@pytest.mark.parametrize("first", ["", KEEP_ZERO], ids=["script", "plain"])
def test_error_of_the_engine_change_names_that_change(load, first):
    columns, values = "".join(f", c{n} CHAR(250)" for n in range(50)), ", 'x'" * 50
    with pytest.raises(StepError, match=r"adaptation of shop\.w .*changed to InnoDB.*1118"):
        load(f"{first} CREATE TABLE w (id INT KEY{columns}) CHARSET latin1 ENGINE MyISAM; INSERT w VALUES (1{values});")


@pytest.mark.variation
def test_export_of_mariadb_with_late_keys_can_be_imported_and_replaced(load, server):
    text = """SET sql_mode = 'NO_AUTO_CREATE_USER,NO_ENGINE_SUBSTITUTION', sql_log_bin = 0; SET storage_engine = Aria;
        SET GLOBAL max_connections = 9; CREATE DEFINER = gone@localhost PROCEDURE p() TABLE t; GRANT ALL ON t TO gone;
        CREATE TABLE t (id INT, d DATE DEFAULT curdate()) ENGINE=Aria PAGE_CHECKSUM=1 COLLATE utf8mb4_uca1400_ai_ci;
        INSERT INTO t VALUES (1, NULL); ALTER TABLE t ADD PRIMARY KEY (id); USE mysql; DELETE FROM db;"""
    load(text)
    result = load(text, replace=True)
    assert sql(server, "TABLE shop.t") == [(1, None)] and result.aside
    assert {"system schemas", "binary logging", "accounts and privileges"} <= result.found.skipped.keys()


@pytest.mark.variation
def test_data_of_mariadb_may_have_values_for_generated_columns(load, server):
    load("CREATE TABLE t (id INT PRIMARY KEY, h INT INVISIBLE, twice INT AS (id * 2), n INT DEFAULT (1 + 1));")
    result = load("INSERT INTO `t` VALUES (1,2,7),(2,4,8); INSERT INTO t (`Twice`, id) VALUES (6, 3);")
    assert sql(server, "TABLE shop.t") == [(1, 2, 7), (2, 4, 8), (3, 6, 2)]
    assert "values of generated columns left to the server" in result.found.adaptations
    with pytest.raises(StepError, match="3105"):
        load("INSERT INTO t VALUES (4, 8, 0) ON DUPLICATE KEY UPDATE n = VALUES(n);")


@pytest.mark.variation
@pytest.mark.parametrize("ending", ["", "UPDATE t SET n = 1;"], ids=["dump", "script"])
def test_chosen_definer_replaces_the_locked_account(load, server, request, ending):
    text = f"""{COUNTED} CREATE VIEW v AS SELECT n FROM t;
        CREATE DEFINER = root@localhost PROCEDURE p() DO (SELECT COUNT(*) FROM mysql.user);
        CREATE DEFINER = gone TRIGGER g BEFORE INSERT ON t FOR EACH ROW SET NEW.n = 1;
        CREATE DEFINER = CURRENT_USER EVENT e ON SCHEDULE EVERY 1 DAY DISABLE DO DO 1; {ending}"""
    (plan,) = (line for line in summary(load(text, dry_run=True)) if "run as a locked account" in line)
    assert all(f"shop.{name}" in plan for name in "vpge")
    with pytest.raises(Refused, match="owner@% does not exist"):
        load(text, definer="owner")
    sql(server, "CREATE USER owner ACCOUNT LOCK")
    request.addfinalizer(lambda: sql(server, "DROP USER owner"))
    sql(server, "GRANT ALL ON shop.* TO owner")

    result = load(text, definer="owner")

    assert bool(result.found.script) == bool(ending)
    assert "locked account" not in " ".join(summary(result))
    assert not sql(server, "SELECT 1 FROM mysql.user WHERE user LIKE 'tiphys%'")
    for table, prefix in {"views": "table", "routines": "routine", "triggers": "trigger", "events": "event"}.items():
        assert sql(server, f"SELECT definer FROM information_schema.{table} WHERE {prefix}_schema = 'shop'") == [
            ("owner@%",)
        ]
    assert sql(server, "TABLE shop.v") == []
    with pytest.raises(StepError, match="denied"):
        sql(server, "CALL shop.p()")
