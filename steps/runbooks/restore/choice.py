"""The backup and the binlogs that a run of find-backup or restore has chosen, and the approval of that choice."""

import os
from collections.abc import Callable, Collection
from dataclasses import fields
from functools import cached_property, partial

from steps.backups.binlogs.recovery_plan import RecoveryPlan, RecoveryTarget
from steps.backups.catalog.foreign_dumps import is_foreign
from steps.backups.catalog.model import Backup
from steps.backups.dump_format.metadata import RestorePlan, read_plan
from steps.backups.key_policy import accept_unencrypted
from steps.backups.masking.known_columns import require_known_columns
from steps.backups.masking.plan import MaskedPlan, mask_plan
from steps.backups.masking.rules import read_rules
from steps.backups.physical.seeding.choice import check_same_backup
from steps.backups.production_rows import unmasked_copy
from steps.backups.recovery.target import NO_REPLAY, find_plan, parse_target
from steps.backups.restoring.stored_request import Parameters
from steps.clients.kube.workflows import arguments_of
from steps.cluster.model import client, standby_role
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.policy import approved_plan
from steps.cluster.model.policy.approval import AWAITS_APPROVAL, Approval
from steps.core.advice import Risk, offer
from steps.core.errors import BadParameters, Refused, StepError, Temporary
from steps.core.step_result import RUNBOOK
from steps.core.submission import submit, without_defaults
from steps.orchestration.frame.plan import Plan
from steps.runbooks.restore import request
from steps.runbooks.restore.copies import check_copy_options, check_destination
from steps.runbooks.restore.lineage import describe_unreplayed, find_entry, find_lineage
from steps.runbooks.restore.options import BackupSelection, NewClusterOptions

_DEPLOYMENT_PARAMETERS = {"backups", "binlogs", "join-guard", "timeout-seconds"}
"""The parameters that only the step deploy-cluster gets."""


