"""Waits until the volumes and their file systems have grown."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field

from steps.clients.kube.api import Object
from steps.clients.kube.pods import abandoning_finalizers, is_ready, is_terminating, name_of, why_not_ready
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.operator.data_volumes import DATA_DIRECTORY
from steps.cluster.model.operator.server_container import SERVER_CONTAINER
from steps.cluster.operations.restarts.down_members import release_stopped
from steps.cluster.operations.restarts.restart_plan import server_instance
from steps.cluster.state.facts.read_volumes import DF_SECONDS, parse_df
from steps.core.errors import StepError, Temporary, TimedOut, VerdictAborted
from steps.core.log import log
from steps.core.polling import now, poll
from steps.runbooks.resize_storage.claims import Claim, read_claims
from steps.runbooks.resize_storage.restarts import DOWN, ONLINE, Restarts, has_crashed
from steps.runbooks.resize_storage.sizes import bytes_of, in_gib
from steps.runbooks.resize_storage.stateful_set import is_outdated

USABLE_SHARE = 0.85
"""The least share of a volume that `df` must report. The rest allows for metadata and for blocks reserved for root."""
INTERVAL = 2.0


def file_system_size(kube: Kube, pod: Object) -> int | None:
    """Return the bytes that a server can use on its data volume, or None if `df` cannot run in its container."""
    if not server_instance(pod).container:
        return None
    try:
        result = kube.execute(name_of(pod), SERVER_CONTAINER, ["df", "-Pk", DATA_DIRECTORY], timeout=DF_SECONDS)
    except StepError as error:
        log("warning-given", message=f"The file system of {name_of(pod)} cannot be checked. {error}")
        return None
    usage = parse_df(result.stdout)
    return usage[0] if usage else None


@dataclass
class Growth:
    """Follows the expansion of a cluster's claims to `size`, and restarts the servers that need it.

    Attributes:
        skipped: Names of the claims that cannot be expanded.
        restart_after: Seconds that a file system may wait for a mount before its running server is restarted.
        results: The last known state of each claim, by name.
    """

    cluster: ClusterHandle
    restarts: Restarts
    size: str
    skipped: Collection[str]
    restart_after: float
    results: dict[str, str] = field(default_factory=dict)
    _awaiting_since: dict[str, float] = field(default_factory=dict)
    _verified: set[str] = field(default_factory=set)

    def wait(self, seconds: float) -> None:
        """Wait until every member has the new size. The time that restarts take does not count against `seconds`."""
        logged = ""
        attempts = poll(seconds, INTERVAL)
        for _ in attempts:
            if reason := self.restarts.stop_reason():
                raise VerdictAborted(f"Stopped: {reason}. Kubernetes continues to expand the volumes.")
            try:
                pods = {name_of(pod): pod for pod in self.cluster.servers()}
                if 2 * sum(map(is_ready, pods.values())) <= len(pods):
                    release_stopped(self.cluster.kube, pods.values())
                if not (unfinished := self._read_unfinished(pods)):
                    return
                started = now()
                obstacle = self._restart_if_needed(unfinished, pods)
                if now() - started > INTERVAL and not obstacle:
                    attempts.deadline += now() - started + INTERVAL
                missing = "; ".join(f"{claim.name} {self.results[claim.name]}" for claim in unfinished)
                missing += f". A restart is needed, but {obstacle}" if obstacle else ""
            except Temporary as error:
                missing = str(error).rstrip(".")
            if missing != logged:
                log("condition-unmet", goal=f"all volumes have {self.size}", missing=missing)
                logged = missing
        raise TimedOut(f"The volumes did not reach {self.size} within {seconds:.0f} s: {logged}.")

    def _read_unfinished(self, pods: Mapping[str, Object]) -> list[Claim]:
        unfinished = []
        for claim in read_claims(self.cluster.kube, self.cluster.read()):
            if claim.name not in self.skipped and claim.name not in self._verified:
                is_finished, self.results[claim.name] = self._judge(claim, pods.get(claim.pod))
                if not is_finished:
                    unfinished.append(claim)
        return unfinished

    def _judge(self, claim: Claim, pod: Object | None) -> tuple[bool, str]:
        """Return whether the run is finished with a claim, and a description of its state."""
        state = f"has {claim.capacity or 'no volume'}"
        if not claim.in_use:
            return True, f"{state} and is unused" + ("" if claim.holds(self.size) else f"; {self.size} is requested")
        # A server that was ONLINE must return, even if an earlier attempt of this step restarted it.
        must_return = claim.pod in self.restarts.recorded(ONLINE)
        if pod is not None and abandoning_finalizers(pod) and not claim.holds(self.size):
            return False, f"{state}, and {claim.pod} {why_not_ready(pod)} (run repair-cluster)"
        if must_return and (pod is None or not is_ready(pod)):
            return False, f"{state}, and {claim.pod} is not ready after its restart"
        if not claim.holds(self.size):
            if bytes_of(claim.requested) < bytes_of(self.size):
                return False, f"{state} and requests only {claim.requested}"
            conditions = [f"{kind}: {text}" if text else kind for kind, text in claim.conditions.items()]
            return False, f"{state} ({', '.join(conditions) or 'no volume driver has started to expand it'})"
        seen = None if pod is None else file_system_size(self.cluster.kube, pod)
        if seen is not None and seen < USABLE_SHARE * bytes_of(self.size):
            return False, f"{state}, but its server sees only {in_gib(seen)}"
        self._verified.add(claim.name)
        return True, f"{state}; " + (
            "its file system was not checked" if seen is None else f"its server sees {in_gib(seen)}"
        )

    def _restart_if_needed(self, unfinished: list[Claim], pods: Mapping[str, Object]) -> str:
        """Restart the servers whose file systems still wait for a mount. Return what prevents that, or ""."""
        self._awaiting_since = {
            claim.pod: self._awaiting_since.get(claim.pod, now()) for claim in unfinished if claim.awaits_mount
        }
        if not self._awaiting_since:
            return ""
        if (stateful_set := self.cluster.kube.find("statefulsets", self.cluster.name)) is None:
            return "the StatefulSet is missing"
        # Without a working group, a restart bypasses the operator. Give the kubelet its time in that case.
        has_ready_server = any(map(is_ready, pods.values()))
        due, obstacle = [], ""
        for name, since in self._awaiting_since.items():
            pod, is_due = pods.get(name), now() - since >= self.restart_after
            if pod is None or is_terminating(pod) or self.restarts.is_replacement(pod):
                continue
            if is_outdated(pod, stateful_set):
                obstacle = f"it would apply an unfinished update of the pod template to {name}" if is_due else obstacle
            elif has_crashed(pod) and (is_due or has_ready_server):
                self.restarts.restart_down(pod)
            elif is_due and server_instance(pod).container:
                due.append(pod)
        # Restart the running servers in one pass, so that the primary is last and is switched only once.
        return self.restarts.restart_running(due) if len(due) == len(unfinished) else obstacle

    @property
    def restarted(self) -> list[str]:
        return sorted(self.restarts.recorded(DOWN) | self.restarts.recorded(ONLINE))
