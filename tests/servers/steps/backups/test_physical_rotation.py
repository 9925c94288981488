"""Tests of a physical backup during which root's password is rotated."""

from dataclasses import replace

import pytest

from steps.backups.dump_format.server_schema import Selection
from steps.backups.encryption import Keyring
from steps.backups.physical.protocol import Stage
from steps.core.errors import Temporary
from steps.runbooks.backup.job import BackupJob, back_up
from tests.help.backups.physical import KEY, SOURCE, at_stage, clone_server, sql
from tests.help.backups.server import alone, unique_cluster
from tests.help.mysql.login import login_as


@pytest.mark.variation
def test_backup_starts_over_instead_of_storing_a_password_that_its_clone_rejects(tmp_path, bucket, monkeypatch):
    login = replace(login_as("dba", "old"), renew=lambda _: "new")
    with clone_server(tmp_path / "source", SOURCE):
        topology = alone(SOURCE, unique_cluster())
        job = BackupJob(topology, login, bucket, "tiphys", Selection(), 1, keyring=Keyring.read(KEY), physical=True)
        sql(SOURCE, "CREATE USER dba IDENTIFIED BY 'old'", "GRANT ALL ON *.* TO dba")
        at_stage(monkeypatch, Stage.FILE_COPY, lambda: sql(SOURCE, "ALTER USER dba IDENTIFIED BY 'new'"))
        with pytest.raises(Temporary, match="was rotated"):
            back_up(job)
    assert not bucket.keys(f"backups/{topology.cluster}")
