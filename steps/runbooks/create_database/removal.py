"""The change that `create-database` makes with `remove`."""

from dataclasses import dataclass

from steps.clients.kube.pods import name_of
from steps.clients.mysql.connection import query
from steps.cluster.model import options as shared
from steps.cluster.model.application_account import read_accounts
from steps.cluster.state.application_login import find_secret
from steps.cluster.state.primary import primary_session
from steps.core.advice import Risk, offer
from steps.core.errors import BadParameters, StepError
from steps.orchestration.access import end_access, is_definer, may_linger
from steps.orchestration.frame.change import Change
from steps.orchestration.frame.plan import Plan
from steps.runbooks.create_database import names
from steps.runbooks.create_database.options import CreateDatabaseOptions, CreateDatabaseOutputs
from steps.runbooks.create_database.runbook import RUNBOOK


@dataclass(frozen=True)
class _Login:
    user: str
    secret: str


class RemoveAccount(Change[CreateDatabaseOptions, CreateDatabaseOutputs, _Login]):
    declaration = RUNBOOK

    def plan(self) -> Plan[_Login]:
        options = self.options
        if options.ttl:
            raise BadParameters("remove=true ends the access now. Omit ttl, or omit remove.")
        database = names.database_names(options.database, options.access)[0]
        with primary_session(self.handle) as connection:
            [(folds_case,)] = query(connection, "SELECT @@lower_case_table_names")
            user = names.user_name(options.user, database.lower() if folds_case else database, options.access)
            accounts = [each for each in read_accounts(connection, user) if not each.is_definer]
            stays = is_definer(connection, user)
        if hosts := [each.host for each in accounts if not each.secret or each.host != "%"]:
            return Plan(refusals=[f"create-database did not create {user}@{hosts[0]}, so it does not remove it"])
        stored = find_secret(self.handle, user, accounts[0].secret if accounts else options.secret or "")
        if not (accounts or stored or may_linger(self.handle, user)):
            return Plan(nothing_to_do=f"Nothing was changed. {self.cluster} has no login {user}.")
        login = _Login(user, name_of(stored) if stored else "")
        actions = [f"lock {user}@%, and end its sessions on all servers"]
        actions += [f"delete Secret {login.secret}"] if stored else []
        actions += [f"keep {user}@% locked, because it defines views or programs" if stays else f"drop {user}@%"]
        if self.dry_run and not self.lock_refusals():
            offer(shared.resubmit(RUNBOOK.name, options, f"The clients of {user} lose their access.", Risk.DOWNTIME))
        return Plan(found=login, actions=actions)

    def apply(self, found: _Login) -> None:
        end_access(self.handle, found.user, found.secret)

    def verify(self, found: _Login) -> None:
        with primary_session(self.handle) as connection:
            if any(not each.is_definer for each in read_accounts(connection, found.user)):
                raise StepError(f"{found.user} was removed, but exists again. Find out who has created it.")

    def outputs(self, summary: str, found: _Login | None) -> CreateDatabaseOutputs:
        result = f"{found.user} can no longer log in, and has no sessions and no Secret." if found else ""
        return CreateDatabaseOutputs(summary=summary or (result if self.verified else ""), secret="")
