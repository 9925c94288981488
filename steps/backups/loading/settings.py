"""Applies the source server's settings to the target before the load, or refuses an incompatible target."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from functools import partial

from steps.backups.dump_format.metadata import NEVER_RESTORED, RestorePlan
from steps.backups.dump_format.source_settings import FULL_TEXT, INITIAL, LIMITS, RESULTS, SCHEDULER, read_settings
from steps.backups.loading import extensions, grants
from steps.backups.loading.rows import Target
from steps.backups.loading.settings_plan import as_parameter, differences, may_need_lenient_mode, startup_conflicts
from steps.backups.loading.temporary_settings import on_members, typed
from steps.clients.mysql.connection import Connection, query
from steps.cluster.state.restores.recovery import read_recovery
from steps.cluster.state.restores.scope import read_existing_objects
from steps.core.errors import Refused
from steps.core.log import log

_FROM_OPTION_FILES = """
SELECT variable_name FROM performance_schema.variables_info
WHERE variable_source NOT IN ('COMPILED', 'DYNAMIC', 'PERSISTED')
"""
_APPLIER_STRICT_MODE = """
SELECT variable_value FROM performance_schema.variables_by_thread
JOIN performance_schema.replication_applier_status_by_worker USING (thread_id)
WHERE channel_name = 'group_replication_applier' AND variable_name = 'innodb_strict_mode'
UNION SELECT IF(@@global.innodb_strict_mode, 'ON', 'OFF')
"""
STRICT_MODE_FIX = "Run set-config with settings=innodb_strict_mode=OFF, then rolling-restart"
_STRICT_SECONDARIES = (
    "the backup's server had innodb_strict_mode=OFF, but the secondaries of this cluster run with ON and would leave "
    f"the group if a table needs OFF. {STRICT_MODE_FIX}. Alternatively, restore into a new cluster with create=true"
)


def prepare_cluster(  # noqa: C901
    target: Target, plan: RestorePlan, *, replay: bool = False, accept_missing: bool = False, dry_run: bool = False
) -> None:
    """Check that the cluster is compatible with the backup's server settings, and apply them to an empty cluster.

    An empty cluster gets the backup's value for every setting that the cluster's `mycnf` does not set. A cluster that
    has data keeps its settings, and the differences are logged.

    Args:
        replay: Whether the binlog archive will be replayed after the load.
        accept_missing: Continue even if a plugin or privilege is missing.
        dry_run: Only check the cluster.

    Raises:
        Refused: The cluster is incompatible with the backup. No variable was changed.
    """
    source = plan.settings
    if not source.variables and not (replay and had_partial_revokes(plan)):
        return
    with target.session() as connection:
        if not replay and (recovery := read_recovery(connection)) and not recovery.done:
            return  # The load is part of a point-in-time recovery, which has already prepared the cluster.
        own = read_settings(connection)
        is_empty = not read_existing_objects(connection).schemas - set(NEVER_RESTORED)
        reasons = startup_conflicts(plan, own.variables, replay=replay)
        if may_need_lenient_mode(plan, replay=replay) and has_strict_secondary(target):
            reasons.append(_STRICT_SECONDARIES)
        installs = is_empty and not target.others and not reasons
        if installs and dry_run:
            return
        if installs:
            extensions.install(connection, source)
        if source.plugins and not accept_missing:
            # Check the requirements of the backup's accounts (plugins and privileges) only for an empty cluster.
            # If the cluster already has data, the restore may skip the backup's accounts.
            needed = plan if is_empty else replace(plan, users="")
            reasons += extensions.unmet_needs(
                needed, on_members(target, read_settings), all_possible=replay and bool(target.others)
            )
        if reasons:
            raise Refused.because(reasons)
        if dry_run:
            return
        differing = differences(source.variables, own.variables, [*INITIAL, *FULL_TEXT, *RESULTS, *LIMITS, SCHEDULER])
        fixed = {*INITIAL, *FULL_TEXT, *(name for (name,) in query(connection, _FROM_OPTION_FILES))}
    adopted = {name: value for name, value in differing.items() if is_empty and name not in fixed}
    if adopted:
        on_members(target, partial(_adopt, settings=adopted))
        log("settings-adopted", settings=as_parameter(adopted))
    if is_empty and plan.whole and had_partial_revokes(plan):
        grants.allow_partial_revokes(target)
    elif plan.whole and own.variables["partial_revokes"] == "ON" and source.variables.get("partial_revokes") == "OFF":
        differing["partial_revokes"] = "OFF"
    if kept := {name: value for name, value in differing.items() if name not in adopted}:
        log("settings-differ", source=as_parameter(kept), target=as_parameter({n: own.variables[n] for n in kept}))


def had_partial_revokes(plan: RestorePlan) -> bool:
    """Return whether the source had `partial_revokes` ON, using the dump's metadata if no settings were recorded."""
    return plan.settings.variables.get("partial_revokes") == "ON" or bool(plan.instance.rest.get("partialRevokes"))


def has_strict_secondary(target: Target) -> bool:
    """Return whether the applier of any secondary runs with `innodb_strict_mode=ON`.

    Such a secondary leaves the group when it applies a table definition that is valid only with the setting off. The
    applier keeps the value that it started with, and cannot be restarted on its own (error 3139).
    """
    strict = on_members(target, lambda connection: ("ON",) in query(connection, _APPLIER_STRICT_MODE))
    return any(strict[:-1])


def _adopt(connection: Connection, settings: Mapping[str, str]) -> None:
    for name, value in settings.items():
        query(connection, f"SET PERSIST {name} = %s", [typed(value)])
