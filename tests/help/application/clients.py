"""A badly behaved application. It is an independent witness of the runbooks, so it imports nothing from `steps`."""

import itertools
import math
import random
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from enum import StrEnum

import mysql.connector
from mysql.connector import errorcode

from tests.help.application.connection import Connection, execute
from tests.help.application.history import ClientError, EndedSession, History, Period
from tests.help.application.schema import EVENT, MIGRATIONS, SCHEMA, TABLES, USER

WRITE_INTERVAL = 0.2
"""Mean pause of each of the pool's four clients, in seconds. Together they commit about 20 transactions a second."""
TIMEOUT_SECONDS = 120
DISCONNECTED = {errorcode.CR_SERVER_GONE_ERROR, errorcode.CR_SERVER_LOST, errorcode.CR_SERVER_LOST_EXTENDED}


class Habit(StrEnum):
    """The things that the application can do besides its pool's short transactions."""

    IDLE_BEGIN = "idle-begin"
    IDLE_AUTOCOMMIT_OFF = "idle-autocommit-off"
    LONG_READ = "long-read"
    TABLE_LOCK = "table-lock"
    DDL = "ddl"
    EVENT = "event"


ALL_HABITS = frozenset(Habit)
BLOCKED_SECONDARIES = {Habit.LONG_READ, Habit.DDL}
IDLE_TRANSACTIONS = {Habit.IDLE_BEGIN, Habit.IDLE_AUTOCOMMIT_OFF}
LOCKED_TABLE = {Habit.TABLE_LOCK}
WAITING_DDL = {Habit.IDLE_BEGIN, Habit.DDL}
OPENINGS = (BLOCKED_SECONDARIES, IDLE_TRANSACTIONS, LOCKED_TABLE, WAITING_DDL)


