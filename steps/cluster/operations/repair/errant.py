"""Finds errant transactions, which a server committed outside its group. All functions are pure."""

from steps.clients.mysql.gtid import GtidSet, with_uuids
from steps.cluster.operations.repair.state import Survey


def find_errant(survey: Survey, pod: str) -> GtidSet:
    """Return the transactions of a server for which nothing shows that the group committed them."""
    status = survey.servers[pod]
    # A server with errant transactions cannot join, and the writes of a member go through the group.
    if status.peers or not status.registered:
        return GtidSet()
    others = [each for name, each in survey.servers.items() if name != pod and each.registered]
    if not others:
        return survey.late_writes
    # Transactions that all servers have, such as those of the operator's setup, cannot spread any further.
    shared = status.executed
    errant = status.executed - with_uuids(status.executed, {*status.group_uuids, *survey.move_uuids})
    for other in others:
        shared &= other.held
        # A replication channel runs on the primary, so a second server can only have its transactions from the group.
        replicated = other.held - with_uuids(other.held, survey.server_uuids)
        errant -= other.held if other.peers else replicated
    return errant - shared