class BackupChoice[Options: BackupSelection]:
    """One attempt of a step that chooses a backup.

    Attributes:
        backup: The parameter `backup` at first. The step replaces `latest` as soon as it knows the name.
        lineage: Whether the restore makes a successor or a copy.
        options: The options, with the defaults that follow from `lineage`.
        recovery: The binlogs to replay, after `plan_recovery`.
        resource: The InnoDBCluster at the start of the attempt, if it exists.
        asks: Whether the step only shows its plan, because the cluster is protected and the run has no approval.
        mark: The name of the rules with which the cluster must be marked as masked, once the step has decided that.
    """

    def __init__(self, options: Options, *, create: bool, replace: bool = False, connections: int = 16) -> None:
        request.check_options(options.backup, options.from_cluster)
        request.check_abandon(options.abandon, create)
        accept_unencrypted(options.accept, options.backup)
        is_partial = bool(options.schemas or options.tables or replace)
        _target_of(options, is_partial=is_partial)  # Reject invalid parameters before connecting.
        self.cluster = options.cluster
        self.create = create
        self.replace = replace
        self.backup = options.backup
        self.recovery: RecoveryPlan | None = None
        self.mark = ""
        self.workflow = os.environ.get("TIPHYS_WORKFLOW", "")
        self.kube = client.connect(options.namespace)
        self.handle = ClusterHandle(self.kube, self.cluster)
        self.location = options.location(options.namespace)
        self.bucket = self.location.open(connections)
        self.resource = self.handle.find()
        self.lineage = find_lineage(
            self.kube, self.bucket, options, self.resource, create=create, is_partial=is_partial
        )
        self.options = self.lineage.complete(options)
        self.recovery_target = _target_of(self.options, is_partial=is_partial)
        check_copy_options(options, self.lineage.role, replays=self.recovery_target is not None)
        if self.resource:
            check_destination(self.kube, self.resource, options)
        self._is_replay_implied = self.options.until != options.until
        hazard = partial(unmasked_copy, self.kube, self.bucket, options.backup, options.origin, self.cluster)
        self._approval = Approval.of_change(options, None if options.mask else hazard)
        self.asks = self._approval.is_needed
        self.is_read_only = options.dry_run or self.asks

    @property
    def keeps_events_disabled(self) -> bool:
        given = self.options.keep_events_disabled
        return not self.lineage.role.runs_events if given is None else given

    @cached_property
    def entry(self) -> Backup | None:
        """The catalog's entry of the chosen backup, or None if another tool wrote it."""
        if self.recovery:
            return self.recovery.backup
        is_named = self.backup != "latest" and not is_foreign(self.backup)
        return find_entry(self.bucket, self.backup if is_named else self.found.name, self.options)

    def describe_unreplayed(self) -> str:
        """Return what the binlog archive has beyond the chosen backup, if the restore does not replay it."""
        return describe_unreplayed(self.bucket, self.entry) if self.entry and not self.recovery else ""

    def continue_clone(self, begun: str) -> None:
        """Choose the physical backup that the cluster has begun to restore, unless the options name another one."""
        check_same_backup(self.bucket, self.cluster, begun, self.backup, (self.location.namespace, self.options.origin))
        self.backup = begun

    def new_cluster_arguments(self) -> Parameters:
        """Return the run's arguments for its other steps, which advice to repeat the restore must include."""
        names = {each.name.replace("_", "-") for each in fields(NewClusterOptions)} - {"namespace", "workflow"}
        names |= _DEPLOYMENT_PARAMETERS
        name = os.environ.get("TIPHYS_WORKFLOW")
        run = self.kube.find("workflows", name) if name else None
        arguments = without_defaults("restore", arguments_of(run or {}))
        return {key: value for key, value in arguments.items() if value and key in names}

    def plan_recovery(self, physical: Collection[str], parameters: Parameters | None = None) -> None:
        """Choose the binlogs and their backup, if the options have a recovery target. See `find_plan`."""
        if not (target := self.recovery_target):
            return
        parameters = {**self.new_cluster_arguments(), **(parameters or {})}
        try:
            self.recovery = find_plan(
                self.bucket,
                self.backup,
                self.options.origin,
                self.location.namespace,
                target,
                self.kube,
                self.cluster,
                physical,
                parameters,
                self.location,
            )
        except Temporary:
            raise
        except StepError as error:
            if self._is_replay_implied:
                raise self._offer_backup_only(error, parameters) from error
            raise
        self.backup = self.recovery.backup.name

    def _offer_backup_only(self, error: StepError, parameters: Parameters) -> Refused:
        """Return the refusal for a successor whose archive cannot be replayed to its end."""
        seen = f"{self.cluster} would succeed {self.options.origin}, whose binlog archive cannot be replayed to its end"
        reason = "This restores only the newest backup. The data lacks all later writes."
        values = {**parameters, "cluster": self.cluster, "until": NO_REPLAY}
        offer(*error.advice, submit("restore", reason, Risk.DATA_LOSS, **values))
        cause = error.without_opening.rstrip(".")
        return Refused.because([f"{seen}. Repair it, or set `until` to a time or to backup. Cause: {cause}"])

    @cached_property
    def found(self) -> request.RestoreRequest:
        """The chosen dump. It is looked up only once, so that the dump that is loaded is the one that was checked."""
        return request.resolve(
            self.handle,
            self.bucket,
            backup=self.backup,
            from_cluster=self.options.from_cluster,
            schemas=self.options.schemas,
            tables=self.options.tables,
            from_namespace=self.options.from_namespace,
        )

    @cached_property
    def dump(self) -> RestorePlan:
        return self.masked.plan if self.masked else self._read_dump()

    @cached_property
    def masked(self) -> MaskedPlan | None:
        if not self.options.mask:
            return None
        rules = read_rules(self.kube, self.options.mask)
        selected = self._read_dump()
        masked = mask_plan(selected, rules, selected if selected.whole else read_plan(self.found.source, users=False))
        require_known_columns(self.kube, masked)
        return masked

    def _read_dump(self) -> RestorePlan:
        return read_plan(self.found.source, self.found.schemas, self.found.tables, definers=True)

    def show(self, plan: Plan[None]) -> str:
        """Return a plan as text. If the step asks for approval, also record what the approval covers."""
        lines = [*plan.actions, *plan.details, *(f"Warning: {warning}" for warning in plan.warnings)]
        if not self.asks:
            return "\n".join(lines)
        return self._approval.bind("\n".join([AWAITS_APPROVAL, *lines]), plan.scope or (), plan.may_grow)


def _target_of(options: BackupSelection, *, is_partial: bool) -> RecoveryTarget | None:
    gtids = options.until_gtid, options.before_gtid, options.skip_gtid
    if (options.until or "").lower() != NO_REPLAY:
        return parse_target(options.until, *gtids, partial=is_partial)
    if any(gtids):
        raise BadParameters("until=backup replays nothing. Omit it, or omit until-gtid, before-gtid and skip-gtid.")
    return None


def require_approved(make_plan: Callable[[], Plan[None]]) -> None:
    """Raise Refused if the run's approval does not cover its new plan. Other runs skip the plan, which is slow."""
    has_own_plan = os.environ.get(RUNBOOK) == standby_role.CREATE  # Its first step has compared that plan.
    if approved_plan.exists() and not has_own_plan:
        approved_plan.require_covered(make_plan().scope or ())
