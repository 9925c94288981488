"""Reads the settings that restrict account privileges from the source cluster, if it is still running."""

from __future__ import annotations

from steps.backups.binlogs.recovery_plan import RecoveryPlan
from steps.backups.recovery.source_cluster import find_source
from steps.backups.recovery.uncertain_accounts import LiveValue
from steps.clients.mysql.connection import query
from steps.cluster.model.client import Kube
from steps.cluster.model.credentials import root_credentials
from steps.cluster.state.primary import primary_session
from steps.core.errors import StepError
from steps.core.log import log

RESTRICTIVE = {"partial_revokes": "ON", "automatic_sp_privileges": "OFF"}
"""The values of server variables that restrict account privileges.

If a statement is replayed with the opposite value, an account can end up with more privileges than on the source.
"""
_SET_TIME = """
SELECT variable_value, UNIX_TIMESTAMP(set_time) FROM performance_schema.global_variables
JOIN performance_schema.variables_info USING (variable_name) WHERE variable_name = %s
"""


def restrictive_settings(kube: Kube, plan: RecoveryPlan) -> dict[str, str]:
    """Return the source cluster's current settings that restrict account privileges (see `RESTRICTIVE`).

    Settings that were changed after the recovery target are omitted.
    """
    if plan.last is None:
        return {}
    return {
        name: value
        for name, (value, since) in _read(kube, plan).items()
        if value == RESTRICTIVE[name] and since <= plan.last.time.timestamp()
    }


def live_settings(kube: Kube, plan: RecoveryPlan) -> dict[str, LiveValue]:
    """Return the source's values of the `RESTRICTIVE` variables, or nothing if it is gone, recreated or unreachable."""
    source = find_source(kube, plan.backup)
    return _read(kube, plan) if source and source.created_at <= plan.backup.end else {}


def _read(kube: Kube, plan: RecoveryPlan) -> dict[str, LiveValue]:
    cluster = plan.backup.cluster
    if plan.backup.namespace != kube.namespace:
        return {}
    try:
        if (resource := kube.find_cluster(cluster)) is None:
            return {}
        with primary_session(kube, cluster, root_credentials(kube, resource)) as connection:
            current = {name: query(connection, _SET_TIME, [name])[0] for name in RESTRICTIVE}
    except StepError as error:
        log("warning-given", message=f"Could not read the settings that {cluster} changed after the backup: {error}")
        return {}
    return {name: LiveValue(value, float(set_time or 0)) for name, (value, set_time) in current.items()}
