"""A cluster with an application, and the means to break it."""

import itertools
import json
import os
import signal
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import replace

from steps.clients.mysql.connection import ROUTER_RW_PORT, SERVER_PORT, query, session
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.operations.restarts.soundness import unsound_members
from steps.cluster.state.operator.accounts import operator_login
from steps.cluster.state.topology import read_topology, server_addresses
from steps.core.errors import StepError, Temporary
from tests.help.mysql.login import login_as
from tests.help.scenarios.cluster_health import wait_until_healthy
from tests.help.scenarios.platform_run import wait_for

APPLICATION = login_as("app", "App-password-1")
SETUP = (
    "CREATE SCHEMA app",
    "CREATE TABLE app.orders (id BIGINT PRIMARY KEY, n INT NOT NULL DEFAULT 0)",
    "INSERT INTO app.orders (id) VALUES (0)",
    "CREATE TABLE app.stock LIKE app.orders",
    "INSERT INTO app.stock (id) VALUES (0)",
    "CREATE TABLE app.notes (id BIGINT PRIMARY KEY)",
    f"CREATE USER app IDENTIFIED BY '{APPLICATION.password}'",
    "GRANT SELECT, INSERT, UPDATE, ALTER, LOCK TABLES ON app.* TO app",
)


class Site:
    """`primary`, `second` and `third` are the members' roles before the incident."""

    def __init__(self, platform, name):
        self.platform, self.kube, self.name = platform, platform.kube, name
        root = root_credentials(self.kube, self.kube.cluster(name))
        self.admin = replace(operator_login(ClusterHandle(self.kube, name), root), eventual=True, waits_if_full=True)
        self.ids, self.acknowledged = itertools.count(1), set()
        self.find_roles()
        self.sql(self.primary, *SETUP)

    def find_roles(self):
        group = wait_until_healthy(self.platform, self.name)
        self.pods = [group.primary.pod, *(member.pod for member in group.secondaries)]
        self.primary, self.second, self.third, *_ = *self.pods, None, None

    @contextmanager
    def incident(self):
        """Surround one incident. Its faults register their cleanup in `stack`."""
        self.find_roles()
        self.write()
        self.synchronize()
        unsound = unsound_members(self.topology(), self.admin)
        assert not unsound, f"a member diverged before the incident: {unsound}"
        self.by_hand, self.paused = {}, ExitStack()
        with ExitStack() as self.stack, self.paused:
            yield

    def session(self, pod, credentials=None):
        if not (address := server_addresses(self.kube.servers(self.name)).get(pod)):
            raise Temporary(f"{pod} has no address")
        return session(address, SERVER_PORT, credentials or self.admin, read_timeout=120)

    def sql(self, pod, *statements):
        with self.session(pod) as connection:
            return [query(connection, statement) for statement in statements][-1]

    def accepts(self, credentials):
        with suppress(StepError), self.session(self.primary, credentials):
            return True
        return False

    def hold(self, pod, statement):
        root = root_credentials(self.kube, self.kube.cluster(self.name))
        connection = self.stack.enter_context(self.session(pod, root))
        query(connection, statement)
        return connection

    def write_locally(self, pod, *statements):
        self.sql(pod, "SET GLOBAL super_read_only = OFF", *statements, "SET GLOBAL super_read_only = ON")

    def try_write(self):
        row, address = next(self.ids), self.kube.service_address(self.name)
        with suppress(StepError), session(address, ROUTER_RW_PORT, APPLICATION, timeout=2, read_timeout=2) as router:
            query(router, "INSERT INTO app.orders (id) VALUES (%s)", [row])
            self.acknowledged.add(row)
        return row in self.acknowledged

    def write(self):
        wait_for(self.try_write, "the application to write", 90)

    @contextmanager
    def writing(self):
        """Keep trying to write, as the application would during the incident."""
        ended = threading.Event()

        def write():
            while not ended.wait(1):
                self.try_write()

        with ThreadPoolExecutor(1) as pool:
            writer = pool.submit(write)
            try:
                yield
            finally:
                ended.set()
        writer.result()

    def topology(self):
        return read_topology(ClusterHandle(self.kube, self.name, self.admin))

    def synchronize(self):
        [(executed,)] = self.sql(self.topology().primary.pod, "SELECT @@gtid_executed")
        for pod in self.pods:
            assert self.sql(pod, f"SELECT WAIT_FOR_EXECUTED_GTID_SET('{executed}', 90)") == [(0,)]

    def wait_until_responding(self, *pods):
        wait_for(lambda: set(pods) <= set(self.topology().views), f"{pods} to respond", 400)

    def wait_for_operator(self):
        wait_until_healthy(self.platform, self.name)

    def pause_operator(self):
        """Keep the operator from acting until a repair has run, as if it had missed the event."""
        pid = json.loads((self.platform.home / "run/supervisor.json").read_text())["parts"]["operator"]["pid"]
        assert pid > 1
        os.kill(pid, signal.SIGSTOP)
        self.paused.callback(os.kill, pid, signal.SIGCONT)
