"""The cluster of the conformance test: what can be observed of it, and how a run on it is interrupted."""

import json
import os
import re
import signal
import uuid
from collections import Counter, defaultdict
from contextlib import ExitStack, contextmanager, suppress

import mysql.connector

from steps.clients.kube.pods import is_ready, is_terminating, name_of
from steps.clients.mysql.connection import SERVER_PORT, query, session
from steps.cluster.locks import cluster_lock, journal
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.spec.innodbcluster import ClusterRequest, new_cluster, new_password, root_secret
from steps.cluster.state.topology import server_addresses
from steps.core.errors import StepError
from steps.core.polling import poll
from steps.core.runbook import declarations
from steps.drills.faults.drain.eviction import WORKFLOW_LABEL
from tests.help.mysql.server_state import SYSTEM_SCHEMAS, SYSTEM_USERS, quote
from tests.help.scenarios.cluster_health import wait_until_healthy
from tests.help.scenarios.platform_run import FINAL_PHASES, UNSYNCED, older_version, wait_for
from tests.help.scenarios.run_steps import phase
from tests.help.scenarios.shop_writers import Shop
from tiphys.local.innodbcluster.names import ANNOTATION_OPERATOR
from tiphys.local.kubelet.node_loss import FROZEN
from tiphys.local.process.launch import main_process

STORAGE_CLASS = "conformance"
RUN_SECONDS = 900
ACCOUNTS = "SELECT user, host, SHA2(CONCAT(authentication_string, IFNULL(user_attributes, '')), 224) FROM mysql.user"
TABLES = f"SELECT table_schema, table_name FROM information_schema.tables WHERE table_schema NOT IN ({SYSTEM_SCHEMAS})"
LEAKED_SESSIONS = "SELECT id FROM performance_schema.processlist WHERE user = 'leaky'"
QUERIES = [
    ("sessions", LEAKED_SESSIONS),
    ("data", f"SELECT schema_name FROM information_schema.schemata WHERE schema_name NOT IN ({SYSTEM_SCHEMAS})"),
    ("data", f"{ACCOUNTS} WHERE user NOT REGEXP {SYSTEM_USERS}"),
    # Each server has its own salt until it is cloned, so a new hash does not always mean a new password.
    ("password hashes", f"{ACCOUNTS} WHERE user REGEXP '^(root|mysqladmin|mysqlrouter)'"),
    # The operator maintains the variables that identify the members.
    ("settings", "SELECT * FROM performance_schema.persisted_variables WHERE variable_name NOT RLIKE 'seeds|address'"),
    ("primary", "SELECT member_id FROM performance_schema.replication_group_members WHERE member_role = 'PRIMARY'"),
    ("fence", "SELECT name FROM performance_schema.replication_group_member_actions WHERE NOT enabled"),
]
WRITES = (
    "SELECT object_schema, object_name, count_write FROM performance_schema.table_io_waits_summary_by_table"
    f" WHERE object_schema NOT IN ({SYSTEM_SCHEMAS}) AND count_write"
)
WORK_TABLES = (
    "SELECT schema_name, table_name FROM information_schema.schemata"
    " LEFT JOIN information_schema.tables ON table_schema = schema_name"
    " WHERE schema_name LIKE 'tiphys%' AND IFNULL(table_name, '') NOT RLIKE '^restore|^import_definitions$'"
)
"""Finds everything in Tiphys's own schemas, except for the permanent records of restores and imports."""
SPEC_ASPECTS = {"version": "version"} | dict.fromkeys(
    ("instances", "router", "podSpec", "datadirVolumeClaimTemplate"), "size"
)
"""The kind of change that each field of an InnoDBCluster's spec stands for. All other fields are settings."""
CHANGED_FIRST = ("innodbclusters", "pods", "persistentvolumeclaims", "secrets", "nodes", "networkpolicies")
RESOURCES = (*CHANGED_FIRST, "configmaps", "services", "statefulsets", "deployments", "poddisruptionbudgets", "jobs")


