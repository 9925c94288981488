"""Takes a member of the shared group out of it."""

from collections.abc import Iterator
from contextlib import contextmanager

from tests.help.backups.binlogs import sql
from tests.help.mysql.group import Server

_STATE = "SELECT @@super_read_only, @@event_scheduler"


@contextmanager
def outside_group(member: Server, primary: Server) -> Iterator[None]:
    """Let a member answer without replicating. Afterwards, it must be unharmed, rejoin and catch up."""
    _catch_up(member, primary)
    sql(member, "STOP GROUP_REPLICATION")
    before = sql(member, f"{_STATE}, @@gtid_executed")
    try:
        yield
        assert sql(member, f"{_STATE}, @@gtid_executed") == before
    finally:
        member.join()
        _catch_up(member, primary)


def _catch_up(member: Server, primary: Server) -> None:
    [(executed,)] = sql(primary, "SELECT @@gtid_executed")
    sql(member, f"SELECT WAIT_FOR_EXECUTED_GTID_SET('{executed}')")
