"""Runs the test application against a cluster and its standby at once, and records which of them takes its writes."""

import itertools
import secrets
import time
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, field
from typing import NamedTuple

import mysql.connector
from mysql.connector import errorcode

from steps.clients.kube.errors import NotFound
from steps.clients.kube.pods import name_of
from steps.clients.kube.workflows import arguments_of, is_over, suspended_nodes, template_of
from steps.clients.mysql.connection import ROUTER_RO_PORT, ROUTER_RW_PORT, query
from steps.cluster.state.follower import status_of
from steps.cluster.state.login import find_login
from steps.core.errors import StepError
from tests.help.application.clients import Application
from tests.help.application.connection import execute
from tests.help.application.schema import SCHEMA, install_statements
from tests.help.mysql.moving_shop import repeating
from tests.help.mysql.server_state import differences, read_state
from tests.help.scenarios.busy_cluster import assert_event_runs, assert_no_write_is_lost, wait_for_writes
from tests.help.scenarios.cluster_health import wait_until_healthy
from tests.help.scenarios.platform_run import UNSYNCED, Platform, kill_server, wait_for
from tests.help.scenarios.shop_writers import commit_with_tag, connect
from tests.help.waiting import eventually

RUN_SECONDS = 900


@dataclass(eq=False)
class Site:
    """A cluster. `location` has the parameters with which it reads the other site's archive."""

    platform: Platform
    name: str
    location: dict = field(default_factory=dict)
    standby_id: str = ""
    mycnf: str = UNSYNCED

    def sql(self, *statements):
        with connect(self.platform, self.name) as connection:
            return [query(connection, statement) for statement in statements][-1]

    def succeeds(self, runbook, **parameters):
        return self.platform.succeeds(runbook, RUN_SECONDS, cluster=self.name, **parameters)

    def fails(self, runbook, message, **parameters):
        done = self.platform.run(runbook, RUN_SECONDS, cluster=self.name, **parameters)
        assert done.phase == "Failed" and message in " ".join(self.platform.logs(done).split()), self.platform.logs(
            done
        )
        return done

    def approves(self, runbook, **parameters):
        """Make a run that must ask for approval."""
        return self.approve(self.platform.submit(runbook, cluster=self.name, **parameters))

    def wait_for_form(self, name):
        def has_stopped():
            run = self.platform.kube.get("workflows", name)
            assert not is_over(run), self.platform.logs(self.platform.ended(name))
            return suspended_nodes(run)

        wait_for(has_stopped, f"{name} to ask for approval")

    def approve(self, name):
        self.wait_for_form(name)
        assert self.platform.tiphys("resume", name, "-p", "approve=YES").returncode == 0
        return self.succeeded(name)

    def succeeded(self, run):
        done = self.platform.ended(run, RUN_SECONDS)
        assert done.phase == "Succeeded", self.platform.logs(done)
        return done

    def follow(self, source, **parameters):
        done = self.succeeds(
            "create-standby", from_cluster=source.name, mycnf=self.mycnf, **self.location, **parameters
        )
        self.standby_id = done.outputs["standby-id"]
        return done

    def runs(self, template):
        runs = [run for run in self.platform.kube.all("workflows") if template_of(run) == template and not is_over(run)]
        return [name_of(run) for run in runs if arguments_of(run)["cluster"] == self.name]

    def step_pods(self, run):
        return map(
            name_of, self.platform.kube.all("pods", f"workflows.argoproj.io/workflow={run}", "status.phase=Running")
        )

    def kill_steps(self, template):
        for pod in (pod for run in self.runs(template) for pod in self.step_pods(run)):
            with suppress(NotFound):
                self.platform.kube.delete("pods", pod, grace_seconds=0)

    def start_promotion(self):
        """Return the name of a run that waits for the record."""
        kube = self.platform.kube
        name = self.platform.submit("promote-standby", cluster=self.name, dry_run=False)

        def is_waiting():
            assert not is_over(kube.get("workflows", name)), self.platform.logs(self.platform.ended(name))
            with suppress(StepError):  # The pod of the preflight is being removed.
                return any("demotion-awaited" in kube.log(pod, "main", lines=100) for pod in self.step_pods(name))

        eventually(is_waiting, f"{name} to wait for the record", RUN_SECONDS, interval=1)
        return name

    def crash(self, *members):
        """Kill servers of the local platform at the same time."""
        pid_files = []
        for member in members:
            with connect(self.platform, self.name, member.address) as connection:
                pid_files += query(connection, "SELECT @@pid_file")[0]
        for each in pid_files:
            kill_server(each)

    def healthy(self):
        return wait_until_healthy(self.platform, self.name, 600)

    def router(self, port=ROUTER_RW_PORT):
        return self.platform.kube.service_address(self.name), port

    def status(self):
        return status_of(self.platform.kube.cluster(self.name))

    def commit(self, statement):
        return commit_with_tag(self.platform, self.name, statement)

    def state(self):
        """Return the rows, definitions and accounts. An event is enabled at only one site, so its status is omitted."""
        kube = self.platform.kube
        root = find_login(kube, kube.cluster(self.name)).credentials
        state = read_state(self.healthy().primary.address, root.user, root.password)
        return {key: values | {"status": ""} if key[0] == "events" else values for key, values in state.items()}

    def assert_equals(self, source):
        self.wait_for(source)
        assert not differences(source.state(), self.state())

    def wait_for(self, source):
        """Wait until this standby has what its source has committed so far."""
        marker = f"marker_{secrets.token_hex(4)}"
        source.sql(f"CREATE OR REPLACE VIEW {SCHEMA}.marker AS SELECT 1 AS {marker}")
        sql = f"SELECT 1 FROM information_schema.columns WHERE table_schema = '{SCHEMA}' AND column_name = '{marker}'"
        wait_for(lambda: self.sql(sql), f"{self.name} to catch up")


