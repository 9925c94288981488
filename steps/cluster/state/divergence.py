"""Detects divergence between the ONLINE members of a group. Equal GTIDs do not guarantee equal transactions."""

from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from functools import reduce

from steps.clients.kube.api import Object
from steps.clients.mysql.binlog.recent_commits import Commit, read_recent_commits
from steps.clients.mysql.connection import SERVER_PORT, Credentials, query
from steps.clients.mysql.gtid import Gtid, GtidSet
from steps.cluster.state import ledger as ledger_table
from steps.cluster.state.topology import ONLINE, Member, Topology, server_addresses
from steps.core.errors import StepError
from steps.core.log import log
from steps.core.text import counted_or_no

Evidence = Mapping[tuple[str, str], tuple[int, int]]


@dataclass(frozen=True)
class MemberComparison:
    """The result of comparing a group's members.

    Attributes:
        compared: Pods whose transactions were compared with those of another member.
        transactions: Number of GTIDs that were compared.
        differences: A description of each difference.
        skipped: For each member that was not compared, a message with the reason.
        evidence_tables: Tables of test rows that a drill kept because the rows differed between members.
        shifted: Pods that have logged one transaction under two consecutive GTIDs, unlike another member.
        failures: Those of `skipped` that are ONLINE but could not be read. Purged binary logs are not a failure.
    """

    compared: Sequence[str] = ()
    transactions: int = 0
    differences: Sequence[str] = ()
    skipped: Sequence[str] = ()
    evidence_tables: Sequence[str] = ()
    shifted: Sequence[str] = ()
    failures: Sequence[str] = ()

    def summary(self) -> str:
        """Return the result as a clause for use in a message."""
        if self.differences:
            return f"the members have diverged: {'; '.join(self.differences)}"
        agreed = f"{', '.join(self.compared)} agree on {counted_or_no(self.transactions, 'recent transaction')}"
        skipped = [f"not compared: {'; '.join(self.skipped)}"] if self.skipped else []
        return "; ".join([agreed, *skipped] if self.compared else skipped) or "there are no members to compare"


@dataclass(frozen=True)
class _State:
    executed: GtidSet
    group: str
    evidence: Evidence


def as_member(topology: Topology, servers: list[Object], pod: str) -> Member:
    """Describe a responding server as an ONLINE member, so that it can be read even if it is outside the group."""
    address = server_addresses(servers).get(pod, "")
    return Member(topology.views[pod].own_id, address, SERVER_PORT, ONLINE, "", "", pod, address)


def compare_members(topology: Topology, credentials: Credentials) -> MemberComparison:
    """Compare the members' latest common transactions, and any rows that drills left behind. This is read-only."""
    if topology.expected == 1 and len(topology.members) <= 1:
        return MemberComparison()
    online = topology.online_with_address
    errors: dict[str, str] = {}
    absent = {
        pod: "it is not an ONLINE member"
        for pod in {*topology.views, *topology.unreachable} - {member.pod for member in online}
    }

    def read_state(member: Member) -> _State:
        with member.session(credentials) as connection:
            executed, group = query(connection, "SELECT @@global.gtid_executed, @@group_replication_group_name")[0]
            return _State(GtidSet.parse(executed), str(group).lower(), ledger_table.evidence(connection))

    states = _on_each(online, read_state, errors)
    commits: dict[str, dict[Gtid, Commit]] = {pod: {} for pod in states}
    if len(states) > 1:
        common = reduce(GtidSet.__and__, (state.executed for state in states.values()))
        readable = [member for member in online if member.pod in states]
        commits = _on_each(readable, lambda member: read_recent_commits(member.address, credentials, common), errors)
    group = next((state.group for state in states.values()), "")
    result = compare(commits, {pod: state.evidence for pod, state in states.items()}, absent | errors, group)
    result = replace(result, failures=[f"{pod} ({error})" for pod, error in sorted(errors.items())])
    if result.differences:
        log("members-diverged", cluster=topology.cluster, differences=result.differences)
    elif result.skipped:
        log("members-not-compared", cluster=topology.cluster, why=result.skipped)
    return result


