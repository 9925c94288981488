"""Resumable point-in-time recovery, which loads a backup and then replays transactions from the binlog archive."""

import time
from collections.abc import Callable, Mapping
from dataclasses import asdict, replace

from steps.backups.binlogs.archive.documents import iso
from steps.backups.binlogs.archive.spans import gtids_of
from steps.backups.binlogs.impact.script import Script
from steps.backups.binlogs.recovery_plan import RecoveryPlan
from steps.backups.binlogs.replay.channel import check_limits
from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.metadata import NEVER_RESTORED, RestorePlan, read_plan
from steps.backups.dump_format.source import S3Source
from steps.backups.loading import temporary_settings
from steps.backups.loading.disabled_events import disable_events, list_disabled
from steps.backups.loading.gtids import take_over
from steps.backups.loading.missing import describe_missing
from steps.backups.loading.rows import Target
from steps.backups.loading.settings import prepare_cluster
from steps.backups.loading.settings_plan import with_variables
from steps.backups.loading.strict_mode import require_strict_tables
from steps.backups.recovery.conflicts import foresee, replay_around_conflicts
from steps.backups.recovery.durability import check_binary_log, resume_syncing, unsynced_binary_log
from steps.backups.recovery.replay_settings import source_values
from steps.backups.recovery.replayed_events import restore_event_statuses
from steps.backups.recovery.uncertain_accounts import LiveValue
from steps.backups.restoring.load import LOCK_SECONDS, RestoreOutputs, check_server, check_tables, restore_from
from steps.backups.restoring.stored_request import RECOVERY, Parameters, save_parameters
from steps.clients.mysql.connection import Connection
from steps.clients.mysql.gtid import GtidSet
from steps.clients.mysql.held_gtids import executed
from steps.clients.mysql.prepared_xa import announce_prepared
from steps.cluster.state.restores.recovery import LOCK, RecoveryState, read_recovery
from steps.cluster.state.restores.scope import read_existing_objects
from steps.core.errors import Refused
from steps.core.log import log

SETTINGS: Mapping[str, str | int] = {"event_scheduler": "OFF", "replica_parallel_workers": 32}
"""Server settings for the duration of a recovery.

Scheduled events must not run, because the archive already contains their changes. The number of applier workers is high
because each worker mostly waits for the disk and the group. With more workers, more commits are batched together, which
speeds up the replay.
"""


def recover(
    target: Target,
    plan: RecoveryPlan,
    *,
    workflow: str = "",
    invisible_key: bool = False,
    parallel: int = 4,
    accept_missing: bool = False,
    later_settings: Mapping[str, str] | None = None,
    keep_events_disabled: bool = False,
    restores_event_statuses: bool = False,
    parameters: Parameters | None = None,
    live_settings: Mapping[str, LiveValue] | None = None,
    adapt: Callable[[RestorePlan], RestorePlan] = lambda plan: plan,
) -> RestoreOutputs:
    """Recover an empty cluster to the plan's target, or resume its unfinished recovery.

    `later_settings` are the settings that changed on the source between the backup and the target (see `live_source`).
    Skipping transactions or excluding tables can cause conflicts with later transactions. With `accept_missing`, these
    conflicts are listed in the outputs instead of stopping the recovery. If `live_settings` is given, accounts are
    listed too if their privileges depend on a setting that it does not confirm (see `uncertain_accounts`). Without
    `restores_event_statuses`, no event runs that the replay has created or altered.

    Raises:
        Refused: The cluster is not empty, is incompatible or is past the target, or the plan has conflicts.
            Nothing was changed. Also raised if a crash of the host has damaged the unfinished recovery.
        StepError: The backup or archive is damaged, or the server rejected a transaction.
        Temporary: S3 or the server is unavailable. Calling this again resumes the recovery.
    """
    source = S3Source(plan.archive.bucket, backup_prefix(plan.backup.name))
    with target.session() as connection:
        busy = "Another recovery is running on this cluster. Wait for it to finish, then run this recovery again."
        target.take_lock(connection, LOCK, LOCK_SECONDS, busy)
        state = read_recovery(connection)
        if state and state.done and workflow and state.workflow == workflow:
            return RestoreOutputs(**state.outputs)
        check_limits(connection, plan)
        script = original = None
        if state is None or state.done:
            original = _check_cluster(connection, source, plan, invisible_key)
            dump = with_variables(original, later_settings or {})
            script = foresee(plan, dump, target.credentials.user, invisible_key, accept_missing)
            if not accept_missing:
                require_strict_tables(target, dump)
            prepare_cluster(target, dump, replay=True, accept_missing=accept_missing)
            state = RecoveryState(backup=plan.backup.name, workflow=workflow, settings={})
            state.source_values = source_values(connection, dump)
            temporary_settings.remember(connection, state, [*SETTINGS, *state.source_values])
            state.save(connection)
            save_parameters(connection, RECOVERY, parameters)
        during = {**SETTINGS, **state.source_values}
        temporary_settings.persist(target, {name: during[name] for name in during if name in state.settings})
        resume_syncing(connection, state)
        _check_progress(connection, plan, state)
        if not state.outputs:
            original = original or read_plan(source)
            script = script or foresee(plan, original, target.credentials.user, invisible_key, accept_missing)
            loaded = restore_from(
                source,
                target,
                name=plan.backup.name,
                only=[],
                must_be_empty=True,
                take_gtids=True,
                invisible_key=invisible_key,
                parallel=parallel,
                workflow=state.workflow or LOCK,
                accept_missing=accept_missing,
                plan=adapt(original),
            )
            state.outputs = asdict(loaded)
            state.save(connection)
        with unsynced_binary_log(connection, target, state):
            outputs = _replay(connection, target, plan, state, script, accept_missing, live_settings)
        if restores_event_statuses:
            restore_event_statuses(target, plan)
        if keep_events_disabled:
            disable_events(connection, target, state)
        outputs = replace(outputs, disabled_events=list_disabled(connection, state))
        temporary_settings.put_back(target, state)
        state.outputs, state.workflow, state.done = asdict(outputs), workflow, True
        state.save(connection)
    log("recovery-finished", last_gtid=outputs.last_gtid, committed=outputs.last_committed, next=outputs.next_gtid)
    return outputs


