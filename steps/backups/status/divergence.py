"""Finds the members whose data differs from the primary's, and advises their backup and their rebuild.

The backup of such a member leaves a receipt, because most steps cannot read the bucket. The receipt is a Secret without
data, which is the only kind of object that a backup may create and that every diagnosis may read.
"""

import json
import time
from collections.abc import Collection, Mapping
from contextlib import suppress
from dataclasses import dataclass

from steps.clients.kube.errors import NotFound
from steps.clients.mysql.connection import SERVER_PORT, Credentials, query, session
from steps.clients.mysql.gtid import GtidSet
from steps.cluster.health.finding import CRITICAL, Finding
from steps.cluster.model.client import Kube
from steps.cluster.model.resource import Cluster
from steps.cluster.state.divergence import MemberComparison, as_member, compare_members
from steps.cluster.state.topology import DifferentRows, Member, Topology
from steps.cluster.state.waiting import ClusterSnapshot
from steps.core.advice import Advice, Risk, manual
from steps.core.errors import StepError
from steps.core.submission import submit

RECEIPT = "tiphys.dev/diverged-backup"
RECEIPT_SECONDS = 86400
"""Age at which a receipt expires, because its backup may have been pruned."""

_CONFLICT_SQL = (
    "SELECT last_error_number FROM performance_schema.replication_applier_status_by_worker"
    " WHERE channel_name LIKE 'group_replication_%' AND last_error_number IN (1032, 1062)"
)


@dataclass(frozen=True)
class Diverged:
    """The evidence for each pod that differs from the primary, and whether the primary may be the wrong side."""

    pods: Mapping[str, str]
    disputed: bool

    def summary(self) -> str:
        return "; ".join(f"{pod} {evidence}" for pod, evidence in sorted(self.pods.items()))


def find_diverged(
    snapshot: ClusterSnapshot, credentials: Credentials, errant: Mapping[str, str], comparison: MemberComparison
) -> Diverged:
    """Attribute the known differences to members. Nothing is read if all members are ONLINE and agree."""
    topology, primary = snapshot.topology, snapshot.topology.primary
    rows = DifferentRows.of(snapshot.cluster)
    pods = dict.fromkeys(rows.pods(topology), "has rows that differ from the primary's, as compare-members found")
    disputed = bool(pods) and (rows.disputed or rows.includes_primary(topology))
    online = {member.pod for member in topology.secondaries}
    pairs = {}
    for pod in topology.views:
        if primary and pod != primary.pod and (comparison.differences or pod not in online):
            member = as_member(topology, snapshot.servers, pod)
            pairs[pod] = compare_members(Topology(topology.cluster, 2, (primary, member)), credentials)
            if differences := pairs[pod].differences:
                pods[pod] = f"and the primary have diverged: {'; '.join(differences)}"
            elif pod not in online and (error := _conflict(member, credentials)):
                pods[pod] = f"cannot apply the group's transactions, because its rows differ (error {error})"
    if comparison.differences:
        # Only ONLINE members vote, and not those that have evidently applied a transaction twice.
        voters = [pair for pod, pair in pairs.items() if pod in online and pod not in pair.shifted]
        against = sum(bool(pair.differences) for pair in voters)
        disputed |= against > sum(bool(pair.compared) and not pair.differences for pair in voters)
        disputed |= primary is not None and primary.pod in comparison.shifted
        if not any(pair.differences for pod, pair in pairs.items() if pod in online):
            pods |= dict.fromkeys(online, f"may be wrong, because {comparison.summary()}")
            disputed = True
    extra = {pod: f"has {gtids[:200]}, which the primary lacks" for pod, gtids in errant.items() if gtids}
    return Diverged(extra | pods, disputed)


