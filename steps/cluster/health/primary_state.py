"""Finds the state that only the primary has, and that the application therefore loses if the primary moves."""

from steps.clients.mysql.connection import NO_CLIENT_LIMITS, Credentials, query
from steps.cluster.health.config_drift import may_differ
from steps.cluster.state.facts.read_servers import SETTINGS_SQL
from steps.cluster.state.topology import Member, Topology
from steps.core.text import join_names
from steps.core.threads import map_in_threads

_HISTOGRAMS = "SELECT CONCAT_WS('.', schema_name, table_name, column_name) FROM information_schema.column_statistics"


def primary_state_warnings(topology: Topology, credentials: Credentials) -> list[str]:
    """Return a sentence for each kind of such state. Values of settings are omitted, because they can be secret."""
    members = [each for each in (topology.primary, *topology.secondaries) if each and each.address]
    if topology.primary is None or len(members) < 2:
        return []

    def read(member: Member) -> tuple[dict[str, str], set[str]]:
        with member.session(credentials, read_timeout=10) as connection:
            query(connection, f"SET SESSION {NO_CLIENT_LIMITS}")
            return dict(query(connection, SETTINGS_SQL)), {name for (name,) in query(connection, _HISTOGRAMS)}

    (settings, histograms), *others = map_in_threads(read, members)
    differing = {name for theirs, _ in others for name, value in settings.items() if theirs.get(name, value) != value}
    own_settings = sorted(name for name in differing if not may_differ(name))
    own_histograms = sorted({name for _, theirs in others for name in histograms - theirs})
    warnings = []
    if own_settings:
        warnings.append(
            f"If the primary moves, clients may get other values of {join_names(own_settings)}, because the members "
            "differ. Use set-config to give all members the same value."
        )
    if own_histograms:
        warnings.append(
            f"If the primary moves, queries may get other plans, because not all members have the histograms of "
            f"{join_names(own_histograms)}. Update them on the new primary with ANALYZE TABLE."
        )
    return warnings
