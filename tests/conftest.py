"""Hooks and fixtures for all tests: time limits, signal handling, process cleanup and the programs that tests need."""

import asyncio
import functools
import gc
import inspect
import os
import signal
import sys
from collections.abc import Awaitable, Callable, Iterator
from contextlib import nullcontext
from pathlib import Path
from types import FrameType
from typing import Any

import botocore.hooks
import botocore.session
import hypothesis
import pytest
from hypothesis.internal.conjecture import providers

from steps.core.polling import use_clock
from tests.help import PROJECT
from tests.help.programs.needed_programs import require
from tests.help.suite.default_tier import DefaultTier, has_own_selection
from tests.help.suite.leftovers import Leftovers
from tests.help.suite.results import Results, SelectionCount
from tests.help.suite.selection import check_quick_cases, is_left_out_case, runs_on_both_versions
from tests.help.waiting import FastClock
from tiphys.local.process.files import locked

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
# Each new client would also compare hundreds of event names with the former names of other AWS services.
botocore.hooks.EVENT_ALIASES = {}

# Collect garbage less often. At the default threshold of 700, collection takes a tenth of the test time.
gc.set_threshold(50_000)

ASYNC_SECONDS = 200.0
"""Time limit for async tests. It is below pytest's timeout, whose traceback shows only the event loop."""


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--results", type=str, help="File that receives each result, instead of showing the progress.")
    parser.addoption("--all-tiers", action="store_true", help="Also run the slow tests, variations and soak tests.")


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
    # Hypothesis parses every imported source file to use its constants in examples. That is slow, and the fixed
    # examples would depend on which tests are selected.
    if config.getoption("hypothesis_profile", None) != "soak":
        pytest.MonkeyPatch().setattr(providers, "is_local_module_file", lambda _path: False)
    if not has_own_selection(config):
        config.pluginmanager.register(DefaultTier())
    # With xdist, the main process receives the reports of all workers, but only the workers collect tests.
    worker = getattr(config, "workerinput", {}).get("workerid")
    if worker is None:
        config.pluginmanager.register(Leftovers())
        config.pluginmanager.register(Results(config.option.results))
    if worker in (None, "gw0"):
        config.pluginmanager.register(SelectionCount(config.option.results))


def pytest_sessionstart(session: pytest.Session) -> None:
    """Handle SIGTERM like Ctrl-C, so that fixtures stop their processes."""

    def interrupt(_number: int, _frame: FrameType | None) -> None:
        session.shouldstop = "SIGTERM"  # Stop even if the current test catches the interrupt.
        signal.raise_signal(signal.SIGINT)

    signal.signal(signal.SIGTERM, interrupt)


@pytest.hookimpl(wrapper=True)
def pytest_pycollect_makeitem() -> Iterator[None]:
    items = yield
    if items and isinstance(items, list):
        check_quick_cases(items)
    return items


def pytest_itemcollected(item: pytest.Item) -> None:
    """Add the markers that follow from rules, and give each async test a time limit."""
    if is_left_out_case(item):
        item.add_marker(pytest.mark.variation)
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
def pytest_collection(session: pytest.Session) -> Iterator[None]:
    """Let the workers collect one at a time, so that only the first compiles the modules and the others reuse them.

    Afterwards, freeze the objects, so that the garbage collector does not keep scanning them.
    """
    is_worker = hasattr(session.config, "workerinput")
    turn = locked(Path(session.config.option.basetemp).with_name("collection.lock")) if is_worker else nullcontext()
    gc.disable()
    try:
        with turn:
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
