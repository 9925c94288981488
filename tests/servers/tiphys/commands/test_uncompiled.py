"""Tests that an installation without the compiled loops says so."""

import subprocess
import sys

import pytest

from steps.core.compiled import REMEDY

WITHOUT_COMPILED_MODULES = """
import sys
from importlib.machinery import SOURCE_SUFFIXES, FileFinder, SourceFileLoader
from pathlib import Path

import steps
for folder in [path.parent for path in Path(steps.__file__).parent.rglob("*.pxd")]:
    sys.path_importer_cache[str(folder)] = FileFinder(str(folder), (SourceFileLoader, SOURCE_SUFFIXES))
"""
PROGRAMS = {
    "version": "from tiphys.cli import main; main(['--version'])",
    "doctor": "from tiphys.doctor.check_program import check; print(*check(), file=sys.stderr)",
    "scan": """
import io, threading
from steps.clients.mysql.binlog.scanner import Scanner, Screen
from steps.core import compiled
compiled.PATIENCE_SECONDS = 0
for _ in range(2):
    list(Scanner(io.BufferedReader(io.BytesIO())).scan(Screen()))
for thread in threading.enumerate()[1:]:
    thread.join()
""",
}


def remedies(program):
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    assert REMEDY[:20] not in done.stdout
    return " ".join(done.stderr.split()).count(REMEDY)


@pytest.mark.parametrize("name", PROGRAMS)
def test_remedy_is_given_once_and_only_if_it_is_needed(name):
    assert remedies(WITHOUT_COMPILED_MODULES + PROGRAMS[name]) == 1
    assert remedies(f"import sys\n{PROGRAMS[name]}") == 0
