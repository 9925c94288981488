"""The deletion of a cluster.

    lock --> record the state on the claims --> delete the InnoDBCluster --> servers stop --> delete Secrets and volumes

The proof is read twice: before the InnoDBCluster is deleted, and from the record before the volumes are.
"""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import cached_property

from steps.backups.last_backup import BackedUp
from steps.clients.kube.api import Object
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import name_of
from steps.clients.kube.retry import retry_on_conflict
from steps.clients.kube.workflows import template_of
from steps.clients.mysql.gtid import GtidSet
from steps.cluster.destruction.deletion_record import DeletionRecord, read_record, recorded_claims, write_record
from steps.cluster.destruction.gate import Proof, Volumes, destroy, require
from steps.cluster.destruction.proofs import AcceptedLoss, AlwaysTemporary
from steps.cluster.destruction.removal_record import removed_gtids
from steps.cluster.locks import cluster_lock, journal
from steps.cluster.model.client import CLUSTERS
from steps.cluster.model.policy.declared import CONFIG_MAP, read_declarations, with_declared
from steps.cluster.model.policy.expiry import end_expiry_of_production, expiry_of
from steps.cluster.model.resource import Cluster
from steps.cluster.model.spec.innodbcluster import secret_name
from steps.cluster.operations.removal import (
    delete_if_present,
    own_claims,
    wait_for_claims,
    wait_for_deletion,
    wait_for_stop,
)
from steps.cluster.operations.shortcuts.watch import skipping_timers
from steps.cluster.state.login_secrets import login_secrets
from steps.core.advice import check_cluster
from steps.core.blocker import Blocker, Refusal, cures
from steps.core.errors import Refused, StepError
from steps.core.log import log
from steps.core.runbook import is_endless
from steps.core.text import counted
from steps.orchestration.frame.change import Change
from steps.orchestration.frame.plan import Plan
from steps.orchestration.manifest import CLUSTER_LABEL, unfinished_runs
from steps.runbooks.delete_cluster import hold, refusals
from steps.runbooks.delete_cluster.options import APPLICATIONS, NO_BACKUP, CheckOptions, DeleteOptions, DeleteOutputs
from steps.runbooks.delete_cluster.refusals import Request
from steps.runbooks.delete_cluster.runbook import RUNBOOK
from steps.runbooks.delete_cluster.usage import Usage, read_usage

_STOP_SECONDS = 1200.0
"""Timeout for the servers to stop. The operator stops them one at a time."""
_DELETION_SECONDS = 240.0
_CONSENT = "make-backup=false"


@dataclass(frozen=True, kw_only=True)
class Found:
    """The objects to delete.

    Attributes:
        resource: The InnoDBCluster, or None if an earlier run or attempt has deleted it.
        backup: The last backup, once it has been taken.
    """

    resource: Cluster | None
    claims: Sequence[Meta]
    secrets: Sequence[str]
    is_temporary: bool = False
    needs_backup: bool = False
    backup: str = ""


