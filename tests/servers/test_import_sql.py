"""Tests of `import-sql` with a real group and a real bucket."""

import os

import pytest
from import_help import DUMP_OPTIONS, SHOP, contents, import_text, run_client
from mysql_group import ROOT

from steps.backups.encryption import Key, Keyring
from steps.backups.swap import replace as swap
from steps.backups.swap.rename import Swap
from steps.clients.mysql.connection import query, session
from steps.core.errors import Refused, StepError
from steps.runbooks.import_sql import load, rows, statements
from steps.runbooks.import_sql.reading import programs
from steps.runbooks.import_sql.reading.decoding import decoded
from steps.runbooks.import_sql.stored_file import StoredFile, upload_file

TABLE = "CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY, n INT);\n"


class Killed(BaseException):
    """Ends an import at a chosen point."""


@pytest.fixture
def sql(group):
    """Runs statements on the primary. Afterwards, checks that no import has left a staging schema or an account."""
    with session(group[0].address, 3306, ROOT) as connection:
        yield lambda text: query(connection, text)
        schemas = [name for (name,) in query(connection, "SHOW DATABASES")]
        for name in schemas:
            if name.startswith("shop"):
                query(connection, f"DROP DATABASE {name}")
        assert not [name for name in schemas if name.startswith("tiphys_")]
        assert not query(connection, "SELECT 1 FROM mysql.user WHERE user LIKE 'tiphys%import'")


@pytest.mark.parametrize(
    "options",
    [
        ("--databases", "shop"),
        pytest.param(("--all-databases",), marks=pytest.mark.soak),
        pytest.param(
            ("--set-gtid-purged=OFF", "--skip-extended-insert", "--hex-blob", "-B", "shop"), marks=pytest.mark.soak
        ),
    ],
)
def test_mysqldump_output_reaches_all_members_and_replaces_on_request(group, bucket, sql, options):
    host = group[0].address
    run_client("mysql", host, input=SHOP.encode())
    source, dump = contents(host, "shop"), run_client("mysqldump", host, *DUMP_OPTIONS, *options)
    sql("DROP DATABASE shop")

    result = import_text(bucket, group, dump)

    assert (result.missing, result.aside) == ([], [])
    assert [contents(server.address, "shop") for server in group] == [source] * 3
    assert dict(sql("SELECT event_name, status FROM information_schema.events")) == {
        "tidy": "ENABLED",
        "paused": "DISABLED",
    }
    sql("UPDATE shop.audit SET note = 'newer'")
    with pytest.raises(Refused, match=r"already has shop\.a"):
        import_text(bucket, group, dump)

    result = import_text(bucket, group, dump, replace=True)

    assert not result.missing and contents(group[2].address, "shop") == source
    assert sql(f"SELECT DISTINCT note FROM {result.aside[0]}.audit") == [("newer",)]


def test_other_objects_of_an_existing_schema_are_kept(group, bucket, sql):
    run_client("mysql", group[0].address, input=SHOP.encode())
    before = contents(group[0].address, "shop")
    text = """CREATE TABLE shop.child (id INT PRIMARY KEY, FOREIGN KEY (id) REFERENCES types (id));
        INSERT INTO shop.child VALUES (5); create view joined as select id from child join shop.types using (id);"""

    assert import_text(bucket, group, text, schema="shop", dry_run=True).found.objects
    assert contents(group[0].address, "shop") == before
    result = import_text(bucket, group, text, schema="shop")

    after = contents(group[0].address, "shop")
    assert "REFERENCES `types`" in after.pop("child")[0] and after.pop("joined")[1] == [(5,)]
    assert after == before and not result.aside


def test_rejected_row_changes_nothing_and_is_not_quoted(group, bucket, sql):
    with pytest.raises(StepError, match=r"line 3 .*Duplicate entry") as raised:
        import_text(bucket, group, TABLE + "INSERT INTO t VALUES (4711, 1);\n" * 2, schema="shop")
    assert "4711" not in str(raised.value) and not sql("SHOW DATABASES LIKE 'shop%'")


def test_statement_that_misses_the_staging_schema_cannot_change_live_rows(group, bucket, sql, monkeypatch):
    import_text(bucket, group[:1], TABLE, schema="shop")
    monkeypatch.setattr(statements, "redirected", lambda action, *_rest: action.sql)
    with pytest.raises(StepError, match="denied"):
        import_text(bucket, group, TABLE + "INSERT INTO shop.t VALUES (1, 1);", schema="shop", replace=True)
    assert not sql("SELECT * FROM shop.t")


def test_statement_hidden_after_a_procedure_is_not_run(group, bucket, sql, monkeypatch):
    import_text(bucket, group[:1], TABLE, schema="shop")
    monkeypatch.setattr(programs, "has_second_statement", lambda _words: False)
    with pytest.raises(StepError, match="rejected line 2"):
        import_text(bucket, group, "DELIMITER $$\nCREATE PROCEDURE p() DO 1; DROP TABLE shop.t$$\n", schema="shop2")
    assert sql("SHOW TABLES FROM shop") == [("t",)]


