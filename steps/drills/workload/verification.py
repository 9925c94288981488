"""Verifies that every acknowledged write is present on every member after the members have caught up."""

import json
import time
from collections.abc import Collection, Mapping
from dataclasses import asdict, dataclass, field, replace
from pathlib import Path

import mysql.connector

from steps.clients.mysql.connection import Connection, Credentials, query
from steps.clients.mysql.held_gtids import wait_for_gtids
from steps.cluster.model.client import Kube
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.state import ledger as rows
from steps.cluster.state.topology import RECOVERING, Member, Topology, read_topology
from steps.core.errors import BadParameters, Temporary
from steps.core.log import log
from steps.core.polling import poll
from steps.core.threads import map_in_threads
from steps.drills.workload.attempts import Outcome
from steps.drills.workload.backlog import describe_backlog
from steps.drills.workload.write_clients import ClientHistory

CATCH_UP_SECONDS = 60
"""Timeout for a member to apply the primary's transactions. After a fault, catching up normally takes 15 to 30 s."""
FIND_SECONDS = 60.0
"""Timeout for finding a primary."""
CLEANUP_CATCH_UP_SECONDS = 5
"""Timeout for members to catch up before a cleanup compares their rows. A long wait would delay other cleanups."""
REREAD_SECONDS = 0.5
"""Delay before re-reading members whose rows differ, because a secondary may commit just before the primary."""


@dataclass(frozen=True)
class LedgerCopy:
    """The result of reading the test rows on one member.

    Attributes:
        server: The member's `server_uuid`.
        role: PRIMARY or SECONDARY.
        state: Member state in the majority's view.
        caught_up: Whether the member applied all of the primary's transactions in time.
        seconds: Time that the member needed to catch up, or for which it was awaited in vain.
        rows: Number of this run's rows on the member.
        note: Reason why the member was not read. Empty if it was read.
    """

    pod: str
    server: str
    role: str
    state: str
    caught_up: bool
    seconds: float
    rows: int
    note: str = ""

    @property
    def is_behind(self) -> bool:
        """Whether the member was not read because it was still applying transactions."""
        return self.state == RECOVERING or (not self.caught_up and self.seconds > 0)


@dataclass(frozen=True)
class LostWrite:
    """A write that is missing on some or all members. `missing_on` holds their pod names."""

    client: int
    sequence: int
    missing_on: list[str]


@dataclass(frozen=True)
class Verification:
    """The result of comparing the clients' writes with the members' rows.

    Attributes:
        copies: One entry for each member of the group, including those that could not be read.
        expected: Number of servers in the cluster's spec.
        lost: Acknowledged writes that are missing on the primary, or on another ONLINE member that has caught up.
        in_doubt: Number of writes whose outcome the client does not know.
        in_doubt_present: Number of in-doubt writes that are present on the primary.
        refused_present: Number of refused writes that are present anyway. This should be 0.
        unchecked: Descriptions of the members that could not be checked.
        diverged: Writes, acknowledged or not, that are present on only some of the members that have caught up.
    """

    copies: list[LedgerCopy] = field(default_factory=list)
    expected: int = 0
    acknowledged: int = 0
    lost: list[LostWrite] = field(default_factory=list)
    in_doubt: int = 0
    in_doubt_present: int = 0
    refused_present: int = 0
    unchecked: list[str] = field(default_factory=list)
    diverged: list[LostWrite] = field(default_factory=list)

    @property
    def lost_everywhere(self) -> list[LostWrite]:
        """The lost writes that are missing on all members."""
        on_some = {(write.client, write.sequence) for write in self.diverged}
        return [write for write in self.lost if (write.client, write.sequence) not in on_some]

    @property
    def divergence(self) -> str:
        """A clause that describes how the members differ. Empty if they agree."""
        if not self.diverged:
            return ""
        pods = ", ".join(sorted({pod for write in self.diverged for pod in write.missing_on}))
        number = len(self.diverged)
        subject = "1 test row is" if number == 1 else f"{number} test rows are"
        return f"{subject} missing on {pods} but present on another member"

    @property
    def divergence_report(self) -> str:
        """A description of how the members have diverged, with advice on what to do. Empty if the members agree."""
        if not self.diverged:
            return ""
        return (
            f"The members have diverged: {self.divergence}, although all had executed the primary's GTIDs. The cause "
            "may be older than this run, and other tables may differ too. The rows are kept in tiphys.ledger on each "
            "member as evidence. Run check-cluster for the next steps."
        )

    @property
    def in_doubt_absent(self) -> int:
        """Number of in-doubt writes that are not on the primary."""
        return self.in_doubt - self.in_doubt_present


