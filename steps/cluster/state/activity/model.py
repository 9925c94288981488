"""The activity of one member at one point in time."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from enum import Enum

from steps.cluster.state.activity.load import Load
from steps.core.text import counted, format_duration, join_names

NAMED_SESSIONS = 5
"""Number of sessions that a message describes. The others are only counted."""


class Owner(Enum):
    """The software to which a session belongs. Only the application's sessions may be ended."""

    APPLICATION = "the application"
    REPLICATION = "replication"
    OPERATOR = "the operator or a Router"
    TIPHYS = "Tiphys"
    SERVER = "the server"


@dataclass(frozen=True, kw_only=True)
class Session:
    """A session that runs a statement, or that holds a transaction or a lock.

    Attributes:
        id: The ID that KILL takes.
        host: Address of the client, or of the Router through which it is connected.
        client: Address of the client behind that Router, if the Router reports it.
        run: The workflow to which a session of Tiphys belongs, if any.
        work_id: Changes when the session begins its next transaction or takes its next table lock. Without either, it
            identifies the statement.
        seconds: Age of the transaction or statement. MySQL does not record the age of a table lock, so for one of
            those it is the time since the session's last statement.
        statement: Digest of the running statement, which has no values. Empty if there is none.
        statement_id: Identifies that statement within the session.
        last_statement: The previous statement of an idle session for which others wait.
        command_seconds: Age of the running statement, or else the time for which the session has been idle.
        in_transaction: Whether a transaction is open. A single read in autocommit mode does not count.
        rows_modified: Number of row changes that a rollback would undo.
        table_locks: The objects that it holds or requests with LOCK TABLES or FLUSH TABLES.
        has_slow_write: Whether a statement that writes has been running or waiting for more than a second.
        is_ending: Whether it was killed, or is rolling back.
        waits_for: The object whose lock it has requested, if any.
        blocked_by: IDs of the sessions that are in the way of that request.
    """

    pod: str
    id: int
    user: str
    host: str
    client: str = ""
    owner: Owner = Owner.APPLICATION
    run: str = ""
    work_id: int = 0
    seconds: float = 0.0
    statement: str = ""
    statement_id: int = 0
    last_statement: str = ""
    command_seconds: int = 0
    in_transaction: bool = False
    rows_modified: int = 0
    table_locks: tuple[str, ...] = ()
    runs_ddl: bool = False
    has_slow_write: bool = False
    is_ending: bool = False
    is_committing: bool = False
    waits_for: str = ""
    blocked_by: frozenset[int] = frozenset()
    has_row_count: bool = True

    @property
    def work(self) -> tuple[str, int, int]:
        """A key that is the same in two readings only if the session still does the same work."""
        return self.pod, self.id, self.work_id

    @property
    def delays_read_only(self) -> bool:
        """Whether making the server read-only could wait for this session. All writes would then wait as well."""
        return bool(self.table_locks) or self.runs_ddl or self.has_slow_write

    @property
    def account(self) -> str:
        """The user name and the address of the client."""
        is_remote = bool(self.host) and self.owner is not Owner.REPLICATION
        return f"{self.user}@{self.client or self.host}" if is_remote else self.owner.value

    @property
    def details(self) -> list[str]:
        """The work that the session does, as phrases."""
        details = [f"{self._occupation()} for {format_duration(self.seconds)}"]
        if self.in_transaction and self.has_row_count and not self.runs_ddl:
            details.append(f"{counted(self.rows_modified, 'row')} changed")
        if self.statement:
            details.append(self.statement)
        return details

    def __str__(self) -> str:
        details = self.details
        if self.blocked_by:
            details.append(f"waiting for session {join_names([str(each) for each in sorted(self.blocked_by)], 3)}")
        return printable(f"session {self.id} of {self.account} on {self.pod} ({', '.join(details)})")

    def _occupation(self) -> str:
        if self.runs_ddl:
            return "running DDL"
        if self.table_locks:
            return f"locking {join_names(self.table_locks, 3)}"
        if self.in_transaction:
            return "in a transaction"
        return "running" if self.statement else "holding a lock"


@dataclass(frozen=True, kw_only=True)
class MemberActivity:
    """The sessions of one member by ID, without those that are idle and hold nothing.

    Attributes:
        group_action: Stage of a primary switch or mode switch that has not ended, or an empty string.
        load: The member's totals. It has its defaults unless the reading was detailed.
        error: Why the member could not be read. The other fields are then empty.
        is_instrumented: False if that is because the Performance Schema is off.
    """

    pod: str
    sessions: Mapping[int, Session] = field(default_factory=dict)
    group_action: str = ""
    load: Load = field(default_factory=Load)
    error: str = ""
    is_instrumented: bool = True

    @property
    def is_complete(self) -> bool:
        """Whether the reading is known to have all sessions and locks."""
        return not self.error and self.load.shows_locks and not self.load.may_lack_rows

    @property
    def applier_blockers(self) -> tuple[Session, ...]:
        """The sessions that keep the member from applying the group's transactions."""
        appliers = [each for each in self.sessions.values() if each.owner is Owner.REPLICATION]
        return tuple(each for each in self.root_blockers(appliers) if each.owner is not Owner.REPLICATION)

    def root_blockers(self, waiters: Iterable[Session]) -> list[Session]:
        """Follow the waits of some sessions, and return the sessions at the ends of those chains."""
        reached: set[int] = set()
        pending = list(waiters)
        while pending:
            new = (pending.pop().blocked_by - reached) & self.sessions.keys()
            reached |= new
            pending += [self.sessions[each] for each in new]
        return [self.sessions[each] for each in sorted(reached) if not self.sessions[each].blocked_by]


def printable(text: str) -> str:
    """Return a server's text without line breaks, a terminal's escape sequences and Argo's template syntax."""
    return "".join(character if character.isprintable() else "?" for character in text).replace("{{", "{?")


def describe_sessions(sessions: Sequence[Session]) -> str:
    """Describe the oldest sessions for a message, and count the others."""
    oldest_first = sorted(sessions, key=lambda each: -each.seconds)
    return join_names([str(each) for each in oldest_first], NAMED_SESSIONS)
