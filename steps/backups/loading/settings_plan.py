"""Pure functions that compare the source server's settings in a backup with the target server's settings."""

import re
from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import replace

from steps.backups.dump_format.metadata import RestorePlan
from steps.backups.dump_format.source_settings import (
    DEFAULTS,
    FULL_TEXT,
    INITIAL,
    LIMITS,
    RESULTS,
    SCHEDULER,
    TRANSACTION_LIMIT,
    SourceSettings,
)
from steps.clients.mysql.option_file import same_value, settings_of
from steps.cluster.model.resource import Cluster
from steps.cluster.model.spec.innodbcluster import my_cnf
from steps.core.errors import Refused

_LENIENT = {
    "innodb_strict_mode": "OFF",
    "log_bin_trust_function_creators": "ON",
    "restrict_fk_on_non_standard_key": "OFF",
}
_STORAGE_OPTION = re.compile(r"ROW_FORMAT|KEY_BLOCK_SIZE|COMPRESSION|DIRECTORY")
_COLUMN = re.compile(r"^  `", re.MULTILINE)


def differences(source: Mapping[str, str], target: Mapping[str, str], names: Iterable[str]) -> dict[str, str]:
    """Return the source's settings that differ on the target.

    A limit such as `max_allowed_packet` is included only if it is stricter on the target, and the event
    scheduler only if it was off on the source.
    """

    def is_needed(name: str) -> bool:
        if same_value(source[name], target[name]):
            return False
        # Require the source server's page size if the target's pages are smaller, because rows may not fit in them.
        # Also require the source's page size if the target's exceeds 16 KiB, because such pages cannot be compressed.
        if name == "innodb_page_size":
            return int(source[name]) > _bytes(target[name]) or _bytes(target[name]) > int(DEFAULTS[name])
        if name in ("max_allowed_packet", TRANSACTION_LIMIT):
            return (int(source[name]) or float("inf")) > (int(target[name]) or float("inf"))
        if name == SCHEDULER:
            return source[name] == "OFF"
        return source[name] == _LENIENT.get(name, source[name])

    return {name: source[name] for name in names if name in source and name in target and is_needed(name)}


def scheduler_setting(source: SourceSettings, given: str, copied: str = "") -> dict[str, str]:
    """Return the setting that keeps a new cluster from running events if its source did not run them.

    It overrides the `copied` option file, as SET PERSIST did on the source, but not the `mycnf` parameter `given`.
    """
    runs_events = same_value(settings_of(copied).get(SCHEDULER, "ON"), "ON")
    if source.variables.get(SCHEDULER) == "OFF" and runs_events and SCHEDULER not in settings_of(my_cnf(given)):
        return {SCHEDULER: "OFF"}
    return {}


def unapplied_settings(source: SourceSettings, given: str, copied: str = "") -> dict[str, str | None]:
    """Return the source's persisted variables that a new cluster will lack.

    Args:
        given: The new cluster's `mycnf` parameter, including the settings that the restore adds.
        copied: The option file that `like` copies.
    """
    own = {**DEFAULTS, **settings_of(copied), **settings_of(my_cnf(given))}
    return {
        name: value
        for name, value in source.persisted.items()
        # The restore enables partial_revokes with SQL, after the operator has created its accounts.
        if name != "partial_revokes" and (value is None or name not in own or not same_value(value, own[name]))
    }


def _bytes(size: str) -> int:
    """Parse a page size such as ``32k`` from an option file. Return 0 if it is invalid."""
    return next((1 << power for power in range(12, 17) if same_value(size, str(1 << power))), 0)


def with_variables(plan: RestorePlan, changed: Mapping[str, str]) -> RestorePlan:
    """Return a copy of the plan with some of the source server's variables overridden."""
    return replace(plan, settings=replace(plan.settings, variables={**plan.settings.variables, **changed}))


def as_parameter(settings: Mapping[str, str]) -> str:
    """Format server settings as ``name=value;name=value``, the syntax of the `mycnf` and `settings` parameters."""
    return ";".join(f"{name}={value}" for name, value in settings.items())


