"""Copies the source's schemas through a temporary dump, from which an interrupted load resumes."""

from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager
from functools import partial

from steps.backups.dump_format.ddl_writer import LabelsNotShown
from steps.backups.loading.missing import read_missing
from steps.backups.loading.read_only import set_read_only
from steps.backups.loading.row_values import without_row_values
from steps.backups.loading.rows import Target
from steps.backups.loading.state import enter_phase, local_infile
from steps.backups.loading.unlogged import never_alone
from steps.backups.loading.write_set_history import reset_history
from steps.backups.restoring.load import restore_from
from steps.backups.restoring.primary import find_primary, on_primary
from steps.backups.scratch.dump import RunDump
from steps.backups.scratch.likeness import copy_time_zones
from steps.clients.mysql.held_gtids import executed
from steps.clients.s3.bucket import Bucket
from steps.cluster.destruction import gate
from steps.cluster.destruction.proofs import AcceptedLoss
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.move_record import Move, update
from steps.cluster.state.move_channel import CHANNEL
from steps.cluster.state.restores.recovery import remove_channel
from steps.cluster.state.restores.state import ENDED_PHASES, ROLLED_BACK, read_restores
from steps.core.advice import manual
from steps.core.errors import StepError
from steps.migration.source import Schemas, SourceServer, repeat_after_ddl
from steps.runbooks.migrate_in.rehearsal import labels_obstacle


class MoveDump(RunDump):
    runbook = "migrate-in"
    reserved_mib = 48


@contextmanager
def dump_of(kube: Kube, move: Move, parallel: int = 0) -> Iterator[MoveDump]:
    with closing(Bucket.from_environment(connections=parallel + 16)) as bucket:
        yield MoveDump(bucket, kube.namespace, f"move-{move.uid}")


def copy_schemas(kube: Kube, move: Move, source: SourceServer, parallel: int) -> Move:
    """Load a snapshot of the source, and return the move with its first checkpoint."""
    cluster = ClusterHandle(kube, move.cluster)
    schemas = Schemas.of(move)
    with dump_of(kube, move, parallel) as dump:
        if not move.file:
            take = partial(source.snapshot, schemas)
            try:
                taken = repeat_after_ddl(lambda: dump.write_snapshot(take, schemas, "the source", allow_ddl=True))
            except LabelsNotShown as error:
                obstacle = labels_obstacle(error)
                raise StepError(f"{obstacle}.", None, obstacle.advice) from error
            move = update(kube, move, file=taken.binlog_file, offset=taken.binlog_position, json_types=True)
        if not move.executed:
            if not dump.is_complete():
                raise StepError("The dump of the interrupted copy was deleted.", None, [move.start_over()])
            with source.session() as theirs, find_primary(cluster).session() as ours:
                copy_time_zones(theirs, ours)
            load = partial(restore_from, dump.source, name=str(source), only=[], keep_events_disabled=True)
            load = partial(load, parallel=parallel, workflow=move.id)
            if missing := on_primary(cluster, load, never_alone).missing_objects:
                raise _incomplete(cluster, move, missing)
            with find_primary(cluster).session() as connection:
                move = update(kube, move, executed=str(executed(connection)))
        dump.delete()
    return move


def _incomplete(cluster: ClusterHandle, move: Move, missing: str) -> StepError:
    with find_primary(cluster).session() as connection:
        own = [restore for restore in read_restores(connection) if restore.workflow == move.id]
        rejected = [item for restore in own for item in read_missing(connection, restore.id)]
    if not rejected:
        return StepError(
            f"The copy lacks {missing}.", None, [move.advice("Repair the cluster, and continue the move.")]
        )
    reasons = "; ".join(f"{item}: {without_row_values(item.reason)}" for item in rejected[:20])
    change = manual("Change these objects on the source first.", f"MySQL has rejected {missing}.")
    return StepError(f"The copy lacks {reasons}.", None, [change, move.start_over()])


def end_attempt(primary: Target, move: Move) -> None:
    """Remove the channel of an earlier attempt, and end its load."""
    reset_history(primary)
    with primary.session() as connection:
        remove_channel(connection, CHANNEL)
        for restore in read_restores(connection):
            if restore.phase not in ENDED_PHASES and f"/move-{move.uid}/" in restore.backup:
                with local_infile(connection, restore):  # The end of the block reverts that variable.
                    enter_phase(connection, restore, ROLLED_BACK)


def drop_copy(primary: Target, schemas: Sequence[str], *, start_over: bool) -> None:
    """Drop the schemas that an earlier attempt has copied."""
    consent = "start-over=true"
    loss = AcceptedLoss({consent: "the earlier copy would be lost"}, given=[consent] if start_over else [])
    with primary.session() as connection:
        set_read_only(connection, schemas, is_on=False)
        gate.destroy(gate.Schemas(connection, schemas), loss)
