"""Tests that install the wheel with `uv tool install` and run `tiphys demo` in an empty directory."""

import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from steps.runbooks.load_sample_data.data import MIN_ROWS
from tests.help import PROJECT
from tests.help.local.platform import free_network
from tests.help.local.taken_port import taken_port
from tests.help.scenarios.platform_run import Platform
from tiphys.local.process.settings import Settings

pytestmark = pytest.mark.both_versions

BIN = Path(sys.executable).parent


def install(folder: Path) -> Path:
    """Install the wheel as a tool and return its executable. `make setup` has cached the locked dependencies."""
    source = folder / "source"  # Build from a copy, because a build leaves files behind and reuses old ones.
    ignore = shutil.ignore_patterns(".*", "__pycache__", "*.egg-info", "build", "dist", "out", "*.so")
    shutil.copytree(PROJECT, source, ignore=ignore)
    environment = {**os.environ, "UV_TOOL_DIR": str(folder / "tools"), "UV_TOOL_BIN_DIR": str(folder / "bin")}

    environment["TIPHYS_COMPILE"] = "never"  # This is how the released wheel is built.

    def uv(*arguments: str | Path) -> None:
        subprocess.run([BIN / "uv", *arguments, "-q", "--python", sys.executable], env=environment, check=True)

    uv("build", "--wheel", "--no-build-isolation", "--out-dir", folder, source)
    shutil.rmtree(source)
    uv("tool", "install", "--constraints", PROJECT / "requirements.lock", *folder.glob("*.whl"))
    return folder / "bin" / "tiphys"


@pytest.mark.variation
def test_the_installed_demo_runs_in_an_empty_folder_with_all_its_ports_taken(tmp_path: Path) -> None:
    program, empty = install(tmp_path), tmp_path / "empty"
    empty.mkdir()
    environment = {key: value for key, value in os.environ.items() if not key.startswith(("PYTHON", "MAKE", "VIRTUAL"))}
    environment["PATH"] = os.pathsep.join(folder for folder in os.get_exec_path() if Path(folder) != BIN)
    environment |= {"XDG_DATA_HOME": str(tmp_path), "KUBECONFIG": str(tmp_path / "another-cluster")}
    with taken_port() as port:
        platform = Platform(tmp_path / "tiphys", free_network(), port)
        ports = dict.fromkeys(("webhook_port", "api_port", "api_tls_port", "s3_port"), port)
        Settings(platform.home, platform.network, **ports).save()
        try:
            # Use a switchover, which takes 30 s less than a crash. test_failover_drill.py tests the crash.
            command = [program, "demo", "--fault=switchover", f"--rows={MIN_ROWS}"]
            done = subprocess.run(command, cwd=empty, env=environment, capture_output=True, text=True, timeout=800)
            left = platform.leftovers()
        finally:
            platform.tiphys("down")
    print(done.stdout)
    assert (done.returncode, done.stderr, left) == (0, f"Using local platform {platform.home}\n", [])
    lines = done.stdout.splitlines()
    assert len(lines) < 40 and max(map(len, lines)) <= 80
    (page,) = empty.glob("out/*/report.html")
    numbers = json.loads(page.with_suffix(".json").read_text())["numbers"]
    for expected in (
        "Asked the group to switch",
        "Verdict: PASS",
        f"Write downtime  {numbers['write_downtime_seconds']:.1f} s",
        f"Lost writes     0 of {numbers['acknowledged_writes']} ",
        str(page.relative_to(empty)),
    ):
        assert expected in done.stdout
