"""The loops of an archiver and a join guard, with a simulated clock and a count of their Kubernetes API requests.

The API server and the members are stand-ins. The archiver's stream makes no API request, and is left out.
"""

import base64
import json
import uuid
from collections import Counter
from contextlib import ExitStack, suppress
from datetime import UTC, datetime
from types import SimpleNamespace
from unittest import mock

from steps.backups.binlogs.members import MemberLog
from steps.clients.kube import heartbeat, variables
from steps.clients.mysql.gtid import GtidSet
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.spec.innodbcluster import ClusterRequest, new_cluster
from steps.cluster.operations import join_guard_event
from steps.cluster.state import login, topology
from steps.core import polling
from steps.core.fence import Fence
from steps.core.own_pod import OwnPod
from steps.orchestration.schedules import key_watch
from steps.runbooks.archive_binlogs import monitor
from steps.runbooks.archive_binlogs import step as archive_step
from steps.runbooks.archive_binlogs.archiver import MONITOR_SHARE
from steps.runbooks.guard_joins import step as guard_step
from tests.help.workflows.rendered_templates import built

POD = OwnPod(namespace="tiphys", name="step", uid="step-uid")
MAX_LAG = 10
GROUP = str(uuid.UUID(int=1))


class _TimeIsUp(BaseException):
    pass


class QuietPods(ExitStack, polling.Clock):
    """The cluster `shop`. Each loop runs by itself, from the time 0 to `seconds`.

    Attributes:
        changes: Functions to call, by the time at which they are due.
        servers: The address of each server. All are ONLINE.
        followed: The time at which the archiver first found a member at each address.
        reconciled: The times at which the guard has checked the primary's event.
    """

    host = "https://api.invalid"

    def __init__(self, seconds):
        super().__init__()
        self.seconds = seconds
        self.changes = {}
        self.servers = {f"shop-{number}": f"127.0.0.{number + 1}" for number in range(3)}
        self.cluster = new_cluster("shop", ClusterRequest(3, 1, version="9.7.1"))
        labels = {"tiphys.dev/binlogs": "on", "tiphys.dev/join-guard": "on"}
        self.cluster["metadata"] |= {"namespace": "tiphys", "uid": "first", "labels": labels}
        self.requests = Counter()
        self.followed = {}
        self.reconciled = []
        self._time = 0.0
        self._kube = Kube(self, "tiphys")
        self.enter_context(polling.use_clock(self))
        self._patch(heartbeat, open_connection=lambda: self)
        self._patch(variables, open_connection=lambda: self)
        self._patch(key_watch, own_pod=lambda: POD, stop_on_sigterm=lambda: str)
        self._patch(monitor, read_logs=self._read_logs)
        self._patch(archive_step, read_logs=self._read_logs, Archiver=self._archiver)
        setup = ("session", "read_cluster_set", "read_restores", "history_of", "open_history", "require_key_if_used")
        self._patch(archive_step, **{name: mock.MagicMock() for name in setup})
        self._patch(login, session=mock.MagicMock())
        self._patch(topology, read_views=self._read_views)
        self._patch(join_guard_event, _reconcile=self._reconcile)

    def archive(self):
        """Return the reason for which the archiver has ended, if it has."""
        watch = archive_step._ClusterWatch(self._kube, self._kube.cluster("shop"), str)
        self._run(lambda: archive_step._archive(self._kube, None, watch, None, MAX_LAG))
        return watch.reason_to_end()

    def guard(self):
        """Return the guard's outputs if it has ended."""
        return self._run(lambda: guard_step._guard(ClusterHandle(self._kube, "shop"), str))

    def count_archiver(self):
        self.requests.clear()
        self._run(self._beat)
        self._run(key_watch.KeyWatch()._watch)
        self.archive()
        return self.requests.total()

    def count_guard(self):
        self.requests.clear()
        self._run(self._beat)
        self.guard()
        return self.requests.total()

    def now(self):
        return self._time

    def sleep(self, seconds):
        self._time += seconds
        if self._time >= self.seconds:
            raise _TimeIsUp
        for due in [each for each in self.changes if each <= self._time]:
            self.changes.pop(due)()

    def wait(self, seconds):
        """Stand in for an event that is never set."""
        self.sleep(seconds)

    def request(self, _method, path, **_options):
        """Stand in for the connection to the API server."""
        resource = path.partition("/namespaces/tiphys/")[2]
        self.requests[resource] += 1
        body = json.dumps(self._object(resource)).encode()
        return SimpleNamespace(status=200, read=lambda: body)

    def _object(self, resource):
        if resource == "pods":
            statuses = {name: {"phase": "Running", "podIP": address} for name, address in self.servers.items()}
            return {"items": [{"metadata": {"name": name}, "status": status} for name, status in statuses.items()]}
        if resource == f"pods/{POD.name}":
            [step] = [
                each for each in built("archive-binlogs")["spec"]["templates"] if each["name"] == "archive-binlogs"
            ]
            return {"metadata": {"uid": POD.uid}, "spec": {"containers": [{**step["container"], "name": "main"}]}}
        if resource == f"secrets/{self.cluster['spec']['secretName']}":
            return {"data": {"rootPassword": base64.b64encode(b"secret").decode()}}
        return self.cluster if resource == "innodbclusters/shop" else {"data": {}}

    def _patch(self, module, **values):
        self.enter_context(mock.patch.multiple(module, **values))

    def _run(self, loop):
        self._time = 0.0
        with suppress(_TimeIsUp):
            return loop()

    def _beat(self):
        heartbeat._beat(Fence(heartbeat._PodReader(POD).look), self)

    def _archiver(self, _archive, group, *_):
        def run(should_stop):
            while not should_stop():
                group.refresh()
                self.followed = {each.address: self._time for each in group.online} | self.followed
                self.sleep(MAX_LAG * MONITOR_SHARE)

        return SimpleNamespace(run=run, transactions=0)

    def _read_logs(self, addresses, _credentials):
        state = {"group": GROUP, "online": True, "time": datetime.now(UTC), "view": str(len(self.servers))}
        state |= {"server_id": 0, "queued": 0, "owned": GtidSet()}
        return [
            MemberLog(pod=pod, address=address, primary=pod == "shop-0", executed=GtidSet(), purged=GtidSet(), **state)
            for pod, address in addresses.items()
            if address == self.servers.get(pod)
        ]

    def _read_views(self, addresses, _credentials, **_options):
        members = tuple(
            topology.Member(
                pod, pod, 3306, "ONLINE", "PRIMARY" if pod == "shop-0" else "SECONDARY", "9.7.1", pod, address
            )
            for pod, address in addresses.items()
        )
        return {each.pod: topology.View(each.id, members, each.is_primary) for each in members}, {}

    def _reconcile(self, member, _credentials, *, is_wanted):
        if member.is_primary and is_wanted:
            self.reconciled.append(self._time)
