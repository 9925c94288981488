"""Changes server variables on all members for the duration of a recovery, and reverts them afterwards.

The changes are persisted. Otherwise a server that restarts would run scheduled events before the recovery has
reconnected.
"""

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from dataclasses import replace

from steps.backups.dump_format.source_settings import read_variables
from steps.backups.loading.rows import Target
from steps.clients.mysql.connection import Connection, query
from steps.clients.mysql.held_gtids import executed, wait_for_gtids
from steps.cluster.state.restores.recovery import RecoveryState, remove_channel
from steps.cluster.state.topology import query_view
from steps.core.errors import Temporary
from steps.core.log import log

APPLY_SECONDS = 600
"""How long to wait for a member to catch up with the primary before reverting the member's settings."""


def remember(connection: Connection, state: RecoveryState, names: Iterable[str]) -> None:
    """Save the server's current values of the variables `names` in `state`, so that they can be restored later.

    A variable is skipped if it is already saved, or if the server lacks it or reports it as DISABLED.
    """
    names = list(names)
    current = read_variables(connection, names)
    persisted = dict(query(connection, "SELECT variable_name, 1 FROM performance_schema.persisted_variables"))
    for name in names:
        if name not in state.settings and (value := current.get(name, "DISABLED")) != "DISABLED":
            state.settings[name] = typed(value)
            state.persisted += [name] if name in persisted else []


def forget(state: RecoveryState, names: Collection[str]) -> None:
    """Remove variables from `state` after they have been reverted."""
    state.settings = {name: value for name, value in state.settings.items() if name not in names}
    state.persisted = [name for name in state.persisted if name not in names]


def typed(value: str | int) -> str | int:
    """Convert a numeric string to an integer, because SET rejects a string for a numeric variable."""
    return int(value) if str(value).isdecimal() else value


def persist(target: Target, settings: Mapping[str, str | int]) -> None:
    """Run SET PERSIST for `settings` on all members, and remove any replication channel left by a recovery.

    All members are changed, because any of them may become the primary.
    """

    def set_all(connection: Connection) -> None:
        remove_channel(connection)
        for name, value in settings.items():
            query(connection, f"SET PERSIST {name} = %s", [typed(value)])

    on_members(target, set_all)


def put_back(target: Target, state: RecoveryState) -> bool:
    """Restore the original values of the variables on all members, and return whether that succeeded everywhere.

    Each member must first catch up with the primary, because it may need the relaxed settings to apply the remaining
    transactions.
    """
    with target.session() as primary:
        gtids = str(executed(primary))

    def undo(connection: Connection) -> bool:
        remove_channel(connection)
        if not _catches_up(connection, gtids):
            ((member,),) = query(connection, "SELECT COALESCE(@@report_host, @@hostname)")
            log(
                "warning-given",
                message=f"{member} is lagging. When it has caught up, run this SQL on it: {describe_undo(state)}",
            )
            return False
        for sql, values in _undo(state):
            query(connection, sql, values)
        return True

    return sum(on_members(target, undo)) > len(target.others)


def _catches_up(connection: Connection, gtids: str) -> bool:
    """Wait until a member has applied `gtids`. Return False on timeout, or at once if the member is in ERROR state."""
    for _ in range(APPLY_SECONDS):
        if wait_for_gtids(connection, gtids, 1):
            return True
        if any(member.state == "ERROR" for member in query_view(connection).members):
            break
    return False


def on_members[T](target: Target, work: Callable[[Connection], T]) -> list[T]:
    """Call `work` with a connection to each member, ending with the primary. Unreachable secondaries are skipped."""
    results = []
    for host in (*target.others, target.host):
        try:
            with replace(target, host=host).session() as connection:
                results.append(work(connection))
        except Temporary as error:
            if host == target.host:
                raise
            log("warning-given", message=f"{error}. Run check-cluster when the member is reachable again.")
    return results


def _undo(state: RecoveryState) -> Iterator[tuple[str, list[str | int]]]:
    for name, value in state.settings.items():
        if name in state.persisted:
            yield f"SET PERSIST {name} = %s", [value]
        else:
            yield f"SET GLOBAL {name} = %s", [value]
            yield f"RESET PERSIST IF EXISTS {name}", []


def describe_undo(state: RecoveryState) -> str:
    """Return the SQL that reverts a recovery's temporary settings.

    The user must run it on any server whose settings `put_back` could not revert.
    """
    return "; ".join(sql % tuple(map(repr, values)) for sql, values in _undo(state))
