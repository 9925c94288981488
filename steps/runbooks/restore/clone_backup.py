"""The `clone-backup` step, and the part of the `restore` step that runs after the clone."""

import os
from contextlib import closing
from dataclasses import asdict, replace
from datetime import UTC, datetime
from functools import partial

from steps.backups.binlogs.recovery_plan import RecoveryPlan
from steps.backups.catalog.leases import read_lease
from steps.backups.loading import temporary_settings
from steps.backups.loading.disabled_events import disable_events, list_disabled
from steps.backups.loading.grants import allow_partial_revokes
from steps.backups.loading.rows import Target
from steps.backups.loading.settings_plan import with_variables
from steps.backups.physical.seeding.baseline import continuing, read_baseline
from steps.backups.physical.seeding.choice import NewCluster, open_backup
from steps.backups.physical.seeding.recipient import resume
from steps.backups.physical.seeding.seed import seed
from steps.backups.recovery import run as recovery
from steps.backups.recovery.replay_settings import source_values
from steps.backups.recovery.uncertain_accounts import LiveValue
from steps.backups.restoring.load import RestoreOutputs
from steps.backups.restoring.stored_request import mark_new_cluster
from steps.clients.kube.api import Object
from steps.clients.mysql.option_file import same_value, settings_of
from steps.clients.mysql.prepared_xa import announce_prepared
from steps.cluster.model import client
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.labels import CREATED_BY_ANNOTATION
from steps.cluster.model.resource import Cluster
from steps.cluster.model.spec.copy import separate_keyring
from steps.cluster.model.spec.creation import plan_cluster
from steps.cluster.model.spec.innodbcluster import new_password, root_secret
from steps.cluster.state.restores.recovery import RecoveryState, read_recovery
from steps.core.declare import step
from steps.core.errors import Refused
from steps.core.termination import fail_on_sigterm
from steps.runbooks.restore.copies import start_expiry
from steps.runbooks.restore.create_copy import checked_copy
from steps.runbooks.restore.options import NewClusterOptions


@step("clone-backup")
def clone_backup(options: NewClusterOptions) -> None:
    """Create a cluster whose servers clone a physical backup from this step's pod.

    Nothing is created if the version, platform, settings or volume size is incompatible with the backup. A retry
    restarts the clone in the same cluster. Afterwards, the restore step replays binlogs, starts the event scheduler and
    adds any remaining servers.
    """
    cluster, backup = options.cluster, options.backup
    kube, run = client.connect(options.namespace), os.environ.get("TIPHYS_WORKFLOW", "")
    handle = ClusterHandle(kube, cluster)
    with (
        closing(options.location(options.namespace).open(16)) as bucket,
        fail_on_sigterm(),
        read_lease(bucket, backup, run, required=False),
    ):
        opened = open_backup(bucket, backup)

        def build() -> tuple[Cluster, Object]:
            new = NewCluster(kube, bucket, cluster, options.requested, options.like, role=options.restore_role)
            wanted, source = new.plan(opened)
            resource = checked_copy(handle, source, wanted, 1) if source else plan_cluster(handle, wanted)
            if source and source.name == cluster:
                # Do not share the keyring, because a source cluster of the same name may run in another namespace.
                # The new cluster does not need the source cluster's encryption keys to clone the backup.
                separate_keyring(resource["spec"], cluster)
            if run:
                resource["metadata"].setdefault("annotations", {})[CREATED_BY_ANNOTATION] = run
            mark_new_cluster(resource)
            return resource, root_secret(cluster, new_password())

        on_creation = partial(start_expiry, kube, ttl=options.ttl)
        seed(kube, opened, cluster, build, servers=options.start_with, on_creation=on_creation)


def finish_clone(
    target: Target,
    cluster: Cluster,
    plan: RecoveryPlan | None,
    *,
    workflow: str,
    accept_missing: bool,
    keep_events_disabled: bool,
    later_settings: dict[str, str],
    live_settings: dict[str, LiveValue] | None = None,
) -> RestoreOutputs:
    """Replay the binlogs in `plan`, if any, on a cluster that has cloned a backup. Then start the event scheduler.

    The scheduler stays off if the cluster's `mycnf` turns it off.

    Raises:
        Refused: An earlier run restored the cluster to a different point in time. Also raised if `plan` is None
            but an earlier run left a binlog replay unfinished.
    """
    runs_events = same_value(settings_of(cluster.mycnf).get("event_scheduler", "ON"), "ON")
    with target.session() as connection:
        baseline, state = read_baseline(connection), read_recovery(connection)
        age = datetime.now(UTC) - cluster.created_at
        name, gtids, seconds = baseline.place, baseline.instance.gtid_executed, round(age.total_seconds(), 3)
        outputs = RestoreOutputs(name, 0, seconds, seconds, gtids, "taken-over", "", "aes-gcm", "complete", "")
        if state and state.done:
            outputs = RestoreOutputs(**state.outputs)
            if outputs.last_gtid != _last_gtid(plan and continuing(plan, baseline)) and state.workflow != workflow:
                raise Refused.because(["this cluster was already restored to another point. Use a new cluster name"])
        elif plan:
            if state is None:
                state = RecoveryState(backup=name, workflow=workflow, settings={}, outputs=asdict(outputs))
                state.source_values = source_values(connection, with_variables(baseline, later_settings))
                if later_settings.get("partial_revokes") == "ON":
                    allow_partial_revokes(target)
                temporary_settings.remember(connection, state, [*recovery.SETTINGS, *state.source_values])
                # The event scheduler was turned off for the clone, so turn it back on after the binlog replay.
                if runs_events:
                    temporary_settings.forget(state, ["event_scheduler"])
                    state.settings["event_scheduler"] = "ON"
                state.save(connection)
            outputs = recovery.recover(
                target,
                continuing(plan, baseline),
                workflow=workflow,
                accept_missing=accept_missing,
                keep_events_disabled=keep_events_disabled,
                restores_event_statuses=True,
                live_settings=live_settings,
            )
        elif state and state.settings:
            raise Refused.because(["this cluster has an unfinished recovery. Run it with the same target as before"])
        else:
            state = state or RecoveryState(backup=name, workflow=workflow, settings={})
            if keep_events_disabled:
                disable_events(connection, target, state)
            disabled, prepared = list_disabled(connection, state), announce_prepared(connection)
            outputs = replace(outputs, disabled_events=disabled, prepared_xa=prepared)
            replace(state, outputs=asdict(outputs), workflow=workflow, done=True).save(connection)
    resume(target, runs_events)
    return outputs


def _last_gtid(plan: RecoveryPlan | None) -> str:
    return str(plan.last.gtid) if plan and plan.last else ""
