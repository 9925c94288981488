"""Tests that `make test` cannot pass by skipping the tests whose program is missing."""

import shutil
import subprocess
import sys

import pytest

from tests.help import PROJECT
from tests.help.programs import needed_programs

NEEDS_S3 = "def test_it(versitygw): pass"
PASSES = "def test_it(): pass"
SKIPS = "import pytest\n@pytest.mark.parametrize('n', range({}))\ndef test_it(n): pytest.skip('no IPv6')"
NEEDS_VECTOR = """
import os, types
from tests.help.mysql import features
def test_it(monkeypatch):
    monkeypatch.setattr(features.packages, "ensure", lambda: types.SimpleNamespace(version=os.environ["TIPHYS_MYSQL"]))
    features.require_feature("VECTOR")
"""
BROKEN_GO = 'test "$1" = version && echo go1.99 && exit; echo "the proxy is down"; exit 1'
WORKING_GO = 'test "$1" = version && echo go1.99 && exit; mkdir "$GOBIN"; cp /bin/true "$GOBIN/versitygw"'


class Project:
    """The real Makefile and hooks with one test in each suite, on a machine that lacks only versitygw."""

    def __init__(self, folder):
        self.folder = folder
        self.bin = folder / ".venv" / "bin"
        self.bin.mkdir(parents=True)
        shutil.copy(PROJECT / "Makefile", folder)
        for suite in ("unit", "servers", "scenarios"):
            (folder / "tests" / suite).mkdir(parents=True)
            self.write_test(suite, PASSES)
        shutil.copy(PROJECT / "tests" / "conftest.py", folder / "tests")
        (folder / "tests" / "help").symlink_to(PROJECT / "tests" / "help")
        self.add_program("python", f'exec {sys.executable} "$@"')
        self.add_program("pytest", f'exec {sys.executable} -m pytest -p no:asyncio "$@"')
        for name in set(needed_programs.PROGRAMS) - {"versitygw"}:
            self.add_program(name, "")
        # PATH has only these programs, so that a versitygw on this machine is not found.
        for name in ("make", "rm", "sed", "nice", "mkdir", "cp"):
            (self.bin / name).symlink_to(shutil.which(name))

    def write_test(self, suite, text):
        (self.folder / "tests" / suite / f"test_{suite}.py").write_text(text)

    def add_program(self, name, script):
        (self.bin / name).write_text(f"#!/bin/sh\n{script}\n")
        (self.bin / name).chmod(0o755)

    def run(self, *command):
        """Return the exit code and the lines of the output, without make's own."""
        environment = {
            "PATH": str(self.bin),
            "HOME": str(self.folder),
            "TMPDIR": str(self.folder),
            "PYTHONPATH": str(self.folder),
        }
        output = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
        done = subprocess.run(command, cwd=self.folder, env=environment, timeout=280, **output)
        return done.returncode, [line for line in done.stdout.splitlines() if not line.startswith("make")]

    def make(self, *arguments):
        """Run make without workers, and without the targets that install Python's packages and MySQL."""
        make = "make --assume-old setup --assume-old mysql"
        return self.run(*make.split(), f"MAKE={make}", "PARALLEL=", "GROUPED=-n0", *arguments)


@pytest.fixture
def project(tmp_path):
    project = Project(tmp_path)
    project.write_test("servers", NEEDS_S3)
    project.add_program("go", BROKEN_GO)
    return project


def test_program_is_built_before_the_tests_that_need_it(project):
    project.add_program("go", WORKING_GO)
    code, lines = project.make("test")
    assert code == 0, lines
    assert sum("1 passed" in line for line in lines) == 3


def test_run_ends_with_the_cause_if_a_program_cannot_be_installed(project):
    code, lines = project.make("test")
    assert code != 0
    assert "versitygw cannot be installed (go install failed: the proxy is down)" in lines[-1]
    assert "TIPHYS_PARTIAL=1" in lines[-1]
    assert not any("test_servers.py" in line for line in lines)


def test_partial_run_ends_with_what_was_skipped_and_why(project):
    code, lines = project.make("test", "TIPHYS_PARTIAL=1")
    assert code == 0, lines
    assert lines[-3].strip() == "1 skipped in tests/servers/test_servers.py: versitygw is not installed"
    assert "the proxy is down" in lines[-2]
    assert lines[-1].endswith("Skipped tests: 1.")


def test_partial_run_fails_if_a_test_fails(project):
    project.write_test("scenarios", "def test_it(): assert False")
    code, lines = project.make("test", "TIPHYS_PARTIAL=1")
    assert code != 0
    assert lines[-1].endswith("Skipped tests: 1.")


def test_test_fails_until_its_program_is_installed(project):
    code, lines = project.run("pytest", "tests/servers")
    assert code == 1
    assert any("versitygw is not installed. Run `make programs`" in line for line in lines), lines
    project.add_program("go", WORKING_GO)
    assert project.make("programs")[0] == 0
    assert project.run("pytest", "tests/servers")[0] == 0


def test_skips_for_a_missing_mysql_feature_are_listed_but_not_counted(project):
    project.add_program("versitygw", "")
    project.write_test("unit", SKIPS.format(needed_programs.MOST_SKIPS))
    project.write_test("scenarios", NEEDS_VECTOR)
    code, lines = project.make("test", "MYSQL=8.4")
    assert code == 0, lines
    assert "   1 skipped in tests/scenarios/test_scenarios.py: needs a feature of MySQL 9.0: VECTOR" in lines


def test_older_version_runs_only_the_marked_tests(project):
    project.add_program("versitygw", "")
    for suite in ("unit", "servers", "scenarios"):
        project.write_test(suite, "def test_it(): assert False")
        on_older = "import os\ndef test_it(): assert os.environ['TIPHYS_MYSQL'] == '8.4'"
        (project.folder / "tests" / suite / f"test_undo_{suite}.py").write_text(on_older)
    code, lines = project.make("test-older")
    assert code == 0, lines
    assert sum("1 passed, 1 deselected" in line for line in lines) == 2


def test_skips_of_all_suites_count_toward_the_limit(project):
    project.add_program("versitygw", "")
    project.write_test("unit", SKIPS.format(needed_programs.MOST_SKIPS))
    project.write_test("scenarios", SKIPS.format(1))
    code, lines = project.make("test")
    assert code != 0
    assert lines[-1].startswith("21 tests were skipped"), lines
