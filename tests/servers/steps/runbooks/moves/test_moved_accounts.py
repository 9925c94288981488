"""Tests of the accounts that a move of some schemas takes along."""

import pytest

from tests.help.mysql.moving_shop import sql
from tests.help.mysql.tenants import NEEDED, OTHERS, TENANTS
from tests.help.runbooks.moves import migrate

pytestmark = pytest.mark.variation


@pytest.mark.parametrize(
    ("selection", "expected"),
    [
        ({"include": "t_1"}, NEEDED),
        ({"exclude": "tx1"}, NEEDED | {"dba"}),
        ({"include": "*"}, NEEDED | OTHERS | {"dba"}),
    ],
)
def test_accounts_of_the_schemas_that_stay_are_not_copied(sides, selection, expected):
    sql(sides.source, *TENANTS)
    summary = migrate(**selection).summary
    known = NEEDED | OTHERS | {"dba"}
    assert {user for (user,) in sql(sides.target, "SELECT CAST(user AS CHAR) FROM mysql.user")} & known == expected
    assert all(f"{user}@%" in summary for user in known - expected)
