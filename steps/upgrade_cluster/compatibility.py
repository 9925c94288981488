"""Features that a cluster uses and the target version lacks. Pure functions.

A part of what MySQL Shell's util.checkForServerUpgrade() looks for: what keeps a member from starting, clients from
logging in, or statements from working. Names and series are from the release notes, and from comparing
``mysqld --verbose --help`` of 8.0.33, 8.4.2 and 9.7.4 with Group Replication loaded.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from steps.mysql.option_file import loose_settings, settings_of
from steps.upgrade_cluster.version_path import Version

REMOVED: dict[tuple[int, int], tuple[str, ...]] = {
    (8, 3): (
        "character_set_client_handshake",
        "expire_logs_days",
        "group_replication_ip_whitelist",
        "log_bin_use_v1_row_events",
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
        "master_info_file",
        "new",
        "no_dd_upgrade",
        "old",
        "old_style_user_limits",
        "show_old_temporals",
        "skip_ssl",
        "ssl",
    ),
    (9, 0): ("mysql_native_password", "mysql_native_password_proxy_users"),
    # At the latest: 9.7.4 does not have them any more.
    (9, 7): (
        "group_replication_allow_local_lower_version_join",
        "innodb_log_file_size",
        "innodb_log_files_in_group",
        "innodb_undo_tablespaces",
        "replica_parallel_type",
        "slave_parallel_type",
        "temptable_use_mmap",
    ),
}
"""Settings that a series does not know any more: with one of them in an option file mysqld does not start."""

PLUGINS: dict[tuple[int, int], tuple[str, ...]] = {
    (8, 4): ("authentication_fido", "keyring_file", "keyring_encrypted_file", "keyring_oci"),
    (9, 0): ("mysql_native_password",),
}
"""Plugins that a series does not have any more."""

NATIVE = "mysql_native_password"
GONE_FUNCTIONS: dict[tuple[int, int], tuple[str, ...]] = {(9, 7): ("md5", "sha1", "sha")}
"""SQL functions that a series does not have any more (9.7.4, tried)."""


@dataclass(frozen=True)
class Finding:
    """An obstacle to an upgrade, or a note for the person who does it.

    Attributes:
        name: short, the same for all of its kind: what `accept` takes.
        seen: what was found, and where.
        means: the consequence, and what to do.
        stops: whether the upgrade does not begin unless it is accepted.
    """

    name: str
    seen: str
    means: str
    stops: bool = True

    def __str__(self) -> str:
        """Say it for people."""
        return f"{self.name}: {self.seen}; {self.means}"


@dataclass(frozen=True)
class Inventory:
    """The features that the servers and the cluster's objects use.

    Attributes:
        cnf: text of each configuration, by where it stands.
        persisted: names that each server has in its mysqld-auto.cnf, by pod.
        accounts: authentication plugin to the accounts that use it, as user@host.
        plugins: names of the plugins that are active on any server.
        code: stored program, view or generated column to its text.
        drift: settings in which the ConfigMap differs from spec.mycnf.
        skipped: what could not be read, and why.
    """

    cnf: Mapping[str, str] = field(default_factory=dict)
    persisted: Mapping[str, frozenset[str]] = field(default_factory=dict)
    accounts: Mapping[str, Sequence[str]] = field(default_factory=dict)
    plugins: frozenset[str] = frozenset()
    code: Mapping[str, str] = field(default_factory=dict)
    drift: tuple[str, ...] = ()
    skipped: tuple[str, ...] = ()


ACCEPTABLE = ("series", "downgrade", "operator", "removed-setting", "account", "plugin", "function")
"""Findings that a person may accept."""


def removed_between(
    table: Mapping[tuple[int, int], Sequence[str]], current: Version, target: Version
) -> dict[str, str]:
    """Return the names of a table that are removed between two versions, with the series that removes them."""
    return {
        name: ".".join(map(str, series))
        for series, names in table.items()
        if current.series < series <= target.series
        for name in names
    }


def findings(inventory: Inventory, current: Version, target: Version) -> list[Finding]:
    """Return all findings, the obstacles first."""
    noticed = [
        *_settings(inventory, current, target),
        *_persisted(inventory, current, target),
        *_accounts(inventory, current, target),
        *_plugins(inventory, current, target),
    ]
    noticed += [*_code(inventory, current, target), *_direction(current, target)]
    noticed += [
        Finding(
            "configuration",
            line,
            "with a change of version the operator writes the ConfigMap anew from spec.mycnf: put into spec.mycnf what "
            "has to stay",
            stops=False,
        )
        for line in inventory.drift
    ]
    noticed += [Finding("not-looked-at", line, "look at it yourself", stops=False) for line in inventory.skipped]
    return sorted(noticed, key=lambda one: not one.stops)


def _direction(current: Version, target: Version) -> list[Finding]:
    if current.series != target.series:
        means = (
            "once a server has run it there is no way back in place, only forward or into a new cluster from a backup: "
            "accept that with accept=series"
        )
        return [Finding("series", f"{target} is of another series than {current}", means)]
    if target < current:
        means = "MySQL allows it as long as no feature of the newer release is in use: accept it with accept=downgrade"
        return [Finding("downgrade", f"{target} is older than {current}", means)]
    return []


def _settings(inventory: Inventory, current: Version, target: Version) -> list[Finding]:
    lost, places = removed_between(REMOVED, current, target), dict[str, list[str]]()
    for where, text in inventory.cnf.items():
        loose = loose_settings(text)
        for name in sorted(set(settings_of(text)) & set(lost)):
            if name not in loose:
                places.setdefault(name, []).append(where)
    return [
        Finding(
            "removed-setting",
            f"{name} stands in {', '.join(where)}",
            f"series {lost[name]} does not know it, and mysqld does not start with it: take it out (set-config)",
        )
        for name, where in places.items()
    ]


def _persisted(inventory: Inventory, current: Version, target: Version) -> list[Finding]:
    """Note removed variables in mysqld-auto.cnf, which mysqld skips (9.7.2, sql/persisted_variable.cc).

    Each 8.0 cluster of the operator has one: MySQL Shell persists binlog_transaction_dependency_tracking.
    """
    return [
        Finding(
            "persisted-setting",
            f"{name} is persisted on {', '.join(pods)}",
            f"series {series} ignores it with a warning: remove it after the upgrade (RESET PERSIST)",
            stops=False,
        )
        for name, series in removed_between(REMOVED, current, target).items()
        if (pods := [pod for pod, names in inventory.persisted.items() if name in names])
    ]


def _accounts(inventory: Inventory, current: Version, target: Version) -> list[Finding]:
    lost = removed_between(PLUGINS, current, target)
    findings = []
    for plugin, accounts in sorted(inventory.accounts.items()):
        names = ", ".join(accounts[:5]) + (f" and {len(accounts) - 5} more" if len(accounts) > 5 else "")
        if plugin in lost:
            means = f"series {lost[plugin]} has no such plugin, so they cannot log in: ALTER USER ... IDENTIFIED WITH "
            findings.append(Finding("account", f"{names} log in with {plugin}", f"{means}caching_sha2_password"))
        elif plugin == NATIVE and current.series < (8, 4) <= target.series and not _turned_on(inventory):
            means = "8.4 has it turned off: set mysql_native_password=ON, or ALTER USER to caching_sha2_password"
            findings.append(Finding("account", f"{names} log in with {plugin}", means))
        elif plugin == "sha256_password":
            means = "it is deprecated, and a later series will not have it: caching_sha2_password"
            findings.append(Finding("account", f"{names} log in with {plugin}", means, stops=False))
    return findings


def _turned_on(inventory: Inventory) -> bool:
    values = [settings_of(text).get(NATIVE, "") for text in inventory.cnf.values()]
    return any(value.upper() in ("ON", "1", "FORCE") for value in values)


def _plugins(inventory: Inventory, current: Version, target: Version) -> list[Finding]:
    lost = removed_between(
        {key: [one for one in names if one != NATIVE] for key, names in PLUGINS.items()}, current, target
    )
    return [
        Finding("plugin", f"plugin {name} is active", f"series {lost[name]} does not have it: move to its component")
        for name in sorted(inventory.plugins & set(lost))
    ]


def _code(inventory: Inventory, current: Version, target: Version) -> list[Finding]:
    lost = removed_between(GONE_FUNCTIONS, current, target)
    findings = []
    for name, series in lost.items():
        users = sorted(
            what for what, text in inventory.code.items() if re.search(rf"\b{name}`?\s*\(", text, re.IGNORECASE)
        )
        if users:
            names = ", ".join(users[:5]) + (f" and {len(users) - 5} more" if len(users) > 5 else "")
            means = f"series {series} has no such function: use SHA2() there"
            findings.append(Finding("function", f"{name.upper()}() is called by {names}", means))
    return findings
