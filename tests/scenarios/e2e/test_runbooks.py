"""The full tier's runs of the runbooks that read or change a cluster. On the local platform, they are soak tests."""

import pytest

from tests.help.scenarios.platform_run import older_version
from tests.scenarios.conformance import busy_cases
from tests.scenarios.conformance.busy_runs import RUN_SECONDS, BusyRuns
from tests.scenarios.conformance.conformance_situations import QUICK_DRILL
from tests.scenarios.e2e import portable_cases
from tests.scenarios.e2e.deployed_cluster import SEED
from tiphys.local.mysql.packages import find

pytestmark = [pytest.mark.soak, pytest.mark.timeout(3600)]

IN_OTHER_TESTS = {
    "create-database",
    "deploy-cluster",
    "failover-drill:crash",
    "node-drain-drill:switchover-first",
    "scale-cluster+switch-primary",
    "upgrade-cluster",
}
CASES = busy_cases.MEASURING | busy_cases.other_cases() | portable_cases.CASES


@pytest.mark.parametrize("case", sorted(CASES.keys() - IN_OTHER_TESTS))
def test_runbook(request, backup_key, runs, case):
    if case == "node-drain-drill":
        request.getfixturevalue("drains")
    CASES[case](runs)


def test_prune_backups(backup_key, runs, subject):
    older, newer = (runs.platform.succeeds("backup", cluster=subject.name).outputs["backup"] for _ in range(2))
    runs.platform.succeeds("prune-backups", cluster=subject.name, max_count=1, dry_run=False)
    assert subject.bucket.keys(f"backups/{newer}/") and not subject.bucket.keys(f"backups/{older}/")


IMPOSSIBLE = {
    "set-config": {"settings": "innodb_flush_method=nonsense"},
    "set-resources": {"cpu": 4000, "pending-timeout-seconds": 5},
}


@pytest.mark.parametrize("runbook", IMPOSSIBLE)
def test_server_that_cannot_start_is_rolled_back(runs, platform, subject, runbook):
    before = subject.kube.cluster(subject.name)["spec"]
    with runs.beside_application([each.pod for each in subject.wait_until_healthy().secondaries]):
        done = platform.run(runbook, RUN_SECONDS, cluster=subject.name, **IMPOSSIBLE[runbook])
    assert done.phase == "Failed" and "was rolled back" in " ".join(platform.logs(done).split()), platform.logs(done)
    assert subject.kube.cluster(subject.name)["spec"] == before and not subject.lock()


def test_freeze(runs_on_new_cluster, version):
    runs = runs_on_new_cluster(version, pod_spec={"shareProcessNamespace": True})
    primary = busy_cases.primary
    busy_cases.usual("failover-drill", {"fault": "freeze", **QUICK_DRILL}, leaving=primary, failing=primary)(runs)


def test_upgrade_of_mysql(shared_cluster, deployed, options):
    versions = options.versions if options.kubeconfig else [older_version(), find().version]
    if len(versions) < 2:
        pytest.skip("an upgrade needs two VERSIONS")
    *_, old, new = versions
    runs = BusyRuns(shared_cluster(old), SEED)
    runs.subject.is_reusable = False
    upgrade = {"version": new, "make-backup": "true", "accept": "series,operator"}
    with runs.beside_application(busy_cases.all_members(runs.subject)):
        done = runs.run("upgrade-cluster", upgrade)
    assert "was not checked" not in runs.platform.logs(done)
    assert {member.version for member in runs.subject.wait_until_healthy().members} == {new}
    runs.subject.version = new
    runs.subject.is_reusable = True
    deployed[new] = deployed.pop(old)
