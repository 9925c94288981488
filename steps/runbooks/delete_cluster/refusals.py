"""The reasons not to delete a cluster."""

import os
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime

from steps.clients.kube.metadata import Meta
from steps.clients.mysql.prepared_xa import how_to_finish
from steps.cluster.destruction.removal_record import removed_gtids
from steps.cluster.locks.hold import lock_refusals
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.labels import SCRATCH_LABEL
from steps.cluster.model.operator.foreign_workloads import deletion_hazard
from steps.cluster.model.origin import trigger_of
from steps.cluster.model.policy.declaration import ENVIRONMENT, PROTECTED
from steps.cluster.model.policy.declared import CONFIG_MAP
from steps.cluster.model.policy.expiry import EXPIRY_TRIGGER, expiry_of
from steps.cluster.model.policy.production import is_production
from steps.cluster.model.resource import Cluster
from steps.cluster.model.spec.gitops import manager_of
from steps.cluster.model.spec.innodbcluster import claim_name
from steps.cluster.operations.creation.old_volumes import MOST_SERVERS
from steps.core.advice import Risk, check_cluster, manual
from steps.core.blocker import Blocker, Refusal
from steps.core.text import join_names, sentence
from steps.orchestration.call import CALL
from steps.runbooks.delete_cluster.options import APPLICATIONS
from steps.runbooks.delete_cluster.usage import Usage


@dataclass(frozen=True)
class Request:
    """Who has asked for the deletion, and when. `at` is None outside a Workflow."""

    workflow: str
    trigger: str = ""
    at: datetime | None = None

    @classmethod
    def read(cls, kube: Kube, workflow: str) -> Request:
        run = kube.find("workflows", workflow)
        return cls(workflow, trigger_of(run), Meta(run).created_at) if run else cls(workflow)

    @property
    def is_expiry(self) -> bool:
        return self.trigger == EXPIRY_TRIGGER

    def is_outdated(self, cluster: Cluster) -> bool:
        """Return whether `reap` has asked to delete a cluster that is no longer due."""
        expiry = expiry_of(cluster)
        return self.is_expiry and (expiry is None or expiry > datetime.now(UTC))

    def refusals(self, *, is_temporary: bool) -> Iterator[str]:
        if not is_temporary and self.trigger not in ("", CALL):
            yield f"the trigger {self.trigger} may delete only a cluster that was created with ttl"


def cluster_refusals(kube: Kube, cluster: Cluster, request: Request) -> Iterator[Refusal]:
    """Yield the reasons that do not depend on the servers. `cluster` must have its declared labels."""
    yield from production_refusals(cluster)
    yield from request.refusals(is_temporary=expiry_of(cluster) is not None)
    if request.at and cluster.created_at > request.at:
        yield f"{cluster.name} was created after this run was submitted, so the request was for another cluster"
    if run := cluster.labels.get(SCRATCH_LABEL):
        yield f"{cluster.name} is the scratch cluster of the run {run}, which removes it"
    if manager := manager_of(cluster) or next((f"{each['kind']} {each['name']}" for each in cluster.owners), None):
        yield Blocker.of(f"{manager} manages {cluster.name}, and would create it again", "remove it there")
    if hazard := deletion_hazard(kube, cluster):
        yield hazard.rstrip(".")
    yield from lock_refusals(cluster, request.workflow)


def production_refusals(cluster: Cluster) -> Iterator[Refusal]:
    labels = {key: cluster.labels[key] for key in (ENVIRONMENT, PROTECTED) if key in cluster.labels}
    if named := [f"{key}={value}" for key, value in labels.items() if is_production({key: value})]:
        cure = f"if it is no longer needed, first remove {' and '.join(named)} from it, or from ConfigMap {CONFIG_MAP}"
        yield Blocker.of(f"{cluster.name} is a production or protected cluster", cure)


def client_refusals(cluster: str, usage: Usage) -> Iterator[Refusal]:
    if usage.sessions:
        seen = f"applications are connected to {cluster} ({join_names(usage.sessions)})"
        yield Blocker.of(seen, "stop its clients", name=APPLICATIONS)
    if usage.writers:
        seen = f"applications have tried to write to {cluster} during its last backup ({join_names(usage.writers)})"
        yield Blocker.of(seen, "stop its clients", name=APPLICATIONS)


def backup_refusals(cluster: Cluster, claims: Sequence[Meta], usage: Usage | None) -> Iterator[Refusal]:
    """Yield the reasons why a last backup could not have everything that is on the volumes."""
    if not os.environ.get("S3_BUCKET"):
        yield "this installation has no bucket for a last backup: set make-backup=false"
    elif usage is None:
        yield f"{cluster.name} cannot be backed up: repair it, or set make-backup=false"
    elif not usage.topology.is_whole:
        seen = f"a server that is not ONLINE may have rows that the last backup would lack ({usage.topology.summary()})"
        yield f"{seen}: repair {cluster.name}, or run backup and then set make-backup=false"
    elif usage.prepared:
        yield Blocker.of("a backup would lack the prepared XA transactions", how_to_finish(list(usage.prepared)))
    if usage and not usage.counts_errors:
        seen = f"it cannot be seen whether applications try to write to {cluster.name} (performance_schema_error_size)"
        yield Blocker.of(seen, "stop its clients", name=APPLICATIONS)
    if unknown := [claim for claim in removed_claims(cluster, claims) if removed_gtids(cluster, claim) is None]:
        names = join_names([claim.name for claim in unknown])
        seen = f"the volumes of removed servers ({names}) were never checked, and may have rows that no member has"
        yield _unproven_claims(cluster.namespace, unknown, seen)


def removed_claims(cluster: Cluster, claims: Sequence[Meta]) -> list[Meta]:
    """Return the claims of the servers that the cluster no longer has."""
    names = {claim_name(cluster.name, ordinal) for ordinal in range(cluster.server_count, MOST_SERVERS)}
    return [claim for claim in claims if claim.name in names]


def left_claims(cluster: ClusterHandle, claims: Sequence[Meta]) -> Blocker:
    seen = f"the cluster {cluster.name} was deleted without this runbook, so only its claims may have its data"
    revival = check_cluster(cluster.name, f"This shows how to start {cluster.name} on its volumes again.")
    blocker = _unproven_claims(cluster.namespace, claims, seen)
    return replace(blocker, advice=(revival, *blocker.advice))


def _unproven_claims(namespace: str, claims: Sequence[Meta], seen: str) -> Blocker:
    command = f"kubectl delete pvc {' '.join(claim.name for claim in claims)} -n {namespace}"
    return Blocker(seen, (manual(f"If you do not need that data, run:\n{command}", sentence(seen), Risk.DATA_LOSS),))
