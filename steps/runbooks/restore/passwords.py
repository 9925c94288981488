"""Decides which restored accounts of `create-database` can log in, and with which password.

A backup can have passwords that have since leaked, and logins that have since been removed. The Secrets show the
present state, but only in the namespace in which they were created.
"""

import secrets
from collections.abc import Collection
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from functools import cached_property

from steps.backups.catalog.model import Backup
from steps.backups.dump_format.account_statement import CreateUser, rewrite_accounts
from steps.backups.dump_format.metadata import RestorePlan
from steps.backups.restore_role import RestoreRole
from steps.clients.kube.api import Object
from steps.clients.kube.bodies import decode_secret
from steps.clients.kube.installation import installation_id, may_be_same
from steps.clients.kube.metadata import Meta
from steps.clients.mysql.connection import Connection, query
from steps.clients.mysql.password_hash import is_supported, matches, new_hash
from steps.cluster.locks.journal import JOURNAL_CONFIGMAP
from steps.cluster.model.application_account import ACCOUNT, UNFINISHED, Account
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.removed_logins import removed_logins
from steps.cluster.state.application_login import find_secret, marked_accounts
from steps.core.documents import lookup
from steps.core.log import log
from steps.core.parameters import OBJECT_NAME
from steps.core.text import join_names
from steps.core.timestamps import parse_time

_PLUGIN = "caching_sha2_password"
_FIRST_CONFIG_MAPS = ("kube-root-ca.crt", JOURNAL_CONFIGMAP)
"""Kubernetes creates the first with a namespace, and the second comes with Tiphys."""


def is_from_elsewhere(kube: Kube, backup: Backup) -> bool:
    """Return whether a backup is from another namespace or site, or from a lost namespace of the same name."""
    ours = installation_id()
    may_be_ours = not (ours and backup.owner) or may_be_same(backup.owner, ours)
    if backup.namespace != kube.namespace or not may_be_ours:
        return True
    found = (kube.find("configmaps", name) for name in _FIRST_CONFIG_MAPS)
    return min((Meta(each).created_at for each in found if each), default=backup.end) > backup.end


@dataclass(frozen=True)
class _Decision:
    """An empty `password` keeps that of the backup."""

    password: str = field(default="", repr=False)
    must_lock: bool = False
    is_withheld: bool = False


