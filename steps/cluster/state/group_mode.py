"""Refuses work that relies on one primary. In multi-primary mode, a table lock stops only one member's clients."""

from steps.clients.mysql.connection import Connection, query
from steps.core.advice import Risk
from steps.core.errors import Refused
from steps.core.submission import submit


def require_single_primary(connection: Connection, cluster: str) -> None:
    if not query(connection, "SELECT @@group_replication_single_primary_mode")[0][0]:
        raise multi_primary_refusal(cluster)


def multi_primary_refusal(cluster: str) -> Refused:
    reason = "This leaves one member that accepts writes. Then repeat the run."
    return Refused(
        f"{cluster} is in multi-primary mode, in which table locks do not stop the writes on other members. Run "
        "set-topology with mode=single-primary first.",
        advice=[submit("set-topology", reason, Risk.DOWNTIME, cluster=cluster, mode="single-primary")],
    )
