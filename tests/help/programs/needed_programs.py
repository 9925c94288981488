"""Installs and finds the programs that tests need.

Run it with `python -m` to install those of `make test`, or the programs that its arguments name.
"""

import asyncio
import os
import shutil
import subprocess
import sys
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.help.programs import conda_programs, debian_programs
from tiphys.local.mysql.debian_packages import DownloadFailed
from tiphys.local.s3 import build

PROGRAMS = ("versitygw", "helm", "kubectl", "promtool", "prometheus-alertmanager")
"""The programs that `make test` needs besides MySQL."""
PARTIAL = "TIPHYS_PARTIAL"
"""Environment variable that accepts a partial run if it is 1."""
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


def on_demand(program: str) -> str:
    """Like `require`, but first install a program that `make test` does not need."""
    install([program])
    return require(program)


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
        return False
    return True


if __name__ == "__main__":
    sys.exit(install(sys.argv[1:] or PROGRAMS))