def compare(
    commits: Mapping[str, Mapping[Gtid, Commit]],
    evidence: Mapping[str, Evidence],
    skipped: Mapping[str, str],
    group: str,
) -> MemberComparison:
    """Compare the members' recent commits, and the test rows that drills left on each member.

    `skipped` has the reason for each pod that was not read, and `group` is the group's UUID.
    """
    by_gtid: dict[Gtid, dict[str, Commit]] = defaultdict(dict)
    for pod in sorted(commits):
        for gtid, commit in commits[pod].items():
            # Ignore empty transactions from outside the group, which DBAs inject to resolve errant GTIDs.
            if commit.at is not None and (commit.has_changes or gtid.source.partition(":")[0] == group):
                by_gtid[gtid][pod] = commit
    shared = {gtid: by_pod for gtid, by_pod in by_gtid.items() if len(by_pod) > 1}
    compared = sorted({pod for by_pod in shared.values() for pod in by_pod})
    unshared = dict.fromkeys(commits.keys() - compared, "no other member's binary log has its recent transactions")
    return MemberComparison(
        compared=compared,
        transactions=len(shared),
        differences=[*_transaction_differences(shared), *_row_differences(evidence)],
        skipped=[f"{pod} ({reason})" for pod, reason in sorted({**unshared, **skipped}.items())],
        evidence_tables=sorted({table for kept in evidence.values() for table, _ in kept}),
        shifted=_shifted(shared),
    )


def _shifted(shared: Mapping[Gtid, Mapping[str, Commit]]) -> list[str]:
    for gtid, by_pod in sorted(shared.items()):
        before = set(shared.get(Gtid(gtid.source, gtid.number - 1), {}).values())
        if len(before) == 1 and len(set(by_pod.values())) > 1 and any(each.has_changes for each in by_pod.values()):
            return [pod for pod, commit in by_pod.items() if commit in before]
    return []


def _transaction_differences(shared: Mapping[Gtid, Mapping[str, Commit]]) -> list[str]:
    differing = sorted(
        gtid
        for gtid, by_pod in shared.items()
        if len({commit.at for commit in by_pod.values()}) > 1 and any(commit.has_changes for commit in by_pod.values())
    )
    if not differing:
        return []
    versions = {
        pod: f"{'one' if commit.has_changes else 'an empty one'} from {commit.at:%Y-%m-%d %H:%M:%S.%f} UTC"
        for pod, commit in shared[differing[0]].items()
    }
    return [
        f"they hold different transactions under {len(differing)} of {len(shared)} recent GTIDs, first "
        f"{differing[0]} ({_by_value(versions)})"
    ]


def _row_differences(evidence: Mapping[str, Evidence]) -> list[str]:
    """Compare the test rows of each drill run across members, and describe the differences.

    A member is compared only if it has the run's marker row. The marker is written last, so such a member must also
    have the run's other rows.
    """
    differences = []
    for table, run in sorted({key for kept in evidence.values() for key in kept}):
        by_pod = {pod: kept[table, run] for pod, kept in sorted(evidence.items()) if (table, run) in kept}
        if len(set(by_pod.values())) > 1:
            versions = {
                pod: f"{counted_or_no(rows, 'row')} with checksum {checksum}"
                for pod, (rows, checksum) in by_pod.items()
            }
            differences.append(f"they hold different test rows of run {run} in {table} ({_by_value(versions)})")
    return differences


def _by_value(values: Mapping[str, str]) -> str:
    pods = defaultdict(list)
    for pod, value in values.items():
        pods[value].append(pod)
    return "; ".join(f"{' and '.join(names)}: {value}" for value, names in pods.items())


def _on_each[T](members: Sequence[Member], read: Callable[[Member], T], errors: dict[str, str]) -> dict[str, T]:
    """Read all members concurrently; return the results by pod, and add failures to `errors`."""
    with ThreadPoolExecutor(max_workers=max(1, len(members))) as pool:
        futures = {member.pod: pool.submit(read, member) for member in members}
    results = {}
    for pod, future in futures.items():
        try:
            results[pod] = future.result()
        except StepError as error:
            errors[pod] = str(error)
    return results
