"""Simulates the kubelet and the operator for a real group, so that steps can restart its members."""

import threading
import time
from typing import Any

from steps.clients.mysql.connection import close, connect, query
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.state.topology import read_topology
from tests.help.drills.journal import make_book
from tests.help.local.apiserver import object_of
from tests.help.mysql.group import FORGET, REGISTER, ROOT, Server
from tests.help.waiting import eventually

READY = [{"type": "Ready", "status": "True"}]
REGISTER_SECONDS = 2.0
"""Delay between a member's rejoin in a new pod and its registration in the cluster metadata."""


class Kubelet(threading.Thread):
    """Simulates the kubelet and the operator by restarting the servers of deleted pods and exited containers.

    Attributes:
        broken: Pods whose server is not restarted.
    """

    def __init__(self, kube: Kube, servers: list[Server]) -> None:
        super().__init__(name="kubelet", daemon=True)
        self.kube, self.broken = kube, set[str]()
        self.servers = {f"demo-{number}": server for number, server in enumerate(servers)}
        self._over = threading.Event()
        self._number = 0

    def create_cluster(self, **spec: Any) -> None:
        """Create the InnoDBCluster `demo` with its Secret and pods, and the drill journal."""
        make_book(self.kube)
        login = {"rootUser": "root", "rootPassword": ROOT.password}
        self.kube.create("secrets", object_of("Secret", "demo-secret", stringData=login))
        spec = {"secretName": "demo-secret", "instances": 3, "router": {"instances": 0}, **spec}
        self.kube.create("innodbclusters", object_of("InnoDBCluster", "demo", "mysql.oracle.com/v2", spec=spec))
        for name in self.servers:
            self.create_pod(name)

    def create_pod(self, name: str) -> None:
        labels = {"mysql.oracle.com/cluster": "demo", "component": "mysqld"}
        containers = [{"name": "mysql", "image": "localhost/host:1"}]
        spec = {"containers": containers, "nodeName": "node-1", "terminationGracePeriodSeconds": 9}
        self.kube.create("pods", object_of("Pod", name, labels=labels, spec=spec))
        self.report_running(name)

    def report_running(self, name: str) -> None:
        """Set the pod's status to running, with a new container ID and start time."""
        self._number += 1
        now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
        running = {"name": "mysql", "containerID": f"c{self._number}", "state": {"running": {"startedAt": now}}}
        status = {"phase": "Running", "podIP": self.servers[name].address, "conditions": READY}
        self.kube.patch("pods", name, {"status": {**status, "containerStatuses": [running]}}, subresource="status")

    def run(self) -> None:
        while not self._over.wait(0.25):
            for pod in self.kube.servers("demo"):
                name = str(pod["metadata"]["name"])
                process = self.servers[name].process
                assert process is not None
                if pod["metadata"].get("deletionTimestamp"):
                    server = self.servers[name]
                    own = self.query_one(server.address, "SELECT @@server_uuid")
                    leave(server)
                    self.query_one(self.primary_address(), FORGET, own)
                    self.kube.delete("pods", name, grace_seconds=0)
                    leader = self.primary_address()
                    self.start_server(name, self.create_pod)
                    time.sleep(REGISTER_SECONDS)
                    # Like the operator, register the member only if the primary did not change during the join.
                    if self.primary_address() == leader:
                        self.query_one(leader, REGISTER, server.address, own, name)
                elif process.poll() is not None:
                    self.start_server(name, self.report_running)

    def primary_address(self) -> str:
        """Return the primary's address."""
        return eventually(lambda: read_topology(ClusterHandle(self.kube, "demo")).primary, "a primary").address

    def query_one(self, address: str, sql: str, *values: str) -> str:
        connection = connect(address, 3306, ROOT)
        rows = query(connection, sql, values)
        close(connection)
        return str(rows[0][0]) if rows else ""

    def start_server(self, name: str, report_running: Any) -> None:
        if name not in self.broken:
            server = self.servers[name]
            server.start()
            server.wait()
            # Report the container as running before the server joins the group, as a real kubelet would.
            report_running(name)
            server.join()

    def stop(self) -> None:
        self._over.set()
        self.join(60)


def leave(server: Server) -> None:
    connection = server.connect()
    query(connection, "STOP GROUP_REPLICATION")
    close(connection)
    server.kill()


def started(kubelet: Kubelet) -> dict[str, int]:
    return {name: server.process.pid for name, server in kubelet.servers.items() if server.process}


def primary(kube: Kube) -> str:
    found = read_topology(ClusterHandle(kube, "demo")).primary
    assert found is not None
    return found.pod
