"""The `restore` step, which loads a backup into an empty cluster, or selected schemas and tables into a live one.

The step uses only the approval of the frame, not `Change`. A restore takes no cluster lock, because it keeps its own
lock and progress in MySQL, from which any later run resumes it. It must also exit at once on SIGTERM, and its plan is
too slow to make in a run that needs no approval.
"""

import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, nullcontext, suppress
from dataclasses import dataclass, replace
from functools import cached_property, partial

import click

from steps.backups.binlogs.recovery_plan import RecoveryPlan
from steps.backups.catalog.earlier_clusters import warn_of_earlier_clusters
from steps.backups.catalog.foreign_dumps import BACKUP
from steps.backups.catalog.leases import read_lease
from steps.backups.catalog.listing import read_catalog
from steps.backups.documents import InvalidDump
from steps.backups.dump_format.manifest import NotADump
from steps.backups.dump_format.metadata import RestorePlan
from steps.backups.encryption import DecryptionError
from steps.backups.like import read_manifest
from steps.backups.loading.appliers import ApplierFailed
from steps.backups.loading.chunk_stream import DamagedChunk
from steps.backups.loading.grants import share_partial_revokes
from steps.backups.loading.persisted import Settings, apply_settings, differing_settings, inherited_settings
from steps.backups.loading.rows import Target
from steps.backups.loading.time_zone import deferred_time_zone
from steps.backups.loading.unlogged import IsAlone, never_alone
from steps.backups.masking.key import mask_key
from steps.backups.masking.known_columns import remember_columns
from steps.backups.physical.seeding.choice import FINISHED_ANNOTATION, unfinished_backup
from steps.backups.production_rows import mark_production_rows
from steps.backups.recovery.run import begun_backup, recover
from steps.backups.recovery.source_cluster import find_source
from steps.backups.recovery.uncertain_accounts import LiveValue
from steps.backups.restore_role import RestoreRole
from steps.backups.restoring.cloning import LoneServer, grow
from steps.backups.restoring.load import RestoreOutputs, restore_from
from steps.backups.restoring.primary import find_primary, on_primary
from steps.backups.restoring.stored_request import ANNOTATION, CHOSEN
from steps.backups.restoring.stranded_servers import clean_up_servers
from steps.backups.restoring.unfinished import explain_leftovers
from steps.clients.mysql.connection import query
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.time_limits import short_time_limits
from steps.cluster.destruction.proofs import Masked
from steps.cluster.model.client import CLUSTERS, Kube
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.labels import MASKED_ANNOTATION, SCRATCH_LABEL
from steps.cluster.model.move_record import require_no_move
from steps.cluster.model.policy.expiry import set_expiry
from steps.cluster.model.policy.masked import masking_rules
from steps.cluster.operations.join_guard_event import update_guard_events
from steps.cluster.operations.masked_volumes import copy_marks
from steps.cluster.operations.new_servers import take_differences
from steps.cluster.state.primary import primary_session
from steps.cluster.state.topology import read_topology
from steps.core.declare import option_field, step
from steps.core.documents import lookup
from steps.core.errors import BadParameters, Incomplete, Refused, StepError, Temporary
from steps.core.log import log
from steps.core.submission import submit
from steps.core.termination import fail_on_sigterm
from steps.orchestration.frame.plan import Plan
from steps.runbooks.restore import request
from steps.runbooks.restore.abandon import abandon_restores, plan_abandon
from steps.runbooks.restore.choice import BackupChoice, require_approved
from steps.runbooks.restore.clone_backup import finish_clone
from steps.runbooks.restore.copies import summarize_masks
from steps.runbooks.restore.dry_run import plan_restore
from steps.runbooks.restore.latest import check_latest
from steps.runbooks.restore.masked_destination import decide_mark
from steps.runbooks.restore.next_steps import conclude
from steps.runbooks.restore.options import BackupSelection
from steps.runbooks.restore.passwords import RestoredLogins, is_from_elsewhere
from steps.runbooks.restore.result import (
    RestoreResult,
    absent_definers,
    absent_views,
    summarize,
    with_differences,
    with_summary,
)
from steps.runbooks.restore.safeguards import inherit_safeguards
from steps.runbooks.restore.space import check_space

