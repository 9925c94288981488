"""Runs the commands of the quickstart in one shell, from the deployment to the deletion of the copy."""

import os
import re
import shlex
import subprocess
from pathlib import Path

import pytest

from tests.help import PROJECT
from tests.help.scenarios.platform_run import TIPHYS, older_version
from tiphys.local.mysql.packages import find

pytestmark = [pytest.mark.soak, pytest.mark.both_versions, pytest.mark.timeout(2400)]


@pytest.mark.usefixtures("kubectl_on_path")
def test_first_hour_and_rehearsal(platform, request):
    setup, _, page = (PROJECT / "docs/quickstart.md").read_text().partition("## Deploy a cluster")
    connect = re.search(r"connect\(\) .*", setup.partition("## Setup on your own machine")[2])[0]
    script = "\n".join([connect, *re.findall(r"^    (.*)", page, re.MULTILINE)])
    # Other scenarios use the same names, and the cluster needs a version from which it can be upgraded.
    script = script.replace("demo", "first").replace("copy", "rehearsal").replace("VERSION", find().version)
    script = script.replace("deploy-cluster", f"deploy-cluster -p version={older_version()}")
    client = f'mysql() {{ command {shlex.join(find().command("mysql"))} "$@"; }}'
    request.addfinalizer(lambda: platform.kube.delete("innodbclusters", "first"))
    environment = platform.environment | {"PATH": f"{Path(TIPHYS).parent}{os.pathsep}{os.environ['PATH']}"}
    done = subprocess.run(
        ["bash", "-ec", f"{client}\n{script}"], cwd=PROJECT, env=environment, capture_output=True, text=True
    )
    assert done.returncode == 0, done.stdout + done.stderr[-3000:]
    assert "2\t2\t39.00\n" in done.stdout and "2\t2\t39.00\tNULL\n" in done.stdout
    assert re.search(r"verdict +PASS", done.stdout)
    assert platform.kube.find_cluster("rehearsal") is None
