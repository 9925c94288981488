"""Deployment of a cluster on the volumes of an earlier cluster with the same name, without losing transactions.

Oracle's operator cannot do this alone, for these reasons:

- Since 9.6, a deletion drops the cluster metadata and leaves the servers read-only. The sidecar takes such a server for
  a new one, and exits at its first write.
- Before 9.6, or if the group was down at its deletion, the metadata remains, and the operator rejects it.
- The operator generates a new account for each InnoDBCluster, which a server with old data lacks (error 1045).
- It bootstraps the group on pod 0, and overwrites the other servers with a clone, even if they have newer data.
  Its check for errant transactions reads a misspelled variable, and finds none (``check_errant_gtids`` in 26.10.0).
"""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from itertools import permutations

from steps.clients.kube.api import Object
from steps.clients.kube.errors import Conflict, Forbidden, NotFound
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import is_terminating, name_of
from steps.clients.kube.retry import retry_or_raise_conflict
from steps.clients.mysql.connection import Credentials
from steps.clients.mysql.gtid import GtidSet
from steps.cluster.model.client import CLUSTER_LABEL, Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.operator.data_volumes import is_claim_of
from steps.cluster.model.resource import Cluster
from steps.cluster.model.spec.innodbcluster import claim_name, pod_name
from steps.cluster.operations.creation.initial_data import refuse_initial_data
from steps.cluster.operations.creation.old_server import USER, OldServer
from steps.cluster.operations.shortcuts.early_retry import wake_operator
from steps.cluster.state.operator.accounts import operator_login
from steps.cluster.state.operator.sidecar import is_configured
from steps.cluster.state.topology import server_addresses
from steps.cluster.state.waiting import ClusterSnapshot
from steps.core.advice import Advice, Risk, manual
from steps.core.documents import lookup
from steps.core.errors import Refused, Temporary
from steps.core.log import log
from steps.core.text import sentence

MOST_SERVERS = 9
"""Maximum number of members in a group (MySQL manual, Group Replication Limitations)."""

MissingTransactions = Mapping[tuple[str, str], str]
"""Maps each pair of pod names `(a, b)` to the GTID set that `b` has and `a` lacks."""


def leftover_claims(cluster: ClusterHandle, servers: int) -> list[str]:
    """Return the existing volume claims that a new cluster would reuse, because StatefulSets match claims by name."""
    if cluster.find() is not None:
        return []
    return [name_of(claim) for claim in data_claims(cluster, servers)]


def unused_claims(cluster: ClusterHandle, servers: int) -> list[str]:
    """Return the surplus volume claims left by an earlier cluster that had more servers than the new cluster."""
    used = leftover_claims(cluster, servers)
    return [name for name in leftover_claims(cluster, MOST_SERVERS) if name not in used]


def earlier_claims(cluster: ClusterHandle, existing: Cluster | None) -> list[Object]:
    """Return a cluster's claims that are older than its InnoDBCluster, or all of them if that does not exist."""
    claims = data_claims(cluster, MOST_SERVERS)
    if existing is None:
        return claims
    created = existing["metadata"]["creationTimestamp"]
    return [claim for claim in claims if claim["metadata"]["creationTimestamp"] < created]


def refuse_old_volumes(cluster: ClusterHandle, *cures: Advice) -> None:
    """Raise Refused if a new cluster, which must be empty, would start on old volumes. `cures` keep their data."""
    if not (found := earlier_claims(cluster, None)):
        return
    claims = list(map(name_of, found))
    if not all(is_claim_of(claim, cluster.name) for claim in found):
        reason = f"{cluster} would use volumes that may be another workload's (PVC {', '.join(claims)})"
        raise Refused.because([f"{reason}. Choose another name"])
    seen = f"{cluster} would start with the data of a deleted cluster (PVC {', '.join(claims)})"
    action = "Choose another name. Or, if you do not need that data, run this and repeat the run:"
    command = f"kubectl delete pvc {' '.join(claims)} -n {cluster.namespace}"
    raise Refused.because([seen], advice=[*cures, manual(f"{action}\n{command}", sentence(seen), Risk.DATA_LOSS)])


def kept_claims(kube: Kube, cluster: Cluster) -> list[str]:
    """Return the claims that a scale-down has left."""
    used = {claim_name(cluster.name, ordinal) for ordinal in range(cluster.server_count)}
    return [
        name_of(claim)
        for claim in data_claims(ClusterHandle(kube, cluster.name), MOST_SERVERS)
        if name_of(claim) not in used
    ]


def servers_for(claims: Sequence[Object]) -> int:
    """Return the number of servers that a cluster needs in order to use all of these claims."""
    return 1 + max(int(name_of(claim).rpartition("-")[2]) for claim in claims)