def check_recovery(target: Target, plan: RecoveryPlan, invisible_key: bool, accept_missing: bool) -> None:
    """Raise Refused if `recover` would refuse to start or resume on this cluster. Nothing is changed."""
    with target.session() as connection:
        check_limits(connection, plan)
        if (state := read_recovery(connection)) and not state.done:
            check_binary_log(connection, state)
            _check_progress(connection, plan, state)
            return
        source = S3Source(plan.archive.bucket, backup_prefix(plan.backup.name))
        dump = _check_cluster(connection, source, plan, invisible_key)
    foresee(plan, dump, target.credentials.user, invisible_key, accept_missing)
    if not accept_missing:
        require_strict_tables(target, dump)
    prepare_cluster(target, dump, replay=True, accept_missing=accept_missing, dry_run=True)


def begun_backup(target: Target) -> str:
    """Return the backup name of the cluster's unfinished recovery, or "" if there is none."""
    with target.session() as connection:
        state = read_recovery(connection)
    return state.backup if state and not state.done else ""


def remove_channels(target: Target) -> None:
    """Remove the recovery's replication channel from all members. A former primary may still have it after a crash."""
    temporary_settings.persist(target, {})


def _check_cluster(connection: Connection, source: S3Source, plan: RecoveryPlan, invisible_key: bool) -> RestorePlan:
    """Check that the recovery can start on this cluster, and return the backup's restore plan. Raise Refused if not."""
    advice = "Choose a new cluster name and set create=true"
    if schemas := sorted(read_existing_objects(connection).schemas - set(NEVER_RESTORED)):
        raise Refused.because(
            [f"a recovery needs an empty cluster, and this one has {', '.join(schemas[:20])}. {advice}"]
        )
    if _beyond_backup(connection, plan):
        raise Refused.because(
            [f"this cluster has already executed transactions of the archive, so the replay would skip them. {advice}"]
        )
    dump = read_plan(source, [], ())
    check_tables(dump.tables, invisible_key)
    check_server(connection, dump)
    return dump


def _beyond_backup(connection: Connection, plan: RecoveryPlan) -> GtidSet:
    """Return the archived transactions that the server has executed and that are not in the backup."""
    return (executed(connection) & plan.archive.extent().last.known) - gtids_of(plan.backup)


def _check_progress(connection: Connection, plan: RecoveryPlan, state: RecoveryState) -> None:
    """Raise Refused if the unfinished recovery cannot be resumed with `plan`.

    That is the case if it used a different backup, applied a transaction that `plan` omits, or skipped a transaction
    that `plan` includes.
    """
    skipped = GtidSet.parse(state.skipped)
    if state.backup != plan.backup.name:
        done = f"began with backup {state.backup}, not {plan.backup.name}"
    elif unwanted := _beyond_backup(connection, plan) - plan.gtids - skipped:
        done = f"has already applied {unwanted}"
    elif left_out := skipped & plan.gtids:
        done = f"has left out {left_out}"
    else:
        return
    raise Refused.because(
        [
            (
                f"the unfinished recovery of this cluster {done}. Run it with the same parameters as before, or use a "
                "new cluster"
            )
        ]
    )


def _replay(
    connection: Connection,
    target: Target,
    plan: RecoveryPlan,
    state: RecoveryState,
    script: Script | None,
    accept_missing: bool,
    live_settings: Mapping[str, LiveValue] | None,
) -> RestoreOutputs:
    started = time.monotonic()
    withheld, differing = replay_around_conflicts(
        connection, target, plan, state, script, accept_missing, live_settings
    )
    lost = {f"change of account {user} ({gtid})" for gtid, users in withheld.items() for user in users}
    state.missing = sorted({*state.missing, *(() if plan.only else lost)})
    state.save(connection)
    if withheld:
        log("account-changes-skipped", gtids=str(GtidSet.of(withheld)), missing=state.missing)
    take_over(target, str(plan.skipped | GtidSet.of(withheld)))
    loaded = RestoreOutputs(**state.outputs)
    missing = ", ".join(filter(None, [loaded.missing_objects, *state.missing, describe_missing(differing)]))
    return replace(
        loaded,
        seconds=round(loaded.seconds + time.monotonic() - started, 3),
        verdict="incomplete" if missing else "complete",
        missing_objects=missing,
        transactions=len(plan.gtids),
        last_gtid=str(plan.last.gtid) if plan.last else "",
        last_committed=iso(plan.last.time) if plan.last else "",
        next_gtid=str(plan.following.gtid) if plan.following else "",
        next_committed=iso(plan.following.time) if plan.following else "",
        prepared_xa=announce_prepared(connection),
    )
