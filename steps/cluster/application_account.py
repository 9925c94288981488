"""The marks on the accounts and Secrets that `create-database` has created."""

from dataclasses import dataclass, field
from urllib.parse import unquote

from steps.clients.kube.api import Object
from steps.clients.mysql.connection import Connection, query

ACCOUNT = "tiphys.dev/account"
_SQL = """
SELECT CAST(host AS CHAR), user_attributes ->> '$.metadata.tiphys.database',
  user_attributes ->> '$.metadata.tiphys.secret', CAST(authentication_string AS CHAR),
  user_attributes -> '$.additional_password' IS NOT NULL
FROM mysql.user WHERE user = %s
"""


@dataclass(frozen=True)
class Account:
    """A row of `mysql.user`. `database` and `secret` are empty unless `create-database` has created it."""

    host: str = ""
    database: str = ""
    secret: str = ""
    hash: str = field(default="", repr=False)
    has_old: bool = False


def read_accounts(connection: Connection, user: str) -> list[Account]:
    rows = query(connection, _SQL, [user])
    return [Account(host, unquote(database or ""), secret or "", *rest) for host, database, secret, *rest in rows]


def is_secret_of(secret: Object, cluster: str, user: str) -> bool:
    return (secret["metadata"].get("annotations") or {}).get(ACCOUNT) == f"{cluster}/{user}"
