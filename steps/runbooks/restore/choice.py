"""The backup and the binlogs that a run of find-backup or restore has chosen, and the approval of that choice."""

from __future__ import annotations

import os
from collections.abc import Callable, Collection
from dataclasses import fields
from functools import cached_property
from typing import Generic, TypeVar

from steps.backups.binlogs.recovery_plan import RecoveryPlan
from steps.backups.dump_format.metadata import RestorePlan, read_plan
from steps.backups.key_policy import accept_unencrypted
from steps.backups.physical.seeding.choice import check_same_backup
from steps.backups.recovery.target import find_plan, parse_target
from steps.backups.restoring.stored_request import Parameters
from steps.clients.kube.workflows import arguments_of
from steps.cluster.model import client, standby_role
from steps.cluster.model.policy import approved_plan
from steps.cluster.model.policy.approval import AWAITS_APPROVAL, Approval
from steps.core.declare import RUNBOOK
from steps.core.submission import without_defaults
from steps.orchestration.frame.change import Plan
from steps.runbooks.restore import request
from steps.runbooks.restore.options import BackupSelection, NewClusterOptions

Options = TypeVar("Options", bound=BackupSelection)


class BackupChoice(Generic[Options]):
    """One attempt of a step that chooses a backup.

    Attributes:
        backup: The parameter `backup` at first. The step replaces `latest` as soon as it knows the name.
        recovery: The binlogs to replay, after `plan_recovery`.
        resource: The InnoDBCluster at the start of the attempt, if it exists.
        asks: Whether the step only shows its plan, because the cluster is protected and the run has no approval.
    """

    def __init__(self, options: Options, *, create: bool, replace: bool = False, connections: int = 16) -> None:
        request.check_options(options.backup, options.from_cluster)
        request.check_abandon(options.abandon, create)
        accept_unencrypted(options.accept, options.backup)
        is_partial = bool(options.schemas or options.tables or replace)
        self.recovery_target = parse_target(
            options.until, options.until_gtid, options.before_gtid, options.skip_gtid, partial=is_partial
        )
        self.options = options
        self.cluster = options.cluster
        self.create = create
        self.replace = replace
        self.backup = options.backup
        self.recovery: RecoveryPlan | None = None
        self.workflow = os.environ.get("TIPHYS_WORKFLOW", "")
        self.kube = client.connect(options.namespace)
        self.location = options.location(options.namespace)
        self.bucket = self.location.open(connections)
        self.resource = self.kube.find_cluster(self.cluster)
        self._approval = Approval.of_change(options)
        self.asks = self._approval.is_needed
        self.is_read_only = options.dry_run or self.asks

    def continue_clone(self, begun: str) -> None:
        """Choose the physical backup that the cluster has begun to restore, unless the options name another one."""
        check_same_backup(self.bucket, self.cluster, begun, self.backup, (self.location.namespace, self.options.origin))
        self.backup = begun

    def _new_cluster_arguments(self) -> Parameters:
        """Return the run's arguments for its other steps, which advice to repeat the restore must include."""
        names = {each.name.replace("_", "-") for each in fields(NewClusterOptions)} - {"namespace", "workflow"}
        name = os.environ.get("TIPHYS_WORKFLOW")
        run = self.kube.find("workflows", name) if name else None
        arguments = without_defaults("restore", arguments_of(run or {}))
        return {key: value for key, value in arguments.items() if value and key in names}

    def plan_recovery(self, physical: Collection[str], parameters: Parameters | None = None) -> None:
        """Choose the binlogs and their backup, if the options have a recovery target. See `find_plan`."""
        if target := self.recovery_target:
            origin, namespace = self.options.origin, self.location.namespace
            parameters = {**self._new_cluster_arguments(), **(parameters or {})}
            self.recovery = find_plan(
                self.bucket,
                self.backup,
                origin,
                namespace,
                target,
                self.kube,
                self.cluster,
                physical,
                parameters,
                self.location,
            )
            self.backup = self.recovery.backup.name

    @cached_property
    def found(self) -> request.RestoreRequest:
        """The chosen dump. It is looked up only once, so that the dump that is loaded is the one that was checked."""
        return request.resolve(
            self.kube,
            self.bucket,
            cluster=self.cluster,
            backup=self.backup,
            from_cluster=self.options.from_cluster,
            schemas=self.options.schemas,
            tables=self.options.tables,
            from_namespace=self.options.from_namespace,
        )

    @cached_property
    def dump(self) -> RestorePlan:
        return read_plan(self.found.source, self.found.schemas, self.found.tables)

    def show(self, plan: Plan[None]) -> str:
        """Return a plan as text. If the step asks for approval, also record what the approval covers."""
        lines = [*plan.actions, *plan.details, *(f"Warning: {warning}" for warning in plan.warnings)]
        if not self.asks:
            return "\n".join(lines)
        return self._approval.bind("\n".join([AWAITS_APPROVAL, *lines]), plan.scope or (), plan.may_grow)


def require_approved(make_plan: Callable[[], Plan[None]]) -> None:
    """Raise Refused if the run's approval does not cover its new plan. Other runs skip the plan, which is slow."""
    has_own_plan = os.environ.get(RUNBOOK) == standby_role.CREATE  # Its first step has compared that plan.
    if approved_plan.exists() and not has_own_plan:
        approved_plan.require_covered(make_plan().scope or ())
