"""Runs the manual's commands for a pushed mirror, and for a restore from it after the loss of the first bucket."""

import base64
import os
import re
import subprocess
from functools import partial
from pathlib import Path

import pytest

from steps.clients.mysql.connection import query
from tests.help import PROJECT
from tests.help.s3.second_bucket import local_second_bucket
from tests.help.scenarios.local_platform import local_platform
from tests.help.scenarios.platform_run import TIPHYS, UNSYNCED
from tests.help.scenarios.shop_writers import TABLES, Shop, connect
from tiphys.clients.s3 import bucket_of

pytestmark = [pytest.mark.soak, pytest.mark.timeout(1800), pytest.mark.usefixtures("kubectl_on_path")]


def commands_of(page):
    text = (PROJECT / "docs" / page).read_text().replace("orders", "tiphys").replace("shop", "demo")
    return re.findall(r"```sh\n(.*?)```", text, re.DOTALL)


def run_script(platform, folder, script):
    environment = platform.environment | {"PATH": f"{Path(TIPHYS).parent}{os.pathsep}{os.environ['PATH']}"}
    done = subprocess.run(["bash", "-ec", script], cwd=folder, env=environment, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr[-3000:]
    return done.stdout


def test_restore_from_a_pushed_mirror(tmp_path):
    _promotion, create_key, *recovery = commands_of("disaster-recovery.md")
    with local_platform() as platform, local_second_bucket(platform.kube) as secret:
        run = partial(run_script, platform, tmp_path)
        offsite = platform.kube.secret(secret)
        for name in ("accessKey", "secretKey"):
            (tmp_path / name).write_text(f"{offsite[name]}\n")
        (tmp_path / "backup.key").write_bytes(base64.encodebytes(os.urandom(32)))
        run(create_key)
        platform.succeeds("deploy-cluster", cluster="demo", servers=1, routers=1, mycnf=UNSYNCED)
        shop = Shop(platform, "demo")
        platform.succeeds("backup", cluster="demo")
        shop.archive("on")
        with shop.writing():
            shop.wait_for_writes()
        shop.wait_until_archived()

        location = f"{offsite['bucket']} --from-literal=endpoint={offsite['endpoint']}"
        run(
            "".join(commands_of("mirror.md")[:2])
            .replace("tiphys-offsite", location)
            .replace("eu-west-1", offsite["region"])
        )
        platform.kube.delete("innodbclusters", "demo")
        with bucket_of(platform.api) as lost:
            for key in [*lost.keys("backups/"), *lost.keys("binlogs/")]:
                lost.delete(key)

        run("".join(recovery).replace("submit restore", "submit restore -p from-bucket=offsite"))
        with connect(platform, "demo2") as connection:
            rows = {(table, row[0]) for table in TABLES for row in query(connection, f"TABLE {shop.schema}.{table}")}
    assert rows and rows == set(shop.acknowledged)


def test_mirror_on_the_local_platform(tmp_path):
    *_, pull, local = commands_of("mirror.md")
    with local_platform() as platform:
        platform.succeeds("deploy-cluster", cluster="demo", servers=1, routers=0, mycnf=UNSYNCED)
        backup = platform.succeeds("backup", cluster="demo").outputs["backup"]
        assert backup in run_script(platform, tmp_path, local)
        run_script(platform, tmp_path, pull.replace("site-a", "offsite"))
        assert backup in platform.tiphys("backups", "list", "--from-namespace=tiphys").stdout
