"""Tests of incident-report on real failures of a three-server cluster."""

import json
import os
import signal
import tarfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from steps.clients.mysql.connection import SERVER_PORT, query, session
from steps.cluster.model.credentials import root_credentials
from steps.cluster.state.topology import Member
from tests.help.scenarios.cluster_health import topology, wait_until_healthy
from tests.help.scenarios.platform_run import Finished, Platform, wait_for

CLUSTER = "orders"


@pytest.fixture
def orders(platform: Platform) -> Iterator[None]:
    """A cluster that no earlier test has disrupted."""
    platform.succeeds("deploy-cluster", cluster=CLUSTER, routers=1)
    yield
    platform.kube.delete("innodbclusters", CLUSTER)
    wait_for(lambda: not platform.kube.servers(CLUSTER), "the servers to be removed")


def sql(platform: Platform, member: Member, statement: str) -> list[tuple[Any, ...]]:
    credentials = root_credentials(platform.kube, platform.kube.cluster(CLUSTER))
    with session(member.address, SERVER_PORT, credentials) as connection:
        return query(connection, statement)


def process_of(platform: Platform, member: Member) -> int:
    pid = int(Path(sql(platform, member, "SELECT @@pid_file")[0][0]).read_text())
    assert b"mysqld" in Path(f"/proc/{pid}/cmdline").read_bytes()
    return pid


def primary_when_whole(platform: Platform) -> Member:
    """Wait until every server reports all three members in its group, and return the primary."""

    def is_whole() -> bool:
        return [len(view.group) for view in topology(platform, CLUSTER).views.values()] == [3, 3, 3]

    wait_for(is_whole, "all servers to rejoin")
    primary = wait_until_healthy(platform, CLUSTER).primary
    assert primary is not None
    return primary


def download(platform: Platform, done: Finished, folder: Path) -> dict[str, str]:
    """Return the files in a run's report archive. Assert that no file, output or log contains the root password."""
    fetched = platform.tiphys("report", done.name, "--out", str(folder))
    assert fetched.returncode == 0, fetched.stderr
    with tarfile.open(folder / "report.tar.gz") as archive:
        files = {entry.name.partition("/")[2]: archive.extractfile(entry).read().decode() for entry in archive}
    assert files["report.html"] == (folder / "report.html").read_text()
    password = root_credentials(platform.kube, platform.kube.cluster(CLUSTER)).password
    assert password not in "".join([*files.values(), *done.outputs.values(), platform.logs(done)])
    return files


@pytest.mark.soak
@pytest.mark.usefixtures("orders")
def test_each_real_failure_gives_its_cause(platform: Platform, tmp_path: Path) -> None:
    def report(name: str, **parameters: object) -> tuple[dict[str, str], dict[str, str]]:
        done = platform.succeeds("incident-report", cluster=CLUSTER, **parameters)
        print(name, done.outputs)
        return done.outputs, download(platform, done, tmp_path / name)

    primary = primary_when_whole(platform)
    options = ("-p", f"cluster={CLUSTER}", "-p", 'reason=Is "orders" <b>slow</b>?', "-p", "since=2 hours")
    sent = platform.tiphys("trigger", "incident-report", *options, "--wait", "-o", "json")
    assert sent.returncode == 0, sent.stdout + sent.stderr
    done = platform.ended(json.loads(sent.stdout)["metadata"]["name"])
    assert (done.outputs["cause"], done.outputs["health"], done.outputs["primary"]) == ("none", "ok", primary.pod)
    assert done.outputs["report"].startswith(f"runs/{done.name}/")
    assert "&lt;b&gt;slow" in download(platform, done, tmp_path / "healthy")["report.html"]

    for number, cause in ((signal.SIGABRT, "crashed"), (signal.SIGKILL, "killed")):
        os.kill(process_of(platform, primary), number)
        outputs, files = report(cause, reason=f"{primary.pod} restarted")
        assert outputs["cause"] == cause and f"{primary.pod} (the primary)" in outputs["summary"]
        assert outputs["primary"] not in ("", primary.pod)
        assert any(name.startswith(f"logs/{primary.pod}.") and name.endswith("/mysql.0.log") for name in files)
        assert ("Crash dump" in files["report.html"]) == (cause == "crashed")
        primary = primary_when_whole(platform)

    platform.kube.delete("pods", primary.pod)
    outputs, _ = report("deleted")
    assert outputs["cause"] == "pod-deleted" and f"{primary.pod} (the primary)" in outputs["summary"]
    assert outputs["primary"] not in ("", primary.pod)
    primary_when_whole(platform)

    for member in topology(platform, CLUSTER).members:
        sql(platform, member, "SHUTDOWN")
    wait_for(lambda: not topology(platform, CLUSTER).quorum, "the group to stop")
    outputs, files = report("stopped")
    assert outputs["cause"] == "shut-down" and len(json.loads(files["report.json"])["pods"]) == 3
    primary_when_whole(platform)

    # Freeze the servers, so that they accept connections but never answer.
    # The incident report must not blame the freeze on a failure that was injected earlier.
    processes = [process_of(platform, member) for member in topology(platform, CLUSTER).members]
    try:
        for pid in processes:
            os.kill(pid, signal.SIGSTOP)
        outputs, files = report("frozen", wait_seconds=3)
    finally:
        for pid in processes:
            os.kill(pid, signal.SIGCONT)
    assert (outputs["cause"], outputs["health"], outputs["primary"]) == ("unknown", "critical", "")
    assert f"View and GTID set of {CLUSTER}-0" in files["report.html"]