def diverged_findings(
    kube: Kube,
    snapshot: ClusterSnapshot,
    credentials: Credentials,
    errant: Mapping[str, str],
    comparison: MemberComparison,
    reported: Collection[str] = (),
) -> list[Finding]:
    """Return a finding for each diverged member that is not `reported`, or only one if the right side is unknown."""
    cluster, topology = snapshot.cluster, snapshot.topology
    if not topology.quorum:
        return []  # Without a group, repair-cluster decides which data counts.
    found = find_diverged(snapshot, credentials, errant, comparison)
    impact = "reads from a diverged member can be wrong, a failover to it can lose writes, and it may fail to rejoin"
    if found.disputed:
        sides = sorted({*found.pods, *([topology.primary.pod] if topology.primary else [])})
        backups = [each for pod in sides for each in backup_advice(kube, cluster, topology, pod, errant.get(pod, ""))]
        commands = [rebuild_advice(cluster.name, pod).command(kube.namespace) for pod in sides]
        action = (
            "Read the differing rows on each member, and decide which member is correct. If it is not the primary, "
            "promote it with switch-primary. Then rebuild only the members that differ from it:"
        )
        reason = f"It is unknown which of {', '.join(sides)} is correct. Rows that only a rebuilt member has are lost."
        decision = manual("\n".join([action, *commands]), reason, Risk.DATA_LOSS)
        return [Finding("divergence", CRITICAL, found.summary(), impact, advice=[*backups, decision])]
    findings = []
    online = {member.pod for member in topology.secondaries}
    # An ONLINE member is needed for the quorum until the others have been rebuilt.
    for pod in sorted(found.pods.keys() - reported, key=lambda pod: (pod in online, pod)):
        # A server that fails to join shuts down, so it may not respond when its rebuild starts.
        rebuild = rebuild_advice(cluster.name, pod, *([] if pod in online else ["unreachable"]))
        advice = [*backup_advice(kube, cluster, topology, pod, errant.get(pod, "")), rebuild]
        check = "errant transactions" if errant.get(pod) else "divergence"
        findings.append(Finding(check, CRITICAL, f"{pod} {found.pods[pod]}", impact, advice=advice))
    return findings


def rebuild_advice(cluster: str, pod: str, *also_accepted: str) -> Advice:
    """Advise a rebuild. It accepts both kinds of difference, because the next write can turn one into the other."""
    accept = ",".join(sorted({"divergence", "errant-transactions", *also_accepted}))
    reason = f"Replace {pod} with a clone of the primary. Its rows and transactions that the primary lacks are lost."
    return submit("rebuild-member", reason, Risk.DATA_LOSS, cluster=cluster, member=pod, accept=accept)


def backup_advice(kube: Kube, cluster: Cluster, topology: Topology, pod: str, errant: str) -> list[Advice]:
    """Advise a backup of a member, unless it does not respond or a recent backup covers its differences."""
    if pod not in topology.views:
        return []
    with suppress(StepError, KeyError, ValueError, TypeError):
        receipt = json.loads(kube.get("secrets", _receipt_name(pod))["metadata"]["annotations"][RECEIPT])
        is_recent = receipt["at"] >= max(DifferentRows.of(cluster).since, time.time() - RECEIPT_SECONDS)
        # The extra GTID of a shifted member changes with every write for as long as it is in the group.
        unsaved = not topology.member_in_pod(pod) and GtidSet.parse(errant) - GtidSet.parse(receipt["gtids"])
        if receipt["server"] == topology.views[pod].own_id and is_recent and not unsaved:
            return []
    reason = f"The data of {pod} differs from that of other members. Save it before any member is rebuilt."
    return [submit("backup", reason, cluster=cluster.name, server=pod, allow_diverged=True)]


def write_receipt(kube: Kube, cluster: Cluster, pod: str, *, server: str, gtids: str, at: float) -> None:
    """Record a full backup of a diverged member, with the server's UUID and the snapshot's GTID set and Unix time."""
    annotations = {RECEIPT: json.dumps({"server": server, "gtids": gtids, "at": at})}
    metadata = {"name": _receipt_name(pod), "annotations": annotations, "ownerReferences": [cluster.owner_reference]}
    with suppress(NotFound):
        kube.delete("secrets", _receipt_name(pod))
    kube.create("secrets", {"apiVersion": "v1", "kind": "Secret", "metadata": metadata})


def _receipt_name(pod: str) -> str:
    return f"tiphys-diverged-backup-{pod}"


def _conflict(member: Member, credentials: Credentials) -> int:
    with suppress(StepError), session(member.address, SERVER_PORT, credentials, read_timeout=5) as connection:
        return max((int(row[0]) for row in query(connection, _CONFLICT_SQL)), default=0)
    return 0
