"""Makes a unit test fail if it starts a process or uses a socket."""

import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import urllib3  # noqa: F401 (its import binds a socket, to see whether there is IPv6: before a test, not in one)

HERE = Path(__file__).parent
REFUSED = {
    "os.exec": "start a process",
    "os.fork": "start a process",
    "os.forkpty": "start a process",
    "os.posix_spawn": "start a process",
    "os.system": "start a process",
    "subprocess.Popen": "start a process",
    "socket.bind": "listen on a socket",
    "socket.connect": "connect a socket",
    "socket.getaddrinfo": "look up an address",
}
"""The forbidden Python audit events (docs.python.org/3/library/audit_events.html), with their descriptions."""

_refused: list[str] | None = None
"""The forbidden operations that the current test has attempted. None between tests, when the guard is off."""


def _guard(event: str, arguments: tuple[Any, ...]) -> None:
    if _refused is not None and event in REFUSED:
        _refused.append(
            f"A unit test may not {REFUSED[event]} ({event}{arguments[:2]!r:.150}): "
            "move it to tests/servers, or to tests/scenarios if it needs a platform."
        )
        pytest.fail(_refused[-1])


sys.addaudithook(_guard)


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_runtest_protocol(item: pytest.Item) -> Iterator[None]:
    """Forbid subprocesses and sockets for the tests in this folder and their fixtures."""
    global _refused
    _refused = [] if item.path.is_relative_to(HERE) else None
    try:
        return (yield)
    finally:
        _refused = None


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call() -> Iterator[None]:
    """Fail a test even if the code under test caught the guard's exception."""
    result = yield
    if _refused:
        pytest.fail(_refused[0])
    return result
