"""The cases that replace those of `busy_cases` which need the processes or the files of a local platform."""

from contextlib import suppress

import pytest

from steps.cluster.state.cluster_set import read_cluster_set
from steps.core.errors import StepError
from steps.drills.workload.write_clients import ANSWER_SECONDS
from tests.help.e2e.prerequisites import find_storage_class
from tests.help.local.apiserver import object_of
from tests.help.local.platform import own_subnet
from tests.help.mysql.group import ROOT
from tests.help.mysql.moving_shop import secret_for, source_server, sql
from tests.help.scenarios.platform_run import wait_for
from tests.help.scenarios.shop_writers import connect
from tests.scenarios.conformance import busy_cases
from tests.scenarios.conformance.conformance_cluster import RUN_SECONDS
from tests.scenarios.conformance.conformance_situations import QUICK_DRILL

SOURCE_SCRIPT = f"""
mysqld --initialize-insecure --datadir=/tmp/data
echo "CREATE USER root IDENTIFIED BY '{ROOT.password}';" >/tmp/init.sql
echo "GRANT ALL ON *.* TO root WITH GRANT OPTION;" >>/tmp/init.sql
echo "DROP USER root@localhost;" >>/tmp/init.sql
exec mysqld --datadir=/tmp/data --init-file=/tmp/init.sql --socket=/tmp/socket --pid-file=/tmp/pid --mysqlx=OFF
"""


def repair_cluster(runs):
    """Repair a primary that keeps the application out."""
    with runs.beside_application():
        runs.subject.shop.commit("SET GLOBAL offline_mode = ON")
        checked = runs.platform.run("check-cluster", cluster=runs.subject.name)
        assert checked.next[0]["runbook"] == "repair-cluster", checked.next
        runs.run("repair-cluster", checked.next[0]["parameters"] | {"dry-run": "false"})


def resize_storage(runs):
    found = find_storage_class(runs.platform.api, runs.subject.options.storage_class)
    if not (found and found.get("allowVolumeExpansion")):
        pytest.skip("the storage class cannot expand volumes")
    busy_cases.usual("resize-storage", {"storage": "3Gi"}, leaving=busy_cases.all_members)(runs)
    claims = runs.subject.kube.all("persistentvolumeclaims", f"mysql.oracle.com/cluster={runs.subject.name}")
    assert {claim["status"]["capacity"]["storage"] for claim in claims} == {"3Gi"}


def set_topology(runs):
    """Operator 9.3 and later put each cluster into a ClusterSet, which rules out multi-primary mode."""
    with connect(runs.platform, runs.subject.name) as connection:
        role = read_cluster_set(connection).role
    if role == "none":
        busy_cases.usual("set-topology")(runs)
    else:
        done = runs.platform.run("set-topology", cluster=runs.subject.name, mode="multi-primary")
        assert done.phase == "Failed" and "belongs to a ClusterSet" in runs.platform.logs(done)


def partition(runs):
    drill = {"fault": "partition", "hold-seconds": 15, **QUICK_DRILL}
    trial = runs.platform.run("failover-drill", RUN_SECONDS, cluster=runs.subject.name, **drill)
    if trial.outputs.get("verdict") == "INVALID":
        pytest.skip("the network does not enforce NetworkPolicies")
    busy_cases.MEASURING["failover-drill:partition"](runs)


def quorum_loss(runs):
    """The pool has the timeout of the drill's clients, because the length of this outage depends on it.

    While the operator forces a quorum, the Routers accept no connections, but a session that has kept waiting can
    commit a few times a minute.
    """
    members = busy_cases.all_members(runs.subject)
    with runs.beside_application(members, members, pool_timeout=ANSWER_SECONDS):
        runs.run("failover-drill", {"fault": "quorum-loss", "allow-outage": "true", **QUICK_DRILL})


def full_outage(runs):
    members = busy_cases.all_members(runs.subject)
    with runs.beside_application(members, members, pool_timeout=ANSWER_SECONDS):
        runs.run("failover-drill", {"fault": "full-outage", "allow-outage": "true", **QUICK_DRILL})


def move_in(runs):
    subject = runs.subject
    new = subject.sibling(runs.cleanup)
    new.deploy(servers=1, routers=1)
    new.shop.commit(f"DROP SCHEMA {new.shop.schema}")
    if subject.options.kubeconfig:
        host = source_pod(runs)
    else:
        host = runs.cleanup.enter_context(source_server(runs.platform.home / "source", f"{own_subnet(61)}.9")).address
    login = secret_for(host, ROOT)
    subject.kube.create("secrets", object_of("Secret", "source", stringData=login))
    runs.cleanup.callback(subject.kube.delete, "secrets", "source")
    busy_cases.move_application(runs, new, "source")


def source_pod(runs):
    """Start a plain server from the cluster's image, and return its address."""
    kube = runs.subject.kube
    model = kube.servers(runs.subject.name)[0]["spec"]
    [image] = [each["image"] for each in model["containers"] if each["name"] == "mysql"]
    container = {"name": "mysql", "image": image, "command": ["sh", "-ec", SOURCE_SCRIPT]}
    spec = {"containers": [container], "securityContext": model["securityContext"]}
    kube.create("pods", object_of("Pod", "source", spec=spec))
    runs.cleanup.callback(kube.delete, "pods", "source")

    def address():
        found = kube.get("pods", "source")["status"].get("podIP")
        with suppress(StepError):
            return found and sql(found, "SELECT 1") and found

    return wait_for(address, "the source to start", RUN_SECONDS)


CASES = {
    "failover-drill:full-outage": full_outage,
    "failover-drill:partition": partition,
    "failover-drill:quorum-loss": quorum_loss,
    "failover-drill:restart-container": busy_cases.drill("restart-container", busy_cases.primary),
    "failover-drill:router-kill": busy_cases.drill("router-kill"),
    # The application's DDL waits for locks so often that most game days would be refused.
    "game-day": busy_cases.usual(
        "game-day", {"drills": "switchover:max-write-downtime-seconds=300;accept=running-ddl"}
    ),
    "migrate-in+cut-over": move_in,
    "repair-cluster": repair_cluster,
    "resize-storage": resize_storage,
    "set-topology": set_topology,
}
