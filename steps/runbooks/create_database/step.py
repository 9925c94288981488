"""The `create-database` step."""

import json
import re
from dataclasses import dataclass, replace
from urllib.parse import quote

import click

from steps.clients.mysql.connection import ROUTER_RW_PORT, Connection, query, quoted, session
from steps.clients.mysql.password_hash import hash_like, matches
from steps.cluster import options as shared
from steps.cluster.application_account import (
    ACCOUNT,
    PRIVILEGES,
    UNFINISHED,
    Account,
    default_secret,
    digest,
    digest_secret,
    is_secret_of,
    read_accounts,
)
from steps.cluster.operator.accounts import sql_command
from steps.cluster.primary import primary_session
from steps.cluster.secret_advice import (
    APPLICATION,
    disagreement_advice,
    restored_password_advice,
    restored_passwords,
    rotation_advice,
)
from steps.cluster.spec.innodbcluster import new_password
from steps.core.advice import Advice, Risk, manual, offer, submit
from steps.core.declare import option_field, parameter, step
from steps.core.errors import Refused, StepError, Temporary
from steps.core.parameters import OBJECT_NAME
from steps.core.report.text import wrapped
from steps.orchestration.frame.change import Change, Plan
from steps.runbooks.create_database import names
from steps.runbooks.create_database.runbook import RUNBOOK

NAME = names.OneName("a MySQL name", "A-Za-z0-9_$-", 130, form="names")
_HASH_FORMAT = "$A$005$" + "x" * 63
_GRANTS = "SELECT grantee, table_schema, privilege_type FROM information_schema.schema_privileges"


@dataclass(frozen=True, kw_only=True)
class CreateDatabaseOptions(shared.RunOptions):
    database: str = option_field(required=True, type=NAME, help="Schema to create, or an existing one.")
    user: str | None = option_field(
        type=NAME, default=None, help="Account name. The default is DATABASE for an owner, and else DATABASE_ACCESS."
    )
    access: str = option_field(
        type=click.Choice(list(PRIVILEGES)),
        default="owner",
        help="Rights on the schema. `read` can select, `write` can also change rows, and `owner` also definitions.",
    )
    secret: str | None = option_field(type=OBJECT_NAME, default=None, help="Secret name, by default CLUSTER-USER-db.")
    dry_run: bool = option_field(shared.dry_run)


@dataclass(frozen=True)
class CreateDatabaseOutputs:
    summary: str = parameter("The result, or the plan of a dry run.", is_global=True)
    secret: str = parameter("Name of the Secret with the connection details.", is_global=True)