def compare(
    record: ClientHistory, copies: list[LedgerCopy], ids_by_pod: dict[str, set[tuple[int, int]]], expected: int
) -> Verification:
    """Compare the outcomes recorded by the clients with the rows found on the members.

    Args:
        copies: All members, including those that could not be read.
        ids_by_pod: Row IDs on each member that was read, by pod name.
        expected: Number of servers in the cluster's spec.
    """
    acknowledged = record.writes(Outcome.ACKNOWLEDGED)
    missing: dict[tuple[int, int], list[str]] = {}
    for pod in sorted(ids_by_pod):
        for write_id in acknowledged - ids_by_pod[pod]:
            missing.setdefault(write_id, []).append(pod)
    primary = next((copy.pod for copy in copies if copy.role == "PRIMARY" and copy.pod in ids_by_pod), None)
    primary_ids = ids_by_pod[primary] if primary is not None else set()
    in_doubt = record.writes(Outcome.IN_DOUBT)
    unchecked = [f"{copy.pod or copy.server}: {copy.note}" for copy in copies if copy.note]
    if primary is None:
        unchecked.append("the ledger could not be read on a primary")
    if len(copies) < expected:
        unchecked.append(f"only {len(copies)} of {expected} members are in the group")
    return Verification(
        copies=copies,
        expected=expected,
        acknowledged=len(acknowledged),
        lost=[LostWrite(*key, missing_on=missing[key]) for key in sorted(missing)],
        in_doubt=len(in_doubt),
        in_doubt_present=len(in_doubt & primary_ids),
        refused_present=len(record.writes(Outcome.REFUSED) & primary_ids),
        unchecked=unchecked,
        diverged=_disagreements(ids_by_pod),
    )


def _disagreements(ids_by_pod: Mapping[str, set[tuple[int, int]]]) -> list[LostWrite]:
    on_any = {key for ids in ids_by_pod.values() for key in ids}
    disputed = {key for ids in ids_by_pod.values() for key in on_any - ids}
    pods = sorted(ids_by_pod)
    return [LostWrite(*key, [pod for pod in pods if key not in ids_by_pod[pod]]) for key in sorted(disputed)]


def verify(kube: Kube, record: ClientHistory, *, keep_ledger: bool = False) -> Verification:
    """Read the test rows on every member and compare them with the clients' records.

    The rows are left in place, so this function is safe to retry.

    If the cluster has no primary, everything is reported as unchecked, so that a failed drill still gets a report.

    Raises:
        Temporary: The primary became unavailable during the verification.
    """
    cluster = kube.cluster(record.cluster)
    credentials = root_credentials(kube, cluster)
    topology = _with_primary(ClusterHandle(kube, record.cluster, credentials))
    if topology.primary is None:
        unreachable = [f"{pod}: {error}" for pod, error in topology.unreachable.items()]
        log("primary-missing", group=topology.summary())
        return replace(compare(record, [], {}, topology.expected), unchecked=[topology.summary(), *unreachable])
    copies, ids_by_pod, diverged = _read_and_keep_evidence(topology, credentials, record.run, CATCH_UP_SECONDS)
    copies = [_with_backlog(copy, topology, credentials) for copy in copies]
    for copy in copies:
        log("member-read", pod=copy.pod, rows=copy.rows, caught_up=copy.caught_up, note=copy.note)
    if keep_ledger:
        with topology.primary.session(credentials) as primary:
            rows.keep(primary, record.run)
    return replace(compare(record, copies, ids_by_pod, topology.expected), diverged=diverged)


def _with_backlog(copy: LedgerCopy, topology: Topology, credentials: Credentials) -> LedgerCopy:
    member = topology.member_in_pod(copy.pod)
    if not copy.is_behind or member is None or topology.primary is None:
        return copy
    return replace(copy, note=f"{copy.note} ({describe_backlog(member, topology.primary, credentials)})")


def clear_unless_diverged(cluster: ClusterHandle, primary: Connection, runs: Collection[str]) -> list[str]:
    """Remove the test rows of `runs` unless they differ between members, and return the runs that were cleared.

    Use this for runs that may have ended without calling `verify`. `primary` is a connection to the primary.

    Raises:
        Temporary: The primary became unavailable.
    """
    if runs and rows.exists(primary):
        topology = read_topology(cluster)
        if topology.primary is not None and topology.secondaries:
            known = {run for table, run in rows.evidence(primary) if table == "tiphys.ledger"}
            for run in () if known else runs:
                _read_and_keep_evidence(topology, cluster.credentials, run, CLEANUP_CATCH_UP_SECONDS)
    return rows.clear_all(primary, runs)


