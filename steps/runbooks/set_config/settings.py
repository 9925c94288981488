"""Pure functions that parse the settings requested for a running cluster and check which may be changed."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from steps.clients.mysql.option_file import is_named_zone, same_value
from steps.cluster.model.config.settings_text import parse_settings
from steps.cluster.model.spec.innodbcluster import RESERVED_VARIABLES
from steps.cluster.operations.repair.lockout import SWITCHES
from steps.core.errors import BadParameters

DEFAULT = "DEFAULT"
"""The value that requests the server's built-in default."""
_SIZE = re.compile(r"(\d+)([KMGTPE])", re.IGNORECASE)
_UNITS = "KMGTPE"

_OPERATOR_MANAGED = "the operator manages it, and its value must be either unique or identical across members"
_MANAGED_ELSEWHERE = "it is managed by another runbook or by Group Replication"
_DATA = "the data files were created with it, and the server does not start with a different value"
_ACCESS = "it controls access to the server"
_GROUP = "Group Replication requires it"
_FILES = "it controls which files the server accesses"
_NO_OPTION = "it is not valid in an option file and would prevent startup; set it per session instead"
_INFORMATIONAL = "it is a read-only status value"

FORBIDDEN: dict[str, str] = {
    **dict.fromkeys(
        (
            "group_replication_group_name",
            "group_replication_local_address",
            "group_replication_group_seeds",
            "group_replication_communication_stack",
            "group_replication_ip_allowlist",
            "group_replication_view_change_uuid",
            "group_replication_start_on_boot",
            "group_replication_bootstrap_group",
            "group_replication_force_members",
            "group_replication_advertise_recovery_endpoints",
            "skip_replica_start",
            "mysqlx_port",
            "log_bin",
            "auto_increment_increment",
            "auto_increment_offset",
        ),
        _OPERATOR_MANAGED,
    ),
    **dict.fromkeys(
        (
            "group_replication_single_primary_mode",
            "group_replication_enforce_update_everywhere_checks",
            "read_only",
            "super_read_only",
            "gtid_purged",
            "gtid_executed",
        ),
        _MANAGED_ELSEWHERE,
    ),
    **dict.fromkeys(("lower_case_table_names", "innodb_page_size"), _DATA),
    **dict.fromkeys(("innodb_read_only", "innodb_force_recovery"), "a member in that mode cannot serve its group"),
    **dict.fromkeys(
        ("mandatory_roles", "authentication_policy", "admin_address", "admin_port", "partial_revokes"), _ACCESS
    ),
    **dict.fromkeys(("tmpdir", "innodb_tmpdir", "replica_load_tmpdir"), _FILES),
    **dict.fromkeys(("relay_log", "relay_log_index", "log_bin_index", "innodb_redo_log_archive_dirs"), _FILES),
    # These system variables have no option of the same name, so an option file cannot set them (tested on 9.7.4).
    **dict.fromkeys(
        (
            "character_set_client",
            "character_set_connection",
            "character_set_database",
            "character_set_results",
            "collation_connection",
            "collation_database",
            "default_collation_for_utf8mb4",
            "foreign_key_checks",
            "max_insert_delayed_threads",
            "profiling",
            "sql_auto_is_null",
            "sql_big_selects",
            "sql_buffer_result",
            "sql_log_off",
            "sql_notes",
            "sql_quote_show_create",
            "sql_replica_skip_counter",
            "sql_safe_updates",
            "sql_select_limit",
            "sql_warnings",
            "unique_checks",
        ),
        _NO_OPTION,
    ),
    **dict.fromkeys(
        (
            "build_id",
            "character_set_system",
            "gtid_owned",
            "hostname",
            "innodb_version",
            "large_files_support",
            "large_page_size",
            "license",
            "locked_in_memory",
            "log_bin_basename",
            "lower_case_file_system",
            "protocol_version",
            "relay_log_basename",
            "server_uuid",
            "system_time_zone",
            "version",
            "version_comment",
            "version_compile_machine",
            "version_compile_os",
            "version_compile_zlib",
        ),
        _INFORMATIONAL,
    ),
    # The operator sets the exit action in `common_gr_options` (cluster_controller.py, operator 9.1.0-2.2.2).
    "group_replication_exit_state_action": "the operator sets it to ABORT_SERVER whenever a server joins the group, so "
    "that a failed member's container restarts and the operator can rejoin it",
    "disabled_storage_engines": "changing it would allow tables that the group cannot replicate",
    **dict.fromkeys(("log_replica_updates", "skip_log_bin", "sql_log_bin"), _GROUP),
}
"""Settings that set-config refuses to change, with the reason for each.

:data:`steps.cluster.model.spec.innodbcluster.RESERVED_VARIABLES` are refused as well.
"""

ONLY: dict[str, tuple[frozenset[str], str]] = {
    "binlog_format": (frozenset({"ROW"}), "Group Replication requires row-based logging"),
    "replica_preserve_commit_order": (frozenset({"ON", "1"}), "members would commit in different orders"),
    "default_storage_engine": (frozenset({"INNODB"}), "a group replicates InnoDB tables only"),
}
"""Settings that have only a few safe values in a group. Maps each name to the uppercase safe values and a reason."""

