"""Removes what an interrupted attempt has loaded, for the cleanup or for the next attempt."""

from steps.backups.loading import state as restore_state
from steps.backups.loading.rows import Target
from steps.backups.restoring.load import LOCK_SECONDS
from steps.backups.swap.replace import discard
from steps.clients.mysql.connection import query
from steps.cluster.destruction.gate import Schemas, destroy
from steps.cluster.destruction.proofs import OwnTables
from steps.cluster.model.client import Kube
from steps.cluster.state.restores.scope import read_existing_objects
from steps.cluster.state.restores.state import ENDED_PHASES, LOCK, REPLACE_PHASES, ROLLED_BACK, Restore, read_restores
from steps.core.log import log

LOCAL_DUMP = "tiphys.dev/local-dump"
"""Annotation of a scratch cluster whose dump is not in the bucket, and is therefore lost with the step's pod."""


def had_local_dump(kube: Kube, scratch: str) -> bool:
    resource = kube.find_cluster(scratch)
    return resource is not None and LOCAL_DUMP in resource.annotations


def drop_unfinished(live: Target, workflow: str) -> list[Restore]:
    """Drop a run's partly loaded tables. Return its restores that have swapped tables in, and must be finished."""
    with live.session() as connection:

        def unfinished() -> list[Restore]:
            return [
                state
                for state in read_restores(connection)
                if state.workflow.startswith(f"{workflow}/") and state.phase not in ENDED_PHASES
            ]

        if unfinished():
            busy = "A restore is still running on the cluster. The cleanup will be retried later."
            live.take_lock(connection, LOCK, LOCK_SECONDS, busy)
        swapped = []
        for state in unfinished():
            with restore_state.local_infile(connection, state):
                pass  # The context manager disables `local_infile` on exit, in case a killed load left it enabled.
            if restore_state.is_swapped(state, read_existing_objects(connection)):
                swapped.append(state)
                continue
            if state.phase in REPLACE_PHASES:
                discard(connection, live, state)
            else:
                for schema in sorted({schema for schema, _ in state.scope.tables}):
                    destroy(Schemas(connection, [schema]), OwnTables(state.scope.tables.__contains__))
                    log("change-undone", what=f"dropped the unfinished schema {schema}")
            restore_state.enter_phase(connection, state, ROLLED_BACK)
        query(connection, "DO RELEASE_LOCK(%s)", [LOCK])
    return swapped
