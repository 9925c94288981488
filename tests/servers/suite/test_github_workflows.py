"""Checks the GitHub workflows as far as that is possible without running them."""

import subprocess

import pytest
import yaml

from tests.help import PROJECT
from tests.help.programs.needed_programs import on_demand

FILES = sorted((PROJECT / ".github/workflows").glob("*.yml"))


@pytest.mark.variation
def test_actionlint_accepts_them():
    subprocess.run([on_demand("actionlint"), *FILES], cwd=PROJECT, check=True)


def test_containers_may_partition_the_network():
    jobs = [job for file in FILES for job in yaml.safe_load(file.read_text())["jobs"].values() if "container" in job]
    assert jobs and all("--cap-add SYS_PTRACE" in job["container"]["options"] for job in jobs)