class Application:
    """The clients of a schema that was prepared with `install_statements`.

    Args:
        read_write: Pairs of a host and a port. After an error, a client tries the next one.
        read_only: The same for long reads.
        seed: Determines each client's statements and pauses, but not how the clients interleave.
        hold_seconds: Longest time for which a client keeps a transaction or a lock. The pauses scale with it.
        opening: The only habits during the first `hold_seconds`. They hold their locks for all of that time, so that
            even a short run meets them. By default, the seed chooses one of `OPENINGS`.
        pool_timeout: Seconds after which a client of the pool gives up a statement, and connects again.
    """

    def __init__(
        self,
        read_write,
        read_only,
        password,
        *,
        seed=0,
        habits=ALL_HABITS,
        hold_seconds=12,
        opening=None,
        pool_timeout=TIMEOUT_SECONDS,
    ):
        self.history = History()
        self._read_write = read_write
        self._read_only = read_only
        self._password = password
        self._seed = seed
        self._habits = habits
        self._hold_seconds = hold_seconds
        self._opening = opening or random.Random(seed).choice(OPENINGS)
        self._opening_ends = 0
        self._pool_timeout = pool_timeout
        self._ids = itertools.count(1)
        self._stopped = threading.Event()

    def connect(self, address, timeout=TIMEOUT_SECONDS):
        host, port = address
        login = {"user": USER, "password": self._password, "database": SCHEMA}
        timeouts = {"connection_timeout": 5, "read_timeout": timeout}
        return closing(Connection(host=host, port=port, autocommit=True, **login, **timeouts))

    @contextmanager
    def running(self):
        """Create the tables, and run the clients until the block ends."""
        with self.connect(self._read_write[0]) as connection:
            for statement in TABLES:
                execute(connection, statement)
            if Habit.EVENT in self._habits:
                execute(connection, EVENT)
        actions = {
            Habit.IDLE_BEGIN: self._idle_after_begin,
            Habit.IDLE_AUTOCOMMIT_OFF: self._idle_without_autocommit,
            Habit.LONG_READ: self._read_slowly,
            Habit.TABLE_LOCK: self._lock_table,
            Habit.DDL: self._migrate,
        }
        clients = [("pool", self._append), ("pool", self._sell)] * 2
        clients += [(habit.value, action) for habit, action in actions.items() if habit in self._habits]
        if Habit.LONG_READ in self._habits:
            clients.append((Habit.LONG_READ.value, self._read_slowly))  # A Router sends it to the next secondary.
        self._opening_ends = time.monotonic() + self._hold_seconds
        with ThreadPoolExecutor(len(clients)) as threads:
            futures = [threads.submit(self._repeat, item, *client) for item, client in enumerate(clients)]
            try:
                yield self
            finally:
                self._stopped.set()
            for future in futures:
                future.result()

    def missing_writes(self, address):
        """Return the acknowledged IDs that a server does not have. A secondary may not have applied them yet."""
        acknowledged = set(self.history.acknowledged)
        with self.connect(address) as connection:
            return acknowledged - {number for (number,) in execute(connection, "SELECT id FROM ledger")}

    def event_runs(self, address):
        with self.connect(address) as connection:
            return execute(connection, "SELECT COUNT(*) FROM ticks")[0][0]

    def _repeat(self, item, habit, action):
        """Repeat one client's action, with a new connection after each error. `item` is its row in `stock`."""
        chance = random.Random(f"{self._seed} {item}")
        addresses = itertools.cycle(self._read_only if habit == Habit.LONG_READ else self._read_write)
        timeout = self._pool_timeout if habit == "pool" else TIMEOUT_SECONDS
        if habit in self._habits - self._opening:
            self._stopped.wait(self._hold_seconds)
        while not self._stopped.wait(chance.uniform(0, WRITE_INTERVAL)):
            connection_id = None
            try:
                with self.connect(next(addresses), timeout) as connection:
                    connection_id = connection.connection_id
                    while not self._stopped.is_set():
                        action(connection, chance, item)
            except mysql.connector.Error as error:
                text = f"{time.strftime('%T', time.gmtime())} UTC: {error}"
                self.history.errors.append(ClientError(habit, error.errno, time.monotonic(), text))
                # A Router that terminates TLS reports the ID 0.
                if connection_id is not None and error.errno in DISCONNECTED:
                    self.history.ended_sessions.append(EndedSession(habit, connection_id, time.monotonic()))

    def _append(self, connection, chance, _item):
        execute(connection, "BEGIN")
        self._commit(connection)
        self._stopped.wait(WRITE_INTERVAL * chance.uniform(0.5, 1.5))

    def _sell(self, connection, chance, item):
        execute(connection, "BEGIN")
        execute(connection, _sale(item))
        self._commit(connection)
        self._stopped.wait(WRITE_INTERVAL * chance.uniform(0.5, 1.5))

    def _idle_after_begin(self, connection, chance, item):
        execute(connection, "BEGIN")
        self._idle(connection, chance, item)

    def _idle_without_autocommit(self, connection, chance, item):
        execute(connection, "SET autocommit = 0")
        self._idle(connection, chance, item)

    def _idle(self, connection, chance, item):
        execute(connection, chance.choice([_sale(item), "SELECT COUNT(*) FROM stock"]))
        self._stopped.wait(self._hold_time(chance))
        self.history.of_idle_transactions.add(self._commit(connection))
        self._rest(chance, 0.5)

    def _read_slowly(self, connection, chance, _item):
        """Keep a metadata lock on a secondary, so that the next ALTER TABLE blocks its applier."""
        execute(connection, "START TRANSACTION READ ONLY")
        deadline = time.monotonic() + self._hold_time(chance)
        # The statements are short, so that the application can stop without KILL.
        while time.monotonic() < deadline and not self._stopped.is_set():
            execute(connection, "SELECT sold, SLEEP(0.5) FROM stock WHERE id = 0")
        execute(connection, "COMMIT")
        self._rest(chance, 0.1)

    def _lock_table(self, connection, chance, _item):
        with self._stalling():
            execute(connection, f"LOCK TABLES stock {chance.choice(['READ', 'WRITE'])}")
            self._stopped.wait(self._hold_time(chance))
            execute(connection, "UNLOCK TABLES")
        self._rest(chance, 2)

    def _migrate(self, connection, chance, _item):
        self._stopped.wait(self._hold_seconds / 10)  # In an opening, the other habit takes its lock first.
        with self._stalling():
            for statement in chance.choice(MIGRATIONS):
                execute(connection, statement)
        self._rest(chance, 3)

    def _commit(self, connection):
        number = next(self._ids)
        execute(connection, f"INSERT INTO ledger VALUES ({number})")
        execute(connection, "COMMIT")
        self.history.acknowledged[number] = time.monotonic()
        return number

    def _hold_time(self, chance):
        usual = self._hold_seconds * chance.choice([0.1, 0.1, 0.2, 0.3, 1])
        return max(usual, self._opening_ends - time.monotonic())

    def _rest(self, chance, factor):
        self._stopped.wait(chance.uniform(0, factor * self._hold_seconds))

    @contextmanager
    def _stalling(self):
        stall = Period(time.monotonic(), math.inf)
        self.history.stalls.append(stall)
        try:
            yield
        finally:
            stall.ended = time.monotonic()


def _sale(item):
    return f"UPDATE stock SET sold = sold + 1 WHERE id = {item}"
