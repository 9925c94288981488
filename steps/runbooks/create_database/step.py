"""The `create-database` step."""

import json
from collections.abc import Mapping, Sequence, Set
from dataclasses import dataclass, field, replace
from urllib.parse import quote

from steps.clients.kube.api import Object
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import name_of
from steps.clients.mysql.connection import ROUTER_RO_PORT, ROUTER_RW_PORT, Connection, query, quoted, session
from steps.clients.mysql.password_hash import matches, new_hash
from steps.cluster.health.secret_advice import APPLICATION, disagreement_advice, discard_advice
from steps.cluster.model import options as shared
from steps.cluster.model.application_account import (
    ACCOUNT,
    DEFAULT_ACCESS,
    DEFINER_MARK,
    MAX_PATTERN,
    PRIVILEGES,
    READ,
    UNFINISHED,
    Account,
    access_of,
    default_secret,
    digest,
    digest_secret,
    escaped,
    grant_patterns,
    is_secret_of,
    read_accounts,
    read_grants,
    secret_values,
    service_host,
)
from steps.cluster.model.policy.expiry import end_of
from steps.cluster.model.removed_logins import has_damaged_removals, removed_logins
from steps.cluster.model.spec.innodbcluster import new_password
from steps.cluster.state.application_login import find_secret
from steps.cluster.state.operator.accounts import sql_command
from steps.cluster.state.primary import primary_session
from steps.core.advice import Advice, Risk, manual, offer
from steps.core.declare import step
from steps.core.errors import Refused, StepError, Temporary
from steps.core.parameters import OBJECT_NAME
from steps.core.submission import submit
from steps.core.text import join_names, wrapped
from steps.core.timestamps import parse_time
from steps.orchestration.access import removal_advice
from steps.orchestration.frame.change import Change
from steps.orchestration.frame.plan import Plan
from steps.runbooks.create_database import names
from steps.runbooks.create_database.options import CreateDatabaseOptions, CreateDatabaseOutputs
from steps.runbooks.create_database.removal import RemoveAccount
from steps.runbooks.create_database.runbook import RUNBOOK


@dataclass(frozen=True, kw_only=True)
class _Found:
    """The existing parts of the database, the account and the Secret.

    Attributes:
        pattern: The database's name in a grant.
        similar: The databases whose names differ from `database` at most in case.
        account: The first of the `accounts` with the user's name, or an empty one.
        keeps_rights: Whether the account exists and `access` is omitted. `wanted` is then what it already has.
        stored: The Secret, if it exists.
        values: The content of the account's Secret, or only a new password.
        in_sync: Whether the account has `password`.
        unfinished: The digest of the account's hash when an interrupted run created the Secret.
        is_definer: Whether the user is a locked definer, which becomes the login. `account` is then empty.
        is_reader: Whether the account has, and is to have, only read access.
        further: The further databases that a reader cannot read yet, each with its name in a grant.
        ungranted: The databases on which the account has no privilege, except the one that it was created for.
        unknown: The further databases that do not exist.
        expires: The end of the requested `ttl`, or empty.
    """

    database: str
    pattern: str
    user: str
    secret: str
    similar: Sequence[str]
    has_schema: bool
    accounts: Sequence[Account] = field(repr=False)
    account: Account = field(repr=False)
    keeps_rights: bool
    wanted: Set[str]
    granted: Set[str]
    stored: Object | None = field(repr=False)
    values: Mapping[str, str] = field(repr=False)
    password: str = field(repr=False)
    in_sync: bool
    unfinished: str | None
    is_definer: bool
    is_reader: bool
    further: Mapping[str, str]
    ungranted: Sequence[str]
    unknown: Sequence[str]
    expires: str

    @property
    def port(self) -> str:
        return str(ROUTER_RO_PORT if self.wanted == READ else ROUTER_RW_PORT)

    @property
    def needs_write_port(self) -> bool:
        return not self.keeps_rights and self.wanted != READ and self.values.get("port") == str(ROUTER_RO_PORT)

    @property
    def access(self) -> str:
        return access_of(self.wanted)

    @property
    def needs_unlock(self) -> bool:
        """Whether a removal or a restore has left the account locked. None of its passwords may work again."""
        return self.is_definer or (bool(self.account.is_locked) and not self.in_sync)