def _read_and_keep_evidence(
    topology: Topology, credentials: Credentials, run: str, seconds: int
) -> tuple[list[LedgerCopy], dict[str, set[tuple[int, int]]], list[LostWrite]]:
    """Read a run's test rows on every member. If the members differ, mark the rows to be kept as evidence.

    Return the result for each member, the row IDs by pod name, and the writes that only some members have.
    """
    assert topology.primary is not None
    copies, ids_by_pod = _read_members(topology, credentials, run, seconds)
    suspects = {(write.client, write.sequence) for write in _disagreements(ids_by_pod)}
    if not suspects:
        return copies, ids_by_pod, []
    # Read the members again, because an in-doubt write may have committed while they were being read.
    time.sleep(REREAD_SECONDS)
    copies, ids_again = _read_members(topology, credentials, run, seconds)
    diverged = [write for write in _disagreements(ids_again) if (write.client, write.sequence) in suspects]
    if diverged:
        with topology.primary.session(credentials) as primary:
            rows.keep_as_evidence(primary, run)
        pods = sorted({pod for write in diverged for pod in write.missing_on})
        log("ledger-diverged", cluster=topology.cluster, run=run, rows=len(diverged), missing_on=pods)
    return copies, ids_again, diverged


def _read_members(
    topology: Topology, credentials: Credentials, run: str, seconds: int
) -> tuple[list[LedgerCopy], dict[str, set[tuple[int, int]]]]:
    assert topology.primary is not None
    with topology.primary.session(credentials) as primary:
        executed = str(query(primary, "SELECT @@global.gtid_executed")[0][0])
    read = map_in_threads(lambda member: _read(member, topology, credentials, executed, run, seconds), topology.members)
    return [copy for copy, _ in read], {copy.pod: ids for copy, ids in read if ids is not None}


def _with_primary(cluster: ClusterHandle) -> Topology:
    """Wait up to `FIND_SECONDS` for a primary, and return the last topology that was read."""
    for _ in poll(FIND_SECONDS, interval=1.0):
        topology = read_topology(cluster)
        if topology.primary is not None and topology.primary.address:
            break
    return topology


def _read(
    member: Member, topology: Topology, credentials: Credentials, executed: str, run: str, catch_up_seconds: int
) -> tuple[LedgerCopy, set[tuple[int, int]] | None]:
    """Wait for a member to apply the GTID set `executed`, then read its row IDs. The IDs are None on failure."""
    role = "PRIMARY" if topology.primary is not None and member.id == topology.primary.id else "SECONDARY"
    base = LedgerCopy(member.pod, member.id, role, member.state, False, 0.0, 0)
    if not member.is_online:
        return replace(base, note=f"the member is {member.state}, not ONLINE"), None
    started = time.monotonic()
    try:
        limit = catch_up_seconds + 30
        with member.session(credentials, read_timeout=limit) as connection:
            has_caught_up = wait_for_gtids(connection, executed, catch_up_seconds)
            seconds = round(time.monotonic() - started, 3)
            if not has_caught_up:
                note = f"the member did not catch up with the primary within {catch_up_seconds} s"
                return replace(base, seconds=seconds, note=note), None
            ids = rows.ids(connection, run)
            return LedgerCopy(base.pod, base.server, role, base.state, True, seconds, len(ids)), ids
    except (Temporary, mysql.connector.Error) as error:
        return replace(base, note=f"the member could not be read: {error}"), None


def save(verification: Verification, path: Path) -> None:
    """Write the result of the lost-write check to a JSON file."""
    path.write_text(json.dumps(asdict(verification), indent=1) + "\n")


def load(path: Path) -> Verification:
    """Read the result of the lost-write check from a JSON file. Raise BadParameters if the file is invalid."""
    try:
        values = json.loads(path.read_text())
        values["copies"] = [LedgerCopy(**copy) for copy in values["copies"]]
        values["lost"] = [LostWrite(**lost) for lost in values["lost"]]
        values["diverged"] = [LostWrite(**write) for write in values.get("diverged", [])]
        return Verification(**values)
    except (ValueError, KeyError, TypeError) as error:
        raise BadParameters(f"{path} is not a verification file: {error}") from error
