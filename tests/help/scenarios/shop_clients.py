"""A simulated shop with four clients that write through the Router.

The clients record every committed row in a ledger, against which the tests check the tables.
"""

import itertools
import random
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from typing import NamedTuple

import mysql.connector

from steps.clients.mysql.connection import ROUTER_RW_PORT, query, session
from steps.cluster.model.credentials import root_credentials
from steps.core.errors import StepError
from tests.help.scenarios.platform_run import wait_for

CLIENTS, CUSTOMERS = 4, 2000
ACTIVE = range(50, CUSTOMERS + 1, 50)
"""IDs of the customers whose credit is updated. Each customer is updated by only one client."""
TABLES = {
    "customers": "plan VARCHAR(9), credit INT",
    "orders": "customer INT, FOREIGN KEY (customer) REFERENCES customers (id) ON DELETE CASCADE",
    "items": "order_id INT, FOREIGN KEY (order_id) REFERENCES orders (id) ON DELETE CASCADE",
    "payments": "amount INT",
}
DUPLICATE_KEY, NO_PARENT, NO_TABLE = 1062, 1452, 1146


class Attempt(NamedTuple):
    """One client transaction. `error` is 0 on success, -1 if the connection failed, or else MySQL's error number."""

    began: float
    ended: float
    error: int


class ShopClients:
    def __init__(self, platform, cluster):
        self._router = platform.kube.service_address(cluster)
        self._credentials = root_credentials(platform.kube, platform.kube.cluster(cluster))
        self._numbers = itertools.count(1_000_000)
        self.attempts, self.updated = [], set()
        self.ledger = {
            "customers": {n: (n, ("pro", "team")[n % 2], 0) for n in range(1, CUSTOMERS + 1)},
            "orders": {n: (n, n % CUSTOMERS + 1) for n in range(3 * CUSTOMERS)},
            "items": {n: (n, n // 2) for n in range(6 * CUSTOMERS)},
            "payments": {n: (n, n % 90) for n in range(CUSTOMERS)},
        }
        with self.connect() as connection:
            query(connection, "CREATE SCHEMA shop")
            query(connection, "USE shop")
            for table, columns in TABLES.items():
                query(connection, f"CREATE TABLE {table} (id INT PRIMARY KEY, {columns})")
                query(connection, f"INSERT INTO {table} VALUES {', '.join(map(str, self.ledger[table].values()))}")

    def connect(self):
        return session(self._router, ROUTER_RW_PORT, self._credentials, read_timeout=120)

    def sql(self, statement):
        with self.connect() as connection:
            return query(connection, statement)

    @contextmanager
    def writing(self):
        ended = threading.Event()
        with ThreadPoolExecutor(CLIENTS) as pool:
            clients = [pool.submit(self._write, number, ended) for number in range(CLIENTS)]
            try:
                self.wait_for_writes()
                yield
                self.wait_for_writes()
            finally:
                ended.set()
            for client in clients:
                client.result()

    def wait_for_writes(self):
        start = len(self.attempts)
        wait_for(lambda: sum(not attempt.error for attempt in self.attempts[start:]) >= 100, "client writes")

    def between(self, began, ended):
        """Return the attempts that overlap the period from `began` to `ended`, both `time.monotonic` values."""
        return [attempt for attempt in self.attempts if attempt.ended >= began and attempt.began <= ended]

    def _changes(self, client):
        """Yield a client's transactions endlessly, each as a mapping from table name to the row to write."""
        for customer in itertools.cycle(ACTIVE[client::CLIENTS]):
            number = next(self._numbers)
            yield {"customers": (customer, self.ledger["customers"][customer][1], number)}
            yield {"orders": (number, random.randint(1, CUSTOMERS)), "items": (number, number)}
            yield {"payments": (number, number % 90)}

    def _write(self, client, ended):
        """Run a client's transactions. Retry each until its outcome is known, so that every commit is recorded."""
        changes, rows = self._changes(client), None
        while not ended.wait(0.2):
            began = time.monotonic()
            try:
                with self.connect() as connection:
                    while rows or not ended.wait(0.1):
                        began, repeated, rows = time.monotonic(), bool(rows), rows or next(changes)
                        error, rows = self._commit(connection, rows, repeated), None
                        self.attempts.append(Attempt(began, time.monotonic(), error))
            except StepError as error:
                self.attempts.append(Attempt(began, time.monotonic(), getattr(error.__cause__, "errno", -1)))

    def _commit(self, connection, rows, repeated):
        try:
            query(connection, "BEGIN")
            for table, row in rows.items():
                if table != "customers":
                    query(connection, f"INSERT INTO shop.{table} VALUES {row}")
                elif query(connection, f"SELECT 1 FROM shop.customers WHERE id = {row[0]} FOR UPDATE"):
                    query(connection, f"UPDATE shop.customers SET credit = {row[2]} WHERE id = {row[0]}")
                    self.updated.add(row[0])
                else:
                    rows = {}
            query(connection, "COMMIT")
        except mysql.connector.Error as error:
            query(connection, "ROLLBACK")
            if error.errno in (NO_PARENT, NO_TABLE):
                return error.errno
            if not (repeated and error.errno == DUPLICATE_KEY):
                raise
        for table, row in rows.items():
            self.ledger[table][row[0]] = row
        return 0
