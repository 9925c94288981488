"""Tests what `make test` and `make test-all` select, and that they cannot pass without running their tests."""

import shutil
import subprocess
import sys

import pytest

from tests.help import PROJECT
from tests.help.programs import needed_programs
from tests.help.suite.runner import MOST_SKIPS

pytestmark = pytest.mark.variation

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
TIERS = """
import os, pathlib, pytest
@pytest.mark.quick_cases("a", "s")
@pytest.mark.parametrize(
    "case", ["a", "b", pytest.param("c", marks=pytest.mark.soak), pytest.param("s", marks=pytest.mark.slow)]
)
def test_it(case):
    with open("ran", "a") as file:
        print(case + os.environ.get("TIPHYS_MYSQL", ""), file=file)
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
        (folder / "pytest.ini").write_text(
            "[pytest]\nmarkers =\n variation\n quick_cases\n slow\n soak\n both_versions"
        )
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
        for name in ("make", "nice", "mkdir", "cp", "env", "timeout"):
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
        return self.run(*make.split(), f"MAKE={make}", "ARGS=-n0", *arguments)


@pytest.fixture
def project(tmp_path):
    project = Project(tmp_path)
    project.write_test("servers", NEEDS_S3)
    project.add_program("go", BROKEN_GO)
    return project


def test_program_is_built_before_the_tests_that_need_it(project):
    assert "Run `make programs`" in "".join(project.run("pytest", "tests/servers")[1])
    project.add_program("go", WORKING_GO)
    code, lines = project.make("test")
    assert code == 0, lines
    assert lines[0].startswith("This takes about") and lines[-1].startswith("3 passed, 0 failed, 0 skipped")


def test_run_fails_with_the_cause_if_a_program_cannot_be_installed(project):
    code, lines = project.make("test")
    [message] = [line for line in lines if "versitygw cannot be installed" in line]
    assert code != 0 and "the proxy is down" in message and "TIPHYS_PARTIAL=1" in message
    assert lines[-2] == "Error: servers did not run."


@pytest.mark.parametrize("passes", [True, False])
def test_partial_run_lists_what_was_skipped_and_passes_if_the_other_tests_do(project, passes):
    project.write_test("scenarios", f"def test_it(): assert {passes}")
    code, lines = project.make("test", "TIPHYS_PARTIAL=1")
    assert (code == 0) == passes, lines
    assert "   1 skipped in tests/servers/test_servers.py: versitygw is not installed" in lines
    assert lines[-1].startswith("2 passed, 0 failed, 1 skipped" if passes else "1 passed, 1 failed, 1 skipped")


@pytest.mark.parametrize(("last_skip", "passes"), [(NEEDS_VECTOR, True), (SKIPS.format(1), False)], ids=["8.4", "any"])
def test_skips_of_all_suites_are_limited_except_for_a_missing_mysql_feature(project, last_skip, passes):
    project.add_program("versitygw", "")
    project.write_test("unit", SKIPS.format(MOST_SKIPS))
    project.write_test("scenarios", last_skip)
    code, lines = project.make("test", "MYSQL=8.4")
    assert (code == 0) == passes, lines
    assert lines[-2].startswith("  20 skipped" if passes else "Error: 21 tests were skipped")
    assert lines[-1].startswith("1 passed, 0 failed, 21 skipped")


@pytest.mark.parametrize(
    ("command", "cases", "passed"),
    [
        ("test", "a", 3),
        ("test TESTS=tests/servers/test_undo.py", "a b s", 3),
        ("ci --assume-old lint --assume-old docs", "a s a8.4 s8.4", 6),
        ("test-all", "a b s a8.4 b8.4 s8.4", 8),
        ("test-older", "a8.4 b8.4 s8.4", 3),
    ],
)
def test_target_runs_its_tiers_and_versions(project, command, cases, passed):
    project.add_program("tiphys", "")
    project.add_program("versitygw", "")
    (project.folder / "tests/servers/test_servers.py").unlink()
    (project.folder / "tests/servers/test_undo.py").write_text(TIERS)
    code, lines = project.make(*command.split())
    assert code == 0 and lines[-1].startswith(f"{passed} passed"), lines
    assert (project.folder / "ran").read_text().split() == cases.split()
    assert lines[-1].endswith("; 2 are left to make test-all") == (command == "test")


def test_misspelled_quick_case_is_an_error(project):
    project.write_test("unit", TIERS.replace('quick_cases("a"', 'quick_cases("A"'))
    code, lines = project.make("unit")
    assert code != 0 and "quick_cases of test_it has {'A'}" in "".join(lines)


@pytest.mark.parametrize(
    ("arguments", "cases"),
    [
        ("", "a"),
        ("tests/servers", "a"),
        ("tests/unit tests/servers/test_servers.py", "a b c s"),
        ("tests/servers/test_servers.py::test_it[c]", "c"),
        ("-k test_it[b]", "b"),
        ("-m soak", "c"),
        ("--all-tiers tests/servers", "a b c s"),
    ],
)
def test_pytest_runs_the_quick_tier_unless_tests_are_named(project, arguments, cases):
    project.write_test("servers", TIERS)
    code, lines = project.run("pytest", *arguments.split())
    assert code == 0 and (project.folder / "ran").read_text().split() == cases.split(), lines


def test_plain_pytest_names_missing_programs_and_starts_with_the_unit_tests(project):
    _, lines = project.run("pytest")
    assert next(line for line in lines if line.startswith("tests/")).startswith("tests/unit/")
    assert "Missing programs: versitygw. Run `make programs` to install them." in lines
