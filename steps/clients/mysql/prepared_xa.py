"""Prepared XA transactions, which keep their row locks until they are committed or rolled back."""

from steps.clients.mysql.connection import Connection, query
from steps.core.log import log


def read_prepared(connection: Connection) -> list[str]:
    """Return the XIDs of a server's prepared transactions, in the syntax of XA COMMIT and XA ROLLBACK."""
    return sorted(
        format_xid(format_id, length, bytes.fromhex(str(data).removeprefix("0x")))
        for format_id, length, _, data in query(connection, "XA RECOVER CONVERT XID")
    )


def format_xid(format_id: int, gtrid_length: int, data: bytes) -> str:
    gtrid, bqual = data[:gtrid_length], data[gtrid_length:]
    if not bqual and format_id == 1:
        return _literal(gtrid)
    return f"{_literal(gtrid)},{_literal(bqual)},{format_id}"


def _literal(value: bytes) -> str:
    is_plain = not value or value.translate(None, b"-_.:").isalnum()
    return f"'{value.decode()}'" if is_plain else f"X'{value.hex()}'"


def choices(xids: list[str]) -> str:
    """Return the XA COMMIT and XA ROLLBACK statements for each XID, formatted as alternatives for a message."""
    return "; ".join(f"XA COMMIT {xid} or XA ROLLBACK {xid}" for xid in xids)


def how_to_finish(xids: list[str]) -> str:
    """Return instructions for committing or rolling back prepared XA transactions."""
    return (
        f"ask the transaction manager for the outcome, then run on the primary: {choices(xids)}. A rollback discards "
        "the transaction's changes"
    )


def announce_prepared(connection: Connection) -> str:
    """Log a server's prepared transactions, if any, and return the statements that would end them."""
    if xids := read_prepared(connection):
        log("xa-transactions-prepared", xids=xids, next=how_to_finish(xids))
    return choices(xids)
