"""Runs the script of the example safe-migration on a real server."""

from contextlib import closing

import mysql.connector
import pytest
import yaml

from steps.clients.mysql.connection import query
from tests.help import PROJECT
from tests.help.mysql.group import MEMBER, ROOT

pytestmark = pytest.mark.both_versions


@pytest.fixture
def migrate(server, monkeypatch):
    """A function that runs a migration on an empty schema, and returns the tables."""
    templates = yaml.safe_load((PROJECT / "examples/pipelines/safe-migration.yaml").read_text())["spec"]["templates"]
    [script] = [each["container"]["command"][-1] for each in templates if each["name"] == "migrate"]
    with closing(server.connect()) as connection:

        def run(sql):
            variables = {"ROUTER": MEMBER, "user": ROOT.user, "password": ROOT.password, "database": "app", "SQL": sql}
            for name, value in variables.items():
                monkeypatch.setenv(name, value)
            exec(script.replace("6446", "3306"), {})  # There is no Router.
            return [name for (name,) in query(connection, "SHOW TABLES FROM app")]

        query(connection, "CREATE SCHEMA app")
        yield run
        query(connection, "DROP SCHEMA app")


@pytest.mark.parametrize(
    "sql",
    [
        "DROP TABLE missing; DO 1",
        "CREATE TABLE a (id INT PRIMARY KEY); DROP TABLE missing",
        "DO 1; SELECT 1; DROP TABLE missing; DO 1",
        "CREATE PROCEDURE p() BEGIN SELECT 1; DROP TABLE missing; END; CALL p()",
    ],
)
def test_migration_fails_if_any_statement_fails(migrate, sql):
    with pytest.raises(mysql.connector.Error, match="Unknown table 'app.missing'"):
        migrate(sql)


def test_all_statements_of_a_valid_migration_run(migrate):
    sql = "CREATE TABLE a (id INT PRIMARY KEY); SELECT '%s;'; CREATE TABLE b LIKE a; ANALYZE TABLE b;\n"
    assert migrate(sql) == ["a", "b"]
