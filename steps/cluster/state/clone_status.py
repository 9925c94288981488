"""Reads the state of the latest clone that a server has received."""

from dataclasses import dataclass, replace

from steps.clients.mysql.connection import Connection
from steps.cluster.state.cluster_set import query_metadata

IN_PROGRESS, COMPLETED, FAILED = "In Progress", "Completed", "Failed"
_STATUS_SQL = "SELECT state, source, pid, error_no, error_message FROM performance_schema.clone_status"


@dataclass(frozen=True)
class CloneStatus:
    """A row of `performance_schema.clone_status`.

    Attributes:
        state: Empty if the server has never cloned. It is `COMPLETED` only after the restart that ends a clone.
        source: The donor, as HOST:PORT.
    """

    state: str = ""
    source: str = ""
    session_id: int = 0
    error_number: int = 0
    error_message: str = ""


def read_clone_status(connection: Connection) -> CloneStatus:
    """Return the status of a server's latest clone. A clone whose server was killed has failed.

    MySQL loads the row unchanged from the volume when it starts, so such a clone is "In Progress" without a session
    (`Status_pfs::Data::read` in plugin/clone/src/clone_status.cc).
    """
    rows = query_metadata(connection, _STATUS_SQL)
    status = CloneStatus(*rows[0]) if rows else CloneStatus()
    was_killed = status.state == IN_PROGRESS and not status.session_id
    return replace(status, state=FAILED) if was_killed else status
