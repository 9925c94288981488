"""The parameters of a switch, and which sessions they allow it to end."""

from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass, replace
from typing import Any, Protocol

import click

from steps.cluster.model.options import accepted_findings, finding_names
from steps.cluster.state.activity.model import MemberActivity, Owner, Session, describe_sessions
from steps.core.declare import option
from steps.core.errors import BadParameters

RUNNING_DDL = "running-ddl"
LONG_ROLLBACK = "long-rollback"
SESSION_LOSSES = (RUNNING_DDL, LONG_ROLLBACK)
UNCOMPARED = "uncompared"
SWITCH_LOSSES = (*SESSION_LOSSES, UNCOMPARED)
"""The names that every runbook with a switch takes in `accept`."""
OPEN_TRANSACTIONS = "open-transactions"
"""The name with which set-topology leaves ordinary transactions to MySQL."""

DEFAULT_TRANSACTION_SECONDS = 20
LONG_ROLLBACK_ROWS = 100_000
OLD_SECONDS = 1.0
"""Age from which a transaction is not expected to end by itself at any moment."""
LONG_PAUSE_SECONDS = 5.0
"""A result begins with a warning if writes stopped for longer than this."""

_LOCK_KEY = "switch"

_SECONDS_HELP = (
    "Seconds that a transaction or table lock on the old primary gets before its session is ended. The other clients "
    "keep working meanwhile."
)
LOSSES_HELP = (
    f"{RUNNING_DDL}: abort DDL that outlasts transaction-seconds. {LONG_ROLLBACK}: also end a transaction that has "
    f"changed {LONG_ROLLBACK_ROWS:,} rows or more."
)
SWITCH_HELP = f"{LOSSES_HELP} {UNCOMPARED}: promote a member that could not be compared with the primary."
transaction_seconds = option(
    "--transaction-seconds", type=click.IntRange(1, 3600), default=DEFAULT_TRANSACTION_SECONDS, help=_SECONDS_HELP
)
optional_transaction_seconds = option(
    "--transaction-seconds",
    type=click.IntRange(1, 3600),
    default=None,
    help=f"{_SECONDS_HELP} If empty, no session is ended: the run waits, and is then refused.",
)
max_pause_seconds = option(
    "--max-pause-seconds",
    type=click.IntRange(1, 3600),
    default=None,
    help="Seconds for which a switch may block all clients while it waits for open transactions. Those are then "
    "rolled back, even if they have not had transaction-seconds. If empty, transaction-seconds is the limit.",
)
accept = option(
    "--accept",
    type=finding_names(RUNNING_DDL),
    default=None,
    help=f"Losses to accept if the primary is switched, separated by commas. {SWITCH_HELP}",
)


class SwitchOptions(Protocol):
    """The options of a step that may move the primary."""

    @property
    def transaction_seconds(self) -> int | None: ...

    @property
    def max_pause_seconds(self) -> int | None: ...

    @property
    def accept(self) -> str | None: ...


