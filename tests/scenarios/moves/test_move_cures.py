"""Follows the advice of a move with a real scratch cluster, restarts and a Router."""

import json
import subprocess

import pytest

from steps.clients.mysql.connection import ROUTER_RW_PORT, query, session
from tests.help.local.apiserver import object_of
from tests.help.local.platform import own_subnet
from tests.help.mysql.login import login_as
from tests.help.mysql.moving_shop import open_shop, secret_of, source_server
from tests.help.programs.needed_programs import require
from tests.help.runbooks.move_cures import paste, run_printed
from tests.help.scenarios.platform_run import UNSYNCED, wait_for

pytestmark = [pytest.mark.timeout(1800), pytest.mark.usefixtures("without_reap")]

CMS = login_as("cms", "of-cms")
SITE = f"""
CREATE USER cms@localhost IDENTIFIED BY '{CMS.password}' DEFAULT ROLE writer;
CREATE TABLE shop.links (url CHAR(9) KEY, digest CHAR(32));
CREATE DEFINER = cms@localhost TRIGGER shop.digest BEFORE INSERT ON shop.links FOR EACH ROW SET NEW.digest = MD5('a');
"""
AGED = f"""
ALTER USER cms@localhost IDENTIFIED WITH mysql_native_password BY '{CMS.password}';
SET GLOBAL innodb_strict_mode = OFF, SESSION innodb_strict_mode = OFF;
CREATE TABLE shop.form (id INT KEY, {", ".join(f"t{n} TEXT" for n in range(12))}) ROW_FORMAT = COMPACT;
"""


@pytest.mark.parametrize(
    ("servers", "script"),
    [
        pytest.param(1, SITE, id="site", marks=pytest.mark.variation),
        pytest.param(3, SITE + AGED, id="aged", marks=[pytest.mark.soak, pytest.mark.both_versions]),
    ],
)
def test_application_works_through_a_router_after_the_advised_steps(platform, tmp_path, request, servers, script):
    kube, name = platform.kube, f"cured{servers}"
    platform.succeeds("deploy-cluster", cluster=name, servers=servers, routers=1, mycnf=UNSYNCED)
    request.addfinalizer(lambda: kube.delete("innodbclusters", name))

    def kubectl(words):
        subprocess.run([require("kubectl"), *words[1:]], env=platform.environment, check=True)

    def insist(runbook, **parameters):
        for _ in range(4):
            done = platform.run(runbook, cluster=name, **parameters)
            print(done.outputs["summary"], done.next)
            if done.phase == "Succeeded":
                return done
            entries = [each for each in done.next if each.get("runbook") != "check-cluster"]
            is_enabled = any("mysql_native_password=ON" in str(each.get("parameters")) for each in entries)
            for entry in entries:
                if entry.get("runbook"):
                    followed = platform.follow(entry)
                    assert followed.phase == "Succeeded", platform.logs(followed)
                elif not run_printed(entry["manual"], source, kubectl) and not is_enabled:
                    statement = entry["manual"].partition(" with ")[2].partition(" and its password")[0]
                    paste(source, f"{statement} '{CMS.password}'")
        pytest.fail(f"The advice leads in a circle: {done.outputs['summary']}")

    with source_server(tmp_path / "source", f"{own_subnet(61)}.9", "8.0.33") as source:
        open_shop(source)
        paste(source, script)
        kube.create("secrets", object_of("Secret", name, stringData=secret_of(source)))
        planned = insist("migrate-in", source=name, dry_run="true")
        assert "The rehearsal has tried" in planned.outputs["summary"]
        assert not [each for each in kube.clusters() if each.name.startswith(f"verify-{name}")]
        platform.succeeds("migrate-in", cluster=name, source=name, rehearse="false")
        insist("cut-over")
        started = platform.tiphys("submit", "cut-over", "-c", name, "-p", "dry-run=false", "-o", "json")
        run = json.loads(started.stdout)["metadata"]["name"]
        wait_for(lambda: platform.tiphys("resume", run, "-p", "approve=YES").returncode == 0, "the approval form")
        assert platform.ended(run).phase == "Succeeded"
    with session(kube.service_address(name), ROUTER_RW_PORT, CMS) as connection:
        query(connection, "INSERT shop.links (url) VALUES ('a')")
        assert query(connection, "SELECT digest FROM shop.links") == [("0cc175b9c0f1b6a831c399e269772661",)]
