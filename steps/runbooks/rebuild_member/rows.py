"""Compares a member's rows with the primary's, which finds those that were written without the binary log."""

from dataclasses import replace

from steps.backups.comparison.members.compare import compare
from steps.backups.comparison.members.findings import State
from steps.backups.comparison.members.tables import list_tables
from steps.backups.dump_format.server_schema import Selection
from steps.clients.mysql.connection import Credentials
from steps.cluster.model.client import Kube
from steps.cluster.state.divergence import as_member
from steps.core.errors import StepError
from steps.core.log import progress
from steps.core.rate_limit import RateLimiter
from steps.core.text import join_names
from steps.runbooks.rebuild_member.plan import Facts


def with_rows(kube: Kube, facts: Facts, credentials: Credentials) -> Facts:
    """Return `facts` with the tables that differ, or with the reason why not all were compared."""
    topology, primary = facts.topology, facts.topology.primary
    assert primary is not None
    outsider = as_member(topology, kube.servers(topology.cluster), facts.pod)
    member = next((each for each in topology.secondaries if each.pod == facts.pod), outsider)
    pair = replace(topology, expected=0, members=(primary, member))  # With 0, no other server is reported as absent.
    state = State(workflow="")
    try:
        with primary.session(credentials, read_timeout=900) as connection:
            rows = sum(list_tables(connection, Selection(), "table_rows").values())
        with progress("rows compared", rows, "rows") as bar:
            compare(lambda: pair, credentials, Selection(), state, limiter=RateLimiter(0), bar=bar, save=lambda: None)
    except StepError as error:
        state.skip(facts.pod, str(error))
    if state.different:
        differences = [f"their rows differ in {join_names(state.names, 5)}"]
        return replace(facts, own_comparison=replace(facts.own_comparison, differences=differences))
    return replace(facts, uncompared=join_names([f"{name}: {why}" for name, why in state.skipped.items()], 3))