class Write(NamedTuple):
    sent: float
    acknowledged: float
    number: int
    site: Site


class FailedWrite(NamedTuple):
    sent: float
    failed: float
    site: Site


class TwoSites:
    """The application fails over by itself. In addition, one client for each site keeps trying to write there."""

    def __init__(self, primary, standby):
        self.primary, self.standby = primary, standby
        self.writes = []
        self._failures = []
        self._password = secrets.token_hex()
        self._numbers = itertools.count()
        self._switches = 0
        self.application = Application([], [], self._password)
        primary.sql(*install_statements(self._password), f"CREATE TABLE {SCHEMA}.probes (id INT PRIMARY KEY)")

    def try_write(self, site):
        """Return the error number, or 0."""
        number, sent = next(self._numbers), time.time()
        try:
            with self.application.connect(site.router()) as connection:
                sent = time.time()
                execute(connection, f"INSERT INTO probes VALUES ({number})")
                self.writes.append(Write(sent, time.time(), number, site))
        except mysql.connector.Error as error:
            self._failures.append(FailedWrite(sent, time.time(), site))
            return error.errno
        return 0

    def assert_read_only(self, site):
        def is_refused():
            error = self.try_write(site)
            assert error, f"{site.name} has taken a write"
            return error == errorcode.ER_OPTION_PREVENTS_STATEMENT

        wait_for(is_refused, f"{site.name} to refuse a write through its Router")

    @contextmanager
    def running(self, **options):
        sites = (self.primary, self.standby)
        writers, readers = ([site.router(port) for site in sites] for port in (ROUTER_RW_PORT, ROUTER_RO_PORT))
        self.application = Application(writers, readers, self._password, **options)
        with self.application.running(), ExitStack() as probes:
            for site in sites:
                probes.enter_context(repeating(lambda site=site: self.try_write(site), 0.2))
            wait_for_writes(self.application)
            yield
            wait_for_writes(self.application)
        self._check()

    def switch(self):
        """Move the writes, let the old primary follow, and return the reported time without writes."""
        promotion = self.standby.start_promotion()
        self.demote()
        reported = float(self.standby.succeeded(promotion).outputs["write-downtime-seconds"])
        self.exchange_roles()
        return reported

    def demote(self):
        """Repeat a demotion that is refused because of the application's DDL."""
        for _ in range(10):
            done = self.primary.platform.run(
                "demote-cluster", cluster=self.primary.name, to=self.standby.standby_id, dry_run=False
            )
            if done.phase == "Succeeded" or "accept=running-ddl" not in self.primary.platform.logs(done):
                break
        self.primary.succeeded(done.name)

    def exchange_roles(self):
        self.primary, self.standby = self.standby, self.primary
        self._switches += 1
        wait_for(lambda: not self.try_write(self.primary), "the new primary to take a write")
        self.standby.follow(self.primary)

    def pauses(self):
        """Return the time from the last write at one site to the first at the other, for each change of the site."""
        return [after.sent - before.acknowledged for before, after in self._site_changes()]

    def refused_seconds(self):
        """Return the time from the old site's first failed write to the new site's last one, in the last switch.

        This is a lower bound of the downtime. A pause also includes the gaps between attempts, which grow under load.
        """
        before, after = self._site_changes()[-1]
        failures = [each for each in self._failures if before.sent < each.sent < after.sent]
        first = min(each.failed for each in failures if each.site is before.site)
        last = max(each.sent for each in failures if each.site is after.site)
        return last - first

    def _site_changes(self):
        pairs = itertools.pairwise(sorted(self.writes))
        return [(before, after) for before, after in pairs if before.site is not after.site]

    def _check(self):
        assert len(self.pauses()) == self._switches and all(each > 0 for each in self.pauses()), self.pauses()
        assert_event_runs(self.application, self.primary.healthy())
        self.primary.sql(f"ALTER EVENT {SCHEMA}.tick DISABLE")
        checksums = "CHECKSUM TABLE " + ", ".join(f"{SCHEMA}.{each}" for each in ("ledger", "stock", "ticks", "probes"))
        for site in (self.primary, self.standby):
            assert_no_write_is_lost(self.application, site.healthy())
        wait_for(lambda: self.primary.sql(checksums) == self.standby.sql(checksums), "the checksums to agree")
        assert {(each.number,) for each in self.writes} <= set(self.primary.sql(f"TABLE {SCHEMA}.probes"))
