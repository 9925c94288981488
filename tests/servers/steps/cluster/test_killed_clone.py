"""The state of a real server that was killed in the middle of its clone."""

import threading
from contextlib import suppress

import pytest

from steps.backups.physical.seeding import recipient
from steps.clients.mysql.connection import session
from steps.cluster.state.clone_status import FAILED, IN_PROGRESS, read_clone_status
from steps.core.errors import StepError
from tests.help.backups.physical import COPY, SOURCE, clone_server, fill, sql
from tests.help.mysql.group import ROOT
from tests.help.waiting import eventually

pytestmark = pytest.mark.variation

COPYING = "SELECT 1 FROM performance_schema.clone_progress WHERE stage = 'FILE COPY' AND state = 'In Progress'"


def clone_slowly():
    with suppress(StepError), session(COPY, 3306, ROOT, read_timeout=None) as connection:
        sql(COPY, "SET GLOBAL clone_max_data_bandwidth = 1")
        recipient.clone_from(connection, SOURCE, 3306, ROOT)


def status():
    with session(COPY, 3306, ROOT) as connection:
        return read_clone_status(connection)


def test_killed_clone_has_failed(tmp_path):
    with clone_server(tmp_path / "source", SOURCE), clone_server(tmp_path / "copy", COPY) as copy:
        fill(SOURCE, "shop.orders", 1)
        assert status().state == ""
        cloning = threading.Thread(target=clone_slowly)
        cloning.start()
        eventually(lambda: sql(COPY, COPYING), "the copy of the files")
        assert status().state == IN_PROGRESS
        copy.kill()
        cloning.join()
        copy.start()
        copy.wait()

        assert sql(COPY, "SELECT state FROM performance_schema.clone_status") == [(IN_PROGRESS,)]
        assert status().state == FAILED
        errors = []
        with session(COPY, 3306, ROOT) as connection:
            assert not recipient.watch_clone(connection, "another-donor:3307", errors.append)
        assert len(errors) == 1
