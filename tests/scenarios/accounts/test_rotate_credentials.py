"""Tests of rotate-credentials on the local platform, with real Routers, the archiver and recoveries."""

import random
import time
from collections.abc import Iterator
from contextlib import suppress
from functools import partial

import pytest

from steps.clients.kube.errors import NotFound
from steps.clients.mysql.connection import ROUTER_RW_PORT, Credentials, query, session
from steps.cluster.state.operator.accounts import account_for
from steps.drills.faults.drain.eviction import WORKFLOW_LABEL
from steps.runbooks.rotate_credentials.secret import ACCOUNTS, read_secret
from tests.help.mysql.login import login_as
from tests.help.mysql.login_loop import accepts, login_loop
from tests.help.scenarios.cluster_health import lock_of, topology, wait_until_healthy
from tests.help.scenarios.platform_run import FINAL_PHASES, Finished, Platform, kill_server, wait_for
from tests.help.scenarios.shop_writers import Shop, connect

pytestmark = [pytest.mark.soak, pytest.mark.timeout(1800)]
CLUSTER, ALL = "rotated", "root,operator,router"


@pytest.fixture(scope="module")
def shop(platform: Platform) -> Iterator[Shop]:
    """A cluster with two Routers, a backup from before all rotations, and a running archiver."""
    platform.succeeds("deploy-cluster", cluster=CLUSTER, mycnf="sync_binlog=0;innodb_flush_log_at_trx_commit=2")
    shop = Shop(platform, CLUSTER)
    platform.succeeds("backup", cluster=CLUSTER)
    shop.archive("on")
    yield shop
    shop.archive("off")
    platform.kube.delete("innodbclusters", CLUSTER)


def login(platform: Platform, account: str, cluster: str = CLUSTER) -> Credentials:
    secret = read_secret(platform.kube, platform.kube.cluster(cluster), account)
    return login_as(secret.user, secret.password)


def addresses(platform: Platform) -> list[str]:
    return [member.address for member in wait_until_healthy(platform, CLUSTER).members]


def running_pods(platform: Platform, run: str) -> list[str]:
    return [
        pod["metadata"]["name"] for pod in platform.kube.all("pods", f"{WORKFLOW_LABEL}={run}", "status.phase=Running")
    ]


def test_clients_and_archiver_continue_and_recoveries_keep_their_own_passwords(platform: Platform, shop: Shop) -> None:
    kube, members = platform.kube, addresses(platform)
    old = {account: login(platform, account) for account in ACCOUNTS}
    routers = {pod["metadata"]["uid"] for pod in kube.routers(CLUSTER)}
    shop.commit(f"INSERT INTO {shop.schema}.orders VALUES (1)")
    print(platform.succeeds("rotate-credentials", cluster=CLUSTER, accounts=ALL, dry_run="true").outputs["summary"])
    readers = [lambda: login(platform, "root")]
    with (
        login_loop(members, readers) as direct,
        login_loop([kube.service_address(CLUSTER)], readers, ROUTER_RW_PORT) as routed,
    ):
        first = platform.succeeds("rotate-credentials", cluster=CLUSTER, accounts=ALL, keep_old="true")
        assert accepts(members[0], old["root"])
        archiver = account_for(login(platform, "root"), kube.cluster(CLUSTER).uid)
        wait_for(lambda: accepts(members[0], archiver), "the archiver to change its own password")
        second = platform.succeeds("rotate-credentials", cluster=CLUSTER, accounts="root", discard_old="true")
    print(first.outputs["summary"], second.outputs["summary"], direct, routed, sep="\n")
    # A login can be in progress on a Router when that Router stops.
    assert direct.errors == [] and len(routed.errors) <= 2 * len(routers) and "denied" not in str(routed.errors)
    assert not any(accepts(address, each) for address in members for each in old.values())
    assert not routers & {pod["metadata"]["uid"] for pod in kube.routers(CLUSTER)}
    shown = f"{platform.logs(first)} {first.workflow}"
    assert not [account for account in ACCOUNTS if login(platform, account).password in shown]

    platform.succeeds("rotate-credentials", cluster=CLUSTER, accounts="root")
    shop.commit(f"INSERT INTO {shop.schema}.orders VALUES (2)")
    shop.wait_until_archived()
    (run,) = shop._archivers()
    kube.delete("pods", running_pods(platform, run["metadata"]["name"])[0], grace_seconds=0)
    shop.commit(f"INSERT INTO {shop.schema}.orders VALUES (3)")
    shop.wait_until_archived()

    new = {"create": "true", "servers": 1, "routers": 0, "until": "latest"}
    restored = platform.succeeds("restore", cluster="rotated-copy", backup="latest", from_cluster=CLUSTER, **new)
    try:
        assert restored.outputs["verdict"] == "complete"
        with connect(platform, "rotated-copy") as connection:
            assert query(connection, f"TABLE {shop.schema}.orders") == [(1,), (2,), (3,)]
        copy = topology(platform, "rotated-copy").members[0].address
        assert all(accepts(copy, login(platform, account, "rotated-copy")) for account in ACCOUNTS)
        assert not any(accepts(copy, each) for each in [*old.values(), *(login(platform, name) for name in ACCOUNTS)])
    finally:
        kube.delete("innodbclusters", "rotated-copy")
    recovered = platform.succeeds("recover-table", cluster=CLUSTER, tables=f"{shop.schema}.orders", until="latest")
    assert recovered.outputs["verdict"] == "complete"
    with connect(platform, CLUSTER) as connection:
        assert query(connection, f"TABLE {recovered.outputs['schema']}.orders") == [(1,), (2,), (3,)]
    assert platform.succeeds("verify-backup", cluster=CLUSTER, compare="source").outputs["verdict"] == "PASS"


