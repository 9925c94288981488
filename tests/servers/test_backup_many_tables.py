"""Thousands of tables: what each one more costs in queries, connections and requests. Nothing is timed."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from backup_server import alone, lone_server, test_address, versity_bucket, wait_for_a_free_name
from mysql_group import ROOT, Server

from steps.backup.step import back_up
from steps.dumps import server_schema
from steps.dumps.layout import backup_prefix
from steps.dumps.server_schema import Selection
from steps.dumps.source import S3Source
from steps.mysql.connection import query, session
from steps.restore.load import restore_from
from steps.restore.rows import Target
from steps.s3.bucket import Bucket

ADDRESS = test_address(88, 51)
FEW = 20


@pytest.fixture
def server(tmp_path: Path) -> Iterator[Server]:
    with lone_server(tmp_path, ADDRESS) as one:
        yield one


@pytest.fixture
def bucket(versitygw: None, tmp_path: Path) -> Iterator[Bucket]:
    with versity_bucket(tmp_path, test_address(88, 52)) as made:
        yield made


def test_each_table_costs_a_few_queries_and_no_connection(
    server: Server, bucket: Bucket, monkeypatch: pytest.MonkeyPatch
):
    monkeypatch.setattr(server_schema, "TABLES_PER_QUERY", 9)
    requests = Counter[str]()
    bucket.client.meta.events.register("before-call.s3", lambda **_: requests.update(["requests"]))
    with session(ADDRESS, 3306, ROOT, read_timeout=120) as connection:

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
            made = []

            def backup() -> None:
                made.append(back_up(alone(ADDRESS), ROOT, bucket, "tiphys", Selection(("many",)), parallel=2)[0])

            def restore() -> None:
                source = S3Source(bucket, backup_prefix(made[0].name))
                restore_from(source, Target(ADDRESS, ROOT), name="b", only=["many"], parallel=2)

            wait_for_a_free_name()
            found = [cost(backup)]
            query(connection, "DROP SCHEMA many")
            found.append(cost(restore))
            union = " UNION ALL ".join(f"SELECT id, c{number} FROM many.t{number}" for number in range(tables))
            assert query(connection, union) == [(number, 1) for number in range(tables)]
            query(connection, "DROP SCHEMA many")
            return found

        for few, many, queries in zip(costs(FEW), costs(2 * FEW), (4, 13), strict=True):
            assert many["Connections"] == few["Connections"]
            assert 1 < round((many["Questions"] - few["Questions"]) / FEW) <= queries
            assert 2 * FEW < many["requests"] - few["requests"] <= 5 * FEW