def startup_conflicts(plan: RestorePlan, target: Mapping[str, str], *, replay: bool) -> list[str]:
    """Return a refusal reason for each conflict between the backup and the target's startup-only settings."""
    source, reasons = plan.settings.variables, []
    initial = differences(source, target, INITIAL)
    # If only some schemas or tables are restored, ignore most settings that are fixed at server initialization.
    # Ignoring initialization settings lets users move tables to a server that is configured differently.
    if not plan.whole:
        folds = target.get("lower_case_table_names") == "1" and any(t.name != t.name.lower() for t in plan.tables)
        initial = {name: value for name, value in initial.items() if name == "lower_case_table_names" and folds}
    if initial:
        reasons.append(
            f"the backup's server had {as_parameter(initial)}, which can only be set when a cluster is created. "
            "Restore into a new cluster with create=true, and do not set this in mycnf"
        )
    full_text = differences(source, target, FULL_TEXT)
    if full_text and (replay or (plan.whole and any("FULLTEXT KEY" in table.ddl for table in plan.tables))):
        reasons.append(
            "FULLTEXT indexes would contain different words than on the backup's server, which had "
            f"{as_parameter(full_text)}. Set this with set-config, or restore into a new cluster with create=true "
            "and do not set it in mycnf"
        )
    return reasons


def may_need_lenient_mode(plan: RestorePlan, *, replay: bool) -> bool:
    """Return whether the restore may need `innodb_strict_mode=OFF` to create a table.

    The result is False unless the source server ran with strict mode off. Strict mode may reject a table that has
    storage options or many columns. A binlog replay is always assumed to create such a table.
    """
    source = plan.settings.variables
    # Compute how many columns always fit in a row.
    # A row can use half an InnoDB page, and each column needs less than 800 bytes of it.
    safe_columns = min(int(source.get("innodb_page_size", 16384)), 16384) // 2 // 800 - 1
    return source.get("innodb_strict_mode") == "OFF" and (
        replay or any(_STORAGE_OPTION.search(t.ddl) or len(_COLUMN.findall(t.ddl)) > safe_columns for t in plan.tables)
    )


def settings_to_deploy(plan: RestorePlan, given: str, existing: Cluster | None, *, replay: bool) -> str:
    """Return the `mycnf` parameter to pass to deploy-cluster.

    The backup's settings are added only for a new cluster, because deploy-cluster refuses to change the `mycnf` of an
    existing one.
    """
    if existing is None:
        return new_cluster_settings(plan, given, replay=replay)
    with suppress(Refused):
        if my_cnf(new_cluster_settings(plan, given, replay=replay)) == existing.spec.get("mycnf"):
            return ""  # An earlier run already created the cluster with the backup's settings.
    return given


def new_cluster_settings(plan: RestorePlan, given: str, *, replay: bool, copied: str = "") -> str:
    """Return the `mycnf` parameter for a new cluster, which combines `given` with the source server's settings.

    `partial_revokes` is omitted, because the restore enables it after the operator has created its accounts.

    Args:
        copied: The option file that `like` copies from another cluster. Its settings are treated like those in `given`.

    Raises:
        BadParameters: `given` is not valid.
        Refused: `given` conflicts with a setting that the restore needs.
    """
    chosen = settings_of(copied) | settings_of(my_cnf(given))
    names = [*INITIAL, *FULL_TEXT, *RESULTS, *LIMITS, TRANSACTION_LIMIT]
    added = differences(plan.settings.variables, DEFAULTS, [name for name in names if name not in chosen])
    if reasons := startup_conflicts(plan, {**DEFAULTS, **added, **chosen}, replay=replay):
        raise Refused.because(reasons)
    added |= scheduler_setting(plan.settings, given, copied)
    if _needs_native_password(plan) and "mysql_native_password" not in chosen:
        added["loose_mysql_native_password"] = "ON"
    return ";".join(filter(None, [as_parameter(added), given]))


def _needs_native_password(plan: RestorePlan) -> bool:
    """Return whether to enable mysql_native_password, which is built into MySQL 8.4 but disabled by default."""
    plugin = plan.settings.plugins.get("mysql_native_password")
    enabled_on_purpose = plan.instance.server_version.startswith("8.4.")
    return bool(plugin and not plugin.library and (enabled_on_purpose or uses_plugin(plan, "mysql_native_password")))


def uses_plugin(plan: RestorePlan, name: str) -> bool:
    """Return whether any account or FULLTEXT index in the backup uses the given plugin."""
    use = re.compile(rf"(?:IDENTIFIED WITH|WITH PARSER) ['`\"]?{re.escape(name)}\b")
    return any(use.search(text) for text in (plan.users, *(table.ddl for table in plan.tables)))


def grants_privilege(plan: RestorePlan, name: str) -> bool:
    """Return whether the backup grants a global privilege."""
    return bool(re.search(rf"^GRANT (?:[\w ]+, ?)*{re.escape(name)}(?:, ?[\w ]+)* ON \*\.\*", plan.users, re.MULTILINE))
