"""Dissolve a cluster whose InnoDBCluster is deleted, as Oracle's operator does since 9.6."""

from collections.abc import Sequence

from tiphys.local.innodbcluster import clusterset
from tiphys.local.innodbcluster.accounts import Account
from tiphys.local.innodbcluster.metadata import SCHEMA
from tiphys.local.innodbcluster.sql import Session
from tiphys.local.operator import group

SYNC_SECONDS = 60


def dissolve(primary: str, secondaries: Sequence[str], admin: Account) -> None:
    """Drop the metadata, and take the servers at these addresses out of the group. They stay read-only.

    Raises:
        SqlError: The primary is read-only, or a server is not responding.
    """
    with Session(admin.user, admin.password, address=primary, read_seconds=SYNC_SECONDS) as session:
        session.run(clusterset.TAG_TRANSACTIONS, f"DROP SCHEMA IF EXISTS {SCHEMA}")
        ((executed,),) = session.rows("SELECT @@gtid_executed")
    for address in secondaries:
        with Session(admin.user, admin.password, address=address, read_seconds=2 * SYNC_SECONDS) as session:
            session.rows("DO WAIT_FOR_EXECUTED_GTID_SET(%s, %s)", (executed, SYNC_SECONDS))
        group.leave(address, admin)
    group.leave(primary, admin)