RESTRICTIVE = {"partial_revokes": "ON", "automatic_sp_privileges": "OFF"}
"""The values of server variables that restrict account privileges.

If a statement is replayed with the opposite value, an account can end up with more privileges than on the source.
"""
_SET_TIME = """
SELECT variable_value, UNIX_TIMESTAMP(set_time) FROM performance_schema.global_variables
JOIN performance_schema.variables_info USING (variable_name) WHERE variable_name = %s
"""


@dataclass(frozen=True, kw_only=True)
class RestoreStepOptions(BackupSelection):
    create: bool = option_field(
        type=click.BOOL,
        default=False,
        help="Deploy the cluster first, with the parameters of deploy-cluster. The cluster must contain no other data.",
    )
    replace: bool = option_field(
        type=click.BOOL,
        default=False,
        help="Replace existing tables. The old ones are moved to schemas named SCHEMA__before_ID and kept there.",
    )
    parallel: int = option_field(type=click.IntRange(1, 32), default=4, help="Number of connections that load rows.")
    grow_to: int = option_field(
        type=click.IntRange(1, 9),
        default=1,
        help="Final number of servers. If create is set, a single-server cluster is scaled up after the load, and the "
        "new servers clone the first one.",
    )
    chosen: str | None = option_field(
        type=BACKUP, default=None, help="The backup that find-backup chose for backup=latest."
    )


