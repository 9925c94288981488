"""Distinguishes a member that is catching up after a drill's fault from one that is lost."""

from collections.abc import Callable
from dataclasses import replace

from steps.clients.mysql.connection import Credentials
from steps.cluster.state.member_progress import READ_INTERVAL_SECONDS, read_progress
from steps.cluster.state.topology import RECOVERING, Topology
from steps.core.polling import now
from steps.core.progress_wait import ProgressWait

_RECENT_SECONDS = 30.0


class CatchUp:
    """Watches the RECOVERING members. `address_of` returns the address of a pod."""

    def __init__(self, address_of: Callable[[str], str], credentials: Credentials, stall_seconds: float) -> None:
        self._address_of = address_of
        self._credentials = credentials
        self._wait = ProgressWait(now(), interval=0, stall_seconds=stall_seconds)
        self._next_reading = now() + READ_INTERVAL_SECONDS

    @property
    def has_stalled(self) -> bool:
        return self._wait.expired

    def observe(self, topology: Topology | None) -> None:
        if topology is None or topology.primary is None or now() < self._next_reading:
            return
        primary = replace(topology.primary, address=self._address_of(topology.primary.pod))
        for member in topology.members:
            address = self._address_of(member.pod) if member.state == RECOVERING else ""
            if address and (measure := read_progress(member.pod, address, primary, self._credentials)):
                self._wait.observe(measure)
        self._next_reading = now() + READ_INTERVAL_SECONDS

    def describe(self, topology: Topology) -> str:
        """Return a clause about the members that are not ONLINE, or an empty string."""
        recovering = [member.name for member in topology.members if member.state == RECOVERING]
        if topology.online + len(recovering) < topology.expected:
            return "a server has not returned to the group"
        if not recovering:
            return ""
        is_advancing = now() - self._wait.advanced_at < _RECENT_SECONDS
        outlook = "and is catching up" if is_advancing else "but is not catching up"
        return f"{', '.join(recovering)} has returned {outlook}"
