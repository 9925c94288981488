"""Tests that count the queries, connections and S3 requests per additional table. No durations are measured."""

from collections import Counter
from typing import Any

import pytest

from steps.backups.dump_format import server_schema
from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.server_schema import Selection
from steps.backups.dump_format.source import S3Source
from steps.backups.dumping import primary_lock, table_versions, watchdog
from steps.backups.loading.rows import Target
from steps.backups.restoring.load import restore_from
from steps.clients.mysql.connection import query, session
from steps.clients.s3.bucket import Bucket
from steps.runbooks.backup.job import BackupJob, back_up
from tests.help.backups.server import STANDALONE, alone, unique_cluster
from tests.help.backups.server import standalone_server as standalone_server  # Imported as a pytest fixture.
from tests.help.mysql.group import ROOT, Server

pytestmark = pytest.mark.variation

FEW = 20


def test_each_table_costs_a_few_queries_and_no_new_connection(
    server: Server, bucket: Bucket, monkeypatch: pytest.MonkeyPatch
):
    monkeypatch.setattr(server_schema, "TABLES_PER_QUERY", 9)
    # Leave out the periodic checks, whose number depends on the duration.
    monkeypatch.setattr(watchdog, "CHECK_SECONDS", 600)
    monkeypatch.setattr(primary_lock, "CHECK_SECONDS", 600)
    monkeypatch.setattr(table_versions, "READ_TO_CHECK_RATIO", 1e6)
    monkeypatch.setattr(Bucket, "for_small_objects", lambda bucket, _prefix: bucket)  # Only boto3 has events.
    requests = Counter[str]()
    bucket.client.meta.events.register("before-call.s3", lambda **_: requests.update(["requests"]))
    with session(STANDALONE, 3306, ROOT, read_timeout=120) as connection:

        def cost(work: Any) -> Counter[str]:
            def used() -> Counter[str]:
                sql = "SHOW GLOBAL STATUS WHERE variable_name IN ('Questions', 'Connections')"
                return requests + Counter({str(name): int(count) for name, count in query(connection, sql)})

            before = used()
            work()
            return used() - before

        def costs(tables: int) -> list[Counter[str]]:
            query(connection, "CREATE SCHEMA many")
            for number in range(tables):
                query(connection, f"CREATE TABLE many.t{number} (id INT PRIMARY KEY, c{number} INT)")
                query(connection, f"INSERT INTO many.t{number} VALUES ({number}, 1)")
            manifests = []

            def backup() -> None:
                topology = alone(STANDALONE, unique_cluster())
                manifests.append(
                    back_up(BackupJob(topology, ROOT, bucket, "tiphys", Selection(("many",)), parallel=2))[0]
                )

            def restore() -> None:
                source = S3Source(bucket, backup_prefix(manifests[0].name))
                restore_from(source, Target(STANDALONE, ROOT), name="b", only=["many"], parallel=2)

            found = [cost(backup)]
            query(connection, "DROP SCHEMA many")
            found.append(cost(restore))
            union = " UNION ALL ".join(f"SELECT id, c{number} FROM many.t{number}" for number in range(tables))
            assert query(connection, union) == [(number, 1) for number in range(tables)]
            query(connection, "DROP SCHEMA many")
            return found

        for few, many, queries in zip(costs(FEW), costs(2 * FEW), (7, 4), strict=True):
            assert many["Connections"] == few["Connections"]
            assert 1 < round((many["Questions"] - few["Questions"]) / FEW) <= queries
            assert 2 * FEW < many["requests"] - few["requests"] <= 5 * FEW


def test_nested_views_are_created_only_once(server: Server, bucket: Bucket):
    with session(STANDALONE, 3306, ROOT) as connection:

        def created() -> int:
            return int(query(connection, "SHOW GLOBAL STATUS LIKE 'Com_create_view'")[0][1])

        query(connection, "CREATE SCHEMA nested")
        query(connection, "CREATE VIEW nested.v5 AS SELECT 7 AS n")
        for number in reversed(range(5)):
            query(connection, f"CREATE VIEW nested.v{number} AS SELECT n FROM nested.v{number + 1}")
        job = BackupJob(alone(STANDALONE, unique_cluster()), ROOT, bucket, "tiphys", Selection(("nested",)), parallel=2)
        source = S3Source(bucket, backup_prefix(back_up(job)[0].name))
        query(connection, "DROP SCHEMA nested")
        before = created()
        restore_from(source, Target(STANDALONE, ROOT), name="b", only=["nested"])
        assert (created() - before, query(connection, "TABLE nested.v0")) == (6, [(7,)])
        query(connection, "DROP SCHEMA nested")
