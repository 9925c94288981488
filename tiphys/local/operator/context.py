"""State shared by the operator's controllers, both across clusters and within one cluster."""

import asyncio
import logging
from collections.abc import Awaitable, Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import Any

from steps.clients.kube.bodies import decode_secret
from tiphys.local.api.client import Kube
from tiphys.local.api.errors import ApiError, NotFound
from tiphys.local.api.informer import Informer, Key
from tiphys.local.innodbcluster import names
from tiphys.local.innodbcluster.accounts import Account, account
from tiphys.local.innodbcluster.sql import SqlError
from tiphys.local.operator.channels import ChannelRefusals
from tiphys.local.operator.group import GroupError
from tiphys.local.operator.group_monitor import GroupMonitor
from tiphys.local.operator.pod_events import PodEvents
from tiphys.local.operator.registration import Registrations
from tiphys.local.operator.rejoin import RejoinAttempts
from tiphys.local.operator.status_reporter import StatusReporter
from tiphys.local.process.pace import Pace

log = logging.getLogger(__name__)


@dataclass(frozen=True)
class SharedContext:
    """State shared by the controllers of all clusters.

    Attributes:
        clusters: Informer for all InnoDBClusters.
        pods: Informer for the pods of all clusters.
        threads: Thread pool for blocking SQL calls.
        pace: The operator's configured delays.
        is_first_process: Whether this process has started with the local platform, and not after a crash.
    """

    kube: Kube
    clusters: Informer
    pods: Informer
    threads: ThreadPoolExecutor
    pace: Pace
    is_first_process: bool = False


class ClusterContext:
    """State shared by the components of one cluster's controller.

    Args:
        key: Namespace and name of the InnoDBCluster.

    Attributes:
        tasks: Running tasks by key, such as a pod UID or "metadata".
        wake: Set this event to trigger a reconcile immediately.
        monitor: Tracks the group view changes that the operator has received.
        reporter: Writes Events, labels and status.
        registrations: Tracks the members that are not in the metadata yet.
        rejoins: Tracks the members that failed to join.
        channels: Tracks the members that were rejected because of a replication channel.
        events: Tracks the pods whose creation, restart or deletion is being handled.
    """

    def __init__(self, shared: SharedContext, key: Key) -> None:
        self.shared, self.kube, self.key = shared, shared.kube, key
        self.tasks: dict[str, asyncio.Task[None]] = {}
        self.wake = asyncio.Event()
        self.monitor = GroupMonitor(shared.pace.deaf_seconds)
        self.reporter = StatusReporter(shared.kube, self.monitor)
        self.registrations = Registrations(shared.pace.register_seconds)
        self.rejoins = RejoinAttempts()
        self.channels = ChannelRefusals()
        self.events = PodEvents(is_first_process=shared.is_first_process)
        self._secrets: dict[str, dict[str, str]] = {}

    def pods(self, component: str) -> list[dict[str, Any]]:
        """Return the cluster's pods for the component ``mysqld`` or ``mysqlrouter``, sorted by name."""
        labels = {"component": component, names.LABEL_CLUSTER: self.key[1]}
        found = [
            pod
            for (namespace, _), pod in self.shared.pods.objects.items()
            if namespace == self.key[0] and labels.items() <= (pod["metadata"].get("labels") or {}).items()
        ]
        return sorted(found, key=lambda pod: str(pod["metadata"]["name"]))

    async def admin_account(self) -> Account:
        return account(await self._secret("privsecrets"), "clusterAdminUsername", "clusterAdminPassword")

    async def recovery_account(self) -> Account:
        return account(await self._secret("privsecrets"), "recoveryUsername", "recoveryPassword")

    async def router_account(self) -> Account:
        return account(await self._secret("router"), "routerUsername", "routerPassword")

    async def backup_account(self) -> Account:
        return account(await self._secret("backup"), "backupUsername", "backupPassword")

    async def _secret(self, suffix: str) -> dict[str, str]:
        """Read a Secret for each operation, as Oracle's operator does, so that a new password takes effect at once."""
        try:
            secret = await self.kube.get("secrets", f"{self.key[1]}-{suffix}", self.key[0])
            self._secrets[suffix] = decode_secret(secret)
        except NotFound:
            # If the cluster is being deleted, its Secrets may be removed before its pods. Use the last copy.
            if suffix not in self._secrets:
                raise
        return self._secrets[suffix]

    async def in_thread(self, function: Callable[..., Any], *args: Any) -> Any:
        """Run a blocking function, such as an SQL call, in the thread pool."""
        return await asyncio.get_running_loop().run_in_executor(self.shared.threads, lambda: function(*args))

    def start_task(self, key: str, work: Callable[[], Awaitable[None]]) -> None:
        """Start a task unless one with the same key is running. If it fails, log the error and allow a later retry."""
        if key in self.tasks:
            return

        async def guarded() -> None:
            try:
                await work()
            except (SqlError, GroupError, ApiError, OSError) as error:
                log.warning("task-failed", extra={"cluster": self.key[1], "task": key, "error": str(error)})
                await asyncio.sleep(0.5)
            except Exception:
                log.exception("task-failed", extra={"cluster": self.key[1], "task": key})
                await asyncio.sleep(2)
            finally:
                del self.tasks[key]
                self.wake.set()

        self.tasks[key] = asyncio.create_task(guarded())
