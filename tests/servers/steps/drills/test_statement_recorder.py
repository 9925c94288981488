"""Tests of the disk space that a rehearsal reports for its statements."""

from contextlib import closing
from unittest import mock

import pytest

from steps.clients.mysql.connection import query
from steps.drills.schema_change import statements
from tests.help.backups.server import lone_server
from tests.help.local.platform import own_subnet

pytestmark = pytest.mark.slow
QUICK = 300
HISTORY = "performance_schema_events_statements_history_long_size=1000"


def test_quick_statements_share_a_measurement_and_no_space_is_missed(tmp_path):
    with lone_server(tmp_path, f"{own_subnet(98)}.85", HISTORY) as server, closing(server.connect()) as admin:
        recorder = statements.Recorder(admin, "root")
        growth = mock.patch.object(recorder._space, "growth", wraps=recorder._space.growth)
        with closing(server.connect()) as migration, growth as measured:
            recorder.skip_earlier()
            for sql in ["CREATE SCHEMA a", "CREATE TABLE a.t (id INT PRIMARY KEY)", *["DO 1"] * QUICK]:
                query(migration, sql)
                migration.ping()
                recorder.collect()
            recorder.measure()
        [(size,)] = query(admin, "SELECT file_size FROM information_schema.innodb_tablespaces WHERE name = 'a/t'")
    assert recorder.count == QUICK + 2 and measured.call_count < QUICK
    assert next(each.extra_bytes for each in recorder.statements if "TABLE" in each.sql) >= size > 0