def test_printed_command_replaces_a_leaked_router_password(platform: Platform, shop: Shop) -> None:
    leaked = login(platform, "router")
    with connect(platform, CLUSTER) as connection:
        query(connection, "ALTER USER %s@'%' IDENTIFIED BY 'Emergency-1'", [leaked.user])
    refused = platform.run("rotate-credentials", cluster=CLUSTER, accounts="router")
    assert refused.phase == "Failed" and login(platform, "router") == leaked
    done = platform.follow(refused.next[0])
    assert done.phase == "Succeeded", platform.logs(done)
    print(refused.outputs["summary"], done.outputs["summary"], sep="\n")
    for address in addresses(platform):
        assert accepts(address, login(platform, "router")) and not accepts(address, leaked)


def has_logged(platform: Platform, pod: str, text: str) -> bool:
    return text in platform.kube.log(pod, "main", lines=100)


def rotate_with_kills(platform: Platform, kills: int) -> Finished:
    """Kill the step's pod at random times while it holds the lock, and submit a new run if Argo gives up."""
    run = platform.submit("rotate-credentials", cluster=CLUSTER, accounts=ALL)
    while True:
        phase = (platform.kube.get("workflows", run).get("status") or {}).get("phase")
        if phase == "Succeeded" or (phase in FINAL_PHASES and "Refused" in platform.logs(platform.ended(run))):
            assert kills == 0, platform.logs(platform.ended(run))
            return platform.ended(run)
        if phase in FINAL_PHASES:
            run = platform.submit("rotate-credentials", cluster=CLUSTER, accounts=ALL)
        pods = [pod for pod in running_pods(platform, run) if "undo" not in pod]
        if kills and pods and lock_of(platform, CLUSTER):
            # The first kills hit the operator's rotation, and the last two hit the Routers' restarts.
            if kills > 2:
                time.sleep(random.uniform(0, 5))
            else:
                wait_for(partial(has_logged, platform, pods[0], "every Router works"), "the Routers' restart")
                time.sleep(random.uniform(0, 0.5))
            with suppress(NotFound):
                platform.kube.delete("pods", pods[0], grace_seconds=0)
                kills -= 1
        time.sleep(0.2)


def test_rotation_survives_five_kills_and_the_cluster_then_survives_a_failover(platform: Platform, shop: Shop) -> None:
    members = addresses(platform)
    old = {account: login(platform, account) for account in ACCOUNTS}
    with login_loop(members, [lambda: login(platform, "root")]) as logins:
        done = rotate_with_kills(platform, 5)
    assert done.phase == "Succeeded" and logins.errors == [], platform.logs(done)
    assert not any(accepts(members[0], each) for each in old.values())
    assert login(platform, "root") != old["root"] and lock_of(platform, CLUSTER) is None

    former = topology(platform, CLUSTER).primary
    with connect(platform, CLUSTER) as connection:
        kill_server(query(connection, "SELECT @@pid_file")[0][0])
    wait_for(lambda: topology(platform, CLUSTER).primary not in (None, former), "a new primary")
    wait_until_healthy(platform, CLUSTER, 400)
    for pod in platform.kube.routers(CLUSTER):
        with session(pod["status"]["podIP"], ROUTER_RW_PORT, login(platform, "root")) as connection:
            assert query(connection, "SELECT @@super_read_only") == [(0,)]

    # A new member starts with the current passwords, and then replays the rotations from the binary log.
    secondary = topology(platform, CLUSTER).secondaries[-1].pod
    platform.succeeds("rebuild-member", cluster=CLUSTER, member=secondary)
    assert all(accepts(address, login(platform, account)) for address in addresses(platform) for account in ACCOUNTS)
