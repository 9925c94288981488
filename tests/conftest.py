"""Hooks and fixtures for all tests: time limits, signal handling, process cleanup and the programs that tests need."""

import asyncio
import functools
import gc
import inspect
import os
import signal
import sys
from collections.abc import Awaitable, Callable, Iterator
from contextlib import suppress
from pathlib import Path
from types import FrameType
from typing import Any

import botocore.session
import hypothesis
import pytest

from steps.core.polling import use_clock
from tests.help import PROJECT
from tests.help.both_versions import runs_on_both_versions
from tests.help.memory_folder import use_memory_for_temporary_files
from tests.help.programs.needed_programs import note_skip, require
from tests.help.waiting import FastClock
from tiphys.local.process.settings import PLATFORM_VARIABLE

# Show the compared values if an assertion in a helper fails, as pytest does for test files.
pytest.register_assert_rewrite(
    *{".".join(path.relative_to(PROJECT).with_suffix("").parts) for path in (PROJECT / "tests/help").rglob("[!_]*.py")}
    - set(sys.modules)
)

# Use fixed examples and no deadline, so that a failure in CI can be reproduced anywhere.
hypothesis.settings.register_profile(
    "tests", deadline=None, derandomize=True, database=None, suppress_health_check=[hypothesis.HealthCheck.too_slow]
)
hypothesis.settings.load_profile("tests")
# `make soak` uses new examples in each run. A failure prints the line that reproduces it.
hypothesis.settings.register_profile(
    "soak", hypothesis.settings.get_profile("tests"), derandomize=False, print_blob=True
)

# Cache botocore's loader. Otherwise, each of hundreds of S3 clients would parse megabytes of service descriptions.
botocore.session.create_loader = functools.cache(botocore.session.create_loader)

# Collect garbage less often. At the default threshold of 700, collection takes a tenth of the test time.
gc.set_threshold(50_000)

ASYNC_SECONDS = 200.0
"""Time limit for async tests. It is below pytest's timeout, whose traceback shows only the event loop."""

MARK = "TIPHYS_TESTS"
"""Environment variable that identifies the processes that a test run started."""


def pytest_configure(config: pytest.Config) -> None:
    # A shell starts background jobs with SIGINT and SIGQUIT ignored, and nohup ignores SIGHUP.
    # Child processes would inherit SIG_IGN, so replace it with a handler, which exec resets to the default action.
    if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:
        signal.signal(signal.SIGINT, signal.default_int_handler)
    for number in (signal.SIGQUIT, signal.SIGHUP):
        if signal.getsignal(number) is signal.SIG_IGN:
            signal.signal(number, lambda *_: None)
    # Unset these variables, so that tests never use the developer's own platform or cluster.
    for name in ("TIPHYS_HOME", "KUBECONFIG"):
        os.environ.pop(name, None)
    if not hasattr(config, "workerinput"):
        os.environ[MARK] = str(os.getpid())
        config.pluginmanager.register(WholeRun())
        # Soak tests stay on disk, because some of them write much more data.
        if config.option.markexpr.endswith("not soak"):
            use_memory_for_temporary_files()


def pytest_sessionstart(session: pytest.Session) -> None:
    """Handle SIGTERM like Ctrl-C, so that fixtures stop their processes."""

    def interrupt(_number: int, _frame: FrameType | None) -> None:
        session.shouldstop = "SIGTERM"  # Stop even if the current test catches the interrupt.
        signal.raise_signal(signal.SIGINT)

    signal.signal(signal.SIGTERM, interrupt)


