"""A pytest plugin that kills the processes that tests left behind and fails the run, because they disturb the next."""

import os
import signal
import tempfile
from contextlib import suppress
from pathlib import Path

import pytest

from tiphys.local.process.settings import PLATFORM_VARIABLE

MARK = "TIPHYS_TESTS"
"""Environment variable that identifies the processes that a test run started."""


def marked(environment):
    """Add the run's mark to the environment of a process that does not inherit the test's."""
    return {**environment, MARK: os.environ.get(MARK, "")}


def new_platform_folder():
    """Create a folder with the run's mark in its name, because a platform's containers do not inherit `MARK`."""
    return Path(tempfile.mkdtemp(prefix=_platform_prefix()))


def _platform_prefix():
    return f"{tempfile.gettempdir()}/tiphys-{os.environ.get(MARK, os.getpid())}-"


class Leftovers:
    def __init__(self):
        os.environ[MARK] = str(os.getpid())

    @pytest.hookimpl(trylast=True)
    def pytest_sessionfinish(self, session):
        leftovers = _started_by(session)
        for pid in leftovers:
            with suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        if leftovers:
            names = ", ".join(f"{pid} ({command})" for pid, command in leftovers.items())
            print(f"\nKilled processes that tests left behind: {names}")
            if session.exitstatus == pytest.ExitCode.OK:
                session.exitstatus = pytest.ExitCode.TESTS_FAILED


def _started_by(session):
    """Return the running processes that belong to this test run, or to one of its platforms."""
    folder = session.config._tmp_path_factory.getbasetemp()
    marks = (f"{MARK}={os.getpid()}\0", f"{PLATFORM_VARIABLE}={folder}/", f"{PLATFORM_VARIABLE}={_platform_prefix()}")
    found = {}
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):  # The process has exited, or belongs to another user.
            environment = "\0" + (process / "environ").read_text(errors="replace")
            if int(process.name) != os.getpid() and any(f"\0{mark}" in environment for mark in marks):
                found[int(process.name)] = (process / "cmdline").read_text(errors="replace").replace("\0", " ")[:100]
    return found
