"""The names, privileges and marks of the accounts and Secrets that `create-database` and an import create."""

import hashlib
import json
import re
from collections.abc import Iterable, Set
from dataclasses import dataclass, field
from urllib.parse import quote, unquote

from steps.clients.kube.api import Object
from steps.clients.kube.metadata import Meta
from steps.clients.mysql.connection import Connection, query

ACCOUNT = "tiphys.dev/account"
UNFINISHED = "tiphys.dev/unfinished"
"""Annotation on a Secret whose password is not in MySQL yet, with a digest of the only hash that it may replace."""
DEFINER_MARK = "tiphys_definer"
"""Attribute of a locked account that exists only for the views and programs that it defines."""
READ = {"SELECT", "SHOW VIEW"}
WRITE = READ | {"INSERT", "UPDATE", "DELETE", "EXECUTE", "LOCK TABLES", "CREATE TEMPORARY TABLES"}
DDL = {"CREATE", "ALTER", "DROP", "INDEX", "REFERENCES", "CREATE VIEW", "CREATE ROUTINE", "ALTER ROUTINE"}
PRIVILEGES = {"owner": WRITE | DDL | {"EVENT", "TRIGGER"}, "write": WRITE, "read": READ}
DEFAULT_ACCESS = "owner"
CUSTOM_ACCESS = "custom"
IMPORT_DEFINER = "tiphys_definer_"
MAX_PATTERN = 64
"""Maximum length of the name of a schema in a grant, including its backslashes."""
_SQL = f"""
SELECT CAST(host AS CHAR), user_attributes ->> '$.metadata.tiphys.database',
  user_attributes ->> '$.metadata.tiphys.secret', CAST(authentication_string AS CHAR),
  user_attributes -> '$.additional_password' IS NOT NULL, COALESCE(user_attributes ->> '$.additional_password', ''),
  COALESCE(user_attributes ->> '$.metadata.tiphys.expires', ''),
  account_locked = 'Y' AND user_attributes -> '$.metadata.{DEFINER_MARK}' IS NOT NULL, account_locked = 'Y'
FROM mysql.user WHERE user = %s
"""
_GRANTS = "SELECT grantee, table_schema, privilege_type FROM information_schema.schema_privileges"


@dataclass(frozen=True)
class Account:
    """A row of `mysql.user`. `database` and `secret` are empty unless `create-database` has created it.

    Attributes:
        expires: The time at which `reap` removes the account, or empty if it is permanent.
        is_definer: Whether it is locked and has `DEFINER_MARK`.
    """

    host: str = ""
    database: str = ""
    secret: str = ""
    hash: str = field(default="", repr=False)
    has_old: bool = False
    old_hash: str = field(default="", repr=False)
    expires: str = ""
    is_definer: bool = False
    is_locked: bool = False


def read_accounts(connection: Connection, user: str) -> list[Account]:
    rows = query(connection, _SQL, [user])
    return [Account(host, unquote(database or ""), secret or "", *rest) for host, database, secret, *rest in rows]


def read_grants(connection: Connection, user: str) -> set[tuple[str, str]]:
    """Return the schema's name in the grant and the privilege, for each privilege of `user@%` on a schema."""
    return {row[1:] for row in query(connection, _GRANTS) if row[0] == f"'{user}'@'%'"}


def access_of(privileges: Set[str]) -> str:
    """Return the value of `access` that gives exactly these privileges, or "custom"."""
    return next((access for access, granted in PRIVILEGES.items() if granted == privileges), CUSTOM_ACCESS)


def escaped(schema: str) -> str:
    return re.sub(r"([_%\\])", r"\\\1", schema)


def grant_patterns(connection: Connection, schemas: Iterable[str]) -> list[str]:
    """Return for each schema the name in a grant that matches no other schema."""
    [(is_literal,)] = query(connection, "SELECT @@partial_revokes")
    return [name if is_literal else escaped(name) for name in schemas]


def service_host(cluster: str, namespace: str) -> str:
    return f"{cluster}.{namespace}.svc"


def secret_values(*, host: str, port: str, database: str, user: str, password: str) -> dict[str, str]:
    """Return the content of a Secret with connection details."""
    values = {"host": host, "port": port, "database": database, "user": user, "password": password}
    encoded = {key: quote(value, safe="") for key, value in values.items()}
    return values | {"uri": "mysql://{user}:{password}@{host}:{port}/{database}".format_map(encoded)}


def is_secret_of(secret: Object, cluster: str, user: str) -> bool:
    return Meta(secret).annotations.get(ACCOUNT) == f"{cluster}/{user}"


def default_user(database: str, access: str) -> str:
    name = database if access == "owner" else f"{database}_{access}"
    return name if len(name) <= 32 else f"{name[:23]}_{digest(name)}"


def default_secret(cluster: str, user: str) -> str:
    """Return a valid name whose suffix keeps it apart from the operator's Secrets, such as CLUSTER-backup."""
    name = f"{cluster}-{user.lower().replace('_', '-')}-db"
    return name if re.fullmatch("[a-z0-9-]{1,63}", name) else digest_secret(cluster, user)


def digest_secret(cluster: str, user: str) -> str:
    """Return the name of the Secret of a user whose default name is invalid or taken."""
    return f"{cluster}-{digest(user)}-db"


def import_definer(schemas: Iterable[str]) -> tuple[str, str]:
    """Return the user and host of the locked definer for imports into exactly these schemas."""
    return IMPORT_DEFINER + hashlib.sha256(json.dumps(sorted(schemas)).encode()).hexdigest()[:16], "localhost"


def digest(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()[:8]
