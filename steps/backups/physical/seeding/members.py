"""Clones a backup into the other servers of a new cluster while the first server clones it.

The operator seeds only the first server. It adds the others with incremental recovery if they have the transactions
that the first server's binary log lacks, and otherwise clones them from it, one at a time (``join_instance`` in
9.3.0-2.2.4). A server that cannot be seeded here is therefore simply left to the operator.

A clone replaces the operator's account, and the operator stops working on a cluster if one server rejects its password
(``diagnose_instance``). The end of the first server's clone is therefore held back until all others accept it again.
"""

import threading
from dataclasses import replace

from steps.backups.loading.rows import Target
from steps.backups.physical.donor import Donor, Offer
from steps.backups.physical.frames import object_name
from steps.backups.physical.protocol import Stage
from steps.backups.physical.seeding import recipient
from steps.backups.physical.seeding.streams import HeldBackup, SharedBackup
from steps.backups.physical.stored import DDL, PhysicalBackup
from steps.clients.kube.api import Object
from steps.clients.kube.pods import name_of
from steps.clients.mysql.connection import SERVER_PORT, Connection, Credentials, query, session
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.resource import Cluster
from steps.cluster.model.spec.innodbcluster import new_password, pod_name
from steps.cluster.state.clone_status import COMPLETED, IN_PROGRESS, read_clone_status
from steps.cluster.state.operator.accounts import internal_accounts, names_in_secrets, operator_login
from steps.cluster.state.operator.sidecar import is_configured
from steps.cluster.state.topology import server_addresses
from steps.core.errors import StepError
from steps.core.log import log
from steps.core.polling import now

START_SECONDS = 120.0
"""How long the first server's clone waits for the other servers to start."""


class OtherServers:
    """Seeds all servers of a cluster except the first. Call `advance` until the group exists, and `close` in any case.

    Attributes:
        offer: The backup and the account for these servers.
        for_first: The backup for the first server, which shares their reading.
    """

    def __init__(self, kube: Kube, backup: PhysicalBackup) -> None:
        self._kube, self._shared = kube, SharedBackup(backup)
        self._data = HeldBackup(self._shared)
        self.offer = Offer(self._data, Credentials("root", new_password()))
        self.for_first = HeldBackup(self._data, only=object_name(Stage.DONE, DDL))
        self._clones: dict[str, threading.Thread] = {}
        self._errors: dict[str, str] = {}
        self._given_up: set[str] = set()
        self._deadline: float | None = None  # It is set when the first server begins to clone.

    @property
    def sent(self) -> int:
        return sum(playback.sent for playback in self.offer.playbacks.copy().values())

    def close(self) -> None:
        self._data.released.set()
        self.for_first.released.set()

    def advance(self, cluster: Cluster, pods: list[Object], donor: Donor, root: Credentials) -> str:
        """Take the next step on each server, and describe what the first server still has to wait for."""
        if donor.playbacks and self._deadline is None:
            self._deadline = now() + START_SECONDS
        by_name, waiting = {name_of(pod): pod for pod in pods}, {}
        for name in (pod_name(cluster.name, index) for index in range(1, cluster.server_count)):
            try:
                waiting[name] = self._advance(cluster, name, by_name.get(name), donor, root)
            except StepError as error:
                waiting[name] = str(error)
        unstarted = [name for name, reason in waiting.items() if reason and name not in self._clones]
        if self._deadline and not self._data.released.is_set() and (not unstarted or now() > self._deadline):
            self._shared.recipients = 1 + len(self._clones.keys() - self._given_up)
            self._data.released.set()
        reasons = "; ".join(f"{name}: {reason}" for name, reason in waiting.items() if reason)
        if not reasons and self._data.released.is_set():
            self.for_first.released.set()
        return reasons

    def _advance(self, cluster: Cluster, name: str, pod: Object | None, donor: Donor, root: Credentials) -> str:
        # Until the first server clones from this donor, it may already have the data, and the operator may be at work.
        may_start = bool(self._deadline) and not self._data.released.is_set()
        address = pod and is_configured(pod) and server_addresses([pod]).get(name)
        if not address:
            if name in self._clones or may_start:
                return "has not started"
            return self._give_up(name, "it did not start in time") if self._deadline else ""
        clone = self._clones.get(name)
        if clone and clone.is_alive():
            return "the clone has not finished"
        with session(address, SERVER_PORT, root, what=name) as connection:
            state = read_clone_status(connection).state
            if state == COMPLETED:
                self._admit(connection, name, address, operator_login(ClusterHandle(self._kube, cluster.name), root))
            elif state == IN_PROGRESS and not cluster.is_initialized:
                recipient.watch_clone(connection, f"{donor.host}:{donor.port}", lambda _: None)
                return "the clone has not finished"
            elif clone:
                self._give_up(name, self._errors.get(name, "its clone was interrupted"))
            elif may_start:
                self._clones[name] = threading.Thread(
                    target=self._clone, args=(name, address, root, donor), daemon=True
                )
                self._clones[name].start()
                return "the clone has not finished"
        return ""

    def _clone(self, name: str, address: str, root: Credentials, donor: Donor) -> None:
        log("member-clone-started", pod=name)
        try:
            with session(address, SERVER_PORT, root, what=name, read_timeout=None) as connection:
                recipient.hold_back(connection)
                recipient.clone_from(connection, donor.host, donor.port, self.offer.credentials)
        except StepError as error:  # The restart after a successful clone can also cause an error.
            self._errors[name] = str(error)

    def _admit(self, connection: Connection, name: str, address: str, operator: Credentials) -> None:
        if not recipient.accepts(address, operator):
            recipient.remove_channels(connection)
            # The applier keeps the value with which it starts, and a replay may contain tables that need this one.
            query(connection, "SET GLOBAL innodb_strict_mode = OFF")
            recipient.admit_operator(connection, operator)
            log("member-seeded", pod=name)

    def _give_up(self, name: str, reason: str) -> str:
        if name not in self._given_up:
            self._given_up.add(name)
            if name in self._clones:
                self._shared.recipients = max(1, self._shared.recipients - 1)
            log("member-not-seeded", pod=name, why=reason, instead="The operator will clone it from the first server.")
        return ""


def share_accounts(cluster: ClusterHandle, target: Target) -> None:
    """Give all members the operator's accounts as they are on the primary.

    The sidecar creates some of them without binary logging, and does so again after a clone only on the first server.
    """
    own = names_in_secrets(cluster)

    def definitions(host: str) -> dict[tuple[str, str], list[str]]:
        with replace(target, host=host).session() as connection:
            query(connection, "SET print_identified_with_as_hex = ON")
            return {
                account: [
                    str(sql)
                    for what in ("CREATE USER", "GRANTS FOR")
                    for (sql,) in query(connection, f"SHOW {what} %s@%s", account)
                ]
                for account in internal_accounts(connection, own)
            }

    others = [definitions(host) for host in target.others]
    with target.session() as connection:
        for account, statements in definitions(target.host).items():
            if any(each.get(account) != statements for each in others):
                definition = statements[0].removeprefix("CREATE USER")
                for sql in (f"CREATE USER IF NOT EXISTS{definition}", f"ALTER USER{definition}", *statements[1:]):
                    query(connection, sql)