_RESERVED_REASONS = {
    re.compile(".*(plugin|keyring|component).*"): "it controls which code the server loads",
    re.compile(".*(user|bind_address|init_connect|init_replica).*|skip_(grant_tables|networking)|port"): _ACCESS,
    re.compile(r"(.*_)?(file|dir|datadir|basedir|socket|path|directory|directories)|secure_.*|log_error"): _FILES,
}
"""Refusal reasons for :data:`steps.cluster.model.spec.innodbcluster.RESERVED_VARIABLES`, keyed by name pattern.

Reserved variables that match no pattern are refused because the operator manages them.
"""

_FORBIDDEN_PATTERNS = {re.compile(r"(.*_)?ssl_(ca|cert|crl|key)(path)?"): _FILES, re.compile("have_.*"): _INFORMATIONAL}

RISKY: dict[str, str] = {
    "require_secure_transport": "with OFF, clients can send and receive data unencrypted",
    "tls_version": "clients that support none of these versions cannot connect",
    "innodb_flush_log_at_trx_commit": "with a value other than 1, a crash can lose acknowledged transactions",
    "sync_binlog": "with a value other than 1, a crash can lose acknowledged transactions",
    "group_replication_consistency": "it determines how stale reads on a secondary can be, and how long writes wait",
    "transaction_isolation": "SERIALIZABLE is not supported in multi-primary mode",
}
"""Settings that are allowed but produce a warning, with the text of each warning."""


@dataclass(frozen=True)
class Setting:
    """One requested setting.

    Attributes:
        name: Variable name with underscores.
        value: The value as a number if it is numeric, otherwise as a string. Sizes such as 1G are converted to bytes.
        written: The value as it was typed, for use in an option file.
        is_bare: Whether only the name was given, which means ON.
        is_default: Whether the server's default is requested, so that no value is stored.
    """

    name: str
    value: int | float | str
    written: str
    is_bare: bool = False
    is_default: bool = False

    @property
    def is_only_persisted(self) -> bool:
        """Whether it must stay out of the option file. A new server lacks the tables that define named time zones."""
        return self.name == "time_zone" and not self.is_default and is_named_zone(self.written)

    @property
    def is_stored(self) -> bool:
        """Whether the option file is to have a line for it."""
        return not (self.is_default or self.is_only_persisted)


def parse(text: str) -> list[Setting]:
    """Parse the `settings` parameter (see :func:`steps.cluster.model.config.settings_text.parse_settings`).

    ``name=DEFAULT`` requests the server's default. ``name=`` sets an empty string, which is a valid value for variables
    such as sql_mode.

    Raises:
        BadParameters: The text is malformed, has no settings, or sets a variable twice.
    """
    settings: dict[str, Setting] = {}
    for line in parse_settings(text, "settings"):
        if line.name in settings:
            first = settings[line.name].written
            raise BadParameters(
                f"settings: {line.name} is given twice ({first!r} and {line.written!r}). Remove one of them."
            )
        default = line.written.upper() == DEFAULT
        written = DEFAULT if default else line.written
        settings[line.name] = Setting(
            name=line.name, value=_typed(written), written=written, is_bare=line.value is None, is_default=default
        )
    if not settings:
        raise BadParameters("settings: no setting was found. Write name=value, as in max_connections=300.")
    return list(settings.values())


def of_names(settings: Mapping[str, str]) -> list[Setting]:
    """Convert the result of :func:`steps.clients.mysql.option_file.settings_of` to a list of settings."""
    return [Setting(name, _typed(written), written) for name, written in settings.items()]


def _typed(written: str) -> int | float | str:
    if size := _SIZE.fullmatch(written):
        return int(size[1]) << 10 * (_UNITS.index(size[2].upper()) + 1)
    if re.fullmatch(r"[+-]?\d+", written):
        return int(written)
    return float(written) if re.fullmatch(r"[+-]?\d+\.\d+", written) else written


def forbidden(settings: Sequence[Setting]) -> list[str]:
    """Return a refusal message for each setting that set-config must not change."""
    refusals = []
    for setting in settings:
        # Treat the old "slave" names as aliases of the "replica" names.
        name = setting.name.replace("slave", "replica")
        short_name = name.rpartition(".")[2]  # Strip any component prefix from the variable name.
        if RESERVED_VARIABLES.fullmatch(name) or RESERVED_VARIABLES.fullmatch(short_name):
            reasons = (
                reason
                for names, reason in _RESERVED_REASONS.items()
                if names.fullmatch(name) or names.fullmatch(short_name)
            )
            reason = next(reasons, _OPERATOR_MANAGED)
            refusals.append(f"{setting.name} must not be changed here: {reason}")
        elif reason := FORBIDDEN.get(name) or next(
            (reason for names, reason in _FORBIDDEN_PATTERNS.items() if names.fullmatch(name)), ""
        ):
            refusals.append(f"{setting.name} must not be changed here: {reason}")
        elif setting.is_default:
            continue
        elif name in SWITCHES and not same_value(setting.written, "OFF"):
            refusals.append(f"{setting.name} must not be turned on here: it locks applications out")
        elif name in ONLY and setting.written.upper() not in ONLY[name][0]:
            values, reason = ONLY[name]
            refusals.append(f"{setting.name}={setting.written}: {reason}; allowed: {', '.join(sorted(values))}")
    return refusals


def warnings(settings: Sequence[Setting]) -> list[str]:
    return [f"{setting.name}: {RISKY[setting.name]}" for setting in settings if setting.name in RISKY]
