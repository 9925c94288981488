"""Finds the accounts and programs that can write in spite of `read_only`."""

from steps.backups.dump_format.needed_accounts import with_grantees
from steps.backups.dump_format.server_schema import SYSTEM_SCHEMAS
from steps.clients.mysql.connection import query
from steps.cluster.operations.standby_fence import Primary
from steps.cluster.state.activity.clients import application_clients
from steps.cluster.state.operator.accounts import is_internal, names_in_secrets
from steps.migration.other_writers import UNBOUND_ACCOUNTS, lasting_rows

_ACCOUNTS = "SELECT CAST(user AS CHAR), CAST(host AS CHAR), account_locked = 'Y' FROM mysql.user ORDER BY 1, 2"
_PROCEDURES = """
SELECT routine_schema, routine_name, definer FROM information_schema.routines
WHERE routine_type = 'PROCEDURE' AND security_type = 'DEFINER' ORDER BY 1, 2
"""
_MANDATORY_ROLES = (
    "SELECT CONCAT(role_name, '@', role_host) FROM information_schema.applicable_roles WHERE is_mandatory = 'YES'"
)


class Exemptions:
    """The exemptions on one primary, other than those of the cluster's root account and its own software."""

    def __init__(self, primary: Primary) -> None:
        connection = self._connection = primary.connection
        self._administrator = primary.credentials.user
        self._operator_accounts = names_in_secrets(primary.cluster)
        self._accounts = query(connection, _ACCOUNTS)
        self._exempt = with_grantees(connection, {name for (name,) in query(connection, UNBOUND_ACCOUNTS)})
        if any(role in self._exempt for (role,) in query(connection, _MANDATORY_ROLES)):
            self._exempt = {f"{user}@{host}" for user, host, _ in self._accounts}

    def accounts(self) -> list[str]:
        """Return the exempt accounts that can log in."""
        usable = [(user, host) for user, host, is_locked in self._accounts if not is_locked]
        names = [
            f"{user}@{host}" for user, host in usable if user != self._administrator and not self._is_internal(user)
        ]
        return [name for name in names if name in self._exempt]

    def procedures(self) -> list[str]:
        """Return the procedures that run with an exempt definer's privileges. Unlike a function, they can commit."""
        rows = query(self._connection, _PROCEDURES)
        return [
            f"{schema}.{name}"
            for schema, name, definer in rows
            if definer in self._exempt and schema not in SYSTEM_SCHEMAS
        ]

    def connected_users(self) -> list[str]:
        """Return the exempt users that have a lasting session of an application. This can include root."""
        users = {name.rpartition("@")[0] for name in self._exempt}

        def read() -> set[tuple[str, ...]]:
            clients = application_clients(self._connection, users, self._operator_accounts)
            return {(str(each.id), each.user) for each in clients}

        return sorted({user for _, user in lasting_rows(read)})

    def _is_internal(self, user: str) -> bool:
        return is_internal(user, self._operator_accounts)
