"""Tests that the client programs in the local MySQL image run."""

import subprocess
from pathlib import Path

from tiphys.local.containers.images import write_clients
from tiphys.local.mysql import packages as mysql_packages


def test_mysqladmin_wrapper_runs(tmp_path: Path) -> None:
    write_clients(mysql_packages.ensure(), tmp_path / "bin")
    ran = subprocess.run([str(tmp_path / "bin/mysqladmin"), "--version"], capture_output=True, text=True, timeout=60)
    assert "mysqladmin" in ran.stdout, ran.stderr
