"""Finds operator and Router accounts that a cluster received with the data of another cluster."""

from collections.abc import Sequence

from steps.clients.mysql.connection import Credentials
from steps.cluster.health.finding import WARNING, Finding, first, unknown
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.state.operator.accounts import drop_statement, foreign_accounts, names_in_secrets
from steps.cluster.state.topology import Topology
from steps.core.errors import StepError


def check_accounts(kube: Kube, topology: Topology, credentials: Credentials, timeout: float) -> Sequence[Finding]:
    """Return a warning if the primary has such accounts."""
    primary = topology.primary
    if primary is None or primary.pod in topology.unreachable:
        return ()
    try:
        own = names_in_secrets(ClusterHandle(kube, topology.cluster))
        with primary.session(credentials, timeout=timeout) as connection:
            accounts = foreign_accounts(connection, own)
    except StepError as error:
        return [unknown("accounts", str(error))]
    if not accounts:
        return ()
    return [
        Finding(
            "accounts",
            WARNING,
            f"operator or Router accounts of another cluster exist: {first([user for user, _ in accounts])}",
            "the passwords in that cluster's Secrets give access to this cluster, the operator's with all privileges",
            f"on the primary {primary.pod}, run: {drop_statement(accounts)}",
        )
    ]
