"""The options and outputs of `create-database`."""

from dataclasses import dataclass

import click

from steps.clients.mysql.name_pattern import SCHEMA_LIST
from steps.cluster.model import options as shared
from steps.cluster.model.application_account import PRIVILEGES
from steps.cluster.model.policy.expiry import TTL
from steps.core.declare import option_field, parameter
from steps.core.parameters import OBJECT_NAME
from steps.runbooks.create_database import names

NAME = names.OneName("a MySQL name", "A-Za-z0-9_$-", 130, form="names")


@dataclass(frozen=True, kw_only=True)
class CreateDatabaseOptions(shared.RunOptions):
    database: str = option_field(
        required=True,
        type=SCHEMA_LIST,
        help="Schema to create, or an existing one. With access=read, further existing ones may follow after commas.",
    )
    user: str | None = option_field(
        type=NAME, default=None, help="Account name. The default is DATABASE for an owner, and else DATABASE_ACCESS."
    )
    access: str | None = option_field(
        type=click.Choice(list(PRIVILEGES)),
        default=None,
        help="Rights on the schema. `read` can select, `write` can also change rows, and `owner` also definitions. "
        "If this is empty, an existing account keeps its rights, and a new one is an owner.",
    )
    secret: str | None = option_field(type=OBJECT_NAME, default=None, help="Secret name, by default CLUSTER-USER-db.")
    dry_run: bool = option_field(shared.dry_run)
    ttl: str | None = option_field(
        type=TTL,
        default=None,
        help="Time after which a new account is removed, such as 8h. For an existing account that was created with it, "
        "the removal is postponed until that long from now.",
    )
    remove: bool = option_field(
        type=click.BOOL,
        default=False,
        help="Remove the account with its Secret and its sessions. The schema and its data stay.",
    )


@dataclass(frozen=True)
class CreateDatabaseOutputs:
    summary: str = parameter("The result, or the plan of a dry run.", is_global=True)
    secret: str = parameter("Name of the Secret with the connection details.", is_global=True)
