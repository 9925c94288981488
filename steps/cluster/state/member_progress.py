"""Measures how far a server has come that joins its group, for the first time or after a restart."""

from contextlib import suppress
from dataclasses import replace

from steps.clients.mysql.connection import SERVER_PORT, Credentials, session
from steps.clients.mysql.held_gtids import executed
from steps.cluster.state.clone_status import COMPLETED, IN_PROGRESS, read_clone_status
from steps.cluster.state.cluster_set import query_metadata
from steps.cluster.state.topology import Member, query_view
from steps.core.errors import StepError
from steps.core.progress_wait import Measure

READ_INTERVAL_SECONDS = 5.0
TRANSACTIONS = "transactions"
_TIMEOUTS = {"timeout": 2.0, "read_timeout": 2.0}
_STAGE_SQL = "SELECT stage, data, estimate FROM performance_schema.clone_progress WHERE state = 'In Progress'"


def read_progress(pod: str, address: str, primary: Member | None, credentials: Credentials) -> Measure | None:
    """Return the bytes of a server's running clone, or else the transactions that it has of the primary's.

    Without `primary`, only a clone is measured. The result is None if the server does neither, or does not
    respond, as during the restart that ends a clone.
    """
    login = replace(credentials, eventual=True)  # A consistent read would wait for the backlog.
    with suppress(StepError), session(address, SERVER_PORT, login, what=pod, **_TIMEOUTS) as connection:
        state = read_clone_status(connection).state
        if state == IN_PROGRESS:
            # Each stage is measured separately, because MySQL estimates its size only when it begins.
            for stage, done, total in query_metadata(connection, _STAGE_SQL):
                return Measure(what=f"clone into {pod} ({stage})", done=int(done), total=int(total))
        elif primary and primary.address not in ("", address) and query_view(connection).group:
            applied = executed(connection)
            with primary.session(login, **_TIMEOUTS) as source:
                backlog = len(executed(source) - applied)
            # A backlog from before the clone must not be compared with one after it.
            what = f"catch-up of the cloned {pod}" if state == COMPLETED else f"catch-up of {pod}"
            return Measure(what=what, done=len(applied), total=len(applied) + backlog, unit=TRANSACTIONS)
    return None