class CreateDatabase(Change[CreateDatabaseOptions, CreateDatabaseOutputs]):
    declaration = RUNBOOK
    secret = result = ""

    def plan(self) -> Plan:
        self.database = names.database_name(self.options.database)
        if (primary := self.snapshot.topology.primary) is None:
            return Plan(refusals=[f"the group needs one primary ({self.snapshot.topology.summary()})"])
        if reasons := self.snapshot.cluster_set.replica_refusals(self.cluster, "create the database on that one"):
            return Plan(refusals=reasons)
        if not self.snapshot.ready_routers:
            add = submit("scale-cluster", "Add Routers, then run this runbook again.", cluster=self.cluster, routers=2)
            return _refusal("no Router is ready for the application", *([] if self.resource.router_count else [add]))
        with primary_session(self.kube, self.cluster, self.credentials) as connection:
            self._read(connection)
        if refused := self._check_ownership() or self._check_grants() or self._check_password(primary.pod):
            return refused
        user, old = self.user, self.account.host
        needed = {
            f"create the database {self.database}": not self.has_schema,
            f"store a generated password in Secret {self.secret}": not self.stored or self.unfinished,
            f"create the account {user}@%": not old,
            f"add that password to {user}@%, and keep its current one": old and not self.in_sync,
            f"give {user}@% {self.options.access} access to {self.database}": self.wanted - self.granted,
        }
        if actions := [action for action, is_needed in needed.items() if is_needed]:
            if self.dry_run and not self.lock_refusals():  # The default advice would warn of a loss of data.
                offer(shared.resubmit(RUNBOOK.name, self.options, "The dry run found no obstacle."))
            others = [] if self.has_schema else self.similar
            warnings = [f"The database {each} differs only in case." for each in others]
            if not self.has_schema and self.options.access != "owner":
                warnings.append(f"The database {self.database} does not exist, so it is created empty. Check its name.")
            return Plan(actions=actions, warnings=warnings)
        self.verify()
        return Plan(nothing_to_do=f"Nothing was changed.\n{self.result}")

    def _read(self, connection: Connection) -> None:
        [(folds_case, is_literal)] = query(connection, "SELECT @@lower_case_table_names, @@partial_revokes")
        self.database = self.database.lower() if folds_case else self.database
        self.pattern = self.database if is_literal else re.sub(r"([_%\\])", r"\\\1", self.database)
        self.user = names.user_name(self.options.user, self.database, self.options.access)
        self.secret = self.options.secret or self._default_secret()
        self.similar = [db for (db,) in query(connection, "SHOW DATABASES") if db.lower() == self.database.lower()]
        self.has_schema = self.database in self.similar
        self.accounts = read_accounts(connection, self.user)
        self.account = next(iter(self.accounts), Account())
        self.wanted = PRIVILEGES[self.options.access]
        self.granted = {row[2] for row in query(connection, _GRANTS) if row[:2] == (f"'{self.user}'@'%'", self.pattern)}
        self.stored = self.kube.find("secrets", self.secret)

    def _default_secret(self) -> str:
        """Return the default name, or one with a digest if another account, such as my-app for my_app, has taken it."""
        usual, unique = default_secret(self.cluster, self.user), digest_secret(self.cluster, self.user)
        annotations = ((self.kube.find("secrets", usual) or {}).get("metadata") or {}).get("annotations") or {}
        owner_cluster, _, owner = annotations.get(ACCOUNT, "").partition("/")
        is_taken = owner_cluster == self.cluster and owner != self.user
        return unique if is_taken or self.kube.find("secrets", unique) else usual

    def _check_ownership(self) -> Plan | None:
        user, first = self.user, self.account.secret
        if hosts := [each.host for each in self.accounts if not each.secret or each.host != "%"]:
            return _refusal(f"create-database did not create the account {user}@{hosts[0]}; set user to another name")
        if self.stored and not is_secret_of(self.stored, self.cluster, user):
            return _refusal(f"Secret {self.secret} was not created for {user} on {self.cluster}; set another secret")
        # In a restored copy, the account names the Secret of the source cluster.
        other = self.kube.find("secrets", first) if first != self.secret and not OBJECT_NAME.problem(first) else None
        if other and is_secret_of(other, self.cluster, user):
            return _refusal(f"{user} already has the Secret {first}; set secret={first}, or set user to another name")
        self.values = self.kube.secret(self.secret) if self.stored else {"password": new_password()}
        if others := {self.account.database, self.values.get("database", "")} - {"", self.database}:
            return _refusal(f"{user} belongs to the database {min(others)}; set user to another name")
        return None

    def _check_grants(self) -> Plan | None:
        if extra := ", ".join(sorted(self.granted - self.wanted)):
            return _refusal(f"{self.user} has {extra}, which this runbook never revokes; set user to another name")
        if len(self.pattern) > 64:
            return _refusal("a grant allows 64 characters, with _ and % counted twice; choose a shorter database name")
        return None

    def _check_password(self, primary: str) -> Plan | None:
        user, secret, account, namespace = self.user, self.secret, self.account, self.kube.namespace
        self.password = self.values.get("password", "")
        self.in_sync = matches(account.hash, self.password)
        self.unfinished = self.stored["metadata"]["annotations"].get(UNFINISHED) if self.stored else None
        is_stale = self.stored and not self.in_sync and self.unfinished != digest(account.hash)
        if not self.password or (is_stale and account.secret != secret):
            action = f"Delete it, then run this runbook again:\nkubectl delete secret {secret} -n {namespace}"
            advice = manual(action, f"The password in Secret {secret} may have leaked, so it is not reused.")
            return _refusal(f"the account or the password of Secret {secret} no longer exists", advice)
        if is_stale:
            ways = disagreement_advice(namespace, self.resource, APPLICATION + secret)
            if digest(account.hash) in restored_passwords(self.resource):
                ways = restored_password_advice(self.resource, APPLICATION + secret, has_old=account.has_old)
            return _refusal(f"Secret {secret} and MySQL disagree about the password of {user}", *ways)
        if account.has_old and not self.in_sync:
            command = sql_command(namespace, primary, f"ALTER USER {quoted(user)}@`%` DISCARD OLD PASSWORD")
            action = f"If no client uses the older one, discard it and run this runbook again:\n{command}"
            advice = manual(action, "MySQL keeps at most two passwords.", Risk.DOWNTIME)
            return _refusal(f"Secret {secret} needs a new password, but {user} already has two", advice)
        return None

    def apply(self) -> None:
        with primary_session(self.kube, self.cluster, self.credentials) as connection:
            # A statement that outlived its client behind a lock could run after the retry's, and RETAIN twice.
            query(connection, "SET SESSION lock_wait_timeout = 20")
            if not self.has_schema:
                query(connection, f"CREATE DATABASE IF NOT EXISTS {quoted(self.database)}")
            if not self.stored:
                self._create_secret()
            if not self.in_sync:
                verb, retain = ("ALTER", "RETAIN CURRENT PASSWORD") if self.account.host else ("CREATE", "")
                sql = f"{verb} USER %s@'%' IDENTIFIED WITH caching_sha2_password AS %s {retain} ATTRIBUTE %s"
                # Percent-encoding keeps quotes and backslashes out of the statement that MySQL rewrites for its log.
                mark = json.dumps({"tiphys": {"database": quote(self.database), "secret": self.secret}})
                query(connection, sql, [self.user, hash_like(_HASH_FORMAT, self.password), mark])
            self.kube.annotate("secrets", self.secret, {UNFINISHED: None})
            if missing := ", ".join(sorted(self.wanted - self.granted)):
                query(connection, f"GRANT {missing} ON {quoted(self.pattern)}.* TO {quoted(self.user)}@'%'")

    def _create_secret(self) -> None:
        host, port = f"{self.cluster}.{self.kube.namespace}.svc", str(ROUTER_RW_PORT)
        values = {"host": host, "port": port, "database": self.database, "user": self.user, "password": self.password}
        encoded = {key: quote(value, safe="") for key, value in values.items()}
        values["uri"] = "mysql://{user}:{password}@{host}:{port}/{database}".format_map(encoded)
        marks = {ACCOUNT: f"{self.cluster}/{self.user}", UNFINISHED: digest(self.account.hash)}
        metadata = {"name": self.secret, "annotations": marks}
        self.kube.create("secrets", {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": values})

    def verify(self) -> None:
        address = self.kube.service_address(self.cluster)
        login = replace(self.credentials, user=self.user, password=self.password)
        try:
            with session(address, ROUTER_RW_PORT, login, what="the Router") as connection:
                query(connection, f"USE {quoted(self.database)}")
        except (Temporary, Refused):
            raise
        except StepError as error:
            raise StepError(f"{self.user} cannot log in: {error.__cause__}. Check it with SHOW CREATE USER.") from error
        text = f"{self.user}@% has {self.options.access} access to {self.database}, and logged in through the Router."
        created = "" if self.has_schema else f"The database {self.database} was created. "
        self.result = "\n".join([*wrapped(created + text), f"The connection details are in Secret {self.secret}."])
        if self.account.has_old or (self.account.host and not self.in_sync):
            why = f"The previous password of {self.user} still works. Discard it after all clients have the new one."
            discard = rotation_advice(self.resource, APPLICATION + self.secret, why, discard_old=True)
            offer(replace(discard, risk=Risk.DOWNTIME))

    def outputs(self, summary: str) -> CreateDatabaseOutputs:
        return CreateDatabaseOutputs(summary=summary or self.result, secret=self.secret)


def _refusal(reason: str, *advice: Advice) -> Plan:
    return Plan(refusals=[reason], advice=advice)


@step(RUNBOOK.name, "change")
def create_database(options: CreateDatabaseOptions) -> CreateDatabaseOutputs:
    """Create a database, an account with rights on only that database, and a Secret with the connection details."""
    return CreateDatabase(options).run()
