"""Pure functions that find features which a cluster uses and the target version lacks.

They cover a subset of MySQL Shell's util.checkForServerUpgrade(): the changes that prevent startup, logins or
statements. The removed names, and the series that removed them, come from its sysvars.json and from comparing
``mysqld --verbose --help`` of 8.0.33, 8.4.2 and 9.7.4 with Group Replication loaded.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from itertools import pairwise

from steps.clients.mysql.option_file import loose_settings, settings_of
from steps.clients.mysql.tokens import tokenize
from steps.clients.mysql.version import Version
from steps.cluster.model.version_path import UpgradeFinding
from steps.cluster.state.function_calls import Call, calls_in
from steps.core.text import join_names

REMOVED: dict[tuple[int, int], tuple[str, ...]] = {
    (8, 2): ("expire_logs_days",),
    (8, 3): (
        "character_set_client_handshake",
        "group_replication_ip_whitelist",
        "log_bin_use_v1_row_events",
        "master_info_file",
        "master_info_repository",
        "relay_log_info_file",
        "relay_log_info_repository",
        "skip_host_cache",
        "slave_rows_search_algorithms",
        "transaction_write_set_extraction",
    ),
    (8, 4): (
        "abort_slave_event_count",
        "admin_ssl",
        "avoid_temporal_upgrade",
        "binlog_transaction_dependency_tracking",
        "default_authentication_plugin",
        "disconnect_slave_event_count",
        "group_replication_recovery_complete_at",
        "innodb",
        "keyring_file_data",
        "language",
        "new",
        "no_dd_upgrade",
        "old",
        "old_style_user_limits",
        "show_old_temporals",
        "skip_ssl",
        "ssl",
    ),
    (9, 0): ("mysql_native_password", "mysql_native_password_proxy_users"),
    (9, 3): (
        "innodb_log_file_size",
        "innodb_log_files_in_group",
        "innodb_undo_tablespaces",
        "version_tokens_session",
        "version_tokens_session_number",
    ),
    (9, 4): ("temptable_use_mmap",),
    (9, 5): (
        "group_replication_allow_local_lower_version_join",
        "replica_parallel_type",
        "rpl_semi_sync_master_enabled",
        "rpl_semi_sync_master_timeout",
        "rpl_semi_sync_master_trace_level",
        "rpl_semi_sync_master_wait_for_slave_count",
        "rpl_semi_sync_master_wait_point",
        "rpl_semi_sync_slave_enabled",
        "rpl_semi_sync_slave_trace_level",
        "slave_parallel_type",
    ),
}
"""Removed settings, keyed by the release series that removed them.

