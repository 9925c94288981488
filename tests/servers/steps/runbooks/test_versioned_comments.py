"""Tests that an import resolves versioned comments as the server does."""

from contextlib import suppress

import pytest

from steps.clients.mysql.version import parse_version
from steps.core.errors import StepError
from steps.sql_import.reading.splitting import split
from steps.sql_import.reading.text import resolved
from tests.help.backups.binlogs import sql

pytestmark = [pytest.mark.slow, pytest.mark.both_versions]

COMMENTS = [f"{version} + 2" for version in ("", "80000", "080000", "090700", "260700", "100100")]
COMMENTS += ["999999\\- sandbox", "800002+"]


def result_of(server, statement):
    with suppress(StepError):
        return sql(server, statement)
    return "error"


def test_resolved_statement_has_the_result_of_the_original(server):
    [(version,)] = sql(server, "SELECT @@version")
    results = set()
    for comment in COMMENTS:
        original = f"SELECT 1 /*!{comment} */ + 4"
        (statement,) = split([f"{original};".encode()])
        ours = resolved(statement.sql, 0, parse_version(version).number).decode()
        assert "/*" not in ours and result_of(server, ours) == result_of(server, original), comment
        results.add(str(result_of(server, ours)))
    assert {"[(5,)]", "[(7,)]"} <= results