def clusters_with_claims(kube: Kube) -> set[str]:
    return {Meta(claim).labels[CLUSTER_LABEL] for claim in kube.all("persistentvolumeclaims", CLUSTER_LABEL)}


def describe_old_data(cluster: str, claims: Sequence[str]) -> str:
    """Return the warning that a new cluster starts with old data, with instructions for getting an empty cluster."""
    return (
        f"the cluster {cluster} reuses the data of an earlier cluster with this name (PVC {', '.join(claims)}), "
        "including its schemas, users and settings. If you wanted an empty cluster, delete the InnoDBCluster and these "
        "claims, then deploy it again"
    )


def claim_of(pod: str) -> str:
    cluster, _, ordinal = pod.rpartition("-")
    return claim_name(cluster, int(ordinal))


def data_claims(cluster: ClusterHandle, servers: int) -> list[Object]:
    """Return the volume claims of a cluster's servers, without those that are empty or being deleted."""
    names = {claim_name(cluster.name, ordinal) for ordinal in range(servers)}
    claims = [claim for claim in cluster.kube.all("persistentvolumeclaims") if name_of(claim) in names]
    return [claim for claim in claims if _may_hold_data(claim) and not is_terminating(claim)]


def _may_hold_data(claim: Object) -> bool:
    """Return whether a claim has been bound, or asks for an existing volume or a snapshot."""
    asks_for_data = any(lookup(claim, "spec", key) for key in ("volumeName", "selector", "dataSource", "dataSourceRef"))
    return asks_for_data or lookup(claim, "status", "phase") != "Pending"


def newest(missing: MissingTransactions, pods: Sequence[str]) -> str:
    """Return a server that has every transaction that any other server has, or an empty string if there is none."""
    return next((pod for pod in pods if not any(missing.get((pod, other)) for other in pods)), "")


def refusal(
    missing: MissingTransactions, source: str, overwritten: Sequence[str], namespace: str, why: str = ""
) -> Refused:
    """Return the error for a deployment that would lose transactions by overwriting servers with a clone.

    Args:
        source: The server that the operator would clone.
        overwritten: The servers whose data the clone would replace.
        why: Description of a failed attempt to copy the missing transactions.
    """
    differences = [f"{pod} has transactions that {source} lacks: {missing[source, pod]}" for pod in overwritten]
    differences += [
        f"{source} has transactions that {pod} lacks: {missing[pod, source]}"
        for pod in overwritten
        if missing.get((pod, source))
    ]
    option = f"-n {namespace}"
    delete_commands = [
        f"kubectl delete pvc {claim_of(pod)} {option} --wait=false; kubectl delete pod {pod} {option}"
        for pod in overwritten
    ]
    return Refused(
        f"The volumes contain different data: {'; '.join(differences)}. {why}The operator "
        f"would clone {source} over {', '.join(overwritten)}, so it was not given access. Save the data that would "
        f"be lost: kubectl exec {option} {overwritten[0]} -c mysql -- mysqldump --user={USER} --all-databases > "
        f"{overwritten[0]}.sql. Then delete the volume: {'; '.join(delete_commands)}. Then run this step again."
    )


@dataclass(frozen=True, kw_only=True)
class _OldVolumes:
    """The state of pod 0, of the group's members and of the other servers with old volumes, by pod.

    Attributes:
        logins: Whether the operator can log in, for the old servers that are not members of the new group.
        group: The servers that run Group Replication.
    """

    servers: Mapping[str, OldServer]
    logins: Mapping[str, bool | None]
    gtids: Mapping[str, GtidSet]
    group: Sequence[str]

    @classmethod
    def read(cls, servers: Mapping[str, OldServer], logins: Mapping[str, bool | None]) -> _OldVolumes:
        states = {pod: server.state() for pod, server in servers.items()}
        gtids = {pod: executed for pod, (executed, _) in states.items()}
        group = [pod for pod, (_, in_group) in states.items() if in_group]
        return cls(servers=servers, logins=logins, gtids=gtids, group=group)

    def has_earlier_group(self, first: str) -> bool:
        """Return whether a group runs that the operator cannot have created, because it does that on `first`."""
        is_operators = first in self.group and self.logins.get(first) is not False
        return bool(self.group) and not is_operators

    @property
    def unprepared(self) -> list[str]:
        return [pod for pod, accepted in self.logins.items() if not accepted and pod not in self.group]

    @property
    def missing(self) -> MissingTransactions:
        return {(pod, other): str(self.gtids[other] - self.gtids[pod]) for pod, other in permutations(self.gtids, 2)}

    def exposed(self, first: str) -> list[str]:
        """Return the servers that the operator can already overwrite, although they have transactions of their own.

        The sidecar gives the operator its account on a server without metadata that someone has made writable.
        """
        outside = [pod for pod, accepted in self.logins.items() if accepted and pod not in (first, *self.group)]
        sources = self.group or [first]
        ahead = [pod for pod in outside if all(self.gtids[pod] - self.gtids[source] for source in sources)]
        return [pod for pod in ahead if not self.servers[pod].has_metadata()]


