"""Runs the manual of a move on the local platform, with a failover and an outage of the cluster while it follows."""

import json
import re
import shlex
import subprocess

import pytest

from steps.clients.mysql.connection import ROUTER_RW_PORT
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.state.topology import read_topology
from tests.help import PROJECT
from tests.help.local.apiserver import object_of
from tests.help.local.platform import own_subnet
from tests.help.mysql.moving_shop import MOVER, Ledger, open_shop, secret_of, source_server, sql
from tests.help.programs.needed_programs import require
from tests.help.scenarios.platform_run import UNSYNCED, kill_server, wait_for

pytestmark = [pytest.mark.soak, pytest.mark.both_versions, pytest.mark.timeout(1800)]


@pytest.mark.usefixtures("without_reap")
def test_manual_with_a_failover_and_an_outage(platform, tmp_path, request):
    kube = platform.kube
    platform.succeeds("deploy-cluster", cluster="new", routers=1, binlogs="on", mycnf=UNSYNCED)
    request.addfinalizer(lambda: kube.delete("innodbclusters", "new"))
    root = root_credentials(kube, kube.cluster("new"))
    manual = (PROJECT / "docs/migrate-in.md").read_text().replace("-n orders -p cluster=shop", "-p cluster=new")
    *commands, last = re.findall(r"^    (tiphys submit .*) --wait", manual, re.MULTILINE)

    def group():
        return read_topology(ClusterHandle(kube, "new", root))

    def succeeded(done):
        text = f"{platform.logs(done)} {done.workflow}"
        assert done.phase == "Succeeded" and MOVER.password[-11:] not in text, platform.logs(done)
        return done

    def follow_advice(runbook):
        entries = platform.run("check-cluster", cluster="new").next
        succeeded(platform.follow(next(each for each in entries if each.get("runbook") == runbook)))

    with source_server(tmp_path / "source", f"{own_subnet(61)}.9") as source:
        open_shop(source, gtids=True)
        kube.create("secrets", object_of("Secret", "old-mysql", stringData=secret_of(source)))
        with Ledger((source.address, 3306), (kube.service_address("new"), ROUTER_RW_PORT), rate=20) as ledger:
            for command in commands:
                succeeded(platform.run_command(command))
            platform.run_schedule("schedule-binlogs")
            platform.succeeds("backup", cluster="new")
            assert "with a lag of" in " ".join(platform.tiphys("clusters").stdout.split())
            assert "with a lag of" in platform.succeeds("check-cluster", cluster="new").outputs["summary"]
            platform.succeeds("set-config", cluster="new", settings="group_replication_transaction_size_limit=0")
            for runbook, more in {
                "failover-drill": {"fault": "crash"},
                "restore": {"backup": "latest"},
                "switch-primary": {},
            }.items():
                refused = platform.run(runbook, cluster="new", **more)
                assert refused.phase == "Failed" and "is moving in" in platform.logs(refused)
            paused = succeeded(platform.follow(refused.next[0]))
            platform.succeeds("switch-primary", cluster="new")
            succeeded(platform.follow(paused.next[0]))

            old = group().primary
            kill_server(sql(old, "SELECT @@pid_file", login=root)[0][0])
            wait_for(lambda: (now := group()).primary not in (None, old) and not now.unreachable, "the failover")
            platform.run_schedule("reap")
            wait_for(lambda: group().is_whole, "the old primary to rejoin")
            follow_advice("migrate-in")
            old = group().primary
            kube.delete("pods", old.pod)
            wait_for(lambda: group().unreachable, "the pod to stop")
            wait_for(lambda: not group().unreachable, "the new pod")
            succeeded(platform.follow(platform.run("check-cluster", cluster="new").next[0]))
            wait_for(lambda: group().is_whole, "the new pod to join")
            platform.succeeds("migrate-in", cluster="new")
            for file in [sql(each, "SELECT @@pid_file", login=root)[0][0] for each in group().members]:
                kill_server(file)
            wait_for(lambda: not group().unreachable, "the servers to restart")
            platform.succeeds("repair-cluster", cluster="new", dry_run="false")
            follow_advice("migrate-in")

            name = json.loads(platform.tiphys(*shlex.split(last)[1:], "-o", "json").stdout)["metadata"]["name"]
            wait_for(lambda: platform.tiphys("resume", name, "-p", "approve=YES").returncode == 0, "the approval form")
            done = succeeded(platform.ended(name))
            ledger.wait(on_cluster=True)
        ledger.check(group().members, root)
    assert "report.html" in str(done.workflow["status"]["nodes"])
    # This replays the channel's transactions and the cut-over onto the backup that was made during the move.
    platform.succeeds("verify-backup", cluster="new", compare="source")
    succeeded(platform.follow(done.next[1]))
    subprocess.run([require("kubectl"), *done.next[3]["manual"].split()[3:]], env=platform.environment, check=True)
    assert not kube.find("secrets", "old-mysql")
