"""Tests that the step image contains everything that the steps need, and that its SBOM is complete."""

import importlib.util
import json
import re
import subprocess
import sys
import tomllib
from pathlib import Path
from typing import Any

import pytest

from tests.help import PROJECT
from workflows.building.containers import IMAGE

DOCKERFILE = (PROJECT / "images" / "step" / "Dockerfile").read_text()

WITHOUT = """
import sys, pkgutil, importlib, pathlib
gone = sys.argv[1].split(",")
class Gone:
    def find_spec(self, name, path=None, target=None):
        if any(name == one or name.startswith(one + ".") for one in gone):
            raise ModuleNotFoundError(f"{name} is not in the image", name=name)
sys.meta_path.insert(0, Gone())
import steps
count = 0
for module in pkgutil.walk_packages(steps.__path__, "steps."):
    if not module.name.endswith("__main__"):
        importlib.import_module(module.name)
        count += 1
from steps.cluster.model.client import connect
kube = connect("default")
try:
    kube.all("pods")
except Exception as error:
    assert type(error).__name__ == "Unreachable", repr(error)
import kubernetes.stream.ws_client, mysql.connector, mysql.connector.plugins.caching_sha2_password
assert not mysql.connector.HAVE_CEXT
print(count)
"""


def removed() -> list[str]:
    """Return the modules that the Dockerfile removes from the Python environment."""
    (paths,) = re.findall(r"rm -rf (kubernetes[^&]*)&&", DOCKERFILE)
    names = [word.replace("*.so", "").replace("/", ".") for word in paths.split() if word != "\\"]
    assert "kubernetes.aio" in names and "_mysql_connector" in names
    return names


@pytest.mark.variation
def test_no_step_imports_what_the_image_leaves_out(tmp_path: Path) -> None:
    unreachable = {
        "apiVersion": "v1",
        "kind": "Config",
        "current-context": "x",
        "contexts": [{"name": "x", "context": {"cluster": "x", "user": "x"}}],
        "clusters": [{"name": "x", "cluster": {"server": "http://127.0.0.1:1"}}],
        "users": [{"name": "x", "user": {"token": "x"}}],
    }
    (tmp_path / "config").write_text(json.dumps(unreachable))
    command = [sys.executable, "-c", WITHOUT, ",".join([*removed(), "cython", "lupa"])]
    done = subprocess.run(
        command, cwd=PROJECT, env={"KUBECONFIG": str(tmp_path / "config")}, capture_output=True, text=True
    )
    assert done.returncode == 0, done.stderr
    assert int(done.stdout) > 80


def test_image_keeps_the_aws_services_that_steps_use() -> None:
    kept = set(re.findall(r"! -name ([a-z0-9-]+)", DOCKERFILE))
    used: set[str] = set()
    for file in (PROJECT / "steps").rglob("*.py"):
        used |= set(re.findall(r"""\.client\(\s*["']([a-z0-9-]+)["']""", file.read_text()))
    assert "s3" in used and used <= kept


def test_image_has_the_python_version_that_the_tests_use() -> None:
    [version] = re.findall(r"^ARG BASE=.*python:([\d.]+)", DOCKERFILE, re.MULTILINE)
    assert version == (PROJECT / ".python-version").read_text().strip()


def test_image_label_and_templates_have_the_project_version() -> None:
    version = tomllib.loads((PROJECT / "pyproject.toml").read_text())["project"]["version"]
    assert f'org.opencontainers.image.version="{version}"' in DOCKERFILE and f"-t {IMAGE} " in DOCKERFILE
    assert IMAGE.endswith(f":{version}")


STATUS = """Package: libssl3t64
Status: install ok installed
Architecture: amd64
Version: 3.5.1-1+deb13u1
Description: Secure Sockets Layer toolkit
 Version: of nothing

Package: left
Status: deinstall ok config-files
Architecture: all
Version: 1
"""


def test_sbom_lists_exactly_the_installed_packages() -> None:
    script = PROJECT / "images" / "step" / "sbom.py"
    spec = importlib.util.spec_from_file_location("sbom", script)
    assert spec is not None and spec.loader is not None
    module: Any = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    (item,) = module.debian_packages(STATUS)
    assert item["purl"] == "pkg:deb/debian/libssl3t64@3.5.1-1%2Bdeb13u1?arch=amd64"
    done = subprocess.run([sys.executable, str(script)], capture_output=True, text=True, check=True)
    listed = json.loads(done.stdout)
    found = {part["name"]: part for part in listed["components"]}
    locked = dict(re.findall(r"^([a-z0-9-]+)==([^ ]+) ", (PROJECT / "images/step/requirements.lock").read_text(), re.M))
    assert locked and {name: found[name]["version"] for name in locked} == locked


@pytest.mark.parametrize("image", ["step", "mysql-local"])
def test_dockerignore_allows_every_copied_path(image: str) -> None:
    allowed = [line[1:] for line in (PROJECT / ".dockerignore").read_text().splitlines() if line.startswith("!")]
    copied = [
        source
        for line in (PROJECT / "images" / image / "Dockerfile").read_text().splitlines()
        if line.startswith("COPY ") and "--from" not in line
        for source in line.split()[1:-1]
    ]
    lacking = [item for item in copied if not any(item == each or item.startswith(f"{each}/") for each in allowed)]
    assert copied and lacking == []


def test_build_downloads_only_packages_with_locked_hashes() -> None:
    commands = re.findall(r"pip --python [^&\n]*", DOCKERFILE)
    assert commands and all("--require-hashes" in each or "--no-index" in each for each in commands)
    _, _, backend = (PROJECT / "images/step/requirements-build.lock").read_text().partition("\n")
    entries = re.split(r"\n(?=\S)", backend)
    assert [each.partition("==")[0] for each in entries] == ["cython", "setuptools"]
    assert all(each in (PROJECT / "requirements.lock").read_text() for each in entries)