@dataclass
class OldVolumes:
    """The servers whose volumes are older than their InnoDBCluster.

    Attributes:
        pods: Pods of the servers that have old volumes.
        adopted: Pods on which the operator has been granted access to MySQL.
        not_copied: Pods that failed to copy their missing transactions. The operator overwrites them with a clone.
    """

    cluster: ClusterHandle
    root: Credentials
    pods: Sequence[str]
    adopted: list[str] = field(default_factory=list)
    not_copied: set[str] = field(default_factory=set)

    @classmethod
    def of(cls, kube: Kube, resource: Cluster, root: Credentials, servers: int) -> OldVolumes:
        """Find the servers whose claims were created before the InnoDBCluster."""
        cluster = ClusterHandle(kube, resource.name)
        old_claims = {name_of(claim) for claim in earlier_claims(cluster, resource)}
        pods = [pod_name(cluster.name, ordinal) for ordinal in range(servers)]
        return cls(cluster, root, [pod for pod in pods if claim_of(pod) in old_claims])

    def adopt(self, snapshot: ClusterSnapshot) -> str:
        """Prepare servers with old volumes to join the new group. Return what is still pending, or an empty string.

        The call is safe to interrupt and repeat. The operator cannot log in to a server until that server is fully
        prepared, and pod 0, on which the operator bootstraps the group, is prepared last.

        Raises:
            Refused: Transactions would be lost, or the operator would replace the data.
        """
        members = {member.pod for member in snapshot.topology.members}
        if members and not snapshot.cluster.is_initialized:
            members = set()  # This may be the earlier cluster's group, in which the operator has no account.
        if all(pod in members for pod in self.pods):
            return ""
        terminating = {name_of(pod) for pod in snapshot.servers if is_terminating(pod)}
        if ending := sorted(terminating.intersection(self.pods) - members):
            return f"waiting for the earlier pod of {', '.join(ending)} to end"
        try:
            operator = operator_login(self.cluster, self.root)
        except NotFound:
            return "waiting for the Secret with the operator's account"
        addresses = server_addresses(snapshot.servers)
        first = pod_name(self.cluster.name, 0)
        waiting = [pod for pod in self.pods if pod not in members]
        servers = {
            pod: OldServer(self.cluster.kube, pod, addresses.get(pod, "")) for pod in {first, *waiting, *members}
        }
        logins = {pod: servers[pod].accepts_login(operator) for pod in waiting}
        configured = {name_of(pod) for pod in snapshot.servers if is_configured(pod)}
        unconfigured = [pod for pod, accepted in logins.items() if accepted is not None and pod not in configured]
        self._skip_setup([servers[pod] for pod in unconfigured], operator)
        if unanswered := [pod for pod, accepted in logins.items() if accepted is None]:
            return f"waiting for a response from {', '.join(unanswered)} (data of an earlier cluster)"
        if unconfigured:
            return f"waiting for the sidecar of {', '.join(unconfigured)}, whose next start can take five minutes"
        if all(logins.values()) and set(waiting) <= set(self.adopted):
            return ""
        return self._prepare(_OldVolumes.read(servers, logins), snapshot, operator)

    def _prepare(self, survey: _OldVolumes, snapshot: ClusterSnapshot, operator: Credentials) -> str:
        """Take the next step for servers that respond and are configured, and return what is still pending."""
        first = pod_name(self.cluster.name, 0)
        if exposed := survey.exposed(first):
            return _lock_operator_out([survey.servers[pod] for pod in exposed], operator)
        if all(survey.logins.values()):
            return ""
        if survey.has_earlier_group(first) and not snapshot.cluster.is_initialized:
            return _stop_group([survey.servers[pod] for pod in survey.group], snapshot)
        if pending := self._preserve_transactions(survey, first):
            return pending
        refuse_initial_data(self.cluster.read())  # A sync may have added the field since the plan.
        self._admit_operator(survey, first, operator)
        return "waiting for the operator to add the servers"

    def _skip_setup(self, servers: Sequence[OldServer], operator: Credentials) -> None:
        for server in filter(OldServer.blocks_sidecar, servers):
            refuse_initial_data(self.cluster.read())  # The sidecar could get through while the server is writable.
            server.skip_sidecar_setup(operator)
            log("volume-adopted", pod=server.pod, what="data without cluster metadata")

    def _preserve_transactions(self, survey: _OldVolumes, first: str) -> str:
        """Return an empty string once the operator can overwrite the other servers without losing a transaction."""
        if empty := [pod for pod in survey.unprepared if not survey.gtids[pod]]:
            # A server without any transactions had an empty volume, and is still being initialized.
            return f"waiting for the initial configuration of {', '.join(empty)}"
        missing = survey.missing
        if first in survey.unprepared and not survey.group:
            others = [pod for pod in survey.logins if pod != first]
            return self._copy_missing(survey.servers, missing, [first, *others])
        # The group is running, or the operator can start it at any time, so it is too late to copy transactions.
        sources = survey.group or [first]
        if ahead := [pod for pod in survey.unprepared if all(missing[source, pod] for source in sources)]:
            raise refusal(missing, sources[0], ahead, self.cluster.namespace)
        return ""

    def _admit_operator(self, survey: _OldVolumes, first: str, operator: Credentials) -> None:
        for pod in sorted(survey.unprepared, key=lambda pod: pod == first):
            server = survey.servers[pod]
            if server.accepts_login(self.root) is False:  # The new cluster's Secret has another password.
                server.set_password(self.root)
            server.let_operator_in(operator, starts_group=pod == first and not survey.group)
            self._wake_operator(pod)
            self.adopted.append(pod)
            log("volume-adopted", pod=pod, what="data of an earlier cluster")

    def _wake_operator(self, pod: str) -> None:
        kube = self.cluster.kube
        with suppress(Conflict, Forbidden, NotFound):  # The pod then only waits longer.
            retry_or_raise_conflict(lambda: wake_operator(kube, kube.get("pods", pod)))

    def _copy_missing(self, servers: Mapping[str, OldServer], missing: MissingTransactions, pods: Sequence[str]) -> str:
        """Copy missing transactions from the most up-to-date server to the other servers, and describe the progress.

        When a cluster is deleted, its servers stop at different times. Those that stop last keep accepting writes, so
        their volumes can have transactions that the other volumes lack.
        """
        first = pods[0]
        if not (source := newest(missing, pods)):
            ahead = [pod for pod in pods if missing.get((first, pod))]
            raise refusal(missing, first, ahead, self.cluster.namespace)
        copying = [pod for pod in pods if pod not in self.not_copied and missing.get((pod, source))]
        for pod in copying:
            log("transaction-copy-started", pod=pod, source=source, gtids=missing[pod, source])
            if error := servers[pod].copy(servers[source], missing[pod, source]):
                if pod == first:
                    raise refusal(
                        missing,
                        first,
                        [source],
                        self.cluster.namespace,
                        f"{first} cannot copy the missing transactions: {error}. ",
                    )
                log("transaction-copy-failed", pod=pod, source=source, error=error)
                self.not_copied.add(pod)
        return f"copying transactions from {source} to {', '.join(copying)}" if copying else ""