class Deletion(Change[CheckOptions, DeleteOutputs, Found]):
    declaration = RUNBOOK

    @cached_property
    def request(self) -> Request:
        return Request.read(self.kube, self.workflow)

    def plan(self) -> Plan[Found]:
        resource = self.handle.find()
        if resource is None or resource.is_being_deleted:
            return self._plan_remainder(resource)
        declared = with_declared(self.kube, resource, strict=True)
        if not self.dry_run:
            end_expiry_of_production(self.kube, declared)  # The refusal advises removing the labels.
        if self.request.is_outdated(declared) and not self.may_have_changed():
            return Plan(nothing_to_do=f"Nothing was changed, because {self.cluster} has not expired.")
        if reasons := list(refusals.cluster_refusals(self.kube, declared, self.request)):
            return Plan(refusals=reasons)
        is_temporary = expiry_of(declared) is not None
        make_backup = self.options.make_backup
        replicas = [each["name"] for each in resource.spec.get("readReplicas") or ()]
        found = Found(
            resource=resource,
            claims=own_claims(self.kube, self.cluster, *replicas),
            secrets=self._secrets(),
            is_temporary=is_temporary,
            needs_backup=not is_temporary if make_backup is None else make_backup,
            backup=self._last_backup,
        )
        plan = self._plan_of(found).with_refusals(list(self._server_refusals(resource, found)))
        return plan.with_warnings(list(self._warnings(found)))

    def _plan_remainder(self, deleted: Cluster | None) -> Plan[Found]:
        """Plan the end of an interrupted deletion. The claims of a cluster that someone else has deleted are kept."""
        record = read_record(self.handle)
        if record is None or (deleted and deleted.uid != record.uid):
            if not (claims := own_claims(self.kube, self.cluster)):
                return Plan(nothing_to_do=f"Nothing was changed, because there is no cluster {self.cluster}.")
            return Plan(refusals=[refusals.left_claims(self.handle, claims)], waits_for_move=False)
        found = Found(resource=None, claims=recorded_claims(self.handle), secrets=self._secrets(), backup=record.backup)
        declared = with_declared(self.kube, Cluster(metadata={"name": self.cluster}), strict=True)
        reasons = [*refusals.production_refusals(declared), *self.request.refusals(is_temporary=record.was_temporary)]
        unproven = self._proof(record).objections(Volumes(self.kube, found.claims))
        return self._plan_of(found).with_refusals(reasons or list(unproven))

    def _plan_of(self, found: Found) -> Plan[Found]:
        actions = []
        if found.needs_backup:
            actions += [f"make {self.cluster} read-only", "take a last backup, and keep it for 30 days"]
        if found.resource:
            actions += [f"delete the InnoDBCluster {self.cluster}"]
        actions += [f"stop the run {name_of(run)}" for run in self._permanent_runs()]
        actions += [f"delete Secret {name}" for name in found.secrets]
        actions += [f"delete PVC {claim.name}" for claim in found.claims]
        return Plan(found=found, actions=actions, scope=(), waits_for_move=found.resource is not None)

    @property
    def _last_backup(self) -> str:
        name = self.options.backup if isinstance(self.options, DeleteOptions) else NO_BACKUP
        return "" if name == NO_BACKUP else name

    def _server_refusals(self, resource: Cluster, found: Found) -> Iterator[Refusal]:
        if self.request.is_expiry:
            return  # A cluster expires even if it is in use.
        stopped = hold.stopped_writes(resource, self.workflow)
        usage: Usage | None = None
        try:
            usage = read_usage(self.handle, stopped.at if stopped else None)
        except StepError as error:
            seen = f"it is unknown whether applications use {self.cluster} ({str(error).rstrip('.')})"
            diagnosis = check_cluster(self.cluster, f"This shows how to repair {self.cluster}.")
            yield Blocker.of(seen, "repair the cluster", diagnosis, name=APPLICATIONS)
        else:
            yield from refusals.client_refusals(self.cluster, usage)
        if not found.needs_backup:
            return
        if isinstance(self.options, DeleteOptions) and not (found.backup and stopped):
            yield "the last backup was not taken while the cluster was read-only"
        else:
            yield from refusals.backup_refusals(resource, found.claims, usage)

    def _warnings(self, found: Found) -> Iterator[str]:
        if not found.needs_backup:
            yield "No last backup is taken."
        if self.cluster in read_declarations(self.kube).entries:
            yield f"Remove {self.cluster} from ConfigMap {CONFIG_MAP}, or the hourly check reports it as missing."

    def _secrets(self) -> list[str]:
        """Return the logins' Secrets, and root's if Tiphys has created it and no other cluster uses it."""
        root = secret_name(self.cluster)
        is_ours = Meta(self.kube.find("secrets", root) or {}).labels.get("app.kubernetes.io/part-of") == "tiphys"
        is_shared = any(
            each.spec.get("secretName") == root for each in self.kube.clusters() if each.name != self.cluster
        )
        return [*login_secrets(self.handle), *([root] if is_ours and not is_shared else [])]

    def _permanent_runs(self) -> list[Object]:
        runs = unfinished_runs(self.kube.each("workflows", f"{CLUSTER_LABEL}={self.cluster}"), self.cluster)
        return [run for run in runs if is_endless(template_of(run))]

    def _proof(self, record: DeletionRecord) -> Proof[Volumes]:
        has_consent = self.options.make_backup is False
        if record.backup and not has_consent:
            return BackedUp(record.backup, GtidSet.parse(record.gtids))
        if record.was_temporary:
            return AlwaysTemporary(self.handle)
        loss = f"{self.cluster} has no last backup, so its data would be lost"
        return AcceptedLoss({_CONSENT: loss}, given=[_CONSENT] if has_consent else [])

    def apply(self, found: Found) -> None:
        if resource := found.resource:
            hold.lock_cluster(self.handle, self.workflow)
            self._record_state(resource, found)
            retry_on_conflict(lambda: self._delete_resource(resource, found), f"{self.cluster} could not be deleted")
        if found.backup:
            with suppress(StepError):  # The servers may be gone already.
                hold.prevent_election(self.handle)
        with skipping_timers(self.handle):
            wait_for_stop(self.kube, self.cluster, _STOP_SECONDS)
        wait_for_deletion(self.kube, self.cluster, _DELETION_SECONDS)
        # Most have ended by themselves by now. A run that is stopped counts as failed.
        runs = [name_of(run) for run in self._permanent_runs()]
        for run in runs:
            self.kube.patch("workflows", run, {"spec": {"shutdown": "Stop"}})
        self._delete_data(found)
        cluster_lock.release(self.handle, self.workflow)
        log("cluster-deleted", cluster=self.cluster, claims=[claim.name for claim in found.claims], runs=runs)

    def _record_state(self, resource: Cluster, found: Found) -> None:
        gtids = self._all_gtids(resource, found.claims) if found.backup else GtidSet()
        record = DeletionRecord(
            uid=resource.uid, was_temporary=found.is_temporary, backup=found.backup, gtids=str(gtids)
        )
        require(Volumes(self.kube, found.claims), self._proof(record))
        write_record(self.kube, found.claims, record)

    def _delete_resource(self, planned: Cluster, found: Found) -> None:
        """Judge the InnoDBCluster once more, and delete it. Raise Conflict if it changes in between."""
        current = with_declared(self.kube, self.handle.read(), strict=True)
        reasons = list(refusals.cluster_refusals(self.kube, current, self.request))
        has_become_permanent = found.is_temporary and expiry_of(current) is None
        if has_become_permanent or self.request.is_outdated(current):
            reasons.append("its expiry has changed")
        if reasons:
            raise Refused(f"{self.cluster} was not deleted: {'; '.join(map(str, reasons))}.", advice=cures(reasons))
        self.kube.delete(CLUSTERS, self.cluster, uid=planned.uid, resource_version=current.resource_version)

    def _all_gtids(self, resource: Cluster, claims: Sequence[Meta]) -> GtidSet:
        gtids = hold.final_gtids(self.handle)
        for claim in refusals.removed_claims(resource, claims):
            gtids |= removed_gtids(resource, claim) or GtidSet()  # The plan refuses a claim without a record.
        return gtids

    def _delete_data(self, found: Found) -> None:
        """Delete the volumes last, because their record lets another run finish an interrupted one."""
        volumes = Volumes(self.kube, recorded_claims(self.handle))
        record = read_record(self.handle)
        if found.claims and record is None:
            raise Refused(f"The volumes of {self.cluster} were kept, because their record of the deletion is gone.")
        if record:
            require(volumes, self._proof(record))
        for secret in found.secrets:
            delete_if_present(self.kube, "secrets", secret)
        if record:
            destroy(volumes, self._proof(record))

    def verify(self, found: Found) -> None:
        wait_for_claims(self.kube, found.claims, _DELETION_SECONDS)

    def may_have_changed(self) -> bool:
        try:
            return journal.find(self.kube, self.workflow) is not None
        except StepError:
            return True

    def after_failure(self, failure: str) -> str:
        """Leave the rollback to the exit handler, which also follows a failure of the backup."""
        return ""

    def outputs(self, summary: str, found: Found | None) -> DeleteOutputs:
        if not (found and self.verified):
            return DeleteOutputs(summary)
        objects = f"{counted(len(found.claims), 'volume')} and {counted(len(found.secrets), 'Secret')}"
        backup = f" Its last backup is {found.backup}." if found.backup else ""
        return DeleteOutputs(f"Deleted {self.cluster} with {objects}.{backup}")
