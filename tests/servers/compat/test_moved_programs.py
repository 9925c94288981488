"""Programs written for earlier releases still run, with a warning for each moved name."""

import subprocess
import sys


def test_deprecation_warning_names_the_importing_line(tmp_path):
    (tmp_path / "old.py").write_text("\nfrom steps.drill.measure import Measured\n")
    result = subprocess.run(
        [sys.executable, "-W", "always", tmp_path / "old.py"], capture_output=True, text=True, check=True
    )
    assert "old.py:2: DeprecationWarning: steps.drill.measure.Measured has moved to steps.drills." in result.stderr


def test_moved_module_runs_under_its_old_name():
    command = [sys.executable, "-m", "tiphys.local.operator.sidecar", "--help"]
    assert "--pod" in subprocess.run(command, capture_output=True, text=True, check=True).stdout
