"""A cluster of 2 TB in memory, whose third server clones, restarts and applies its backlog on the polling clock."""

import math
from contextlib import contextmanager
from unittest.mock import Mock

from steps.cluster.model.resource import Cluster
from steps.cluster.state import member_progress, topology, waiting
from steps.cluster.state.topology import VIEW_SQL, Member, View, majority_topology
from steps.core import polling
from steps.core.errors import Temporary
from tests.help.mysql.login import login_as

ROOT = login_as("root", "x")
POD, ADDRESS = "demo-2", "10.0.0.2"
GROUP = "aaaaaaaa-aaaa-aaaa-aaaa-aaaaaaaaaaaa"
BYTES, BYTES_PER_SECOND = 2 * 10**12, 300 * 10**6
CLONE_SECONDS = BYTES / BYTES_PER_SECOND
RESTART_SECONDS = 120
HISTORY, BACKLOG = 10**9, 10**7
COMMITS_PER_SECOND = 5000


class MinuteClock(polling.Clock):
    """Each pause takes a minute, so that hours need few polls."""

    seconds = 0.0

    def now(self):
        return self.seconds

    def sleep(self, seconds):
        self.seconds += 60
        assert self.seconds < 12 * 3600, "the wait does not end"


class LargeCluster:
    """The server begins to join at time 0.

    Args:
        clones: Whether it is new. Otherwise it only restarts.
        freezes_at: The time from which it copies and applies nothing.
        loops_after: The seconds after which its clone starts again, every time.
    """

    def __init__(self, *, clones, applies_per_second=6000, freezes_at=math.inf, loops_after=math.inf):
        self.clone_seconds = CLONE_SECONDS if clones else 0
        self.applies_per_second = applies_per_second
        self.freezes_at = freezes_at
        self.loops_after = loops_after
        self.resource = Cluster(metadata={"name": "demo"}, spec={"instances": 3, "router": {"instances": 0}})
        self.kube = Mock(namespace="tiphys", cluster=lambda _: self.resource, servers=lambda _: self.pods())

    def install(self, monkeypatch):
        monkeypatch.setattr(waiting, "read_cluster", self.snapshot)
        monkeypatch.setattr(waiting, "operator_login", lambda *_: login_as("operator", "x"))
        for module in (member_progress, topology):
            monkeypatch.setattr(module, "session", self.session)
        return self

    @property
    def worked(self):
        return min(polling.now(), self.freezes_at) % self.loops_after

    @property
    def committed(self):
        return HISTORY + BACKLOG + int(COMMITS_PER_SECOND * max(0, polling.now() - self._joined_at))

    @property
    def applied(self):
        return min(self.committed, HISTORY + int(self.applies_per_second * (self.worked - self._joined_at)))

    @property
    def _joined_at(self):
        return self.clone_seconds + RESTART_SECONDS

    @property
    def state(self):
        if self.worked < self.clone_seconds:
            return "cloning"
        if self.worked < self._joined_at:
            return "restarting"
        return "ONLINE" if self.applied == self.committed else "RECOVERING"

    def pods(self):
        status = {"conditions": [{"type": "Ready", "status": "True"}]}
        return [
            {"metadata": {"name": f"demo-{n}", "uid": f"pod-{n}"}, "status": {**status, "podIP": f"10.0.0.{n}"}}
            for n in range(3)
        ]

    def snapshot(self, *_):
        states = ["ONLINE", "ONLINE", *([self.state] if self.state.isupper() else [])]
        members = tuple(
            Member(f"u{n}", "", 3306, state, "SECONDARY" if n else "PRIMARY", "9.7.4", f"demo-{n}", f"10.0.0.{n}")
            for n, state in enumerate(states)
        )
        views = {member.pod: View(member.id, members) for member in members}
        return waiting.ClusterSnapshot(self.resource, self.pods(), [], majority_topology("demo", 3, views, {}))

    @contextmanager
    def session(self, host, _port, login, **_):
        if host == ADDRESS and self.state == "restarting":
            raise Temporary("Connection refused.")
        if host == ADDRESS and self.state == "cloning" and login.user == ROOT.user:
            raise Temporary("Access denied.")
        yield _Connection(lambda sql: self._rows(sql, is_joining=host == ADDRESS))

    def _rows(self, sql, *, is_joining):
        if "clone_status" in sql:
            is_cloned = is_joining and self.clone_seconds
            return (
                [("In Progress" if self.state == "cloning" else "Completed", "donor:3306", 7, 0, "")]
                if is_cloned
                else []
            )
        if "clone_progress" in sql:
            return [("FILE COPY", int(self.worked * BYTES_PER_SECOND), BYTES)]
        if sql == VIEW_SQL:
            return [("own", "", 3306, "RECOVERING", "SECONDARY", "9.7.4")]
        if "@@server_uuid" in sql:
            return [("own", 1)]
        assert sql == "SELECT @@global.gtid_executed"
        return [(f"{GROUP}:1-{self.applied if is_joining else self.committed}",)]


class _Connection:
    with_rows = True

    def __init__(self, answer):
        self._answer = answer
        self._rows = []

    def cursor(self):
        return self

    def execute(self, sql, *_):
        self._rows = self._answer(sql)

    def fetchall(self):
        return self._rows

    def close(self):
        pass
