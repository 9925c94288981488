"""The source server's settings, plugins and components that affect loading or replaying a backup.

The variables listed here are applied before a load. All are switches, numbers or keywords. Other persisted variables
are recorded for a restore with `like`, without any value that could be a secret.
"""

import re
from collections.abc import Collection, Mapping
from dataclasses import asdict, dataclass, field
from typing import Any

from steps.clients.mysql.connection import Connection, query
from steps.cluster.model.spec.secrets import without_secrets
from steps.cluster.state.operator.accounts import names_on_server

INITIAL = {"lower_case_table_names": "0", "innodb_page_size": "16384"}
"""Variables that are fixed when the data directory is initialized, with MySQL's default values."""
FULL_TEXT = {"innodb_ft_min_token_size": "3", "innodb_ft_max_token_size": "84", "ngram_token_size": "2"}
"""Startup variables that determine which words a FULLTEXT index contains."""
RESULTS = {
    "automatic_sp_privileges": "ON",
    "default_week_format": "0",
    "div_precision_increment": "4",
    "innodb_default_row_format": "dynamic",
    "innodb_file_per_table": "ON",
    "innodb_ft_enable_stopword": "ON",
}
"""Variables that affect a statement's result but are not recorded in the binary log."""
LIMITS = {
    "innodb_strict_mode": "ON",
    "log_bin_trust_function_creators": "OFF",
    "max_allowed_packet": "67108864",
    "restrict_fk_on_non_standard_key": "ON",
}
"""Variables that can make the server reject a statement, but do not change its result."""
TRANSACTION_LIMIT = "group_replication_transaction_size_limit"
SCHEDULER = "event_scheduler"
DEFAULTS = {
    **INITIAL,
    **FULL_TEXT,
    **RESULTS,
    **LIMITS,
    TRANSACTION_LIMIT: "150000000",
    "partial_revokes": "OFF",
    SCHEDULER: "ON",
}

MANAGED = re.compile(
    r"group_replication_.*|clone_.*|(super_)?read_only|offline_mode|server_id|skip_(replica|slave)_start"
    r"|auto_increment_(increment|offset)|gtid_mode|enforce_gtid_consistency"
)
"""Variables that the operator and MySQL Shell persist. Each cluster has its own values."""
_PLAIN_VALUE = re.compile(r"[\w,.+/-]*|[+-]\d+:\d+|\w+=o(n|ff)(,\w+=o(n|ff))*", re.ASCII)
_PERSISTED = "SELECT LOWER(variable_name), variable_value FROM performance_schema.persisted_variables ORDER BY 1"

_PLUGINS = """
SELECT plugin_name, plugin_type, COALESCE(plugin_library, '') FROM information_schema.plugins
WHERE plugin_status = 'ACTIVE' AND (plugin_library IS NOT NULL OR plugin_type IN ('AUTHENTICATION', 'FTPARSER'))
"""
_FUNCTIONS = "SELECT udf_name FROM performance_schema.user_defined_functions WHERE udf_library IS NULL ORDER BY 1"


@dataclass(frozen=True)
class Plugin:
    """An active plugin.

    Attributes:
        kind: Plugin type in ``information_schema.plugins``, such as AUTHENTICATION.
        library: Shared library file, or empty if the plugin is built in.
    """

    kind: str
    library: str


@dataclass(frozen=True)
class SourceSettings:
    """The recorded settings of a server. All fields are empty for a backup that did not record them.

    Attributes:
        plugins: Loadable plugins, plus the built-in authentication and full-text parser plugins.
        components: URNs of the installed components.
        privileges: All privileges that the server supports, in upper case, including those of plugins and components.
        functions: Functions that plugins and components have registered.
        operator_accounts: User names of the operator's and the Routers' accounts, which a copy must not receive.
        persisted: The variables that were set with SET PERSIST. A value is None if it may be secret or is free text.
        data_directory: Absolute path of the data directory.
    """

    variables: Mapping[str, str] = field(default_factory=dict)
    plugins: Mapping[str, Plugin] = field(default_factory=dict)
    components: tuple[str, ...] = ()
    privileges: tuple[str, ...] = ()
    functions: tuple[str, ...] = ()
    operator_accounts: tuple[str, ...] = ()
    persisted: Mapping[str, str | None] = field(default_factory=dict)
    data_directory: str = ""

    @property
    def folds_case(self) -> bool:
        """Whether the server stores schema and table names in lowercase."""
        return self.variables.get("lower_case_table_names", "0") != "0"

    def to_json(self) -> dict[str, Any]:
        return asdict(self)

    @classmethod
    def parse(cls, record: Mapping[str, Any]) -> SourceSettings:
        """Parse the server settings that are recorded in ``tiphys.json``, ignoring unknown variables.

        Raises:
            ValueError: A value is not a single word, which makes it unsafe to write to an option file.
        """
        variables = {name: str(value) for name, value in record.get("variables", {}).items() if name in DEFAULTS}
        if invalid := [name for name, value in variables.items() if not re.fullmatch(r"\w+", value, re.ASCII)]:
            raise ValueError(f"invalid value of {', '.join(invalid)}")
        plugins = {
            name: Plugin(str(plugin["kind"]), str(plugin["library"]))
            for name, plugin in record.get("plugins", {}).items()
        }
        keys = ("components", "privileges", "functions", "operator_accounts")
        components, privileges, functions, accounts = (tuple(map(str, record.get(key, ()))) for key in keys)
        persisted = {name: _public_value(name, value) for name, value in record.get("persisted", {}).items()}
        directory = str(record.get("data_directory", ""))
        return cls(variables, plugins, components, privileges, functions, accounts, persisted, directory)


def _public_value(name: str, value: object) -> str | None:
    """Return a variable's value, or None if it is free text or would be removed from a stored `mycnf` as a secret."""
    if not isinstance(value, str) or not _PLAIN_VALUE.fullmatch(value):
        return None
    return None if without_secrets({"mycnf": f"{name}={value}"})[1] else value


def read_variables(connection: Connection, names: Collection[str]) -> dict[str, str]:
    """Return the global values of the variables in `names`, omitting those that the server does not have."""
    if not names:
        return {}
    sql = f"SHOW GLOBAL VARIABLES WHERE variable_name IN ({', '.join(['%s'] * len(names))})"
    return dict(query(connection, sql, list(names)))


def read_settings(connection: Connection, operator_accounts: Collection[str] = ()) -> SourceSettings:
    """Read a server's settings. Account names are recorded only if those in the cluster's Secrets are given."""
    variables = read_variables(connection, DEFAULTS)
    if variables.get(SCHEDULER) == "DISABLED":
        variables[SCHEDULER] = "OFF"
    persisted = [(name, value) for name, value in query(connection, _PERSISTED) if not MANAGED.fullmatch(name)]
    return SourceSettings(
        variables,
        {name: Plugin(kind, library) for name, kind, library in query(connection, _PLUGINS)},
        tuple(urn for (urn,) in query(connection, "SELECT component_urn FROM mysql.component ORDER BY component_id")),
        tuple(sorted(row[0].upper() for row in query(connection, "SHOW PRIVILEGES"))),
        tuple(name for (name,) in query(connection, _FUNCTIONS)),
        tuple(sorted({*operator_accounts, *names_on_server(connection)})) if operator_accounts else (),
        {name: _public_value(name, value) for name, value in persisted},
        query(connection, "SELECT @@datadir")[0][0],
    )
