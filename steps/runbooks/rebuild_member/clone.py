"""Makes the new server clone the donor.

The operator prefers to replay the binary log, which omits unlogged rows and can fail on them. The clone therefore
starts as soon as the server is configured. If the operator was faster, the server leaves the group again. The operator
adds it after the restart that ends the clone.
"""

import threading
from collections.abc import Collection
from dataclasses import dataclass, field

from steps.backups.physical.seeding import recipient
from steps.clients.kube.pods import name_of
from steps.clients.mysql.connection import SERVER_PORT, Credentials, query, session
from steps.clients.mysql.error_numbers import cause_number
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.state.clone_status import COMPLETED, IN_PROGRESS, read_clone_status
from steps.cluster.state.cluster_set import read_cluster_set
from steps.cluster.state.operator.accounts import operator_login
from steps.cluster.state.operator.sidecar import is_configured
from steps.cluster.state.topology import OFFLINE, Member, query_view, server_addresses
from steps.cluster.state.waiting import ClusterSnapshot
from steps.core.errors import StepError
from steps.core.log import log
from steps.core.polling import now

ATTEMPTS = 5
PAUSE_SECONDS = 10.0

_PERCENT_SQL = "SELECT FLOOR(100 * SUM(data) / SUM(estimate)) FROM performance_schema.clone_progress"
_SHELL_SQL = "SELECT 1 FROM performance_schema.metadata_locks WHERE object_schema = 'AdminAPI_instance'"
_READ_ONLY_SQL = "SELECT 1 FROM performance_schema.persisted_variables WHERE variable_name = 'super_read_only'"
_STILL_JOINING = 3663
_RESTARTING = (1053, 2013, 3707)


@dataclass
class Clone:
    """The clone of `donor` into `pod`. A retry reads its progress from the server.

    Attributes:
        unsound: Pods that must leave the group, because the server catches up from a random member after the clone.
        is_complete: Whether the last call of `advance` has found a completed clone of the donor.
    """

    kube: Kube
    credentials: Credentials
    pod: str
    donor: str
    unsound: Collection[str]
    is_complete: bool = field(default=False, init=False)
    _thread: threading.Thread | None = None
    _errors: list[str] = field(default_factory=list)
    _retry_at: float = 0

    def advance(self, snapshot: ClusterSnapshot) -> str:
        """Start the clone if necessary. Return a description of what is still missing, and set `is_complete`."""
        self.is_complete = False
        pods = [each for each in snapshot.servers if name_of(each) == self.pod and is_configured(each)]
        if not (address := server_addresses(pods).get(self.pod)):
            return f"{self.pod} is starting"
        donor = snapshot.topology.member_in_pod(self.donor)
        if donor is None or not donor.is_online:
            return f"the donor {self.donor} is not ONLINE"
        # A new server has no root account until it has the group's data.
        login = operator_login(ClusterHandle(self.kube, snapshot.cluster.name), self.credentials)
        with session(address, SERVER_PORT, login, what=self.pod) as connection:
            clone = read_clone_status(connection)
            if clone.state == IN_PROGRESS:
                return f"{self.pod} is cloning ({query(connection, _PERCENT_SQL)[0][0] or 0}%)"
            if (clone.state, clone.source) == (COMPLETED, f"{donor.address}:{SERVER_PORT}"):
                recipient.remove_channels(connection)
                if read_cluster_set(connection).role == "none":  # A ClusterSet needs the setting.
                    query(connection, "RESET PERSIST IF EXISTS skip_replica_start")
                if not _persists_read_only(donor, login):
                    query(connection, "RESET PERSIST IF EXISTS super_read_only")
                self.is_complete = True
                return ""
            if query(connection, _SHELL_SQL):
                return f"the operator is adding {self.pod}, which will then clone {self.donor}"
        if len(self._errors) >= ATTEMPTS:
            raise StepError(f"{self.pod} could not clone {self.donor}, so it must be rebuilt again: {self._errors[-1]}")
        if not (self._thread and self._thread.is_alive()) and now() >= self._retry_at:
            unsound = [member for member in snapshot.topology.secondaries if member.pod in self.unsound]
            self._thread = threading.Thread(target=self._clone, args=(address, login, donor, unsound), daemon=True)
            self._thread.start()
        return f"{self.pod} has not cloned {self.donor} yet"

    def _clone(self, address: str, login: Credentials, donor: Member, unsound: list[Member]) -> None:
        log("member-clone-started", pod=self.pod, donor=donor.pod)
        try:
            for member in unsound:
                with member.session(login, read_timeout=180) as connection:
                    query(connection, "STOP GROUP_REPLICATION")
            with session(address, SERVER_PORT, login, what=self.pod, read_timeout=None) as connection:
                view = query_view(connection)
                if view.is_own_primary:
                    raise StepError(f"{self.pod} has become the primary.")
                # The donor's scheduled events and replication channels must not write after the restart.
                query(connection, "SET PERSIST_ONLY super_read_only = ON, PERSIST_ONLY skip_replica_start = ON")
                if any(member.state != OFFLINE for member in view.members):
                    query(connection, "STOP GROUP_REPLICATION")
                # Group Replication rejects this value, so the operator cannot add the server until it restarts.
                query(connection, "SET GLOBAL replica_preserve_commit_order = OFF")
                recipient.clone_from(connection, donor.address, SERVER_PORT, login)
        except StepError as error:
            number = cause_number(error)
            if number != _STILL_JOINING:
                self._errors.append(str(error))
            if number not in (_STILL_JOINING, *_RESTARTING):
                log("warning-given", message=f"An attempt to clone {donor.pod} failed: {error}")
        self._retry_at = now() + PAUSE_SECONDS


def _persists_read_only(member: Member, login: Credentials) -> bool:
    """Return whether a member has `super_read_only` persisted, as it does if MySQL Shell has configured it."""
    with member.session(login) as connection:
        return bool(query(connection, _READ_ONLY_SQL))
