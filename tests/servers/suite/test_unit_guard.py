"""Tests that a unit test fails if it starts a process or uses a socket, and that the error says where to move it."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.help import PROJECT

pytestmark = pytest.mark.variation

CONFTEST = PROJECT / "tests/unit" / "conftest.py"
TESTS = """
import asyncio, socket, subprocess
from concurrent.futures import ThreadPoolExecutor

def test_process():
    subprocess.run(["true"])

def test_socket():
    socket.create_server(("127.0.0.1", 0))

def test_process_of_a_thread():
    with ThreadPoolExecutor() as pool:
        pool.submit(lambda: subprocess.run(["true"]))

def test_event_loop():
    asyncio.new_event_loop().close()
"""


def test_unit_test_that_uses_a_process_or_socket_fails(tmp_path: Path) -> None:
    (tmp_path / "conftest.py").write_text(CONFTEST.read_text())
    (tmp_path / "test_it.py").write_text(TESTS)
    command = [sys.executable, "-m", "pytest", "-rA", "-p", "no:cacheprovider", "-p", "no:asyncio", str(tmp_path)]
    wide = {**os.environ, "COLUMNS": "500"}
    done = subprocess.run(command, capture_output=True, text=True, timeout=120, cwd=tmp_path, env=wide)
    summary = done.stdout.partition("short test summary info")[2]
    results = dict(line.split("::")[1].partition(" ")[::2] for line in summary.splitlines() if "::" in line)
    assert results.pop("test_event_loop") == "", done.stdout + done.stderr
    for name, action in (
        ("test_process", "start a process"),
        ("test_process_of_a_thread", "start a process"),
        ("test_socket", "listen on a socket"),
    ):
        message = results.pop(name)
        assert f"A unit test may not {action}" in message and "move it to tests/servers" in message
    assert not results