class WholeRun:
    """Hooks that run only in the main pytest process.

    With xdist, the main process receives the reports of all workers, but ignores their exit codes.
    """

    def __init__(self) -> None:
        self.running: set[str] = set()

    def pytest_runtest_logstart(self, nodeid: str) -> None:
        self.running.add(nodeid)

    def pytest_runtest_logfinish(self, nodeid: str) -> None:
        self.running.discard(nodeid)

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        """Record each skipped test for `make test`, and each retried test for `make ci`."""
        note_skip(report)
        if report.outcome == "rerun" and (noted := os.environ.get("TIPHYS_RERUNS")):
            with Path(noted).open("a") as file:
                file.write(f"{report.nodeid} {_cause(report)}\n")

    def pytest_collectreport(self, report: pytest.CollectReport) -> None:
        note_skip(report)

    @pytest.hookimpl(trylast=True)
    def pytest_sessionfinish(self, session: pytest.Session) -> None:
        """Kill leftover processes and fail the run, because they could disturb the next one."""
        for test in sorted(self.running):
            print(f"\nInterrupted during {test}")
        leftovers = _started_by(session)
        for pid in leftovers:
            with suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        if leftovers:
            names = ", ".join(f"{pid} ({command})" for pid, command in leftovers.items())
            print(f"\nKilled processes that tests left behind: {names}")
            if session.exitstatus == pytest.ExitCode.OK:
                session.exitstatus = pytest.ExitCode.TESTS_FAILED


def _cause(report: pytest.TestReport) -> str:
    """Return the location and the message of a failure on one line, for readers who see only the end of a CI log."""
    crash = getattr(report.longrepr, "reprcrash", None)
    text = f"{Path(crash.path).name}:{crash.lineno}: {crash.message}" if crash else report.longreprtext
    return " ".join(text.split())[:500]


def _started_by(session: pytest.Session) -> dict[int, str]:
    """Return the running processes that belong to this test run, or to a platform in its temporary directory."""
    folder = session.config._tmp_path_factory.getbasetemp()  # type: ignore[attr-defined]
    marks = (f"{MARK}={os.getpid()}\0", f"{PLATFORM_VARIABLE}={folder}/")
    found = {}
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):  # The process has exited, or belongs to another user.
            environment = "\0" + (process / "environ").read_text(errors="replace")
            if int(process.name) != os.getpid() and any(f"\0{mark}" in environment for mark in marks):
                found[int(process.name)] = (process / "cmdline").read_text(errors="replace").replace("\0", " ")[:100]
    return found


def pytest_itemcollected(item: pytest.Item) -> None:
    """Mark the tests that CI repeats on MySQL 8.4, and give each async test a time limit."""
    if runs_on_both_versions(item):
        item.add_marker(pytest.mark.both_versions)
    # With this limit, a hang fails with a traceback of the waiting line.
    if inspect.iscoroutinefunction(test := getattr(item, "obj", None)):
        item.obj = _bounded(test)  # type: ignore[attr-defined]


def _bounded(test: Callable[..., Awaitable[None]]) -> Callable[..., Awaitable[None]]:
    @functools.wraps(test)
    async def run(*arguments: Any, **named: Any) -> None:
        try:
            async with asyncio.timeout(ASYNC_SECONDS) as limit:
                await test(*arguments, **named)
        except TimeoutError as error:
            if not limit.expired():
                raise
            raise AssertionError(
                f"the test timed out after {ASYNC_SECONDS:.0f} s; the traceback above shows where it was waiting"
            ) from error

    return run


@pytest.hookimpl(wrapper=True)
def pytest_collection() -> Iterator[None]:
    """Freeze the objects created during test collection, so that the garbage collector does not keep scanning them."""
    gc.disable()
    try:
        return (yield)
    finally:
        gc.freeze()
        gc.enable()


@pytest.fixture
def fast_clock() -> Iterator[FastClock]:
    """Skip the sleeps of `steps.core.polling` in this process, so that a test of a timeout does not wait for it."""
    with use_clock(clock := FastClock()):
        yield clock


@pytest.fixture(scope="session")
def versitygw() -> None:
    """Fail the test if versitygw is missing."""
    require("versitygw")


@pytest.fixture(scope="session")
def kubectl_on_path() -> Iterator[None]:
    """Let tests and their fixtures run kubectl by its name."""
    folder = Path(require("kubectl")).parent
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("PATH", f"{os.environ['PATH']}{os.pathsep}{folder}")
        yield
