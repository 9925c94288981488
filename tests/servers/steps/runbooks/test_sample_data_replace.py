"""Tests of what load-sample-data does with objects that it did not create."""

import pytest

from steps.clients.mysql.connection import query, session
from steps.core.errors import Refused
from steps.runbooks.load_sample_data.load import DataSet
from steps.runbooks.load_sample_data.step import fill
from tests.help.backups.server import alone
from tests.help.mysql.features import require_feature
from tests.help.mysql.group import MEMBER, ROOT
from tests.help.runbooks.replace import drop_schemas, run, user_schemas


@pytest.fixture
def db(server):
    with session(MEMBER, 3306, ROOT) as connection:
        drop_schemas(connection)
        yield connection
        drop_schemas(connection)


def load(seed=1, *, replace):
    return fill(alone(MEMBER), ROOT, "hr", DataSet(1000, seed), parallel=1, replace=replace)


@pytest.mark.parametrize("replace", [False, True])
@pytest.mark.parametrize(
    ("name", "statements"),
    [
        ("procedure pay", ["CREATE PROCEDURE hr.pay() SELECT 1"]),
        ("event bill", ["CREATE EVENT hr.bill ON SCHEDULE EVERY 1 YEAR STARTS '2037-01-01' DO SELECT 1"]),
        ("view v", ["CREATE VIEW hr.v AS SELECT 1"]),
        ("library l", ["CREATE LIBRARY hr.l LANGUAGE JAVASCRIPT AS $$ export const a = 1 $$"]),
        (
            "trigger g",
            [
                "CREATE TABLE hr.t (id INT PRIMARY KEY)",
                "CREATE TRIGGER hr.g AFTER INSERT ON hr.t FOR EACH ROW SET @a = 1",
            ],
        ),
        (
            "foreign key of app.c",
            [
                "CREATE TABLE hr.t (id INT PRIMARY KEY)",
                "CREATE SCHEMA app",
                "CREATE TABLE app.c (id INT PRIMARY KEY, FOREIGN KEY (id) REFERENCES hr.t (id))",
            ],
        ),
    ],
)
def test_immovable_object_is_refused_before_any_change(db, name, statements, replace):
    if name.startswith("library"):
        require_feature("libraries")
    run(db, ["CREATE SCHEMA hr", *statements])
    before = query(db, "SELECT @@gtid_executed")
    with pytest.raises(Refused, match=name):
        load(replace=replace)
    assert query(db, "SELECT @@gtid_executed") == before


def test_own_sample_data_is_replaced_without_a_copy(db):
    load(replace=False)
    assert load(replace=True).aside == load(2, replace=False).aside == ""
    assert user_schemas(db) == {"hr"}


@pytest.mark.parametrize("beside_sample_data", [False, True])
def test_other_tables_are_moved_aside(db, beside_sample_data):
    if beside_sample_data:
        load(replace=False)
    run(db, ["CREATE SCHEMA IF NOT EXISTS hr", "CREATE TABLE hr.`pay roll` (id INT PRIMARY KEY) SELECT 7 AS id"])
    aside = load(replace=True).aside
    assert query(db, f"SHOW TABLES IN {aside}") == [("pay roll",)]
    assert query(db, f"SELECT id FROM {aside}.`pay roll`") == [(7,)]


@pytest.mark.parametrize(
    "change",
    [
        "INSERT INTO hr.departments VALUES ('d999', 'Mine')",
        "CREATE TABLE hr.badge (id INT PRIMARY KEY, FOREIGN KEY (id) REFERENCES hr.employees (emp_no))",
    ],
)
def test_sample_tables_that_a_user_extended_are_moved_aside(db, change):
    load(replace=False)
    query(db, change)
    before = query(db, "SHOW TABLES IN hr"), query(db, "SELECT * FROM hr.departments")
    with pytest.raises(Refused, match="did not create"):
        load(2, replace=False)
    aside = load(replace=True).aside
    assert (query(db, f"SHOW TABLES IN {aside}"), query(db, f"SELECT * FROM {aside}.departments")) == before
