"""A standby whose source is changed by runbooks, and the advice for one that has stopped."""

from contextlib import nullcontext

import pytest

from steps.clients.mysql.connection import query
from steps.clients.mysql.held_gtids import executed
from tests.help.application.schema import SCHEMA, USER
from tests.help.s3.second_bucket import bucket_secret
from tests.help.scenarios.platform_run import wait_for
from tests.help.scenarios.shop_writers import connect
from tests.help.scenarios.two_sites import Site
from tiphys.clients.s3 import bucket_of

pytestmark = [pytest.mark.variation, pytest.mark.both_versions, pytest.mark.timeout(3600)]

NO_EVENT = f"DROP EVENT IF EXISTS {SCHEMA}.tick"
SHOP = (
    "CREATE SCHEMA s",
    "USE s",
    "CREATE TABLE orders (id INT AUTO_INCREMENT PRIMARY KEY, total INT, CONSTRAINT positive CHECK (total > 0))",
    "CREATE TABLE items (id INT PRIMARY KEY, parent INT, FOREIGN KEY (parent) REFERENCES orders (id))",
    "CREATE TRIGGER doubled BEFORE INSERT ON orders FOR EACH ROW SET NEW.total = NEW.total * 2",
    "CREATE VIEW totals AS SELECT SUM(total) AS total FROM orders",
    "INSERT INTO orders VALUES (1, 10), (2, 20), (3, 30)",
    "INSERT INTO items VALUES (1, 1), (2, 1)",
)
DUMP = b"CREATE TABLE items (id INT PRIMARY KEY, name TEXT);\nINSERT INTO items VALUES (7, 'imported');\n"


def commit(site, statement):
    with connect(site.platform, site.name) as connection:
        before = executed(connection)
        query(connection, statement)
        return str(executed(connection) - before)


def test_standby_equals_its_source_after_each_runbook(platform, new_sites):
    sites = new_sites(NO_EVENT, *SHOP)
    source, standby = sites.primary, sites.standby

    def follows(runbook, **parameters):
        source.succeeds(runbook, **parameters)
        standby.assert_equals(source)

    mistake = commit(source, "DELETE FROM s.orders WHERE id > 1")
    standby.wait_for(source)
    follows("recover-table", tables="s.orders", before_gtid=mistake, replace=True)
    assert standby.sql("TABLE s.orders") == [(1, 20), (2, 40), (3, 60)]

    mistake = commit(source, "REPLACE INTO s.items VALUES (1, 2), (3, 3)")
    mistake += "," + commit(source, "DELETE FROM s.items WHERE id = 2")
    standby.wait_for(source)
    follows("undo-transaction", gtid=mistake, dry_run=False)
    assert standby.sql("TABLE s.items") == [(1, 1), (2, 1)]

    with bucket_of(platform.api) as bucket:
        bucket.put("imports/items.sql", DUMP)
    follows("import-sql", file="imports/items.sql", schema="s", replace=True)
    assert standby.sql("TABLE s.items") == [(7, "imported")]

    follows("restore", backup="latest", schemas="s", replace=True)
    assert standby.sql("TABLE s.items") == [(1, 1), (2, 1)]

    source.sql("CREATE SCHEMA sample", "CREATE TABLE sample.mine (id INT PRIMARY KEY)")
    follows("load-sample-data", schema="sample", rows=1000, replace=True)
    follows("create-database", database="billing")
    follows("rotate-credentials", secret=f"{source.name}-billing-db")
    standby.succeeds("promote-standby", dry_run=True)


@pytest.mark.parametrize("is_remote", [False, pytest.param(True, marks=pytest.mark.soak)], ids=["local", "remote"])
def test_advice_replaces_a_stopped_standby(platform, new_sites, is_remote):
    kube = platform.kube
    with bucket_secret(kube, kube.secret("tiphys-s3")) if is_remote else nullcontext("") as secret:
        sites = new_sites(NO_EVENT, from_bucket=secret)
        source, standby = sites.primary, sites.standby
        source.sql(f"GRANT PROCESS ON *.* TO root, {USER}")
        wait_for(lambda: standby.status().failure, "the follower to stop")
        _, backup, create, *_ = standby.fails("check-cluster", "together with").next
        assert standby.fails("promote-standby", "cannot reach").next[:2] == [backup, create]
        run = platform.run_command(backup["manual"].splitlines()[-1]) if is_remote else platform.follow(backup)
        source.succeeded(run.name)
        standby.succeeded(platform.follow(create).name)
        Site(platform, create["parameters"]["cluster"]).assert_equals(source)