class RestoreRun(BackupChoice[RestoreStepOptions]):
    """One attempt of the `restore` step.

    Attributes:
        cloned: The physical backup that the cluster's servers have cloned, if its restore is unfinished.
    """

    def __init__(self, options: RestoreStepOptions) -> None:
        if options.like and not options.create:
            raise BadParameters(f"like={options.like} applies only to a new cluster. Set create=true, or omit like.")
        super().__init__(options, create=options.create, replace=options.replace, connections=options.parallel + 16)
        self.parameters = self.options.stored(
            replace=self.replace, servers=self.create and options.grow_to, create=self.create
        )
        self.accepts_missing = options.accept_missing
        self.cloned = unfinished_backup(self.resource, self.workflow)
        # Only find-backup's lease ends with the restore. verify-backup, which also calls this step, needs its own.
        self.lease = request.restore_lease if options.chosen else partial(read_lease, required=False)

    def require_cluster(self) -> None:
        try:
            self.handle.read()
        except BadParameters as error:
            # The role is decided anew, because only a new cluster can be a successor.
            decided = {"cluster": self.cluster, "role": None, "create": True}
            values = {**self.new_cluster_arguments(), **self.parameters, **decided}
            create = submit("restore", f"This creates {self.cluster} first.", **values)
            raise BadParameters(f"To restore into a new cluster, set create=true. {error}", advice=[create]) from error

    def primary(self) -> Target:
        return find_primary(self.handle)

    def primary_to_inspect(self) -> Target | None:
        """Return the primary, if there is one. A read-only run does not wait, because that may change servers."""
        return request.current_primary(self.kube, self.resource) if self.is_read_only else self.primary()

    def choose(self) -> None:
        """Choose the backup and the binlogs. With `latest`, an unfinished restore keeps its backup."""
        options = self.options
        if self.backup == "latest" and options.chosen:
            # The result of a run has only the advice of its last step, and not that of find-backup.
            catalog = read_catalog(self.bucket, options.origin, leftovers=False)
            warn_of_earlier_clusters(catalog, options.origin, self.location.namespace)
        if self.cloned and self.resource:
            is_partial = options.schemas or options.tables or options.replace or options.mask
            is_cloning = "initDB" in self.resource.spec and not self.is_read_only
            if not self.create or is_partial or is_cloning:
                advice = f"Finish it with create=true backup={self.cloned}"
                raise Refused.because([f"{self.cluster} has an unfinished restore of {self.cloned}. {advice}"])
            self.continue_clone(self.cloned)
        elif self.backup == "latest" and options.chosen:
            self.backup = options.chosen
        elif self.backup == "latest" and self.resource:
            primary = self.primary_to_inspect()
            self.backup = request.first_choice(primary, self.resource, self.parameters)
            if self.backup == "latest" and self.recovery_target and primary:
                self.backup = begun_backup(primary) or self.backup
        may_be_physical = self.cloned or (self.create and self.is_read_only)
        resolves_latest = self.backup == "latest"
        self.plan_recovery([self.backup] if may_be_physical else [], self.parameters)
        if resolves_latest:
            check_latest(self, self.parameters, physical=False)
        if options.mask or not self._is_scratch:  # A scratch cluster has the mark of its backup from the start.
            self.mark = decide_mark(self, self.parameters, is_final=not self.is_read_only)

    def plan(self) -> Plan[None]:
        """Check the restore and describe it. With `create`, find-backup has already checked the new cluster."""
        target = self.primary_to_inspect()
        if target is None and not self.create:
            self.handle.read()  # Raises an error if the cluster does not exist.
            if not self.asks:
                raise Temporary(f"{self.cluster} has no primary. Run check-cluster.")
            # Ask nevertheless, because only the approved run may release servers that an interrupted replay has left.
            plan = Plan() if self.options.abandon else plan_restore(self, None)
            warning = f"{self.cluster} has no primary. The approval covers nothing to replace, remove or abandon."
            return replace(plan, actions=[*plan.actions, warning])
        if target and self.options.abandon:
            return plan_abandon(self.handle, target, self.backup)
        return plan_restore(self, target)

    def preview(self) -> RestoreResult:
        """Return the outputs of a dry run, or of a run that asks for approval."""
        online = lookup(self.resource, "status", "cluster", "onlineInstances") or 0
        plan = self.plan()
        outputs = replace(_without_data(self.backup, self.show(plan)), members_online=int(online), risk=plan.risk)
        if not self.options.abandon:
            with suppress(NotADump):
                return replace(outputs, backup=self.found.name, left_out=self.found.left_out)
        return outputs

    def abandon(self) -> RestoreResult:
        summary = abandon_restores(self.handle, self.primary(), self.backup, dry_run=False)
        online = read_topology(self.handle).online
        return replace(_without_data(self.backup, summary), summary=summary, members_online=online)

    def apply(self) -> RestoreResult:
        """Restore the data, and complete a new cluster."""
        servers = self.options.grow_to if self.create else 1
        is_alone = self._alone_check() if servers > 1 else never_alone
        self._check_space()
        self._record_masking()
        self._record_production_rows()
        if self.cloned and self.resource:
            self._settle_logins()
            outputs = self._replay(partial(finish_clone, cluster=self.resource), never_alone)
        elif self.recovery:
            outputs = self._load_and_replay(self.recovery, is_alone)
        else:
            with self._explaining_leftovers():
                outputs = self._load(is_alone)
        if self.create:
            try:
                outputs = self._complete_cluster(outputs, servers)
            except ApplierFailed as error:
                error.outputs = self._result(replace(outputs, verdict="incomplete"))
                raise
        return self._finish(outputs)

    @contextmanager
    def _explaining_leftovers(self) -> Iterator[None]:
        try:
            yield
        except (DamagedChunk, DecryptionError, InvalidDump) as error:
            if not self._is_scratch:
                with suppress(StepError), self.primary().session() as connection:
                    explain_leftovers(error, connection, self.workflow)
            raise

    @property
    def _is_scratch(self) -> bool:
        return self.resource is not None and SCRATCH_LABEL in self.resource.labels

    @cached_property
    def _logins(self) -> RestoredLogins:
        is_foreign = is_from_elsewhere(self.kube, self.entry) if self.entry else bool(self.location.parameters)
        backup_end = self.entry.end if self.entry else None
        return RestoredLogins(self.handle, self.lineage.role, is_from_elsewhere=is_foreign, backup_end=backup_end)

    def _with_logins(self, plan: RestorePlan) -> RestorePlan:
        return plan if self._is_scratch else self._logins.adapt(plan)

    def _settle_logins(self) -> None:
        if not self._is_scratch:
            with self.primary().session() as connection:
                self._logins.settle(connection)

    def _record_masking(self) -> None:
        """Record the columns and mark the cluster before the load, which may be interrupted."""
        if self.masked:
            remember_columns(self.kube, self.masked)
        if self.mark and self.resource and self.mark != masking_rules(self.resource):
            # The UID fails the patch if the cluster that was examined has been replaced.
            metadata = {"uid": self.resource.uid, "annotations": {MASKED_ANNOTATION: self.mark}}
            copy_marks(self.kube, [self.kube.patch_cluster(self.cluster, {"metadata": metadata})])

    def _record_production_rows(self) -> None:
        if self.entry and not (self.mark or self._is_scratch) and self.lineage.role is not RestoreRole.SOURCE:
            mark_production_rows(self.handle, self.bucket, self.entry)

    def _finish(self, outputs: RestoreOutputs) -> RestoreResult:
        """End the restore of a cluster that has all of its data, and return the result."""
        if not self._is_scratch:  # A verification makes its own comparison.
            outputs = self._match_source(outputs)
        has_replayed = bool(self.recovery)
        if self.lineage.role is RestoreRole.SUCCESSOR and self.entry:
            inherit_safeguards(self.kube, self.bucket, self.cluster, self.entry, has_replayed=has_replayed)
        if self.cloned:
            self.kube.annotate(CLUSTERS, self.cluster, {FINISHED_ANNOTATION: self.workflow or "manual"})
        if self.resource and self.resource.annotations.get(ANNOTATION):
            self.kube.annotate(CLUSTERS, self.cluster, {ANNOTATION: None})
        if self._is_scratch:
            return with_summary(outputs, "")
        if self.create:
            update_guard_events(self.handle)
        outputs = conclude(
            self.handle, self.primary(), outputs, self._logins, is_new=self.create, has_replayed=has_replayed
        )
        return self._result(outputs)

    def _result(self, outputs: RestoreOutputs) -> RestoreResult:
        options = self.options
        masking = summarize_masks(self.masked) if self.masked else ""
        notes = [self._describe_kept_settings(), masking if options.mask else self.describe_unreplayed()]
        notes.append(self._logins.describe())
        if options.ttl:  # The time starts again, because a large restore could have used up all of it.
            notes.append(set_expiry(self.kube, self.handle.read(), options.ttl))
        return with_summary(outputs, summarize(outputs, self.cluster, self.lineage.role, notes))

    def _describe_kept_settings(self) -> str:
        """Name the settings in which an existing cluster differs from the source. A new one has `not-copied`."""
        if self.create or not self.entry:
            return ""
        manifest = read_manifest(self.bucket, self.entry.name)
        with self.primary().session() as connection:
            names = differing_settings(connection, manifest.settings, manifest.mycnf)
        return f"The cluster keeps other settings than the backup's source had: {', '.join(names)}." if names else ""

    def _match_source(self, outputs: RestoreOutputs) -> RestoreOutputs:
        """Apply the source's persisted variables, and add to the outputs whatever still differs from the source."""
        primary = self.primary()
        settings = self._settings() if self.create else {}
        differences = [f"setting {name}" for name in apply_settings(primary, settings)] if settings else []
        if self.create:
            differences += take_differences(self.handle)
        with primary.session() as connection:
            differences += absent_definers(connection, outputs.accounts_skipped)
            if self.entry and self.entry.omitted and not self.cloned:
                is_partial = self.options.schemas or self.options.tables
                differences += absent_views(connection, self.entry, self.found.schemas if is_partial else None)
        if self.recovery and not self.keeps_events_disabled and outputs.disabled_events:
            differences += [f"status of event {name}" for name in outputs.disabled_events.split(",")]
        if self.lineage.role is RestoreRole.STANDBY and outputs.verdict == "complete":
            self.accepts_missing = True  # A standby with such differences is better than none.
        return with_differences(outputs, differences)

    def _settings(self) -> Settings:
        """Return the variables that a new cluster gets with SET PERSIST."""
        zone = deferred_time_zone(self.resource)
        deferred = {"time_zone": zone} if zone else {}
        if not (self.options.like and self.entry and self.resource):
            return deferred
        manifest = read_manifest(self.bucket, self.entry.name)
        inherited = inherited_settings(
            manifest.settings,
            source_mycnf=manifest.mycnf,
            own_mycnf=self.resource.mycnf,
            given=self.options.mycnf or "",
        )
        return {**deferred, **inherited}

    def _check_space(self) -> None:
        if not (self.cloned or self._is_scratch):  # A verification has its own advice for a full scratch cluster.
            for warning in check_space(self, self.primary()):
                log("warning-given", message=warning)

    def _alone_check(self) -> IsAlone:
        """The new cluster's own backups are in the installation's bucket, which may be the one that was lost."""
        if not self.location.parameters:
            return LoneServer(self.handle, self.bucket).is_alone
        with suppress(StepError), short_time_limits(), closing(Bucket.from_environment()) as own:
            return LoneServer(self.handle, own).is_alone
        return never_alone

    def _load(self, is_alone: IsAlone) -> RestoreOutputs:
        options, found = self.options, self.found
        work = partial(
            restore_from,
            found.source,
            name=found.name,
            only=found.schemas,
            tables=found.tables,
            replace=options.replace,
            must_be_empty=options.create,
            take_gtids=not options.mask,  # Masked rows must not pass for the source's transactions.
            parameters={**self.parameters, CHOSEN: found.name},
            invisible_key=options.invisible_key,
            parallel=options.parallel,
            workflow=self.workflow,
            accept_missing=options.accept_missing,
            keep_events_disabled=self.keeps_events_disabled,
            masked=Masked(self.handle) if options.mask else None,
        )
        # Protect a Tiphys backup from pruning with a lease. Other tools' dumps are never pruned and need none.
        with self.lease(self.bucket, found.name, self.workflow) if found.ours else nullcontext():
            outputs = on_primary(
                self.handle, lambda target: work(target, plan=self._keyed_dump()), is_alone, foreign=not found.ours
            )
        return replace(outputs, left_out=found.left_out)

    def _keyed_dump(self) -> RestorePlan:
        mask = self.options.mask
        return replace(self.dump, mask_key=mask_key(self.kube, mask)) if mask else self._with_logins(self.dump)

    def _load_and_replay(self, plan: RecoveryPlan, is_alone: IsAlone) -> RestoreOutputs:
        work = partial(
            recover,
            restores_event_statuses=True,
            adapt=self._with_logins,
            invisible_key=self.options.invisible_key,
            parallel=self.options.parallel,
            parameters={**self.parameters, CHOSEN: self.backup},
        )
        return replace(self._replay(work, is_alone), left_out=plan.backup.selection)

    def _replay(self, function: Callable[..., RestoreOutputs], is_alone: IsAlone) -> RestoreOutputs:
        """Call `recover` or `finish_clone` on the primary, with the arguments that they have in common."""
        plan = self.recovery
        local = None if plan and self.location.is_of_another_site(plan.backup) else plan
        work = partial(
            function,
            plan=plan,
            workflow=self.workflow,
            accept_missing=self.options.accept_missing,
            keep_events_disabled=self.keeps_events_disabled,
            later_settings=restrictive_settings(self.kube, local) if local else {},
            live_settings=live_settings(self.kube, local) if local else None,
        )
        with fail_on_sigterm(), self.lease(self.bucket, self.backup, self.workflow):
            outputs = on_primary(self.handle, work, is_alone)
        clean_up_servers(self.handle, self.primary())
        self._settle_logins()
        return outputs

    def _complete_cluster(self, outputs: RestoreOutputs, servers: int) -> RestoreOutputs:
        """Add a new cluster's remaining servers."""
        if outputs.members_online < servers:
            started = time.monotonic()
            online = grow(self.handle, self.primary(), servers)
            applied = round(outputs.seconds_applied + time.monotonic() - started, 3)
            outputs = replace(outputs, members_online=online, seconds_applied=applied)
        if servers > 1:
            share_partial_revokes(self.primary())
        return outputs