def renew_operator_password(kube: Kube, snapshot: ClusterSnapshot, pod: str, root: Credentials) -> None:
    """Let the operator log in to a server whose volume has missed a rotation since it was removed from this group.

    The server gets the other passwords when it catches up. Unlike an adopted server, it must keep its metadata, because
    the transactions that it lacks change those tables.

    Raises:
        Refused: The server has transactions that the group lacks.
    """
    primary = snapshot.topology.primary
    if primary is None or snapshot.topology.member_in_pod(pod):
        return
    operator = operator_login(ClusterHandle(kube, snapshot.cluster.name), root)
    server = OldServer(kube, pod, server_addresses(snapshot.servers).get(pod, ""))
    source = OldServer(kube, primary.pod, primary.address)
    if server.accepts_login(operator) is not False or not source.accepts_login(operator):
        return
    try:
        own, group = (each.state()[0] for each in (server, source))
    except Temporary:
        return  # A server on a new volume has no accounts yet.
    if not own & group:
        return  # The server has never been a member, so the operator's sidecar is still creating its accounts.
    if errant := own - group:
        raise refusal({(primary.pod, pod): str(errant)}, primary.pod, [pod], kube.namespace)
    server.set_password(operator)
    log("volume-adopted", pod=pod, what="passwords from before a rotation")


def _lock_operator_out(servers: Sequence[OldServer], operator: Credentials) -> str:
    for server in servers:
        server.lock_operator_out(operator)
    return f"keeping the operator from overwriting {', '.join(server.pod for server in servers)}"


def _stop_group(members: Sequence[OldServer], snapshot: ClusterSnapshot) -> str:
    """Stop a group that was started without the operator. The primary is last, so that no other member takes writes."""
    primary = snapshot.topology.primary_pod
    for server in sorted(members, key=lambda server: server.pod == primary):
        server.run("STOP GROUP_REPLICATION")
    return "stopping the group of the earlier cluster, which the operator cannot manage"
