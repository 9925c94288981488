"""Tests of runbooks before and after `s3-prefix` is set.

These tests start a separate local platform, because the prefix cannot be removed once it is set.
"""

from contextlib import closing

import pytest

from steps.clients.s3.bucket import Bucket
from tests.help.scenarios.platform_run import start, stop
from tests.help.scenarios.schedules import postponed
from tests.help.tiphys.next_command import next_command
from tiphys.local.process.settings import Settings
from tiphys.local.s3.credentials import load_or_make

pytestmark = pytest.mark.soak


@pytest.fixture
def own_platform():
    running = start()
    try:
        with postponed(running.kube):
            yield running
    finally:
        assert not stop(running)


def test_runbooks_write_only_under_the_prefix_and_read_older_data(own_platform, tmp_path):
    platform = own_platform
    platform.succeeds("deploy-cluster", cluster="solo", servers=1, routers=1)
    old = platform.succeeds("backup", cluster="solo").outputs["backup"]
    old_run = platform.succeeds("verify-backup", cluster="solo", backup=old, mode="objects")
    with closing(Bucket(load_or_make(Settings.load(platform.home)).client(), "tiphys")) as root:
        before = set(root.keys(""))
        platform.kube.patch("configmaps", "tiphys-settings", {"data": {"s3-prefix": "/team-a/"}})

        verified = platform.succeeds("verify-backup", cluster="solo", backup=old, mode="objects")
        assert verified.outputs["verdict"] == "PASS"
        assert verified.outputs["report"].startswith("team-a/runs/") and root.get(verified.outputs["report"])
        new = platform.succeeds("backup", cluster="solo", method="operator").outputs["backup"]
        added = set(root.keys("")) - before
        assert {f"team-a/backups/{new}/@.done.json", f"team-a/verifications/{old}/{verified.name}.json"} <= added
        assert all(key.startswith("team-a/") for key in added)

        for run in (old_run, verified):
            assert platform.tiphys("report", run.name, "--out", str(tmp_path / run.name)).returncode == 0
            assert (tmp_path / run.name / "report.json").exists()
        listing = platform.tiphys("backups", "list").stdout
        assert old in listing and new in listing
        platform.succeeds("prune-backups", cluster="solo", max_count=1, dry_run="false")
        assert not root.keys(f"backups/{old}/") and root.keys(f"team-a/backups/{new}/tiphys.json")


def test_import_uses_keys_under_the_prefix(own_platform, tmp_path):
    platform, file = own_platform, tmp_path / "t.sql"
    file.write_text("CREATE TABLE t (id INT PRIMARY KEY); INSERT INTO t VALUES (1);")
    platform.kube.patch("configmaps", "tiphys-settings", {"data": {"s3-prefix": "team-a"}})
    platform.succeeds("deploy-cluster", cluster="solo", servers=1, routers=0)
    with closing(Bucket(load_or_make(Settings.load(platform.home)).client(), "tiphys")) as root:
        dry = platform.tiphys("import", str(file), "-c", "solo", "--schema", "my größe", "--dry-run")
        assert dry.returncode == 0 and len(root.keys("team-a/imports/")) == 1 and not root.keys("imports/"), dry

        done = platform.tiphys(*next_command(dry.stdout))
        assert done.returncode == 0 and "1 table in my größe" in done.stdout and not root.keys("team-a/imports/"), done

        root.put("team-a/imports/own.sql", file.read_bytes())
        own = platform.succeeds("import-sql", cluster="solo", file="imports/own.sql", schema="`a#b`")
        assert "1 table in a#b" in own.outputs["summary"] and root.get("team-a/imports/own.sql")
