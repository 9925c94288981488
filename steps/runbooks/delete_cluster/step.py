"""The steps of `delete-cluster`: the check before the last backup, and the deletion after it."""

import os
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime

import click

from steps.clients.kube.api import Object
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import name_of
from steps.clients.kube.workflows import template_of
from steps.cluster.locks.hold import lock_refusals
from steps.cluster.model import options as shared
from steps.cluster.model.client import CLUSTERS
from steps.cluster.model.labels import SCRATCH_LABEL
from steps.cluster.model.operator.data_volumes import is_claim_of
from steps.cluster.model.operator.foreign_workloads import deletion_hazard
from steps.cluster.model.origin import trigger_of
from steps.cluster.model.policy.declared import CONFIG_MAP, read_declarations, with_declared
from steps.cluster.model.policy.expiry import DELETING, EXPIRY_TRIGGER, WAS_PERMANENT, WAS_TEMPORARY, expiry_of
from steps.cluster.model.policy.production import is_production
from steps.cluster.model.resource import Cluster
from steps.cluster.model.spec.gitops import manager_of
from steps.cluster.model.spec.innodbcluster import secret_name
from steps.cluster.operations.removal import delete_if_present, own_claims, wait_for_deletion, wait_for_stop
from steps.core.advice import Risk, manual, offer
from steps.core.blocker import Blocker, Refusal
from steps.core.declare import option_field, parameter, step
from steps.core.errors import StepError, Temporary
from steps.core.log import log
from steps.core.parameters import OBJECT_NAME
from steps.core.polling import poll
from steps.core.runbook import is_endless
from steps.core.text import counted, join_names
from steps.orchestration.call import CALL
from steps.orchestration.frame.change import Change
from steps.orchestration.frame.plan import Decision, Plan
from steps.orchestration.manifest import CLUSTER_LABEL, unfinished_runs
from steps.runbooks.delete_cluster.runbook import RUNBOOK
from steps.runbooks.delete_cluster.usage import Usage, read_usage

APPLICATIONS = "applications"
NO_BACKUP = "false"
"""The value that Argo gives an output which no step has written."""
_STOP_SECONDS = 1200.0
"""Timeout for the servers to stop. The operator stops them one at a time."""
_DELETION_SECONDS = 240.0


@dataclass(frozen=True, kw_only=True)
class CheckOptions(shared.RunOptions):
    dry_run: bool = option_field(
        type=click.BOOL, default=True, help="Only show what would be deleted. Set it to false to delete the cluster."
    )
    make_backup: bool | None = option_field(
        type=click.BOOL,
        default=None,
        help="Take a last backup, which is kept for 30 days. If empty, only a temporary cluster gets none.",
    )
    accept: str | None = option_field(
        type=click.Choice([APPLICATIONS]),
        default=None,
        help="With applications, delete the cluster even if clients use it, or if that cannot be checked.",
    )


@dataclass(frozen=True, kw_only=True)
class DeleteOptions(CheckOptions):
    backup: str = option_field(type=OBJECT_NAME, default=NO_BACKUP, help="The last backup.")
    writes: int | None = option_field(type=click.INT, default=None, help="That output of check-deletion.")


@dataclass(frozen=True)
class CheckOutputs:
    summary: str = parameter("The result, or the plan of a dry run.", is_global=True)
    go: bool = parameter("Whether the run continues. False for a dry run.")
    needs_backup: bool = parameter("Whether a last backup is taken.")
    writes: int | None = parameter("Rows that applications have written so far, to detect later writes.")


@dataclass(frozen=True)
class DeleteOutputs:
    summary: str = parameter("The result, or the plan of a dry run.", is_global=True)


@dataclass(frozen=True, kw_only=True)
class _Found:
    """`resource` is None if the InnoDBCluster is gone. `usage` is None if the servers were not read."""

    resource: Cluster | None
    claims: Sequence[str]
    root_secret: str
    usage: Usage | None = None
    needs_backup: bool = False
    is_temporary: bool = False

    @property
    def logins(self) -> Sequence[str]:
        return self.usage.secrets if self.usage else ()