@step("restore", "change")
def restore(options: RestoreStepOptions) -> RestoreResult:
    """Restore a whole backup, or selected schemas and tables, from S3 into a cluster.

    Rows are streamed to the primary over several connections and verified during the load. An interrupted restore
    resumes where it stopped. Replaced tables are moved aside, never overwritten. Objects that the server rejects are
    reported, and the rest is restored. The step ends when every ONLINE member has applied the restore. With until or a
    GTID, the binlog archive is replayed after the backup is loaded.
    """
    run = RestoreRun(options)
    if run.resource:
        require_no_move(run.resource)
    elif not (options.create or options.abandon):
        run.require_cluster()
    if not options.abandon:
        run.choose()
    if run.is_read_only:
        return run.preview()
    if not options.create:  # Otherwise, find-backup has compared the plan before the cluster was created.
        require_approved(run.plan)
    outputs = run.abandon() if options.abandon else run.apply()
    if outputs.verdict == "incomplete" and not run.accepts_missing:
        raise Incomplete(
            f"{options.cluster} is restored, but these objects are missing or differ from the source: "
            f"{outputs.missing_objects}. The log has the reason for each. Repair them manually, or set "
            "accept-missing=true if they are not needed.",
            outputs,
        )
    return outputs


def _without_data(backup: str, plan: str) -> RestoreResult:
    """Return the outputs of a run that restores nothing."""
    return RestoreResult(backup, 0, 0.0, 0.0, "", "", "", "", "", "", members_online=0, plan=plan)


