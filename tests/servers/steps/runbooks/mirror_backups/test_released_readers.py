"""Tests that the previous release can plan a recovery from a mirror."""

import os
import subprocess
import sys

import pytest

from tests.help import PROJECT

RECOVERY = """
import os, steps
from steps.backups.binlogs.replay.plan import RecoveryTarget
from steps.backups.recovery.target import find_plan
from steps.clients.s3.bucket import Bucket

assert steps.__file__.startswith(os.getcwd())
print(find_plan(Bucket.from_environment(), "latest", "shop", "tiphys", RecoveryTarget()).last.gtid)
"""


@pytest.mark.soak
@pytest.mark.parametrize("direction", ["to_bucket", "from_bucket"])
def test_release_reaches_the_end_of_a_continuation(site, tmp_path):
    site.made.keyring = None
    for _ in range(2):
        site.made.add(3)
        site.back_up()
        site.made.add(3)
        site.prune_source()
        gaps = site.mirror().gaps
    source = subprocess.check_output(["git", "archive", "2d723fd9", "steps"], cwd=PROJECT)
    subprocess.run(["tar", "-x"], input=source, cwd=tmp_path, check=True)
    environment = os.environ | {"S3_BUCKET": site.copy.name, "S3_PREFIX": site.copy.prefix}
    reached = subprocess.check_output([sys.executable, "-c", RECOVERY], cwd=tmp_path, env=environment, text=True)
    assert gaps and reached.strip() == str(site.made.last.gtids)
