"""Decides what a run does with each account, from its Secret and its password hashes. It sends no requests."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from enum import Enum, auto

from steps.clients.mysql.password_hash import is_supported, matches
from steps.cluster.health.secret_advice import (
    disagreement_advice,
    discard_advice,
    rotation_advice,
    selection,
)
from steps.cluster.model.resource import Cluster
from steps.core.advice import Advice, Risk, manual
from steps.core.errors import BadParameters
from steps.core.submission import submit
from steps.runbooks.rotate_credentials.secret import ACCOUNTS, OPERATOR, ROUTER, AccountSecret

NAME = "rotate-credentials"
NEITHER, SECRET, SERVER = "neither", "secret", "server"
"""The values of the `trust` parameter."""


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
    """Set the Secret's password, as `trust=secret` requests."""
    FINISH = auto()
    """Do what is left after MySQL and the Secret have the new password."""
    DISCARD = auto()
    """Discard the old password, as `discard-old` requests."""
    UNDECIDED = auto()
    """Refuse, because the Secret and MySQL disagree and only a person knows which is right."""


@dataclass(frozen=True)
class Rotation:
    """The facts about one account.

    Attributes:
        stored: The account's hosts on the primary.
        sharing: The other clusters that use the same Secret.
        is_pending_elsewhere: Whether one of those clusters has the Secret's pending password.
        keeps_old: Whether the previous password stays until `discard-old`.
    """

    cluster: str
    secret: AccountSecret
    stored: Sequence[StoredAccount]
    sharing: Sequence[str]
    is_pending_elsewhere: bool
    keeps_old: bool

    @property
    def is_in_sync(self) -> bool:
        """Whether the Secret has the primary password of the host that it names, or of all hosts if that has none."""
        named = [each for each in self.stored if each.host == self.secret.host] or self.stored
        return all(matches(each.current, self.secret.password) for each in named)

    @property
    def is_secret_old(self) -> bool:
        """Whether the Secret has the secondary password of a host."""
        return any(matches(each.old, self.secret.password) for each in self.stored)

    @property
    def may_discard(self) -> bool:
        """Whether the cluster's own clients can do without the secondary password."""
        return not self.is_secret_old and (self.secret.has_unknown_clients or self.is_in_sync)

    def has_everywhere(self, password: str) -> bool:
        """Return whether `password` is the primary password of all hosts."""
        return bool(password) and all(matches(each.current, password) for each in self.stored)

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


def keeps_old(account: str, requested: bool | None) -> bool:
    """Return whether a rotation keeps the previous password. An application needs it until it has restarted."""
    if requested is None:
        return account not in ACCOUNTS
    return requested and account not in (OPERATOR, ROUTER)


def command(cluster: str, namespace: str, account: str, *, discard: bool = False, trust: str = NEITHER) -> str:
    """Return the command that rotates an account's password, or that discards the old one."""
    values = {"trust": None if trust == NEITHER else trust, "discard_old": discard or None}
    return (
        submit(NAME, "", Risk.NONE, cluster=cluster, **selection(account), **values)
        .command(namespace)
        .removesuffix(" --wait")
    )


def choose_action(rotation: Rotation, workflow: str, discard_old: bool, trust: str = NEITHER) -> Action:
    if discard_old:
        return Action.DISCARD
    action = _action_without_trust(rotation, workflow)
    if action is not Action.UNDECIDED or trust == NEITHER:
        return action
    if trust == SECRET:
        return Action.APPLY
    # A pending password that no cluster has may have been replaced because it leaked.
    is_pending_in_use = rotation.has_everywhere(rotation.secret.pending) or rotation.is_pending_elsewhere
    return Action.RESUME if is_pending_in_use else Action.GENERATE


def _action_without_trust(rotation: Rotation, workflow: str) -> Action:
    secret = rotation.secret
    if rotation.has_everywhere(secret.pending) and (rotation.is_secret_old or rotation.is_in_sync):
        return Action.RESUME
    if not rotation.is_in_sync:
        return Action.UNDECIDED
    if secret.pending:
        # MySQL does not have this password, so a new one can replace it unless another cluster may have it.
        return Action.RESUME if rotation.sharing else Action.GENERATE
    # The operator and the Routers have an old password only after an interrupted run.
    if secret.rotated_by == workflow or (
        rotation.has_old and (not secret.has_unknown_clients or not secret.is_writable)
    ):
        return Action.FINISH if rotation.has_everywhere(secret.password) else Action.UNDECIDED
    return Action.GENERATE


