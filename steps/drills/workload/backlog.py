"""Measures how far members are behind the primary, and how fast they catch up."""

import time
from dataclasses import replace

from steps.clients.mysql.connection import Credentials
from steps.clients.mysql.gtid import GtidSet
from steps.cluster.state.topology import Member, executed_gtids
from steps.core.errors import StepError
from steps.core.text import counted

SAMPLE_SECONDS = 3.0
_CONNECT_SECONDS = 2.0


def describe_backlog(member: Member, primary: Member, credentials: Credentials) -> str:
    """Watch a member for `SAMPLE_SECONDS`, and return a clause with its backlog and rate.

    GTID sets are compared, because the group's queues omit what distributed recovery has yet to fetch.
    """

    def executed(server: Member) -> GtidSet:
        eventual = replace(credentials, eventual=True)
        return GtidSet.parse(executed_gtids(server.address, server.pod, eventual, _CONNECT_SECONDS))

    unknown = f"the backlog of {member.pod or member.id} could not be read"
    if not member.address or not primary.address:
        return unknown
    try:
        applied_before = executed(member)
        committed_before = executed(primary)
        started = time.monotonic()
        time.sleep(SAMPLE_SECONDS)
        applied = executed(member)
        committed = executed(primary)
    except StepError:
        return unknown
    elapsed = time.monotonic() - started
    return (
        f"{member.pod} was {counted(len(committed - applied), 'transaction')} behind and applied "
        f"{len(applied - applied_before) / elapsed:.1f} per second, while the primary committed "
        f"{len(committed - committed_before) / elapsed:.1f} per second"
    )
