"""Tests of the sizes by which tables are ordered, and of checks that take long."""

import json
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

import pytest

from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.manifest import MANIFEST, Manifest
from steps.backups.dump_format.metadata import read_plan
from steps.backups.dump_format.source import S3Source, read_all
from steps.backups.loading.rows import Target
from steps.clients.mysql.connection import kill_session, query, session
from steps.core.errors import Temporary
from steps.orchestration.verification import content
from steps.runbooks.verify_backup import physical
from tests.help.mysql.group import MEMBER, ROOT
from tests.help.waiting import eventually

pytestmark = pytest.mark.variation


def test_size_of_a_table_includes_its_partitions(source):
    source.commit("CREATE TABLE app.`é x-1` (id INT PRIMARY KEY) PARTITION BY HASH (id) PARTITIONS 3")
    source.commit("CREATE TABLE app.plain (id INT PRIMARY KEY)")
    source.commit("CREATE TABLE app.shared (id INT PRIMARY KEY) TABLESPACE innodb_system")
    tables = [SimpleNamespace(meta=SimpleNamespace(schema="app", table=name)) for name in ("é x-1", "plain", "shared")]
    with session(MEMBER, 3306, ROOT) as connection:
        partitioned, plain, shared = physical._table_sizes(connection, tables).values()
    assert partitioned == 3 * plain
    assert plain > shared > 0


@pytest.fixture
def compare(source):
    source.commit("CREATE TABLE app.t (id INT PRIMARY KEY)", "INSERT INTO app.t VALUES (1), (2)")
    source.commit("CREATE TABLE app.keyless (id INT NOT NULL UNIQUE)", "INSERT INTO app.keyless VALUES (10)")
    dump = S3Source(source.bucket, backup_prefix(source.back_up()))
    manifest = Manifest.parse(read_all(dump, MANIFEST))
    return lambda: content.compare_tables(Target(MEMBER, ROOT), read_plan(dump), manifest, 1)


def test_progress_includes_check_table(compare, capsys):
    assert not any(table.bad for table in compare())
    events = map(json.loads, capsys.readouterr().err.splitlines())
    last = [each for each in events if each["event"] == "progress-reported"][-1]
    assert last["done"] == last["total"] > len("1\n2\n10\n")


def test_check_has_no_time_limit_but_ends_with_its_connection(compare, monkeypatch):
    timeouts = []

    def recording_session(*arguments, **options):
        timeouts.append(options["read_timeout"])
        return session(*arguments, **options)

    monkeypatch.setattr(content, "session", recording_session)
    waiting = "SELECT id FROM information_schema.processlist WHERE state = 'Waiting for table metadata lock'"
    with ThreadPoolExecutor(1) as pool, session(MEMBER, 3306, ROOT) as blocker:
        query(blocker, "LOCK TABLES app.t WRITE")
        running = pool.submit(compare)
        ((session_id,),) = eventually(lambda: query(blocker, waiting))
        kill_session(blocker, session_id)
        with pytest.raises(Temporary):
            running.result(timeout=60)
    assert timeouts == [None]
