"""Notices if a secondary has left the group because it could not apply a load."""

import math
import threading
from collections.abc import Callable, Mapping
from contextlib import suppress

from steps.backups.loading.row_values import without_row_values
from steps.clients.mysql.connection import SERVER_PORT, Credentials, query, session
from steps.core.advice import check_cluster
from steps.core.errors import Incomplete, StepError, Temporary
from steps.core.polling import now
from steps.core.threads import map_in_threads

_CHECK_SECONDS = 10.0
_ERRORS = """
SELECT TIMESTAMPDIFF(MICROSECOND, last_error_timestamp, NOW(6)) / 1e6, last_error_number, last_error_message
FROM performance_schema.replication_applier_status_by_worker
WHERE channel_name IN ('group_replication_applier', 'group_replication_recovery') AND last_error_number
  AND NOT EXISTS (SELECT 1 FROM performance_schema.replication_group_members
    WHERE member_id = @@server_uuid AND member_state = 'ONLINE')
ORDER BY last_error_timestamp LIMIT 1
"""


class ApplierFailed(Incomplete):
    """A member cannot apply a transaction of the load, so it cannot rejoin by itself."""


class ApplierWatch:
    """Reads the appliers' errors since a load has begun. It is thread-safe.

    Args:
        addresses: Returns the address of each server by pod, including those that are not in the group.
    """

    def __init__(self, cluster: str, addresses: Callable[[], Mapping[str, str]], credentials: Credentials) -> None:
        self._cluster, self._addresses, self._credentials = cluster, addresses, credentials
        self._begun = self._checked = now()
        self._lock = threading.Lock()

    def extend(self, seconds: float = math.inf) -> None:
        """Also count the errors of that many past seconds, in which an earlier attempt has loaded."""
        self._begun = min(self._begun, now() - seconds)

    def check_if_due(self) -> None:
        with self._lock:
            is_due = now() >= self._checked + _CHECK_SECONDS
            self._checked = now() if is_due else self._checked
        if is_due:
            self.check()

    def check(self) -> None:
        """Raise ApplierFailed if there are `failures`."""
        if failures := self.failures():
            raise ApplierFailed(
                f"The load was stopped, because a member left the group: {failures}. Remove that cause, and rebuild "
                "the member.",
                advice=[check_cluster(self._cluster, "Find out how to bring the member back.")],
            )

    def failures(self) -> str:
        """Describe the members that have left the group with an error of their applier, if there are any."""
        addresses: Mapping[str, str] = {}
        with suppress(Temporary):
            addresses = self._addresses()
        pods = [pod for pod, address in sorted(addresses.items()) if address] if len(addresses) > 1 else []
        return "; ".join(filter(None, map_in_threads(lambda pod: self._failure(pod, addresses[pod]), pods)))

    def _failure(self, pod: str, address: str) -> str:
        # A new server denies the login until the operator's sidecar has created the accounts.
        with suppress(StepError), session(address, SERVER_PORT, self._credentials, read_timeout=5) as connection:
            for age, number, message in query(connection, _ERRORS):
                if float(age) <= now() - self._begun:
                    # The statement is cut off, because it can contain a password hash.
                    cause = without_row_values(str(message).partition(" on query.")[0]).rstrip(".")
                    return f"{pod} with error {number} ({cause[:400]})"
        return ""
