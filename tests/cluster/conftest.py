"""Fixtures for tests on a real cluster (`make e2e-parts`). They cordon a node and evict their own pods."""

import json
import os
import secrets
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

import pytest

from steps.clients.kube import cordon
from steps.cluster.model.client import Kube, connect
from tests.cluster.real import NAMESPACE, RUN_LABEL, CommandFailed, Object, Real, RecordDrain, wait_for

KUBECONFIG = "TIPHYS_E2E_KUBECONFIG"
"""Environment variable with the kubeconfig of the test cluster.

The tests ignore `KUBECONFIG`, so that they cannot drain a developer's current cluster by accident.
"""
TEST_SECONDS = 1800
FIGURES: list[dict[str, object]] = []
OPERATORS = "app.kubernetes.io/name in (mysql-operator, mysql-local-operator)"
"""Label selector for Oracle's operator and the stand-in from images/mysql-local."""
NODE = "TIPHYS_E2E_NODE"
"""Environment variable that names the node to drain. The default is the first schedulable node."""


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Run the install test first, and give all cluster tests a long timeout because pods can be slow to start."""
    for item in items:
        if item.path.parent == Path(__file__).parent:
            item.add_marker(pytest.mark.timeout(TEST_SECONDS))
    # Run the install test first. It needs a cluster without Tiphys, and the `real` fixture creates service accounts.
    items.sort(key=lambda item: item.path.name != "test_install.py")


@pytest.fixture(scope="session")
def real(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Real]:
    """Return the cluster, with the Tiphys service accounts and RBAC rules installed."""
    named = os.environ.get(KUBECONFIG, "")
    if not named:
        pytest.skip(
            "no cluster was specified; run make e2e-parts KUBECONFIG=/path/to/kubeconfig, which drains one node"
        )
    cluster = Real(Path(named).resolve(), tmp_path_factory.mktemp("accounts"))
    existed = cluster.kubectl("get", "namespace", NAMESPACE, "--ignore-not-found").strip()
    cluster.install()
    yield cluster
    wait_for(lambda: not cluster.all("namespaces", "-l", RUN_LABEL), "the test namespaces to be deleted")
    if not existed:
        cluster.uninstall()


def usable(node: Object) -> bool:
    """Return whether test pods can be scheduled on a node."""
    conditions = node["status"]["conditions"]
    untainted = not [item for item in node["spec"].get("taints") or [] if item["effect"] != "PreferNoSchedule"]
    return untainted and any(item["type"] == "Ready" and item["status"] == "True" for item in conditions)


@pytest.fixture(scope="session")
def nodes(real: Real) -> list[str]:
    """Return the schedulable nodes, starting with the one to drain."""
    names = [node["metadata"]["name"] for node in real.all("nodes") if usable(node)]
    first = os.environ.get(NODE) or (names[0] if names else "")
    if first not in names or len(names) < 2:
        pytest.skip(f"two schedulable nodes are required, including {first or 'the one to drain'}; found: {names}")
    return [first, *(name for name in names if name != first)]


@pytest.fixture(scope="session")
def record_drain() -> RecordDrain:
    """Return a function that records the durations of a drain and of its slowest pod for the test summary."""

    def record(what: str, evictions: Sequence[Mapping[str, Any]], **more: object) -> None:
        durations = {
            f"{eviction['namespace']}/{eviction['pod']}": eviction["gone_seconds"] - eviction["accepted_seconds"]
            for eviction in evictions
        }
        slowest = max(durations, key=lambda pod: durations[pod])
        total = max(eviction["gone_seconds"] for eviction in evictions)
        figures = {
            "what": what,
            "pods": len(evictions),
            "attempts": sum(eviction["attempts"] for eviction in evictions),
            "whole_seconds": round(total, 2),
            "slowest_pod": slowest,
            "slowest_pod_seconds": round(durations[slowest], 2),
            "ratio": round(total / durations[slowest], 2),
        }
        FIGURES.append({**figures, **more})

    return record


@pytest.fixture(scope="session")
def figures() -> list[dict[str, object]]:
    """Return the list of measurements that is printed in the summary."""
    return FIGURES


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    """Print each measurement as a line of JSON."""
    for figures in FIGURES:
        terminalreporter.write_line(json.dumps(figures))


@pytest.fixture
def run() -> str:
    """Return a unique workflow name for this test."""
    return f"e2e-{secrets.token_hex(3)}"


@pytest.fixture
def drained_node(real: Real, nodes: list[str], run: str) -> Iterator[str]:
    """Yield the node to drain, labelled so that the test's pods run only on it.

    After the test, check that the node is no longer cordoned.
    """
    node = nodes[0]
    real.kubectl("label", "node", node, f"{RUN_LABEL}={run}")
    yield node
    real.kubectl("label", "nodes", "--all", f"{RUN_LABEL}-")
    found = real.get("nodes", node)
    left = cordon.is_cordoned(found), cordon.read(found)
    real.kubectl("uncordon", node)
    real.kubectl("annotate", "node", node, f"{cordon.ANNOTATION}-")
    assert left == (False, None), "the test left its node cordoned or annotated"


@pytest.fixture
def namespace(real: Real, run: str) -> Iterator[str]:
    """Create a namespace for this test."""
    real.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": run, "labels": {RUN_LABEL: run}}})
    wait_for(lambda: real.all("serviceaccounts", "-n", run), "the default service account")
    yield run
    for pod in real.pods(run):
        if pod["metadata"].get("finalizers"):
            real.kubectl("patch", "pod", pod["metadata"]["name"], "-n", run, "-p", '{"metadata":{"finalizers":null}}')
    real.kubectl("delete", "namespace", run, "--wait=false")
    real.kubectl("delete", "pods", "--all", "-n", run, "--force", "--grace-period=0")


@pytest.fixture
def connect_as(real: Real, monkeypatch: pytest.MonkeyPatch) -> Iterator[Callable[[str], Kube]]:
    """Return a function that connects as one of the Tiphys service accounts."""
    clients: list[Kube] = []

    def connected(account: str) -> Kube:
        monkeypatch.setenv("KUBECONFIG", str(real.account(account)))
        clients.append(connect(NAMESPACE))
        return clients[-1]

    yield connected
    for kube in clients:
        kube.close()


@pytest.fixture
def drains(connect_as: Callable[[str], Kube]) -> Kube:
    """Return a client with the service account of `node-drain-drill`."""
    return connect_as("tiphys-drains")


@pytest.fixture(scope="module")
def no_operator(real: Real) -> Iterator[None]:
    """Scale the operators to zero, so that they neither modify the tests' InnoDBClusters nor create servers."""
    found = [
        deployment
        for deployment in real.all("deployments", "-A", "-l", OPERATORS)
        if deployment["spec"].get("replicas", 1)
    ]
    for deployment in found:
        meta = deployment["metadata"]
        real.kubectl("scale", "deployment", meta["name"], "-n", meta["namespace"], "--replicas=0")
    wait_for(lambda: not real.all("pods", "-A", "-l", OPERATORS), "the pods to terminate")
    yield
    for deployment in found:
        meta, replicas = deployment["metadata"], deployment["spec"].get("replicas", 1)
        real.kubectl("scale", "deployment", meta["name"], "-n", meta["namespace"], f"--replicas={replicas}")


@pytest.fixture
def cluster(real: Real, run: str, no_operator: None) -> Iterator[str]:
    """Create an InnoDBCluster object without any servers, for tests that only need to annotate it."""
    meta = {"name": run, "namespace": NAMESPACE, "labels": {"tiphys.dev/drills": "allowed"}}
    spec = {"secretName": run, "instances": 3}
    try:
        real.apply({"apiVersion": "mysql.oracle.com/v2", "kind": "InnoDBCluster", "metadata": meta, "spec": spec})
    except CommandFailed as error:
        pytest.skip(f"the operator's CRDs are not installed: {error}")
    yield run
    real.kubectl("delete", "innodbclusters", run, "-n", NAMESPACE, "--ignore-not-found")
