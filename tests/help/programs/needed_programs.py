"""Installs and finds the programs that tests need, and reports the tests that were skipped.

Run it with `python -m` and one of these commands:

install [PROGRAM...]    install the missing programs; the default is those of `make test`
report                  list what was skipped, and fail if it is too much
"""

from __future__ import annotations

import asyncio
import os
import shutil
import subprocess
import sys
from collections import Counter
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from tests.help.programs import conda_programs, debian_programs
from tiphys.local.mysql.debian_packages import DownloadFailed
from tiphys.local.s3 import build

PROGRAMS = ("versitygw", "helm", "kubectl", "promtool", "prometheus-alertmanager")
"""The programs that `make test` needs besides MySQL."""
PARTIAL = "TIPHYS_PARTIAL"
"""Environment variable that accepts a partial run if it is 1."""
SKIPS = "TIPHYS_SKIPS"
"""Environment variable that names the file in which all processes of `make test` note what they left out."""
SKIPPED = "skipped in "
"""The start of a note about a test. The other notes are about programs."""
MISSING_FEATURE = "needs a feature of MySQL"
"""The start of the reason for a skip that the MySQL version causes. These skips do not count towards `MOST_SKIPS`."""
MOST_SKIPS = 20
"""The number of tests that a complete run may skip, for example because the machine has no IPv6."""
BUILD_SECONDS = 1800.0
INSTALL_ERRORS = (
    build.BuildFailed,
    conda_programs.InstallFailed,
    DownloadFailed,
    subprocess.CalledProcessError,
    OSError,
)
ADVICE = f"To skip the tests that need it, set {PARTIAL}=1."


def is_partial() -> bool:
    return os.environ.get(PARTIAL) == "1"


def find(program: str) -> str | None:
    """Return the path of a program, or None. A program on PATH is preferred, so that other versions can be tested."""
    if program == "versitygw":
        cached = build.built_program()
    elif program in conda_programs.PACKAGES:
        cached = conda_programs.cached(program)
    else:
        cached = debian_programs.cached(program)
    return shutil.which(program) or shutil.which(cached)


def require(program: str) -> str:
    """Return the path of a program. If it is missing, fail the test, or skip it in a partial run."""
    if path := find(program):
        return str(path)
    missing = f"{program} is not installed"
    if is_partial():
        pytest.skip(missing)
    if program in PROGRAMS:
        remedy = "Run `make programs`, or put it on PATH."
    elif program in conda_programs.PACKAGES:
        remedy = "Run `make soak-programs`, or put it on PATH."
    else:
        remedy = "Install it with your system's package manager."
    pytest.fail(f"{missing}. {remedy} {ADVICE}", pytrace=False)


def install(programs: Sequence[str]) -> int:
    """Install the missing programs at the same time, and return the exit code."""
    missing = [program for program in programs if not find(program)]
    if missing:
        print(f"Installing {', '.join(missing)}. This can take a few minutes.", flush=True)
    with ThreadPoolExecutor() as pool:
        installed = list(pool.map(_try_to_install, missing))
    return 0 if all(installed) or is_partial() else 1


def _try_to_install(program: str) -> bool:
    try:
        if program == "versitygw":
            asyncio.run(build.build(BUILD_SECONDS, niceness=0))
        elif program in conda_programs.PACKAGES:
            conda_programs.install(program)
        else:
            debian_programs.install(program)
    except INSTALL_ERRORS as error:
        message = f"{program} cannot be installed ({error}). Correct the cause, or put it on PATH."
        if not is_partial():
            message += f" {ADVICE}"
        print(message, file=sys.stderr, flush=True)
        _note(message)
        return False
    return True


def note_skip(report: pytest.TestReport | pytest.CollectReport) -> None:
    """Note the file and the reason if the report is about a skipped test or module."""
    if report.skipped and not hasattr(report, "wasxfail"):
        _, _, reason = report.longrepr
        _note(f"{SKIPPED}{report.fspath}: {reason.removeprefix('Skipped: ')}")


def _note(text: str) -> None:
    if path := os.environ.get(SKIPS):
        with Path(path).open("a") as file:
            file.write(" ".join(text.split()) + "\n")


def report() -> int:
    """Print the skipped tests and the programs that could not be installed, and return the exit code."""
    path = Path(os.environ[SKIPS])
    notes = path.read_text().splitlines() if path.exists() else []
    skips = Counter(note for note in notes if note.startswith(SKIPPED))
    for note, count in sorted(skips.items()):
        print(f"{count:4} {note}")
    for note in notes:
        if note not in skips:
            print(note)
    counted = sum(count for note, count in skips.items() if f": {MISSING_FEATURE} " not in note)
    if is_partial():
        print(f"{PARTIAL}=1 accepts a partial run. Skipped tests: {skips.total()}.")
    elif counted > MOST_SKIPS:
        print(
            f"{counted} tests were skipped, but a complete run skips at most {MOST_SKIPS}. "
            f"Correct the causes above, or set {PARTIAL}=1 to accept a partial run."
        )
        return 1
    return 0


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["install", *names]:
            sys.exit(install(names or PROGRAMS))
        case ["report"]:
            sys.exit(report())
        case _:
            sys.exit(__doc__)
