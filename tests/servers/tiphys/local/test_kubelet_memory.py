"""Tests of the local kubelet's memory limit."""

import os
import sys
from pathlib import Path

import pytest

from tiphys.local.kubelet.memory import enforce_limit
from tiphys.local.kubelet.runtime import ContainerProcess, new_container_id
from tiphys.local.process.launch import Launch


@pytest.mark.parametrize(("limit", "seconds", "code"), [("32Mi", 60, 137), ("1Gi", 1, 0)])
async def test_process_is_killed_only_above_its_limit(tmp_path: Path, limit: str, seconds: int, code: int) -> None:
    program = f"import time; data = b'x' * (64 << 20); time.sleep({seconds})"
    launch = Launch([sys.executable, "-c", program], {"PATH": os.environ["PATH"]}, tmp_path)
    process = ContainerProcess.start(tmp_path / "main", new_container_id(), launch)
    spec = {"resources": {"limits": {"memory": limit}}}
    assert await enforce_limit(process, spec) == bool(code)
    assert (await process.wait()).code == code
