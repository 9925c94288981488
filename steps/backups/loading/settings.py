"""Applies the source server's settings to the target before the load, or refuses an incompatible target."""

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


def prepare_cluster(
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
    replays_partial_revokes = replay and had_partial_revokes(plan)
    if not source.variables and not replays_partial_revokes:
        return  # The backup records no settings, so there is nothing to compare.

    with target.session() as connection:
        if not replay and _is_in_recovery(connection):
            return  # The load is part of a point-in-time recovery, which has already prepared the cluster.
        own = read_settings(connection)
        user_schemas = read_existing_objects(connection).schemas - set(NEVER_RESTORED)
        is_empty = not user_schemas
        reasons = _setting_conflicts(target, plan, own.variables, replay=replay)

        # An installation does not replicate, so it is made only while the cluster has no other member.
        installs_extensions = is_empty and not target.others and not reasons
        if installs_extensions:
            if dry_run:
                return  # The next check would report the extensions that a real run installs.
            extensions.install(connection, source)
        if source.plugins and not accept_missing:
            reasons += _missing_extensions(target, plan, is_empty=is_empty, replay=replay)
        if reasons:
            raise Refused.because(reasons)
        if dry_run:
            return

        differing = differences(source.variables, own.variables, [*INITIAL, *FULL_TEXT, *RESULTS, *LIMITS, SCHEDULER])
        from_option_files = [name for (name,) in query(connection, _FROM_OPTION_FILES)]

    # A cluster that has data keeps all its settings, because its applications may depend on them.
    fixed = {*INITIAL, *FULL_TEXT, *from_option_files}
    adopted = {name: value for name, value in differing.items() if is_empty and name not in fixed}
    if adopted:
        on_members(target, partial(_adopt, settings=adopted))
        log("settings-adopted", settings=as_parameter(adopted))

    kept = {name: value for name, value in differing.items() if name not in adopted}
    kept |= _align_partial_revokes(target, plan, own.variables, is_empty=is_empty)
    if kept:
        own_values = {name: own.variables[name] for name in kept}
        log("settings-differ", source=as_parameter(kept), target=as_parameter(own_values))


def _is_in_recovery(connection: Connection) -> bool:
    recovery = read_recovery(connection)
    return recovery is not None and not recovery.done


def _setting_conflicts(target: Target, plan: RestorePlan, own: Mapping[str, str], *, replay: bool) -> list[str]:
    """Return a refusal for each incompatible setting that cannot be changed while the members run."""
    reasons = startup_conflicts(plan, own, replay=replay)
    if may_need_lenient_mode(plan, replay=replay) and has_strict_secondary(target):
        reasons.append(_STRICT_SECONDARIES)
    return reasons


def _missing_extensions(target: Target, plan: RestorePlan, *, is_empty: bool, replay: bool) -> list[str]:
    """Return a refusal for each plugin or privilege that the backup needs and a member lacks."""
    # If the cluster already has data, the restore may skip the backup's accounts, so their needs are not checked.
    needed = plan if is_empty else replace(plan, users="")
    replays_on_group = replay and bool(target.others)
    return extensions.unmet_needs(needed, on_members(target, read_settings), all_possible=replays_on_group)


def _align_partial_revokes(
    target: Target, plan: RestorePlan, own: Mapping[str, str], *, is_empty: bool
) -> dict[str, str]:
    """Turn on `partial_revokes` if an empty cluster needs it. Return the source's value if the log must report it."""
    if not plan.whole:
        return {}  # The setting affects only accounts, which a restore of single schemas or tables omits.
    if is_empty and had_partial_revokes(plan):
        grants.allow_partial_revokes(target)
        return {}
    # The setting is never turned off, which MySQL refuses as long as an account has a partial revoke.
    is_on_only_here = own["partial_revokes"] == "ON" and plan.settings.variables.get("partial_revokes") == "OFF"
    return {"partial_revokes": "OFF"} if is_on_only_here else {}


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
