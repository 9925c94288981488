"""Tests of tables with a masking policy. A Community server accepts their definition, but cannot read their rows."""

import pytest

from steps.backups.dump_format.server_schema import Selection, read_schemas
from steps.core.errors import Refused
from steps.migration.table_cures import unfit_table
from steps.runbooks.backup.step import backup
from tests.help.backups.binlogs import sql
from tests.help.backups.server import wait_for_a_free_name
from tests.help.mysql.features import require_feature
from tests.help.runbooks.restore_shop import shop, step

__all__ = ["shop"]
pytestmark = pytest.mark.variation


@pytest.fixture(autouse=True)
def masked_table(shop):
    require_feature("MASKING POLICY")
    sql(shop.primary, "CREATE TABLE app.cards (id INT PRIMARY KEY, number CHAR(16) MASKING POLICY last_four)")
    yield
    sql(shop.primary, "DROP TABLE app.cards")


def test_dump_is_refused_unless_the_table_is_excluded(shop):
    wait_for_a_free_name()
    with pytest.raises(Refused, match=r"app\.cards, because a column has a MASKING POLICY.*method=physical"):
        step(backup, shop, "server=primary")
    step(backup, shop, "server=primary", "exclude=app.cards")


def test_table_is_an_obstacle_to_moving_in(shop):
    with shop.primary.connect() as connection:
        [schema] = read_schemas(connection, Selection(include=("app.cards",)))
        assert "masking policy" in str(unfit_table(connection, schema.tables[0]))