def refusals(rotation: Rotation, action: Action) -> list[str]:
    """Return the reasons why the action would fail or lock a client out."""
    secret = rotation.secret
    if not rotation.stored:
        return [f"MySQL has no account {secret.user} with a password; check the user name in Secret {secret.name}"]
    if other := [f"{each} uses {each.plugin}" for each in rotation.stored if not is_supported(each.current)]:
        return [f"{', '.join(other)}; change the authentication plugin to caching_sha2_password"]
    if action is Action.DISCARD:
        if not rotation.may_discard:
            return [
                f"Secret {secret.name} does not have the newest password of {secret.user}; finish the rotation "
                f"without discard-old on {', '.join([rotation.cluster, *rotation.sharing])}"
            ]
        return []
    if action is Action.GENERATE and not secret.is_writable:
        cause = f"{secret.owner} manages Secret {secret.name}" if secret.owner else f"Secret {secret.name} is immutable"
        return [f"{cause}, so this runbook cannot store a new password there"]
    reasons = []
    if _would_push_out(rotation, action):
        reasons.append(f"{secret.user} still has an old password, which another rotation would remove")
    if action is Action.UNDECIDED:
        reasons.append(f"Secret {secret.name} and MySQL disagree about the password of {rotation.names}")
    return reasons


def remedies(rotation: Rotation, action: Action, cluster: Cluster) -> list[Advice]:
    """Return the ways out of `refusals`. The first cannot restore a leaked password."""
    secret = rotation.secret
    if not rotation.stored or not all(is_supported(each.current) for each in rotation.stored):
        return []
    if action is Action.DISCARD and secret.pending:
        return [rotation_advice(cluster, secret.account, "Finish the rotation before you discard the old password.")]
    found = []
    if _would_push_out(rotation, action):
        found.append(discard_advice(cluster, secret.account))
    ways = disagreement_advice(cluster.namespace, cluster, secret.account)
    if not secret.is_writable:
        source, reason = f"at the source of Secret {secret.name}", "This runbook cannot write the Secret."
        if rotation.is_in_sync:
            apply = ways[1].command(cluster.namespace)
            return [*found, manual(f"Set a new password {source}. When the Secret has it, run:\n{apply}", reason)]
        ways[0] = manual(f"If the password was changed in MySQL, set that password {source}.", reason)
    return found + ways if action in (Action.UNDECIDED, Action.DISCARD) or not secret.is_writable else found


def _would_push_out(rotation: Rotation, action: Action) -> bool:
    """Return whether RETAIN CURRENT PASSWORD would remove a password that is to be kept. MySQL keeps only two."""
    if not (rotation.keeps_old and rotation.may_discard):
        return False
    if action in (Action.GENERATE, Action.UNDECIDED):
        return rotation.has_old
    new = rotation.secret.pending if action is Action.RESUME else rotation.secret.password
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
        Action.FINISH: [f"keep the password in Secret {secret.name}"],
        Action.DISCARD: [],
    }[action]
    if rotation.sharing and action in (Action.GENERATE, Action.RESUME):
        steps[-1] += f" if it also works on {', '.join(rotation.sharing)}"
    if secret.account == ROUTER and routers:
        how = "the only Router" if routers == 1 else f"{routers} Routers one at a time"
        steps.append(f"restart {how} (open connections are closed)")
    keeps_old = rotation.keeps_old and action is not Action.DISCARD
    previous = "MySQL's present password" if action is Action.APPLY else "the old password"
    steps.append(f"{'keep' if keeps_old else 'discard'} {previous}")
    return f"{rotation.names}: {', '.join(steps)}."


def scope(rotation: Rotation, action: Action, routers: int) -> list[str]:
    """Return what an approval covers for one account. It also covers the rest of an interrupted rotation."""
    secret = rotation.secret
    if action is Action.DISCARD and not rotation.has_old:
        return []
    changes = []
    if action in (Action.GENERATE, Action.RESUME):
        changes.append("a new password")
    elif action is Action.APPLY:
        changes.append(f"the password in Secret {secret.name}")
    if action is Action.DISCARD or not rotation.keeps_old:
        changes.append("discarding the old password")
    phrases = [f"{change} for {account}" for change in changes for account in rotation.stored]
    if secret.account == ROUTER and routers:
        phrases.append("restarting the Routers")
        if routers == 1:
            phrases.append("an outage while the only Router restarts")
    return phrases