class Subject:
    """A cluster that need not exist yet. A state of it is a set of facts for each aspect, such as `data`."""

    def __init__(self, platform, bucket, prefix="conform"):
        self.platform, self.kube, self.bucket = platform, platform.kube, bucket
        self.name = f"{prefix}-{uuid.uuid4().hex[:4]}"
        self.secrets = [f"{self.name}-{account}" for account in ("root", "privsecrets", "router")]
        self.locks_seen = set()
        self.is_reusable = True
        self.observer = None

    def deploy(self):
        """Deploy a cluster that every runbook can change: it can be upgraded and resized, and has no ClusterSet."""
        manifest = new_cluster(self.name, ClusterRequest(3, 2, older_version(), UNSYNCED, "1Gi", drills="allowed"))
        manifest["metadata"]["annotations"] = {ANNOTATION_OPERATOR: "9.1"}
        manifest["spec"]["datadirVolumeClaimTemplate"]["storageClassName"] = STORAGE_CLASS
        self.kube.create("secrets", root_secret(self.name, new_password()))
        self.kube.create("innodbclusters", manifest)
        self.wait_until_healthy()
        self.shop = Shop(self.platform, self.name)

    def delete(self):
        if self.kube.find_cluster(self.name):
            self.kube.delete("innodbclusters", self.name)
        wait_for(
            lambda: not self.kube.servers(self.name) + self.kube.routers(self.name),
            "the pods to be deleted",
            RUN_SECONDS,
        )
        own = f"mysql.oracle.com/cluster={self.name}"
        for claim in self.kube.all("persistentvolumeclaims", own):
            self.kube.delete("persistentvolumeclaims", name_of(claim))
        wait_for(lambda: not self.kube.all("persistentvolumeclaims", own), "the claims to be deleted")

    def wait_until_healthy(self):
        group = wait_until_healthy(self.platform, self.name, 600)
        routers = [True] * self.kube.cluster(self.name).router_count
        wait_for(lambda: [is_ready(pod) for pod in self.kube.routers(self.name)] == routers, "the Routers")
        return group

    def connect_all(self, stack):
        """Return a connection to each server that responds, by pod name. `stack` closes them."""
        connections = {}
        for pod, address in server_addresses(self.kube.servers(self.name)).items():
            login = self.observer or root_credentials(self.kube, self.kube.cluster(self.name))
            with suppress(StepError):
                connections[pod] = stack.enter_context(session(address, SERVER_PORT, login, timeout=30))
        return connections

    def everywhere(self, statement):
        """Run a statement on each server, and return the results."""
        with ExitStack() as stack:
            return [query(connection, statement) for connection in self.connect_all(stack).values()]

    def state(self):
        with ExitStack() as stack:
            connections = self.connect_all(stack)
            state = self._read(connections, RESOURCES, _checksums)
        for field, value in (self.kube.find_cluster(self.name) or {}).get("spec", {}).items():
            state[SPEC_ASPECTS.get(field, "settings")].add((field, json.dumps(value, sort_keys=True)))
        for pod in self.kube.servers(self.name):
            if name_of(pod) in connections:
                restarts = sum(container["restartCount"] for container in pod["status"]["containerStatuses"])
                state["servers"].add((name_of(pod), pod["metadata"]["uid"], restarts))
        state["passwords"] = {item for item in state["objects"] if item[0] == "secrets" and item[1] in self.secrets}
        # The archiver keeps writing to binlogs/.
        state["bucket"] = {item for item in self.bucket.keys("").items() if not item[0].startswith("binlogs/")}
        return state

    def _read(self, connections, resources, read_rows):
        state, found = defaultdict(set), Counter()
        for pod, connection in connections.items():
            found.update((aspect, row) for aspect, statement in QUERIES for row in query(connection, statement))
            found.update(("data", row) for row in read_rows(connection))
            state["binary logs"].add((pod, query(connection, "SHOW BINARY LOGS")[0][0]))
        for (aspect, row), servers in found.items():
            state[aspect].add((*row, "on all servers" if servers == len(connections) else "on some servers"))
        for resource in resources:
            for item in self.kube.all(resource, f"!{WORKFLOW_LABEL}"):
                content = json.dumps([item.get("spec"), item.get("data") or {}, is_terminating(item)], sort_keys=True)
                state["objects"].add((resource, name_of(item), item["metadata"]["uid"], hash(content)))
        return state

    def lock(self):
        """Return the name in the cluster lock or in the cluster's journal entry, and remember it in `locks_seen`."""
        locks = [entry.lock for entry in journal.entries(self.kube) if entry.cluster == self.name]
        if resource := self.kube.find_cluster(self.name):
            locks.append(cluster_lock.read_annotation(resource))
        names = {lock.operation for lock in locks if lock}
        self.locks_seen |= names
        return names

    def ended(self, run):
        """Wait for a run to end, and watch the cluster lock meanwhile."""

        def has_ended():
            self.lock()
            return phase(self.platform, run) in FINAL_PHASES

        wait_for(has_ended, f"{run} to end", RUN_SECONDS)
        return self.platform.ended(run)

    def kill_after_first_change(self, runbook, parameters, *, stop=False, lock_is_enough=False, lose=None):
        """Start a run, and kill its step once it has changed something. Return the run, and whether it was hit.

        The step is paused with SIGSTOP while the cluster is read, and runs only briefly between two readings, so it
        cannot finish unnoticed. The lock and the rows of test clients do not count as changes.

        Args:
            stop: Also stop the run, so that the exit handler follows instead of a retry.
            lock_is_enough: Kill the step as soon as it holds the cluster lock.
            lose: Is called with the step's pod instead of the kill.
        """
        with ExitStack() as stack:
            connections = self.connect_all(stack)

            def read():
                if not declarations()[runbook].needs_approval:  # It changes only the bucket.
                    return {"bucket": self.bucket.keys("backups/")}
                with suppress(mysql.connector.Error):  # A server that no longer responds is a change too.
                    return self._read(connections, CHANGED_FIRST, lambda server: query(server, WRITES))

            before = read()
            assert before, "the cluster cannot be read"
            run = self.platform.submit(runbook, cluster=self.name, **parameters)
            for _ in poll(RUN_SECONDS, interval=0.01):
                for pod in self.kube.all("pods", f"{WORKFLOW_LABEL}={run}", "status.phase=Running"):
                    with self._paused(pod["metadata"]["uid"]) as pid:
                        is_locked = self.lock()
                        if pid and (is_locked if lock_is_enough else read() != before):
                            if lose:
                                lose(pod)
                            else:
                                self._kill(run, pid, stop)
                            return run, True
                if phase(self.platform, run) in FINAL_PHASES:
                    break
        return run, False

    def _kill(self, run, pid, stop):
        if stop:
            self.kube.patch("workflows", run, {"spec": {"shutdown": "Stop"}})
        os.kill(pid, signal.SIGKILL)

    @contextmanager
    def _paused(self, uid):
        """Pause the process of a step's pod. Yield its PID if the step has started and not finished, or else None."""
        pid = main_process(self.platform.home, uid, "main")
        _send(pid, signal.SIGSTOP)
        try:
            log = (self.platform.home / "pods" / uid / "main.log").read_text() if pid else ""
            yield pid if "step-started" in log and not re.search("step-(finished|failed)", log) else None
        finally:
            if not (self.platform.home / "pods" / uid / FROZEN).exists():
                _send(pid, signal.SIGCONT)


def _send(pid, number):
    if pid:
        with suppress(ProcessLookupError):
            os.kill(pid, number)


def _checksums(connection):
    for table in query(connection, TABLES):
        yield *table, query(connection, f"SHOW CREATE TABLE {quote(*table)}")[0][1]
        yield *table, query(connection, f"CHECKSUM TABLE {quote(*table)}")[0][1]
