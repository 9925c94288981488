"""Checks the names of the database and the account, and derives the default names."""

import hashlib
import re

from steps.backups.dump_format.server_schema import SYSTEM_SCHEMAS
from steps.clients.mysql.connection import QUOTED_NAME, unquoted
from steps.cluster.operator.accounts import is_internal
from steps.core.errors import BadParameters


def database_name(text: str) -> str:
    name = _parse("database", text, 64)
    if name.lower() in SYSTEM_SCHEMAS or re.match("tiphys_[0-9a-f]{8}_", name.lower()):
        raise BadParameters(f"database: {name} is a system schema. Choose another name.")
    return name


def user_name(text: str | None, database: str, access: str) -> str:
    default = database if access == "owner" else f"{database}_{access}"
    name = _parse("user", text, 32) if text else default if len(default) <= 32 else f"{default[:23]}_{digest(default)}"
    if name == "root" or name.startswith("mysql.") or is_internal(name):
        raise BadParameters(f"{name} is a system account. Set user to another name.")
    return name


def default_secret(cluster: str, user: str) -> str:
    """Return a valid name whose suffix keeps it apart from the operator's Secrets, such as CLUSTER-backup."""
    name = f"{cluster}-{user.lower().replace('_', '-')}-db"
    return name if re.fullmatch("[a-z0-9-]{1,63}", name) else f"{cluster}-{digest(user)}-db"


def digest(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()[:8]


def _parse(parameter: str, text: str, limit: int) -> str:
    name = unquoted(text) if re.fullmatch(QUOTED_NAME, text) else "" if "`" in text else text
    if not 0 < len(name) <= limit or name != name.strip():
        raise BadParameters(f"{parameter}: use one name of 1 to {limit} characters, without surrounding spaces.")
    return name
