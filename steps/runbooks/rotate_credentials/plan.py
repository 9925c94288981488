"""Decides what a run does with each account, from its Secret and its password hashes. It sends no requests."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from enum import Enum, auto

from steps.clients.mysql.password_hash import is_supported, matches
from steps.core.errors import BadParameters
from steps.runbooks.rotate_credentials.secret import ACCOUNTS, ROOT, ROUTER, AccountSecret

NAME = "rotate-credentials"


@dataclass(frozen=True)
class StoredAccount:
    """A row of `mysql.user` that has a password. `old` is the hash of the secondary password, or an empty string."""

    user: str
    host: str
    plugin: str
    current: str = field(repr=False)
    old: str = field(default="", repr=False)

    def __str__(self) -> str:
        return f"{self.user}@{self.host}"


class Action(Enum):
    GENERATE = auto()
    """Set a new random password."""
    RESUME = auto()
    """Set the pending password of an earlier run."""
    APPLY = auto()
    """Set the Secret's password, which was changed outside MySQL."""
    FINISH = auto()
    """Do what is left after MySQL and the Secret have the new password."""
    DISCARD = auto()
    """Discard the old password, as `discard-old` requests."""


@dataclass(frozen=True)
class Rotation:
    """The facts about one account.

    Attributes:
        stored: The account's hosts on the primary.
        sharing: The other clusters that use the same Secret.
    """

    cluster: str
    secret: AccountSecret
    stored: Sequence[StoredAccount]
    sharing: Sequence[str] = ()

    @property
    def is_in_sync(self) -> bool:
        """Whether the Secret has the primary password of the host that it names, or of all hosts if that has none."""
        named = [each for each in self.stored if each.host == self.secret.host] or self.stored
        return all(matches(each.current, self.secret.password) for each in named)

    @property
    def has_old(self) -> bool:
        return any(each.old for each in self.stored)

    @property
    def names(self) -> str:
        return ", ".join(map(str, self.stored))


def parse_accounts(text: str) -> list[str]:
    """Parse the `accounts` parameter into account names, in the order of their rotation."""
    names = {ROUTER if name == "routers" else name for name in text.lower().replace(",", " ").split()}
    if not names or not names <= set(ACCOUNTS):
        raise BadParameters(f"accounts: {text!r} is not valid. Use one or more of root, operator and router.")
    return [account for account in ACCOUNTS if account in names]


def command(cluster: str, namespace: str, account: str, *, discard: bool = False) -> str:
    """Return the command that rotates an account's password, or that discards the old one."""
    line = f"tiphys submit {NAME} -n {namespace} -p cluster={cluster} -p accounts={account}"
    return f"{line} -p discard-old=true" if discard else line


def choose_action(rotation: Rotation, workflow: str, discard_old: bool) -> Action:
    secret = rotation.secret
    if discard_old:
        return Action.DISCARD
    if secret.pending:
        return Action.RESUME
    if not rotation.is_in_sync:
        return Action.APPLY
    # Root's old password stays until it is discarded. Any other account has one only after an interrupted run.
    if secret.rotated_by == workflow or (rotation.has_old and (secret.account != ROOT or not secret.is_writable)):
        return Action.FINISH
    return Action.GENERATE


def refusals(rotation: Rotation, action: Action, namespace: str) -> list[str]:
    """Return the reasons why the action would fail or lock a client out."""
    secret = rotation.secret
    if not rotation.stored:
        return [f"MySQL has no account {secret.user} with a password; check the user name in Secret {secret.name}"]
    if other := [f"{each} uses {each.plugin}" for each in rotation.stored if not is_supported(each.current)]:
        return [f"{', '.join(other)}; change the authentication plugin to caching_sha2_password"]
    if action is Action.DISCARD:
        is_old = any(matches(each.old, secret.password) for each in rotation.stored)
        if is_old or (secret.account != ROOT and not rotation.is_in_sync):
            return [
                f"Secret {secret.name} does not have the newest password of {secret.user}; finish the rotation "
                f"without discard-old on {', '.join([rotation.cluster, *rotation.sharing])}"
            ]
        return []
    if action is Action.GENERATE and not secret.is_writable:
        cause = f"{secret.owner} manages Secret {secret.name}" if secret.owner else f"Secret {secret.name} is immutable"
        return [
            f"{cause}; set a new password at the Secret's source, wait until the Secret has it, and run this "
            f"runbook again to apply it to MySQL, or remove {secret.account} from accounts"
        ]
    if _would_push_out(rotation, action):
        return [
            f"{secret.user} still has an old password, which another rotation would remove; if no application uses "
            f"it, first run: {command(rotation.cluster, namespace, secret.account, discard=True)}"
        ]
    return []


def _would_push_out(rotation: Rotation, action: Action) -> bool:
    """Return whether RETAIN CURRENT PASSWORD would remove a secondary password. MySQL keeps only one."""
    if action is Action.GENERATE:
        return rotation.has_old
    new = rotation.secret.pending or rotation.secret.password
    return any(each.old and not matches(each.current, new) and not matches(each.old, new) for each in rotation.stored)


def describe(rotation: Rotation, action: Action, routers: int) -> str:
    """Return the plan for one account."""
    secret = rotation.secret
    if action is Action.DISCARD and not rotation.has_old:
        return f"{rotation.names}: there is no old password to discard."
    steps = {
        Action.GENERATE: ["add a new password", f"store it in Secret {secret.name}"],
        Action.RESUME: ["add the pending password of an earlier run", f"store it in Secret {secret.name}"],
        Action.APPLY: [f"add the password that Secret {secret.name} already has"],
        Action.FINISH: [f"keep the new password in Secret {secret.name}"],
        Action.DISCARD: [],
    }[action]
    if rotation.sharing and action in (Action.GENERATE, Action.RESUME):
        steps[-1] += f" if it also works on {', '.join(rotation.sharing)}"
    if secret.account == ROUTER and routers:
        how = "the only Router" if routers == 1 else f"{routers} Routers one at a time"
        steps.append(f"restart {how} (open connections are closed)")
    keeps_old = secret.account == ROOT and action is not Action.DISCARD
    steps.append(f"{'keep' if keeps_old else 'discard'} the old password")
    return f"{rotation.names}: {', '.join(steps)}."
