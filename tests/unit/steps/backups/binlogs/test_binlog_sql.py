"""Tests of the parser for SQL statements in a binary log."""

import pytest

from steps.backups.binlogs.statements.accounts import Account, parse_account_change
from steps.backups.binlogs.statements.definition import alter_definition, create_definition
from steps.backups.binlogs.statements.statement import parse
from steps.clients.mysql.tokens import ANSI_QUOTES, NO_BACKSLASH_ESCAPES, Name

TABLE = "CREATE TABLE t (id INT PRIMARY KEY, a INT, b VARCHAR(5) UNIQUE, c TEXT) CHARSET latin1"


def altered(clauses):
    return alter_definition(create_definition(parse(TABLE, "db")), parse(f"ALTER TABLE t {clauses}", "db"), "1")


@pytest.mark.parametrize(
    ("clauses", "names"),
    [
        ("DROP a, ADD a INT FIRST", "a id b c"),
        ("ADD (x INT, y INT), ADD COLUMN `first` INT AFTER x", "id a b c x first y"),
        ("ADD x INT AFTER z, RENAME COLUMN a TO z", "id z x b c"),
        ("CHANGE a b INT, CHANGE b a INT", "id b a c"),
        ("MODIFY c TEXT COMMENT 'a, FIRST' AFTER id", "id c a b"),
        ("ADD x INT DEFAULT (IF(a, 1, 2)) /*!80023 INVISIBLE */, ALGORITHM = COPY", "id a b c x"),
        ("ADD CONSTRAINT positive CHECK (a > 0), ADD FULLTEXT (c), DROP INDEX b", "id a b c"),
        ("ADD x INT PARTITION BY KEY (id) PARTITIONS 2", "id a b c x"),
        ("DROP PARTITION p0, p1", "id a b c"),
    ],
)
def test_columns_are_in_the_order_that_the_server_gives_them(clauses, names):
    assert [column.name for column in altered(clauses).columns] == names.split()


def test_a_renamed_column_keeps_its_id_and_a_new_one_of_the_same_name_does_not():
    before = create_definition(parse(TABLE, "db"))
    assert altered("CHANGE a z BIGINT").ids(("z",)) == before.ids(("a",)) != altered("DROP a, ADD a INT").ids(("a",))


@pytest.mark.parametrize("clauses", ["DROP absent", "ADD a INT", "ADD x INT AFTER absent", "ADD UNIQUE (absent)"])
def test_the_definition_is_unknown_if_a_clause_does_not_fit_it(clauses):
    assert altered(clauses) is None


def test_a_unique_key_identifies_rows_only_if_its_columns_are_not_null():
    assert altered("DROP PRIMARY KEY").key == ()
    keyed = altered("DROP PRIMARY KEY, MODIFY b VARCHAR(5) NOT NULL")
    assert keyed.key == keyed.ids(("b",))


def test_only_a_conversion_changes_the_character_set_of_existing_columns():
    def charsets(clauses):
        return [column.charset for column in altered(clauses).columns]

    assert charsets("ADD x TEXT, DEFAULT CHARSET = utf8mb4") == [None, None, "latin1", "latin1", "utf8mb4"]
    assert charsets("CONVERT TO CHARACTER SET utf8") == [None, None, "utf8mb3", "utf8mb3"]


def test_a_foreign_key_refers_to_the_schema_of_its_table():
    sql = "CREATE TABLE other.t (p INT, FOREIGN KEY (p) REFERENCES parent (ID) ON UPDATE NO ACTION ON DELETE SET NULL)"
    (key,) = create_definition(parse(sql, "db")).foreign.values()
    assert (key.parent, key.referenced, key.on_delete, key.on_update) == (Name("other", "parent"), ("id",), "SET", "")


@pytest.mark.parametrize(
    ("sql", "mode"),
    [
        (r"ALTER TABLE t COMMENT 'it\'s', RENAME u", 0),
        (r"ALTER TABLE t COMMENT 'C:\', RENAME u -- '", NO_BACKSLASH_ESCAPES),
        (r'ALTER TABLE t DROP "a\", RENAME "u"', ANSI_QUOTES),
    ],
)
def test_the_sql_mode_decides_where_a_quoted_text_ends(sql, mode):
    assert parse(sql, "db", mode).new_name == Name("db", "u")


def test_the_name_of_a_view_is_found_after_its_definer_and_security_clause():
    view = parse("ALTER ALGORITHM=UNDEFINED DEFINER=user@host SQL SECURITY DEFINER VIEW `v` AS SELECT 1", "db")
    assert (view.kind, view.names) == ("VIEW", [Name("db", "v")])


def test_an_empty_comment_line_ends_at_its_line():
    assert parse("--\n-- Drop the table\n--\nDROP TABLE t", "db").names == [Name("db", "t")]


def test_names_are_lowercased_with_fold_case():
    assert parse("DROP TABLE Shop.Orders", fold_case=True).names == [Name("shop", "orders")]


def test_a_grant_has_its_privileges_object_and_accounts():
    change = parse_account_change(parse("GRANT SELECT, CREATE VIEW ON `t` TO 'a'@'HOST', b WITH GRANT OPTION", "db"))
    assert (change.privileges, change.on) == ({"SELECT", "CREATE VIEW"}, Name("db", "t"))
    assert change.accounts == [Account("a", "host"), Account("b")]
    assert parse_account_change(parse("GRANT r1, r2 TO a")).roles == [Account("r1"), Account("r2")]
    assert parse_account_change(parse("REVOKE SELECT ON db.* FROM a")).on is None