class CreateDatabase(Change[CreateDatabaseOptions, CreateDatabaseOutputs, _Found]):
    declaration = RUNBOOK
    result = ""

    def plan(self) -> Plan[_Found]:
        databases = names.database_names(self.options.database, self.options.access)
        primary = self.snapshot.topology.primary
        if primary is None:
            return _refusal(f"the group needs one primary ({self.snapshot.topology.summary()})")
        if reasons := self.snapshot.cluster_set.replica_refusals(self.cluster, "create the database on that one"):
            return Plan(refusals=reasons)
        if not self.snapshot.ready_routers:
            return self._refusal_without_router()
        with primary_session(self.handle) as connection:
            found = self._read(connection, databases)
        if reason := self._ownership_obstacle(found) or _grant_obstacle(found):
            return Plan(found=found, refusals=[reason])
        if refused := self._access_refusal(found) or self._password_refusal(found, primary.pod):
            return replace(refused, found=found)
        actions = self._missing_actions(found)
        if not actions:
            self.verify(found)
            return Plan(found=found, nothing_to_do=f"Nothing was changed.\n{self.result}")
        if self.dry_run and not self.lock_refusals():  # The default advice would warn of a loss of data.
            offer(shared.resubmit(RUNBOOK.name, self.options, "The dry run found no obstacle."))
        return Plan(found=found, actions=actions, warnings=self._warnings(found))

    def _refusal_without_router(self) -> Plan[_Found]:
        reason = "no Router is ready for the application"
        if self.resource.router_count:
            return _refusal(reason)
        why = "Add Routers, then run this runbook again."
        return _refusal(reason, submit("scale-cluster", why, cluster=self.cluster, routers=2))

    def _read(self, connection: Connection, databases: Sequence[str]) -> _Found:
        [(folds_case,)] = query(connection, "SELECT @@lower_case_table_names")
        database, *further = [name.lower() if folds_case else name for name in databases]
        pattern, *patterns = grant_patterns(connection, [database, *further])
        user = names.user_name(self.options.user, database, self.options.access)
        schemas = [name for (name,) in query(connection, "SHOW DATABASES")]
        similar = [name for name in schemas if name.lower() == database.lower()]
        grants = read_grants(connection, user)
        accounts = read_accounts(connection, user)
        is_definer = _is_plain_definer(connection, user, accounts, pattern)
        accounts = [] if is_definer else accounts
        account = accounts[0] if accounts else Account()
        secret = self.options.secret or self._present_secret(user, account) or self._default_secret(user)
        stored = self.kube.find("secrets", secret)
        if stored and is_secret_of(stored, self.cluster, user):
            values = self.kube.secret(secret)
            unfinished = Meta(stored).annotations.get(UNFINISHED)
        else:
            values = {"password": new_password()}
            unfinished = None
        password = values.get("password", "")
        is_half_created = unfinished == digest("") and not grants
        is_new = not (account.host or is_definer) or is_half_created
        keeps_rights = not (self.options.access or is_new)
        if further and is_new and not self.options.access:
            raise names.several_databases()
        unreadable = {
            name: each for name, each in zip(further, patterns, strict=True) if (each, "SELECT") not in grants
        }
        held = {name: _held(grants, name) for name in (database, *further)}
        return _Found(
            database=database,
            pattern=pattern,
            user=user,
            secret=secret,
            similar=similar,
            has_schema=database in similar,
            accounts=accounts,
            account=account,
            keeps_rights=keeps_rights,
            wanted=held[database] if keeps_rights else PRIVILEGES[self.options.access or DEFAULT_ACCESS],
            granted={privilege for schema, privilege in grants if schema == pattern},
            stored=stored,
            values=values,
            password=password,
            in_sync=matches(account.hash, password),
            unfinished=unfinished,
            is_definer=is_definer,
            is_reader=(keeps_rights or self.options.access == "read")
            and all(privilege in READ for _, privilege in grants),
            further={} if keeps_rights else unreadable,
            ungranted=[name for name in held if not held[name] and name != account.database],
            unknown=[name for name in further if name not in schemas],
            expires=end_of(self.options.ttl, parse_time(account.expires)).isoformat() if self.options.ttl else "",
        )

    def _present_secret(self, user: str, account: Account) -> str:
        """Return the name of the Secret that the account records, if it exists for this cluster."""
        stored = find_secret(self.handle, user, account.secret) if account.secret else None
        return name_of(stored) if stored else ""

    def _default_secret(self, user: str) -> str:
        """Return the default name, or one with a digest if another account, such as my-app for my_app, has taken it."""
        usual = default_secret(self.cluster, user)
        unique = digest_secret(self.cluster, user)
        annotations = Meta(self.kube.find("secrets", usual) or {}).annotations
        owner_cluster, _, owner = annotations.get(ACCOUNT, "").partition("/")
        is_taken = owner_cluster == self.cluster and owner != user
        return unique if is_taken or self.kube.find("secrets", unique) else usual

    def _ownership_obstacle(self, found: _Found) -> str:
        """Return why the account or the Secret belongs to someone else, if it does."""
        user = found.user
        if hosts := [each.host for each in found.accounts if not each.secret or each.host != "%"]:
            return f"create-database did not create the account {user}@{hosts[0]}; set user to another name"
        if found.stored and not is_secret_of(found.stored, self.cluster, user):
            return f"Secret {found.secret} was not created for {user} on {self.cluster}; set another secret"
        first = found.account.secret
        names_other_secret = first != found.secret and not OBJECT_NAME.problem(first)
        other = self.kube.find("secrets", first) if names_other_secret else None
        # In a restored copy, the account names the Secret of the source cluster, which is not an obstacle.
        if other and is_secret_of(other, self.cluster, user):
            return f"{user} already has the Secret {first}; set secret={first}, or set user to another name"
        others = {found.account.database, found.values.get("database", "")} - {"", found.database}
        if others and not found.is_reader:
            return f"{user} belongs to the database {min(others)}; set user to another name"
        return ""

    def _access_refusal(self, found: _Found) -> Plan[_Found] | None:
        """Refuse to give rights that the parameters do not ask for, and to revoke any."""
        user = found.user
        if found.keeps_rights and found.ungranted:
            return _refusal(f"{user} has no rights on {join_names(found.ungranted)}; set access to give it some")
        gets_default = not (self.options.access or found.keeps_rights)
        if gets_default and has_damaged_removals(self.resource):
            return _refusal(f"the record of removed logins is damaged, so {user} may have had less access; set access")
        former = removed_logins(self.resource).get(user, DEFAULT_ACCESS)
        if gets_default and former != DEFAULT_ACCESS:
            reason = f"{user} had {former} access and was removed; set access to create it again"
            if former not in PRIVILEGES:
                return _refusal(reason)
            why = f"This creates {user} again, with a new password."
            return _refusal(reason, shared.resubmit(RUNBOOK.name, self.options, why, access=former))
        if not (extra := ", ".join(sorted(found.granted - found.wanted))):
            return None
        reason = f"{user} has {extra}, which this runbook never revokes"
        if found.is_definer:
            return _refusal(f"{reason}; set user to another name")
        why = f"The clients of {user} lose their access. Then repeat this run, which creates it with a new password."
        advice = removal_advice(self.cluster, user, found.account, why, Risk.DOWNTIME)
        return _refusal(f"{reason}; remove the account first, or set user to another name", advice)

    def _password_refusal(self, found: _Found, primary: str) -> Plan[_Found] | None:
        user, secret, account = found.user, found.secret, found.account
        namespace = self.kube.namespace
        was_interrupted = found.unfinished == digest(account.hash)
        is_stale = found.stored and not found.in_sync and not was_interrupted
        if not found.password or (is_stale and account.secret != secret):
            action = f"Delete it, then run this runbook again:\nkubectl delete secret {secret} -n {namespace}"
            advice = manual(action, f"The password in Secret {secret} may have leaked, so it is not reused.")
            return _refusal(f"the account or the password of Secret {secret} no longer exists", advice)
        if is_stale:
            ways = disagreement_advice(namespace, self.resource, APPLICATION + secret)
            return _refusal(f"Secret {secret} and MySQL disagree about the password of {user}", *ways)
        if account.has_old and not (found.in_sync or found.needs_unlock):
            command = sql_command(namespace, primary, f"ALTER USER {quoted(user)}@`%` DISCARD OLD PASSWORD")
            action = f"If no client uses the older one, discard it and run this runbook again:\n{command}"
            advice = manual(action, "MySQL keeps at most two passwords.", Risk.DOWNTIME)
            return _refusal(f"Secret {secret} needs a new password, but {user} already has two", advice)
        return None

    def _missing_actions(self, found: _Found) -> list[str]:
        actions = []
        if not found.has_schema:
            actions.append(f"create the database {found.database}")
        if not found.stored or found.unfinished:
            actions.append(f"store a generated password in Secret {found.secret}")
        if found.needs_unlock:
            actions.append(f"unlock {found.user}@%, and give it only that password")
        elif not found.account.host:
            actions.append(f"create the account {found.user}@%")
        elif not found.in_sync:
            actions.append(f"add that password to {found.user}@%, and keep its current one")
        if found.wanted - found.granted:
            actions.append(f"give {found.user}@% {found.access} access to {found.database}")
        actions += [f"give {found.user}@% read access to {name}" for name in found.further]
        if found.needs_write_port:
            actions.append(f"change the port in Secret {found.secret} to {found.port}")
        if found.expires:
            actions.append(f"let reap remove {found.user}@% in {self.options.ttl}")
        return actions

    def _warnings(self, found: _Found) -> list[str]:
        if found.has_schema:
            return []
        warnings = [f"The database {each} differs only in case." for each in found.similar]
        if found.access != "owner":
            warnings.append(f"The database {found.database} does not exist, so it is created empty. Check its name.")
        return warnings

    def apply(self, found: _Found) -> None:
        with primary_session(self.handle) as connection:
            # A statement that outlived its client behind a lock could run after the retry's, and RETAIN twice.
            query(connection, "SET SESSION lock_wait_timeout = 20")
            if not found.has_schema:
                query(connection, f"CREATE DATABASE IF NOT EXISTS {quoted(found.database)}")
            if not found.stored:
                self._create_secret(found)
            if not found.in_sync:
                _set_password(connection, found)
            elif found.expires:
                mark = json.dumps({"tiphys": {"expires": found.expires}})
                query(connection, "ALTER USER %s@'%' ATTRIBUTE %s", [found.user, mark])
            if found.needs_write_port:
                uri = found.values.get("uri", "").replace(f":{ROUTER_RO_PORT}/", f":{found.port}/", 1)
                self.kube.patch("secrets", found.secret, {"stringData": {"port": found.port, "uri": uri}})
            missing = {found.pattern: found.wanted - found.granted} | dict.fromkeys(found.further.values(), READ)
            for pattern, privileges in missing.items():
                if granted := ", ".join(sorted(privileges)):
                    query(connection, f"GRANT {granted} ON {quoted(pattern)}.* TO {quoted(found.user)}@'%'")
        self.kube.annotate("secrets", found.secret, {UNFINISHED: None})

    def _create_secret(self, found: _Found) -> None:
        host = service_host(self.cluster, self.kube.namespace)
        values = secret_values(
            host=host, port=found.port, database=found.database, user=found.user, password=found.password
        )
        marks = {ACCOUNT: f"{self.cluster}/{found.user}", UNFINISHED: digest(found.account.hash)}
        metadata = {"name": found.secret, "annotations": marks}
        self.kube.create("secrets", {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": values})

    def verify(self, found: _Found) -> None:
        address = self.kube.service_address(self.cluster)
        login = replace(self.credentials, user=found.user, password=found.password)
        try:
            with session(address, ROUTER_RW_PORT, login, what="the Router") as connection:
                for database in (found.database, *found.further):
                    query(connection, f"USE {quoted(database)}")
        except Temporary, Refused:
            raise
        except StepError as error:
            raise StepError(
                f"{found.user} cannot log in: {error.__cause__}. Check it with SHOW CREATE USER."
            ) from error
        databases = join_names([found.database, *found.further])
        text = f"{found.user}@% has {found.access} access to {databases}, and logged in through the Router."
        if expires := found.expires or found.account.expires:
            text += f" It will be removed after {expires}."
        created = "" if found.has_schema else f"The database {found.database} was created. "
        self.result = "\n".join([*wrapped(created + text), f"The connection details are in Secret {found.secret}."])
        has_two_passwords = found.account.has_old or (found.account.host and not found.in_sync)
        if has_two_passwords and not found.needs_unlock:
            offer(discard_advice(self.resource, APPLICATION + found.secret))

    def outputs(self, summary: str, found: _Found | None) -> CreateDatabaseOutputs:
        return CreateDatabaseOutputs(summary=summary or self.result, secret=found.secret if found else "")


def _held(grants: Set[tuple[str, str]], database: str) -> set[str]:
    """Return the privileges on a database, also those from before `partial_revokes` was changed."""
    return {privilege for schema, privilege in grants if schema in (database, escaped(database))}


def _is_plain_definer(connection: Connection, user: str, accounts: Sequence[Account], pattern: str) -> bool:
    """Return whether the user is only a locked definer, whose rights do not go beyond the database."""
    if [(each.host, bool(each.is_definer)) for each in accounts] != [("%", True)]:
        return False
    account = f"{quoted(user)}@`%`"
    grants = [grant for (grant,) in query(connection, f"SHOW GRANTS FOR {account}")]
    own = f" ON {quoted(pattern)}.* TO {account}"
    return all(grant == f"GRANT USAGE ON *.* TO {account}" or grant.endswith(own) for grant in grants)


def _set_password(connection: Connection, found: _Found) -> None:
    verb = "ALTER" if found.account.host or found.is_definer else "CREATE"
    clause = "RETAIN CURRENT PASSWORD" if found.account.host and not found.needs_unlock else "ACCOUNT UNLOCK"
    if found.needs_unlock and found.account.has_old:
        query(connection, "ALTER USER %s@'%' DISCARD OLD PASSWORD", [found.user])
    # Percent-encoding keeps quotes and backslashes out of the statement that MySQL rewrites for its log.
    login = {"database": quote(found.account.database or found.database), "secret": found.secret}
    login |= {"expires": found.expires} if found.expires else {}
    mark = json.dumps({"tiphys": login} | ({DEFINER_MARK: None} if found.is_definer else {}))
    sql = f"{verb} USER %s@'%' IDENTIFIED WITH caching_sha2_password AS %s {clause} ATTRIBUTE %s"
    query(connection, sql, [found.user, new_hash(found.password), mark])


def _grant_obstacle(found: _Found) -> str:
    if found.unknown:
        return f"there is no database {join_names(found.unknown)}; only the first one is created"
    if found.expires and found.account.host and not found.account.expires:
        return f"{found.user} exists, and only a new account can be made temporary; omit ttl, or set another user"
    if max(map(len, [found.pattern, *found.further.values()])) > MAX_PATTERN:
        return "a grant allows 64 characters, with _ and % counted twice; choose a shorter database name"
    return ""


def _refusal(reason: str, *advice: Advice) -> Plan[_Found]:
    return Plan(refusals=[reason], advice=advice)


@step(RUNBOOK.name, "change")
def create_database(options: CreateDatabaseOptions) -> CreateDatabaseOutputs:
    """Create a database, an account with rights on only that database, and a Secret with the connection details."""
    return (RemoveAccount(options) if options.remove else CreateDatabase(options)).run()
