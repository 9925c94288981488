"""Checks the names of the database and the account."""

import re

from steps.backups.dump_format.server_schema import SYSTEM_SCHEMAS
from steps.clients.mysql.connection import QUOTED_NAME, unquoted
from steps.clients.mysql.name_pattern import NameList, split_patterns
from steps.cluster.model.application_account import DEFAULT_ACCESS, default_user
from steps.cluster.state.operator.accounts import is_internal
from steps.core.errors import BadParameters


class OneName(NameList):
    """One MySQL name, with the alphabet and the quoting of a list."""

    punctuation_hint = "Give one name. If it contains punctuation, quote it for MySQL and the shell, as in '`a.b`'"


def database_names(text: str, access: str | None) -> list[str]:
    databases = [database_name(each) for each in split_patterns(text) or [text]]
    if len(databases) > 1 and access not in (None, "read"):
        raise several_databases()
    return databases


def several_databases() -> BadParameters:
    return BadParameters(f"database: only access=read takes several. {OneName.punctuation_hint}.")


def database_name(text: str) -> str:
    name = _parse("database", text, 64)
    if name.lower() in SYSTEM_SCHEMAS or re.match("tiphys_[0-9a-f]{8}_", name.lower()):
        raise BadParameters(f"database: {name} is a system schema. Choose another name.")
    return name


def user_name(text: str | None, database: str, access: str | None) -> str:
    name = _parse("user", text, 32) if text else default_user(database, access or DEFAULT_ACCESS)
    if name == "root" or name.startswith("mysql.") or is_internal(name):
        raise BadParameters(f"{name} is a system account. Set user to another name.")
    return name


def _parse(parameter: str, text: str, limit: int) -> str:
    name = unquoted(text) if re.fullmatch(QUOTED_NAME, text) else "" if "`" in text else text
    if not 0 < len(name) <= limit or name != name.strip():
        raise BadParameters(f"{parameter}: use one name of 1 to {limit} characters, without surrounding spaces.")
    return name