@dataclass(frozen=True, kw_only=True)
class SwitchRules:
    """How a run treats the sessions that are in the way of a switch.

    Attributes:
        transaction_seconds: Time that a session gets before it is ended, or None if no session may be ended.
        wait_seconds: Time to wait for a candidate, or for a session that may not be ended.
        workflow: The run in whose history the switch is recorded.
        stop_reason: Polled while waiting. A non-empty result ends the wait.
        on_start: Called when the wait has ended, just before MySQL's function.
        max_pause_seconds: Time that a session gets once the other clients are blocked, if that is to be shorter.
    """

    transaction_seconds: int | None = DEFAULT_TRANSACTION_SECONDS
    accepted: tuple[str, ...] = ()
    wait_seconds: float = 60.0
    workflow: str = ""
    stop_reason: Callable[[], str] = lambda: ""
    on_start: Callable[[], None] = lambda: None
    max_pause_seconds: int | None = None

    @classmethod
    def of(cls, options: SwitchOptions, other_names: Collection[str] = ()) -> SwitchRules:
        """Return the rules for a step's options. Raise BadParameters if they are invalid."""
        if options.max_pause_seconds and options.transaction_seconds is None:
            raise BadParameters(
                "max-pause-seconds rolls back transactions, which this runbook does only with transaction-seconds. "
                "Set that too, or omit max-pause-seconds."
            )
        rules = cls.parse(options.transaction_seconds, options.accept, other_names)
        return replace(rules, max_pause_seconds=options.max_pause_seconds)

    @classmethod
    def parse(cls, seconds: int | None, accept: str | None, other_names: Collection[str] = ()) -> SwitchRules:
        """Return the rules for a run's parameters. Raise BadParameters if `accept` has an unknown name."""
        accepted = accepted_findings(accept, [*other_names, *SWITCH_LOSSES])
        return cls(transaction_seconds=seconds, accepted=tuple(accepted))

    @classmethod
    def of_lock(cls, state: Mapping[str, Any]) -> SwitchRules:
        """Return the rules from the state of a cluster lock, where a run keeps them for its restarts and rollback."""
        stored = state.get(_LOCK_KEY, {})
        seconds = stored.get("seconds", DEFAULT_TRANSACTION_SECONDS)
        accepted = tuple(stored.get("accepted", ()))
        return cls(transaction_seconds=seconds, accepted=accepted, max_pause_seconds=stored.get("maxPause"))

    def lock_state(self) -> dict[str, Any]:
        pause = {"maxPause": self.max_pause_seconds} if self.max_pause_seconds else {}
        return {_LOCK_KEY: {"seconds": self.transaction_seconds, "accepted": self.accepted, **pause}}

    @property
    def grace_seconds(self) -> float:
        """Time after which a session is ended, or causes a refusal."""
        return self.wait_seconds if self.transaction_seconds is None else self.transaction_seconds

    @property
    def pause_seconds(self) -> float:
        """Time for which MySQL may block the other clients while it waits for a session."""
        return min(self.grace_seconds, self.max_pause_seconds or self.grace_seconds)

    @property
    def search_seconds(self) -> float:
        """Time to look for a quiet moment. It also covers transactions that begin while the first ones are awaited."""
        return self.grace_seconds + min(self.grace_seconds, DEFAULT_TRANSACTION_SECONDS) + 2 * OLD_SECONDS

    @property
    def total_seconds(self) -> float:
        """Time for the wait and for MySQL's timeout, unless a long rollback was accepted."""
        return self.search_seconds + self.wait_seconds + self.grace_seconds

    def blockers(self, sessions: Iterable[Session]) -> list[Session]:
        """Return the sessions for which the run waits before it switches."""
        return [each for each in sessions if not (is_short(each) or self.leaves_to_mysql(each))]

    def leaves_to_mysql(self, session: Session) -> bool:
        """Return whether the user has chosen to switch without waiting for a session."""
        ignores_transactions = self.transaction_seconds is None and OPEN_TRANSACTIONS in self.accepted
        return ignores_transactions and not session.delays_read_only

    def missing_acceptance(self, session: Session) -> str:
        """Return the name that `accept` needs before a session may be ended, or an empty string."""
        needed = ""
        if session.runs_ddl:
            needed = RUNNING_DDL
        elif session.rows_modified >= LONG_ROLLBACK_ROWS:
            needed = LONG_ROLLBACK
        return "" if needed in self.accepted else needed

    def why_spared(self, session: Session) -> str:
        """Return why a session may not be ended and what the user can do, or an empty string if it may be ended."""
        if session.owner is not Owner.APPLICATION:
            return f"a session of {session.owner.value} is never ended, so wait for it"
        needed = []
        if self.transaction_seconds is None:
            needed.append("transaction-seconds")
        if name := self.missing_acceptance(session):
            needed.append(f"accept={name}")
        return f"wait for that work, or set {' and '.join(needed)} to roll it back" if needed else ""

    def refusals(self, sessions: Iterable[Session]) -> list[str]:
        """Describe sessions that prevent the switch, with one entry for each next step."""
        by_step: dict[str, list[Session]] = {}
        for session in sessions:
            by_step.setdefault(self.why_spared(session) or "try again later", []).append(session)
        return [f"the switch is blocked by {describe_sessions(each)}: {step}" for step, each in by_step.items()]


def open_work(activities: Iterable[MemberActivity]) -> list[Session]:
    """Return the sessions that would delay a switch or lose their work in it."""
    return [session for activity in activities for session in activity.sessions.values() if _is_affected(session)]


def _is_affected(session: Session) -> bool:
    if session.owner is Owner.SERVER:
        return False  # The event scheduler briefly takes the locks of DDL each time that it starts an event.
    if session.owner is Owner.REPLICATION:
        return session.runs_ddl
    return session.in_transaction or session.delays_read_only


def is_short(session: Session) -> bool:
    """Return whether a session only has a transaction that is likely to end at any moment."""
    return session.seconds < OLD_SECONDS and not (session.table_locks or session.runs_ddl or session.is_ending)