mysqld does not start if an option file contains a removed setting.
"""

PLUGINS: dict[tuple[int, int], tuple[str, ...]] = {
    (8, 4): ("authentication_fido", "keyring_file", "keyring_encrypted_file", "keyring_oci"),
    (9, 0): ("mysql_native_password",),
}
"""Removed plugins, keyed by the release series that removed them."""

NATIVE = "mysql_native_password"
GONE_FUNCTIONS: dict[tuple[int, int], tuple[str, ...]] = {(9, 6): ("md5", "sha1", "sha")}
"""Removed SQL functions, keyed by the release series that removed them."""


@dataclass(frozen=True)
class Inventory:
    """The features that a cluster uses, as found on its servers and in its Kubernetes objects.

    Attributes:
        cnf: Text of each option file, by location.
        persisted: Variable names in each server's mysqld-auto.cnf, by pod name.
        accounts: Accounts as user@host, by authentication plugin.
        plugins: Names of the plugins that are active on any server.
        code: SQL text of each stored program and view, by name.
        drift: Differences between the ConfigMap and spec.mycnf.
        skipped: Objects that could not be read, each with the reason.
        expressions: Name and SQL text of each generated column, default, check constraint and functional key part.
    """

    cnf: Mapping[str, str] = field(default_factory=dict)
    persisted: Mapping[str, frozenset[str]] = field(default_factory=dict)
    accounts: Mapping[str, Sequence[str]] = field(default_factory=dict)
    plugins: frozenset[str] = frozenset()
    code: Mapping[str, str] = field(default_factory=dict)
    drift: tuple[str, ...] = ()
    skipped: tuple[str, ...] = ()
    expressions: Sequence[tuple[str, str]] = ()


ACCEPTABLE = ("series", "downgrade", "operator", "removed-setting", "account", "plugin", "function", "definition")
"""Names of the upgrade check findings that the user may override with the `accept` parameter."""


def removed_between(
    table: Mapping[tuple[int, int], Sequence[str]], current: Version, target: Version
) -> dict[str, str]:
    """Return the features that an upgrade removes, each with the release series that removed it.

    `table` maps each release series to the names of the features that it removed.
    """
    return {
        name: ".".join(map(str, series))
        for series, names in table.items()
        if current.series < series <= target.series
        for name in names
    }


def findings(inventory: Inventory, current: Version, target: Version) -> list[UpgradeFinding]:
    """Return all compatibility findings. Findings that block the upgrade come first."""
    result = [
        *_settings(inventory, current, target),
        *_persisted(inventory, current, target),
        *_accounts(inventory, current, target),
        *_plugins(inventory, current, target),
        *_tables(inventory, current, target),
    ]
    result += [*_code(inventory, current, target), *_direction(current, target)]
    result += [
        UpgradeFinding(
            "configuration",
            line,
            "when the version changes, the operator regenerates the ConfigMap from spec.mycnf, so add any setting "
            "that must be kept to spec.mycnf",
            stops=False,
        )
        for line in inventory.drift
    ]
    result += [UpgradeFinding("not-looked-at", line, "check it manually", stops=False) for line in inventory.skipped]
    return sorted(result, key=lambda finding: not finding.stops)


def _direction(current: Version, target: Version) -> list[UpgradeFinding]:
    if current.series != target.series:
        means = (
            "once a server has run it, an in-place downgrade is impossible and the old version can only be restored "
            "from a backup into a new cluster; set accept=series to proceed"
        )
        return [UpgradeFinding("series", f"{target} is in a different series than {current}", means)]
    if target < current:
        means = (
            "MySQL allows this downgrade if no feature of the newer release is in use; set accept=downgrade to proceed"
        )
        return [UpgradeFinding("downgrade", f"{target} is older than {current}", means)]
    return []


def _settings(inventory: Inventory, current: Version, target: Version) -> list[UpgradeFinding]:
    removed, locations = removed_between(REMOVED, current, target), dict[str, list[str]]()
    for location, text in inventory.cnf.items():
        loose = loose_settings(text)
        for name in sorted(set(settings_of(text)) & set(removed)):
            if name not in loose:
                locations.setdefault(name, []).append(location)
    return [
        UpgradeFinding(
            "removed-setting",
            f"{name} is set in {', '.join(location)}",
            f"it was removed in {removed[name]}, and mysqld does not start with it; remove it with set-config",
            setting=name,
        )
        for name, location in locations.items()
    ]


def _persisted(inventory: Inventory, current: Version, target: Version) -> list[UpgradeFinding]:
    """Report variables in mysqld-auto.cnf that the target version has removed.

    They do not block the upgrade, because mysqld ignores them (9.7.2, sql/persisted_variable.cc). Every 8.0 cluster
    created by the operator has such a variable, because MySQL Shell persists `binlog_transaction_dependency_tracking`.
    """
    return [
        UpgradeFinding(
            "persisted-setting",
            f"{name} is persisted on {', '.join(pods)}",
            f"series {series} ignores it with a warning; remove it with RESET PERSIST after the upgrade",
            stops=False,
        )
        for name, series in removed_between(REMOVED, current, target).items()
        if (pods := [pod for pod, names in inventory.persisted.items() if name in names])
    ]


def _accounts(inventory: Inventory, current: Version, target: Version) -> list[UpgradeFinding]:
    removed = removed_between(PLUGINS, current, target)
    findings = []
    for plugin, accounts in sorted(inventory.accounts.items()):
        names = join_names(accounts, 5)
        if plugin in removed:
            means = (
                f"the plugin was removed in {removed[plugin]}, so they cannot log in; "
                "run ALTER USER ... IDENTIFIED WITH caching_sha2_password"
            )
            findings.append(UpgradeFinding("account", f"{names} log in with {plugin}", means))
        elif plugin == NATIVE and current.series < (8, 4) <= target.series and not _native_password_enabled(inventory):
            means = (
                "8.4 disables it by default; set mysql_native_password=ON, or use ALTER USER to switch to "
                "caching_sha2_password"
            )
            findings.append(UpgradeFinding("account", f"{names} log in with {plugin}", means))
        elif plugin == "sha256_password":
            means = "it is deprecated and will be removed in a later series; use caching_sha2_password"
            findings.append(UpgradeFinding("account", f"{names} log in with {plugin}", means, stops=False))
    return findings


def _native_password_enabled(inventory: Inventory) -> bool:
    values = [settings_of(text).get(NATIVE, "") for text in inventory.cnf.values()]
    return any(value.upper() in ("ON", "1", "FORCE") for value in values)


def _plugins(inventory: Inventory, current: Version, target: Version) -> list[UpgradeFinding]:
    removed = removed_between(
        {key: [plugin for plugin in names if plugin != NATIVE] for key, names in PLUGINS.items()}, current, target
    )
    return [
        UpgradeFinding(
            "plugin",
            f"plugin {name} is active",
            f"it was removed in {removed[name]}; migrate to the corresponding component",
        )
        for name in sorted(inventory.plugins & set(removed))
    ]


def _tables(inventory: Inventory, current: Version, target: Version) -> list[UpgradeFinding]:
    """Report removed functions in table definitions. They cannot be accepted, because the upgrade cannot be undone."""
    findings = []
    for name, series in removed_between(GONE_FUNCTIONS, current, target).items():
        if callers := sorted({label for label, text in inventory.expressions if _has_call(text, name)}):
            means = (
                f"the function was removed in {series}, which then fails to start or to open the table; before the "
                "upgrade, use ALTER TABLE to drop each one or to redefine it with SHA2(..., 256), which returns "
                "different values of 64 characters"
            )
            findings.append(UpgradeFinding("table", f"{name.upper()}() is called by {join_names(callers, 5)}", means))
    return findings


def _has_call(expression: str, function: str) -> bool:
    """Return whether an expression calls a function. The server quotes all other names when it prints one."""
    return (function.upper(), "(") in pairwise(token.word for token in tokenize(expression))


def _code(inventory: Inventory, current: Version, target: Version) -> list[UpgradeFinding]:
    removed = removed_between(GONE_FUNCTIONS, current, target)
    findings = []
    for name, series in removed.items():
        callers = sorted(label for label, text in inventory.code.items() if Call("", name) in calls_in(text))
        if callers:
            names = join_names(callers, 5)
            means = f"the function was removed in {series}; use SHA2() instead"
            findings.append(UpgradeFinding("function", f"{name.upper()}() is called by {names}", means))
    return findings
