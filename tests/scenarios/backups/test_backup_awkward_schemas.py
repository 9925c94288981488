"""Tests of backup, restore and verify-backup with all cases from tests/data/awkward-schemas in one cluster."""

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import mysql.connector
import pytest

from tests.help import PROJECT
from tests.help.mysql.features import if_feature
from tests.help.mysql.server_state import differences, read_state
from tests.help.scenarios.platform_run import Platform

pytestmark = pytest.mark.soak

CASES = PROJECT / "tests/data" / "awkward-schemas"
WITH_EVENTS = {"keep_events_disabled": "false"}
TARGET_LIMITS = CASES / "global-limits.sql"
SOURCE, COPY, CLONED = "awkward", "awkward-copy", "awkward-cloned"
LONG_QUERY = "SELECT SLEEP(900) FROM shop.orders WHERE id = 1"


def login(platform: Platform, cluster: str) -> dict[str, Any]:
    """Return the connection arguments for a cluster's last server."""
    pod = platform.kube.servers(cluster)[-1]
    secret = platform.kube.secret(platform.kube.cluster(cluster)["spec"]["secretName"])
    return {"host": pod["status"]["podIP"], "user": secret["rootUser"], "password": secret["rootPassword"]}


def delete_clusters(platform: Platform, *clusters: str) -> None:
    for cluster in clusters:
        if platform.kube.find("innodbclusters", cluster):
            platform.kube.delete("innodbclusters", cluster)


def run_script(server: dict[str, Any], script: str) -> list[Any]:
    """Run an SQL script in a new session, and return the rows of its last statement."""
    sql = "\n".join(line for line in script.splitlines() if not line.startswith("--"))
    with mysql.connector.connect(**server, autocommit=True) as connection, connection.cursor() as cursor:
        cursor.execute(sql)
        return [rows for _, rows in cursor.fetchsets()][-1]


@pytest.fixture(scope="module")
def source(platform: Platform) -> Iterator[dict[str, Any]]:
    try:
        platform.succeeds("deploy-cluster", cluster=SOURCE, servers=1, routers=0)
        server = login(platform, SOURCE)
        for case in sorted(set(CASES.glob("*.sql")) - {TARGET_LIMITS}):
            run_script(server, case.read_text())
        yield server
    finally:
        delete_clusters(platform, SOURCE, COPY, CLONED)


@pytest.fixture(scope="module")
def backup(platform: Platform, source: dict[str, Any]) -> str:
    """Take a backup while a long query is running."""
    with ThreadPoolExecutor(1) as pool:
        long_query = pool.submit(run_script, source, LONG_QUERY)
        try:
            done = platform.succeeds("backup", cluster=SOURCE, exclude="store_logs.*")
            assert run_script(source, "SET lock_wait_timeout = 30; SELECT COUNT(*) FROM shop.orders") == [(2,)]
            assert not long_query.done(), "the backup waited for the query or killed it"
        finally:
            running = f"SELECT id FROM performance_schema.processlist WHERE info = '{LONG_QUERY}'"
            for (thread,) in run_script(source, running):
                run_script(source, f"KILL {thread}")
    return done.outputs["backup"]


def assert_restored(platform: Platform, source: dict[str, Any], outputs: dict[str, str], cluster: str = COPY) -> None:
    assert (outputs["verdict"], outputs["missing-objects"]) == ("complete", "")
    expected = {key: row for key, row in read_state(**source).items() if key[1:3] != ("store_logs", "audit")}
    kinds = {"rows", "histograms", "referential_constraints", "user", *if_feature("libraries", "libraries")}
    assert kinds <= {key[0] for key in expected}
    assert differences(expected, read_state(**login(platform, cluster))) == [
        # This grant is not restored, because its table was dropped.
        "missing: tables_priv reports_app % reports report",
        # This grant is not restored, because its schema was excluded from the backup.
        "missing: tables_priv store_app % store_logs audit",
    ]


def test_a_restored_cluster_equals_its_source(platform: Platform, source: dict[str, Any], backup: str) -> None:
    settings = "max_execution_time=20;default_time_zone=-08:00"
    done = platform.succeeds(
        "restore", cluster=COPY, backup=backup, create="true", servers=1, routers=0, mycnf=settings, **WITH_EVENTS
    )
    assert_restored(platform, source, done.outputs)
    # Set the limits on the running cluster, because `sql_safe_updates` is not a startup option.
    run_script(login(platform, COPY), TARGET_LIMITS.read_text())
    done = platform.succeeds("restore", cluster=COPY, backup=backup, replace="true", **WITH_EVENTS)
    drops = "".join(f"; DROP SCHEMA {schema}" for schema in done.outputs["aside"].split(","))
    run_script(login(platform, COPY), f"SET foreign_key_checks = OFF{drops}")
    assert_restored(platform, source, done.outputs)


def test_a_cloned_member_equals_the_source(platform: Platform, source: dict[str, Any], backup: str) -> None:
    done = platform.succeeds(
        "restore", cluster=CLONED, backup=backup, create="true", routers=0, clone="always", **WITH_EVENTS
    )
    assert done.outputs["members-online"] == "3"
    assert_restored(platform, source, done.outputs, CLONED)


def test_verify_backup_passes(platform: Platform, backup: str) -> None:
    assert platform.succeeds("verify-backup", cluster=SOURCE, backup=backup).outputs["verdict"] == "PASS"


def test_underscore_in_a_grant_stays_literal_on_cloned_and_added_members(platform: Platform) -> None:
    def schemas_on_last_server() -> list[Any]:
        as_app = login(platform, "literal-copy") | {"user": "app", "password": "app"}
        return run_script(as_app, "SHOW SCHEMAS LIKE 'app%'")

    try:
        platform.succeeds("deploy-cluster", cluster="literal", servers=1, routers=0)
        run_script(
            login(platform, "literal"),
            "SET GLOBAL partial_revokes = ON; CREATE SCHEMA app_1; CREATE SCHEMA app21;"
            " CREATE TABLE app21.t (id INT PRIMARY KEY);"
            " CREATE USER app IDENTIFIED BY 'app'; GRANT SELECT ON app_1.* TO app",
        )
        backup = platform.succeeds("backup", cluster="literal").outputs["backup"]
        platform.succeeds("restore", cluster="literal-copy", backup=backup, create="true", routers=0, clone="always")
        assert schemas_on_last_server() == [("app_1",)]
        platform.succeeds("scale-cluster", cluster="literal-copy", servers=4)
        assert schemas_on_last_server() == [("app_1",)]
    finally:
        delete_clusters(platform, "literal", "literal-copy")
