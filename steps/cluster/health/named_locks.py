"""Takes the named locks of Tiphys. GET_LOCK needs no privilege, so any client can be in the way."""

from typing import NamedTuple

lazy import mysql.connector

from steps.clients.mysql.connection import Connection, query
from steps.cluster.health.stalls.cures import Cures, describe_loss
from steps.cluster.health.stalls.names import Kill, name_of
from steps.cluster.state.activity.load import query_load
from steps.cluster.state.activity.model import Owner, Session
from steps.cluster.state.activity.read import query_session
from steps.core.advice import Advice, manual
from steps.core.errors import Temporary


class ForeignHolder(NamedTuple):
    session: Session
    description: str
    cure: Advice

    def error(self) -> Temporary:
        return Temporary(f"The {self.description}. End that session, and try again.", advice=[self.cure])


def take_named_lock(
    connection: Connection, name: str, seconds: float, busy: str, *, cluster: str = "", pod: str = ""
) -> None:
    """Acquire a lock for the rest of the session. `cluster` and `pod` identify the server in the advice.

    Raises:
        Temporary: The lock is still held after `seconds`. If our account has it, the message begins with `busy`.
    """
    if query(connection, "SELECT GET_LOCK(%s, %s)", [name, seconds])[0][0]:
        return
    holder = find_foreign_holder(connection, name, cluster, pod)
    if holder is None:
        raise Temporary(busy)
    if holder.session.user == connection.user:  # This may be a program that calls the Python API.
        raise Temporary(f"{busy} The {holder.description}.", advice=[holder.cure])
    raise holder.error()


def find_foreign_holder(connection: Connection, name: str, cluster: str, pod: str) -> ForeignHolder | None:
    """Return the application's session that holds a lock. Return None if there is none, or if it cannot be read."""
    try:
        [(session_id,)] = query(connection, "SELECT IS_USED_LOCK(%s)", [name])
        holder = query_session(connection, pod or connection.server_host, session_id) if session_id else None
    except mysql.connector.ProgrammingError:  # The account for the source of a move may lack the privileges.
        return None
    if holder is None or holder.owner is not Owner.APPLICATION:
        return None
    description = f"lock {name} is held by {holder}, which is not a step of Tiphys"
    loss, risk = describe_loss([holder], is_known=True)
    reason = f"The {description}. {loss}"
    if not (cluster and pod):
        return ForeignHolder(holder, description, manual(f"Run this on {holder.pod}:\nKILL {holder.id}", reason, risk))
    work = name_of(holder, query_load(connection, ()).server_run, Kill.CONNECTION)
    cure = Cures(cluster, namespace="").run(reason, risk, {Kill.CONNECTION.value: work})
    return ForeignHolder(holder, description, cure)
