"""The two kinds of migration: SQL that the step runs, and a WorkflowTemplate with the user's own container."""

from collections.abc import Sequence
from dataclasses import dataclass, field

lazy import mysql.connector

from steps.clients.kube.api import Object
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import name_of
from steps.clients.kube.workflows import FAILED, arguments_of, is_over, phase_of
from steps.clients.mysql.connection import SERVER_PORT, Credentials, query, session
from steps.cluster.model.application_account import secret_values
from steps.cluster.model.client import Kube
from steps.core.errors import BadParameters, VerdictAborted
from steps.core.log import log
from steps.core.runbook import declarations
from steps.drills.schema_change.statements import Recorder
from steps.orchestration import child_runs
from steps.orchestration.call import CALL
from steps.orchestration.manifest import run_manifest
from steps.sql_import.reading.model import BadFile
from steps.sql_import.reading.splitting import split

_CLIENT_ERRORS = range(2000, 3000)
_FOLLOW_SECONDS = 0.25


@dataclass(frozen=True)
class Login:
    """The migration's account on the scratch server, and the name of the Secret that has it."""

    host: str
    credentials: Credentials = field(repr=False)
    database: str
    secret: str

    def values(self) -> dict[str, str]:
        """Return the keys that a Secret of `create-database` has."""
        account = self.credentials
        return secret_values(
            host=self.host, port=str(SERVER_PORT), database=self.database, user=account.user, password=account.password
        )


@dataclass(frozen=True)
class SqlMigration:
    statements: Sequence[str]

    def run(self, login: Login, recorder: Recorder) -> str:
        """Run the statements until one fails. Return which one has failed, or an empty string."""
        with session(
            login.host, SERVER_PORT, login.credentials, database=login.database, read_timeout=None
        ) as connection:
            connection.ping()
            recorder.skip_earlier()
            for number, sql in enumerate(self.statements, 1):
                try:
                    query(connection, sql)
                except mysql.connector.Error as error:
                    if error.errno <= 0 or error.errno in _CLIENT_ERRORS:
                        raise
                    return f"Statement {number} failed with error {error.errno}."
                finally:
                    connection.ping()  # The server records a statement only after it has sent the result.
                    recorder.collect()
        return ""


@dataclass(frozen=True)
class TemplateMigration:
    kube: Kube
    template: Object
    caller: str

    def run(self, login: Login, recorder: Recorder) -> str:
        """Run the template. Return why its run has failed, or an empty string. Tools expect some statements to fail."""
        template = name_of(self.template)
        manifest = run_manifest(login.secret, template, CALL, {"secret": login.secret}, self.template)
        manifest["metadata"]["annotations"] = {child_runs.CALLER_UID: Meta(self.kube.get("workflows", self.caller)).uid}
        run = name_of(self.kube.create("workflows", manifest))
        log("call-started", run=run, is_new=True)
        for _, child in child_runs.follow(self.kube, run, _FOLLOW_SECONDS):
            recorder.collect()
            if is_over(child):
                failure = f"The run of {template} failed. See `tiphys logs {run} -n {self.kube.namespace}`."
                return failure if phase_of(child) in FAILED else ""
        raise VerdictAborted(f"The run {run} was deleted before it ended.")


def read_migration(kube: Kube, sql: str | None, template: str | None, caller: str) -> SqlMigration | TemplateMigration:
    """Raise BadParameters unless exactly one of `sql` and `template` is given and valid."""
    if sql and not template:
        return SqlMigration(_statements(sql))
    if sql or not template:
        raise BadParameters("Set either sql or template.")
    found = None if template in declarations() else kube.find("workflowtemplates", template)
    if found is None or "secret" not in arguments_of(found):
        raise BadParameters(f"template: {template} must be a WorkflowTemplate of your own with the parameter secret.")
    return TemplateMigration(kube, found, caller)


def _statements(sql: str) -> list[str]:
    try:
        statements = list(split([sql.encode()], whole_file=False))
    except BadFile as error:
        raise BadParameters(f"sql: {error.reason}.") from error
    if not statements or any(each.client_command for each in statements):
        raise BadParameters("sql must have at least one statement, and no command of the mysql client but DELIMITER.")
    return [each.sql.decode() for each in statements]
