"""Tests of notifications from real runs. One receiver stays up, and the other is down for several runs of `reap`."""

import pytest

from steps.clients.kube.workflows import running_steps, suspended_nodes
from tests.help.orchestration.notify import receiving, secret
from tests.help.scenarios.platform_run import Platform, wait_for


@pytest.mark.soak
def test_failed_backup_terminated_drill_and_approval_each_give_one_message(platform: Platform, demo: str) -> None:
    kube = platform.kube

    def titles(path: str) -> list[str]:
        # Ignore unrelated notifications, such as those from the hourly check of other scenarios' clusters.
        return [title for title in receiver.titles(path) if title.startswith(("backup on", "failover-drill"))]

    with receiving() as receiver:
        kube.create("secrets", secret(f"{receiver.url('/up')}\r\n{receiver.url('/late')}\r\n"))
        labels = kube.cluster(demo)["metadata"].get("labels") or {}
        waiting = ""
        try:
            receiver.down = {"/late"}
            tested = platform.tiphys("notify", "test")
            assert tested.stdout == "sent    line 1 (JSON)\nfailed  line 2 (JSON): HTTP status 503\n", tested.stderr
            assert tested.returncode == 1

            assert platform.run("backup", cluster=demo, include="no_such_schema").phase == "Failed"
            assert titles("/up") == ["backup on demo failed"], "the hook sends before the run ends"

            kube.label("innodbclusters", demo, {"tiphys.dev/drills": "allowed"})
            drill = platform.submit("failover-drill", cluster=demo, fault="switchover")
            wait_for(lambda: "drill-measure" in running_steps(kube.get("workflows", drill)), "the drill to start")
            assert platform.tiphys("terminate", drill).returncode == 0
            platform.ended(drill)
            platform.run_schedule("reap")

            kube.label("innodbclusters", demo, {"tiphys.dev/environment": "production"})
            waiting = platform.submit("failover-drill", cluster=demo, fault="switchover")
            wait_for(lambda: suspended_nodes(kube.get("workflows", waiting)), "the approval form")
            wait_for(lambda: len(titles("/up")) == 3, "the message about the approval")
            for _ in range(3):
                platform.run_schedule("reap")
            assert receiver.at("/late") == [] and receiver.rejected > 6
            doctor = platform.tiphys("doctor", "--skip-image").stdout
            assert "undelivered messages" in doctor, doctor

            receiver.down = set()
            for _ in range(2):
                platform.run_schedule("reap")
            expected = [
                "backup on demo failed",
                "failover-drill (switchover) on demo was terminated",
                "failover-drill (switchover) on demo is waiting for approval",
            ]
            assert titles("/up") == titles("/late") == expected
            for message in receiver.at("/late"):
                print(f"\n{message['title']}\n{message['message']}")
            assert "no_such_schema" in next(m["message"] for m in receiver.at("/late") if "backup on" in m["title"])
        finally:
            kube.delete("secrets", "tiphys-notify")
            names = ("tiphys.dev/drills", "tiphys.dev/environment")
            kube.label("innodbclusters", demo, {name: labels.get(name) for name in names})
            if waiting:
                platform.tiphys("stop", waiting)
                platform.ended(waiting)