class Deletion(Change[CheckOptions, DeleteOutputs, _Found]):
    declaration = RUNBOOK

    def plan(self) -> Plan[_Found]:
        resource = self.handle.find()
        if resource is None or resource.is_being_deleted:
            return self._plan_remainder()
        declared = with_declared(self.kube, resource, strict=True)
        expiry, trigger = expiry_of(declared), self._trigger()
        is_expiry = trigger == EXPIRY_TRIGGER
        if is_expiry and (expiry is None or expiry > datetime.now(UTC)):
            return Plan(nothing_to_do=f"Nothing was changed, because {self.cluster} has not expired.")
        if refusals := list(self._refusals(declared, is_temporary=expiry is not None, trigger=trigger)):
            return Plan(refusals=refusals)
        usage, in_use = self._usage()
        replicas = [each["name"] for each in resource.spec.get("readReplicas") or ()]
        found = _Found(
            resource=resource,
            claims=[name_of(claim) for claim in own_claims(self.kube, self.cluster, *replicas)],
            root_secret=self._own_root_secret(),
            usage=usage,
            is_temporary=expiry is not None,
            needs_backup=expiry is None if self.options.make_backup is None else self.options.make_backup,
        )
        refusals = [*([] if is_expiry else in_use), *self._backup_refusals(found)]
        return self._plan_of(found).with_refusals(refusals).with_warnings(list(self._warnings(found)))

    def _plan_remainder(self) -> Plan[_Found]:
        """Plan the end of an interrupted deletion. The claims of a cluster that someone else has deleted are kept."""
        if recorded := self._recorded_claims():
            is_temporary = all(each.labels[DELETING] == WAS_TEMPORARY for each in recorded)
            found = _Found(resource=None, claims=[each.name for each in recorded], root_secret=self._own_root_secret())
            return self._plan_of(found).with_refusals(_trigger_refusals(self._trigger(), is_temporary=is_temporary))
        if not (claims := [name_of(claim) for claim in own_claims(self.kube, self.cluster)]):
            return Plan(nothing_to_do=f"Nothing was changed, because there is no cluster {self.cluster}.")
        seen = f"{self.cluster} was deleted without this runbook, and its claims may hold the only copy of its data"
        command = f"kubectl delete pvc {' '.join(claims)} -n {self.kube.namespace}"
        advice = manual(f"If you do not need that data, run:\n{command}", f"{seen}.", Risk.DATA_LOSS)
        return Plan(refusals=[Blocker(seen, (advice,))], waits_for_move=False)

    def _plan_of(self, found: _Found) -> Plan[_Found]:
        actions = ["take a last backup, and keep it for 30 days"] if found.needs_backup else []
        actions += [f"delete the InnoDBCluster {self.cluster}"] if found.resource else []
        actions += [f"delete Secret {name}" for name in found.logins]
        actions += [f"stop the run {name_of(run)}" for run in self._permanent_runs()]
        actions += [f"delete Secret {found.root_secret}"] if found.root_secret else []
        actions += [f"delete PVC {name}" for name in found.claims]
        return Plan(found=found, actions=actions, scope=(), waits_for_move=found.resource is not None)

    def _recorded_claims(self) -> list[Meta]:
        claims = self.kube.all("persistentvolumeclaims", DELETING)
        return [Meta(claim) for claim in claims if is_claim_of(claim, self.cluster)]

    def _trigger(self) -> str:
        run = self.kube.find("workflows", self.workflow)
        return trigger_of(run) if run else ""

    def _refusals(self, cluster: Cluster, *, is_temporary: bool, trigger: str) -> Iterator[Refusal]:
        if is_production(cluster.labels):
            cure = f"if it is no longer needed, first remove those labels from it and from ConfigMap {CONFIG_MAP}"
            yield Blocker.of(f"{cluster.name} is a production or protected cluster", cure)
        yield from _trigger_refusals(trigger, is_temporary=is_temporary)
        if run := cluster.labels.get(SCRATCH_LABEL):
            yield f"{cluster.name} is the scratch cluster of the run {run}, which removes it"
        if manager := manager_of(cluster) or next((f"{each['kind']} {each['name']}" for each in cluster.owners), None):
            yield Blocker.of(f"{manager} manages {cluster.name}, and would create it again", "remove it there")
        if hazard := deletion_hazard(self.kube, cluster):
            yield hazard.rstrip(".")
        yield from lock_refusals(cluster, self.workflow)

    def _usage(self) -> tuple[Usage | None, list[Blocker]]:
        try:
            usage = read_usage(self.handle)
        except StepError as error:
            seen = f"it is unknown whether applications use {self.cluster} ({str(error).rstrip('.')})"
            return None, [Blocker.of(seen, "repair the cluster", name=APPLICATIONS)]
        earlier = self.options.writes if isinstance(self.options, DeleteOptions) else None
        if usage.sessions:
            seen = f"applications are connected to {self.cluster} ({join_names(usage.sessions)})"
        elif earlier is not None and usage.writes > earlier:
            seen = f"rows were written to {self.cluster} during this run, and the last backup may lack them"
        else:
            return usage, []
        return usage, [Blocker.of(seen, "stop its clients and events", name=APPLICATIONS)]

    def _backup_refusals(self, found: _Found) -> list[str]:
        if not found.needs_backup:
            return []
        if isinstance(self.options, DeleteOptions):
            return ["the last backup was not taken"] if self.options.backup == NO_BACKUP else []
        if not os.environ.get("S3_BUCKET"):
            return ["this installation has no bucket for a last backup: set make-backup=false"]
        return [] if found.usage else [f"{self.cluster} cannot be backed up: repair it, or set make-backup=false"]

    def _warnings(self, found: _Found) -> Iterator[str]:
        if not found.needs_backup:
            yield "No last backup is taken."
        if found.usage is None:
            yield "The Secrets of create-database stay, because only the servers know their names."
        if self.cluster in read_declarations(self.kube).entries:
            yield f"Remove {self.cluster} from ConfigMap {CONFIG_MAP}, or the hourly check reports it as missing."

    def _own_root_secret(self) -> str:
        """Return the name of the root Secret, if Tiphys has created it and no other cluster uses it."""
        name = secret_name(self.cluster)
        is_ours = Meta(self.kube.find("secrets", name) or {}).labels.get("app.kubernetes.io/part-of") == "tiphys"
        others = [each for each in self.kube.clusters() if each.name != self.cluster]
        return name if is_ours and not any(each.spec.get("secretName") == name for each in others) else ""

    def _permanent_runs(self) -> list[Object]:
        runs = unfinished_runs(self.kube.each("workflows", f"{CLUSTER_LABEL}={self.cluster}"), self.cluster)
        return [run for run in runs if is_endless(template_of(run))]

    def apply(self, found: _Found) -> None:
        kube = self.kube
        if found.resource:
            # This comes first, so that nothing is changed if an admission policy forbids it.
            kube.delete(CLUSTERS, self.cluster, uid=found.resource.uid)
            record = {DELETING: WAS_TEMPORARY if found.is_temporary else WAS_PERMANENT}
            for claim in found.claims:
                kube.label("persistentvolumeclaims", claim, record)
            for secret in found.logins:
                delete_if_present(kube, "secrets", secret)
        wait_for_stop(kube, self.cluster, _STOP_SECONDS)
        wait_for_deletion(kube, self.cluster, _DELETION_SECONDS)
        # Most have ended by themselves by now. A run that is stopped counts as failed.
        runs = [name_of(run) for run in self._permanent_runs()]
        for run in runs:
            kube.patch("workflows", run, {"spec": {"shutdown": "Stop"}})
        if found.root_secret:
            delete_if_present(kube, "secrets", found.root_secret)
        for claim in found.claims:
            delete_if_present(kube, "persistentvolumeclaims", claim)
        log("cluster-deleted", cluster=self.cluster, claims=found.claims, runs=runs)

    def verify(self, found: _Found) -> None:
        for _ in poll(_DELETION_SECONDS, interval=0.5):
            if not (left := self._recorded_claims()):
                return
        raise Temporary(f"{self.cluster} is deleted, but a pod still uses PVC {join_names(list(map(name_of, left)))}.")

    def outputs(self, summary: str, found: _Found | None) -> DeleteOutputs:
        if not (found and self.verified):
            return DeleteOutputs(summary)
        secrets = len(found.logins) + bool(found.root_secret)
        result = f"Deleted {self.cluster} with {counted(len(found.claims), 'volume')} and {counted(secrets, 'Secret')}."
        if isinstance(self.options, DeleteOptions) and self.options.backup != NO_BACKUP:
            result += f" Its last backup is {self.options.backup}."
        return DeleteOutputs(result)


def _trigger_refusals(trigger: str, *, is_temporary: bool) -> list[str]:
    if is_temporary or trigger in ("", CALL):
        return []
    return [f"the trigger {trigger} may delete only a cluster that was created with ttl"]


@step("check-deletion", "preflight")
def check_deletion(options: CheckOptions) -> CheckOutputs:
    """Check that a cluster is neither in production nor in use, and list what would be deleted."""

    def outputs(decision: Decision[_Found]) -> CheckOutputs:
        found = decision.found
        if found and options.dry_run and not decision.is_refused:
            risk = Risk.DOWNTIME if found.needs_backup else Risk.DATA_LOSS
            offer(shared.resubmit(RUNBOOK.name, options, f"This deletes {options.cluster}.", risk))
        writes = found.usage.writes if found and found.usage and found.needs_backup else None
        return CheckOutputs(decision.text, decision.go, bool(found and found.needs_backup), writes)

    return Deletion(options).preflight(outputs)


@step(RUNBOOK.name, "change")
def delete_cluster(options: DeleteOptions) -> DeleteOutputs:
    """Delete a cluster with its volumes, its Secrets and its permanent runs. Its backups stay."""
    return Deletion(options).run()