class RestoredLogins:
    """The logins of one restore. None is ever unlocked, because a person may have locked it.

    Attributes:
        is_from_elsewhere: Whether the Secrets of the backup's logins were never in this namespace.
        locked: The restored logins that are locked, after `settle`.
        withheld: The restored logins that did not get the password in their Secret, after `settle`.
    """

    def __init__(
        self, cluster: ClusterHandle, role: RestoreRole, *, is_from_elsewhere: bool, backup_end: datetime | None = None
    ) -> None:
        self._cluster = cluster
        self._role = role
        self._backup_end = backup_end
        self.is_from_elsewhere = is_from_elsewhere
        self.locked: list[str] = []
        self.withheld: list[str] = []

    def adapt(self, plan: RestorePlan) -> RestorePlan:
        """Return the plan with the decisions in its accounts, so that they also hold if the restore never ends."""
        if self._is_standby:
            return plan
        return replace(plan, users=rewrite_accounts(plan.users, self._adapt_account))

    def _adapt_account(self, created: CreateUser) -> CreateUser:
        mark = lookup(created.attributes, "tiphys")
        if created.host != "%" or not isinstance(mark, dict):
            return created
        account = Account(secret=str(mark.get("secret", "")), expires=str(mark.get("expires", "")), hash=created.hash)
        decision = self._decide(created.user, account)
        if _is_outdated(account, decision):
            return replace(created, plugin=_PLUGIN, hash=new_hash(decision.password))
        return created.locked() if decision.must_lock else created

    def settle(self, connection: Connection, only: Collection[str] | None = None) -> None:
        """Apply the decisions to the server's logins, or to the users in `only`. A clone and a replay need this."""
        if self._is_standby:
            return
        accounts = {user: each for user, each in marked_accounts(connection).items() if only is None or user in only}
        decisions = {user: self._decide(user, account) for user, account in accounts.items()}
        changed = [user for user, account in accounts.items() if _apply(connection, user, account, decisions[user])]
        if changed:
            log("passwords-replaced", users=changed)
        self.locked = [user for user, account in accounts.items() if account.is_locked or decisions[user].must_lock]
        self.withheld = [user for user in accounts if decisions[user].is_withheld]

    def describe(self) -> str:
        """Return the sentences for the summary, or an empty string."""
        sentences = []
        if self.locked:
            sentences.append(f"These logins are locked: {join_names(self.locked)}. See the output next.")
        if self.withheld:
            sentences.append(
                f"These logins have no usable password: {join_names(self.withheld)}. Their Secrets are newer than the "
                "backup, which may give them rights that they have since lost. Review their grants first."
            )
        return " ".join(sentences)

    def was_removed(self, user: str, account: Account) -> bool:
        """Return whether a login without a Secret of its own is known to have ended."""
        end = parse_time(account.expires)
        has_expired = end is not None and end <= datetime.now(UTC)
        return has_expired or user in self._removed

    @property
    def _is_standby(self) -> bool:
        """A standby follows the accounts of its source, which may be newer than copies of their Secrets."""
        return self._role is RestoreRole.STANDBY

    @cached_property
    def _removed(self) -> Collection[str]:
        return removed_logins(self._cluster.read())

    def _decide(self, user: str, account: Account) -> _Decision:
        if decision := self._follow(find_secret(self._cluster, user, account.secret), account):
            return decision
        if self.was_removed(user, account):
            return _Decision(must_lock=True)
        if decision := self._follow(self._source_secret(user, account), account):
            return decision
        takes_over_clients = self._role is RestoreRole.SUCCESSOR and self.is_from_elsewhere
        return _Decision(must_lock=not takes_over_clients)

    def _follow(self, secret: Object | None, account: Account) -> _Decision | None:
        """Return what follows from a Secret, or None if it has no password.

        Access is lowered by removing a login and creating it again, which makes a new Secret. Its password must not
        open the account in the backup, which has the former rights.
        """
        if secret is None or not (password := _password_in(secret)):
            return None
        is_newer = self._backup_end is not None and Meta(secret).created_at > self._backup_end
        decision = _Decision(password)
        if is_newer and not self.is_from_elsewhere and _is_outdated(account, decision):
            return _Decision(secrets.token_urlsafe(), is_withheld=True)
        return decision

    def _source_secret(self, user: str, account: Account) -> Object | None:
        """Return the Secret that an account had on its source cluster, if that Secret is here."""
        name = account.secret
        if not name or OBJECT_NAME.problem(name) or not (secret := self._cluster.kube.find("secrets", name)):
            return None
        return secret if Meta(secret).annotations.get(ACCOUNT, "").partition("/")[2] == user else None


def _password_in(secret: Object) -> str:
    if UNFINISHED in Meta(secret).annotations:
        return ""
    return decode_secret(secret).get("password", "")


def _is_outdated(account: Account, decision: _Decision) -> bool:
    return bool(decision.password) and is_supported(account.hash) and not matches(account.hash, decision.password)


def _apply(connection: Connection, user: str, account: Account, decision: _Decision) -> bool:
    """Carry out a decision, and return whether it has ended a password."""
    if decision.must_lock and not account.is_locked:
        query(connection, "ALTER USER %s@'%' ACCOUNT LOCK", [user])
    if is_outdated := _is_outdated(account, decision):
        query(connection, f"ALTER USER %s@'%' IDENTIFIED WITH {_PLUGIN} AS %s", [user, new_hash(decision.password)])
    if discards_old := bool(decision.password and account.has_old):
        query(connection, "ALTER USER %s@'%' DISCARD OLD PASSWORD", [user])
    return is_outdated or discards_old