def test_rows_keep_their_order_if_it_matters(group, bucket, sql, monkeypatch):
    monkeypatch.setattr(rows, "TRANSACTION_BYTES", 1)
    numbers = range(1, 41)
    text = TABLE + "".join(f"INSERT INTO t (n) VALUES ({n});\n" for n in numbers)
    text += TABLE.replace(" t ", " u ") + "".join(f"INSERT INTO u VALUES ({n}, 0);\n" for n in numbers)
    text += "".join(f"REPLACE INTO u VALUES (40, {n});\n" for n in numbers)
    import_text(bucket, group, text, schema="shop")
    assert sql("SELECT * FROM shop.t ORDER BY 1") == [(n, n) for n in numbers]
    assert sql("SELECT COUNT(*), SUM(n) FROM shop.u") == [(40, 40)]


@pytest.mark.soak
def test_old_dump_of_two_schemas_is_adapted(group, bucket, sql):
    text = b"""SET NAMES latin1, sql_mode = ''; START TRANSACTION;
        CREATE DATABASE shop2 DEFAULT CHARACTER SET utf8; CREATE DATABASE shop; USE shop;
        CREATE TABLE shop2.late (id INT NOT NULL, name VARCHAR(2)) ENGINE=MyISAM;
        INSERT INTO shop2.late VALUES (1, '\xe9'), (2, 'too long');
        ALTER TABLE shop2.late ADD PRIMARY KEY (id);
        CREATE TABLE keyless (late INT); INSERT INTO keyless VALUES (2), (1);
        ALTER TABLE keyless ADD CONSTRAINT FOREIGN KEY (late) REFERENCES shop2.late (id);
        CREATE TABLE gone (id INT PRIMARY KEY);
        CREATE TRIGGER old BEFORE INSERT ON gone FOR EACH ROW SET NEW.id = 1; DROP TABLE gone;
        CREATE TRIGGER shop2.named BEFORE INSERT ON shop2.late FOR EACH ROW SET NEW.name = '\xe4';
        CREATE DEFINER = gone@localhost FUNCTION shop2.f() RETURNS INT RETURN 1;
        CREATE VIEW v AS SELECT CONCAT(name, '\xfc'), shop2.f() FROM shop2.late JOIN keyless ON id = late ORDER BY id;
        CREATE VIEW broken AS SELECT * FROM absent; COMMIT;"""

    result = import_text(bucket, group, text, invisible_key=True)

    assert sql("SELECT * FROM shop.v") == [("éü", 1), ("toü", 1)]
    assert "REFERENCES `shop2`.`late`" in sql("SHOW CREATE TABLE shop.keyless")[0][1]
    assert "utf8mb3" in sql("SHOW CREATE DATABASE shop2")[0][1]
    assert sql("SELECT action_statement FROM information_schema.triggers WHERE trigger_schema LIKE 'shop%'") == [
        ("SET NEW.name = 'ä'",)
    ]
    assert ["shop.broken" in item for item in result.missing] == [True]
    assert "1 warning for the rows of shop2.late" in result.notes[0]


@pytest.mark.soak
@pytest.mark.parametrize(
    ("module", "function"),
    [(load, "actions"), (rows, "query"), (Swap, "_rename"), (Swap, "_move_old_tables"), (swap, "_finish")],
)
def test_killed_import_can_be_repeated(group, bucket, sql, monkeypatch, module, function):
    def kill(*_arguments):
        raise Killed

    text = TABLE + "INSERT INTO t VALUES (1, 2); CREATE VIEW v AS SELECT n FROM t;"
    text += "CREATE TRIGGER g BEFORE INSERT ON t FOR EACH ROW SET NEW.n = 9;"
    with monkeypatch.context() as patch, pytest.raises(Killed):
        patch.setattr(module, function, kill)
        patch.setattr(load, "_discard", kill)
        import_text(bucket, group, text, schema="shop")
    import_text(bucket, group, text, schema="shop")
    sql("INSERT INTO shop.t VALUES (2, 0)")
    assert sql("SELECT * FROM shop.v") == [(2,), (9,)] and sql("SHOW TABLES IN shop") == [("t",), ("v",)]


def test_upload_is_encrypted_and_a_copy_of_it_belongs_to_the_user(bucket):
    keyring, text = Keyring(Key(os.urandom(32))), b"-- " + os.urandom(300_000)
    key = upload_file(bucket, [text], keyring)
    assert text[1000:1020] not in bucket.get(key)
    bucket.put("imports/mine", bucket.get(key))
    bucket.put("imports/plain.sql", text)
    files = [StoredFile(bucket, name, keyring) for name in (key, "imports/mine", "imports/plain.sql")]
    assert [b"".join(decoded(file.chunks("check"))) for file in files] == [text] * 3
    assert [file.is_upload for file in files] == [True, False, False]
    bucket.put("imports/plain.sql", b"-- changed")
    with pytest.raises(StepError, match="was replaced"):
        list(files[2].chunks("load"))