def restrictive_settings(kube: Kube, plan: RecoveryPlan) -> dict[str, str]:
    """Return the source cluster's current settings that restrict account privileges (see `RESTRICTIVE`).

    Settings that were changed after the recovery target are omitted.
    """
    if plan.last is None:
        return {}
    return {
        name: value
        for name, (value, since) in _read(kube, plan).items()
        if value == RESTRICTIVE[name] and since <= plan.last.time.timestamp()
    }


def live_settings(kube: Kube, plan: RecoveryPlan) -> dict[str, LiveValue]:
    """Return the source's values of the `RESTRICTIVE` variables, or nothing if it is gone, recreated or unreachable."""
    source = find_source(kube, plan.backup)
    return _read(kube, plan) if source and source.created_at <= plan.backup.end else {}


def _read(kube: Kube, plan: RecoveryPlan) -> dict[str, LiveValue]:
    cluster = plan.backup.cluster
    if plan.backup.namespace != kube.namespace:
        return {}
    try:
        if (resource := kube.find_cluster(cluster)) is None:
            return {}
        with primary_session(ClusterHandle(kube, cluster, root_credentials(kube, resource))) as connection:
            current = {name: query(connection, _SET_TIME, [name])[0] for name in RESTRICTIVE}
    except StepError as error:
        log("warning-given", message=f"Could not read the settings that {cluster} changed after the backup: {error}")
        return {}
    return {name: LiveValue(value, float(set_time or 0)) for name, (value, set_time) in current.items()}
