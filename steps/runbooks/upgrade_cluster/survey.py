"""Inspection of the servers and Kubernetes objects for anything that an upgrade may break."""

import re
from collections.abc import Mapping

from steps.clients.mysql.connection import SERVER_PORT, Credentials, query, session
from steps.clients.mysql.option_file import same_value, settings_of
from steps.clients.mysql.version import Version, parse_version
from steps.cluster.model.client import Kube
from steps.cluster.model.operator import names
from steps.cluster.model.operator.names import SYSTEM_SCHEMAS
from steps.cluster.model.resource import Cluster
from steps.cluster.state.function_calls import read_programs
from steps.cluster.state.topology import Topology
from steps.core.errors import StepError
from steps.runbooks.upgrade_cluster.compatibility import Inventory

VERSION_SQL = "SHOW GLOBAL VARIABLES WHERE variable_name IN ('version', 'version_with_update')"
"""Only the second has the fourth number of a version. Older servers lack it."""
PERSISTED_SQL = "SELECT variable_name FROM performance_schema.persisted_variables"
PLUGINS_SQL = "SELECT plugin_name FROM information_schema.plugins WHERE plugin_status = 'ACTIVE'"
ACCOUNTS_SQL = (
    "SELECT plugin, CONCAT(user, '@', host) FROM mysql.user"
    " WHERE user NOT IN ('mysql.sys', 'mysql.session', 'mysql.infoschema') ORDER BY user, host"
)
_EXPRESSIONS_SQL = (
    f"SELECT CONCAT('column ', table_schema, '.', table_name, '.', column_name),"
    f" CONCAT(COALESCE(generation_expression, ''), ', ', COALESCE(column_default, '')) FROM information_schema.columns"
    f" WHERE table_schema NOT IN {SYSTEM_SCHEMAS}"
    f" AND (generation_expression <> '' OR extra LIKE '%DEFAULT_GENERATED%')"
    f" UNION ALL SELECT CONCAT('check ', constraint_schema, '.', constraint_name), check_clause"
    f" FROM information_schema.check_constraints WHERE constraint_schema NOT IN {SYSTEM_SCHEMAS}"
    f" UNION ALL SELECT CONCAT('index ', table_schema, '.', table_name, '.', index_name), expression"
    f" FROM information_schema.statistics WHERE table_schema NOT IN {SYSTEM_SCHEMAS} AND expression IS NOT NULL"
)
"""The expressions in table definitions. Partitioning is omitted, because it allows none of the removed functions."""
CLUSTER_CNF = "99-extra.cnf"
"""Key of the ConfigMap entry that is generated from spec.mycnf."""


def server_versions(topology: Topology, credentials: Credentials) -> dict[str, Version]:
    """Return each member's ``@@version`` by pod name. It may differ from the image tag.

    Raises:
        StepError: A member does not respond, or reports an invalid version.
    """
    versions = {}
    for member in topology.members:
        with session(member.address, SERVER_PORT, credentials, what=f"server {member.pod}") as connection:
            variables = dict(query(connection, VERSION_SQL))
        text = str(variables.get("version_with_update") or variables["version"])
        version = parse_version(text)
        if version is None:
            raise StepError(f"server {member.pod} reports version {text!r}, expected a version such as 9.7.4")
        versions[member.pod] = version
    return versions


def inspect_servers(kube: Kube, cluster: Cluster, topology: Topology, credentials: Credentials) -> Inventory:
    """Collect the features that a cluster uses from its servers and Kubernetes objects. Note any unreadable object."""
    name = cluster.name
    cnf = {"spec.mycnf": cluster.mycnf}
    files, skipped = _option_files(kube, name)
    cnf |= {f"ConfigMap {names.config_map(name)}, {key}": text for key, text in files.items() if key.endswith(".cnf")}
    persisted: dict[str, frozenset[str]] = {}
    plugins: set[str] = set()
    for member in topology.members:
        with session(member.address, SERVER_PORT, credentials, what=f"server {member.pod}") as connection:
            persisted[member.pod] = frozenset(str(row[0]).lower() for row in query(connection, PERSISTED_SQL))
            plugins |= {str(row[0]).lower() for row in query(connection, PLUGINS_SQL)}
    accounts: dict[str, list[str]] = {}
    code: dict[str, str] = {}
    expressions: list[tuple[str, str]] = []
    if topology.primary is not None:
        primary = topology.primary
        with session(primary.address, SERVER_PORT, credentials, what=f"primary {primary.pod}") as connection:
            for plugin, account in query(connection, ACCOUNTS_SQL):
                accounts.setdefault(str(plugin), []).append(str(account))
            expressions = [(str(label), _unescaped(text)) for label, text in query(connection, _EXPRESSIONS_SQL)]
            code = {each.label: each.text for each in read_programs(connection)}
    differences = drift(cnf["spec.mycnf"], files.get(CLUSTER_CNF)) if CLUSTER_CNF in files else ()
    return Inventory(
        cnf=cnf,
        persisted=persisted,
        accounts=accounts,
        plugins=frozenset(plugins),
        code=code,
        drift=differences,
        skipped=tuple(skipped),
        expressions=expressions,
    )


def _unescaped(expression: str) -> str:
    """Remove the extra backslash that information_schema puts before each quote and backslash of an expression."""
    return re.sub(r"\\(['\\])", r"\1", expression)


def drift(mycnf: str, config_map: str | None) -> tuple[str, ...]:
    """Describe each setting that differs between the ConfigMap and spec.mycnf."""
    spec, stored = settings_of(mycnf), settings_of(config_map or "")
    return tuple(
        f"{name}: ConfigMap {stored.get(name, '(not set)')}, spec.mycnf {spec.get(name, '(not set)')}"
        for name in sorted(spec.keys() | stored.keys())
        if not same_value(spec.get(name, ""), stored.get(name, ""))
    )


def _option_files(kube: Kube, name: str) -> tuple[Mapping[str, str], list[str]]:
    try:
        return kube.get("configmaps", names.config_map(name)).get("data") or {}, []
    except StepError as error:
        return {}, [f"ConfigMap {names.config_map(name)}: {error}"]
