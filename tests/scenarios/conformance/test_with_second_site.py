"""Runs every runbook that changes data, accounts or members on a busy cluster that has a mirror and a standby.

The standby is created from the mirror and follows it, so its contents test both. After each case, either the copy
equals the source, or Tiphys says that it does not and its advice leads to one that does.
"""

from contextlib import ExitStack

import pytest

from steps.backups.mirror.status import read_statuses
from steps.cluster.model.policy.declaration import JOIN_GUARD
from steps.cluster.model.policy.mirror import MIRROR_ANNOTATION
from steps.cluster.state.join_guard import OTHER_EVENTS
from steps.core.runbook import declarations
from tests.help.mysql.server_state import differences
from tests.help.s3.second_bucket import local_second_bucket
from tests.help.scenarios.platform_run import wait_for
from tests.help.scenarios.two_sites import Site
from tests.scenarios.conformance.busy_cases import (
    LEAVE_NO_CLUSTER,
    MEASURING,
    WITH_TWO_SITES,
    move_application,
    other_cases,
    runbooks_of,
)
from tests.scenarios.conformance.busy_runs import BusyRuns
from tests.scenarios.conformance.conformance_cluster import RUN_SECONDS, Subject
from tests.scenarios.conformance.conformance_situations import SITUATIONS

ENABLED_EVENTS = (
    f"SELECT event_schema, event_name FROM information_schema.events WHERE status = 'ENABLED' AND {OTHER_EVENTS}"
)
CHANGING = {name for name, each in declarations().items() if each.changes or each.moves_primary or each.joins_members}
MOVE = "migrate-in+cut-over"
"""The case whose cluster is not the shared one."""
CASES = {
    name: case
    for name, case in [*sorted(other_cases().items()), *MEASURING.items()]
    if runbooks_of([name]) & CHANGING and name != MOVE and ":" not in name.removesuffix(":crash")
}
"""One case for each runbook. Of the failover drill's faults, the crash is the hardest for an archiver."""


class SecondSite:
    """The mirror and the standby of a cluster. `cleanup` removes them."""

    def __init__(self, subject, cleanup):
        self.subject, self.platform, self.cleanup = subject, subject.platform, cleanup
        self.source = Site(self.platform, subject.name)
        secret = cleanup.enter_context(local_second_bucket(subject.kube))
        subject.kube.annotate("innodbclusters", subject.name, {MIRROR_ANNOTATION: f"to-bucket={secret}"})
        backup = self.source.succeeds("backup")
        self.start_runs()
        self.wait_until_mirrored(backup)
        self.standby = Site(self.platform, f"{subject.name}-b", {"from_bucket": secret})
        self.standby.follow(self.source, servers=1, routers=1)
        cleanup.callback(lambda: subject.kube.delete("innodbclusters", self.standby.name))

    def start_runs(self):
        """The schedules are postponed, and some cases turn the archive off when they end."""
        self.subject.kube.label("innodbclusters", self.subject.name, {"tiphys.dev/binlogs": "on"})
        self.platform.run_schedule("schedule-binlogs")

    def move_primary_away(self):
        """A drill refuses to drain the node of the standby's only server."""
        [standby] = self.subject.kube.servers(self.standby.name)
        servers = self.subject.kube.servers(self.subject.name)
        elsewhere = next(pod for pod in servers if pod["spec"]["nodeName"] != standby["spec"]["nodeName"])
        self.source.succeeds("switch-primary", to=elsewhere["metadata"]["name"])

    def mirrors(self):
        return read_statuses(self.subject.bucket, self.platform.namespace, self.subject.name).values()

    def wait_until_mirrored(self, backup):
        def is_mirrored():
            return any(backup.outputs["backup"] in each.held and each.last_pieces for each in self.mirrors())

        wait_for(is_mirrored, "the backup and the archive to be mirrored", RUN_SECONDS)

    def compare(self):
        for schema, name in self.source.sql(ENABLED_EVENTS):
            self.source.sql(f"ALTER EVENT {schema}.{name} DISABLE")
        self.start_runs()
        if not self.catches_up():
            self.follow_advice()
            assert self.catches_up(), self.standby.status().failure
        assert not differences(self.source.state(), self.standby.state())
        assert not self.standby.status().local_writes
        assert not any(each.lost or each.changed or each.rejected for each in self.mirrors())

    def catches_up(self):
        marker = self.source.commit("DROP SCHEMA IF EXISTS marker")

        def has_marker():
            return self.standby.sql(f"SELECT GTID_SUBSET('{marker}', @@gtid_executed)") == [(1,)]

        wait_for(lambda: has_marker() or self.standby.status().failure, "the standby to catch up or stop", RUN_SECONDS)
        return has_marker()

    def follow_advice(self):
        print(f"The standby is replaced, because it has stopped: {self.standby.status().failure}")
        advice = self.standby.fails("check-cluster", "it has stopped").next
        [backup] = [each["manual"].splitlines()[-1] for each in advice if "submit backup" in each.get("manual", "")]
        self.wait_until_mirrored(self.platform.run_command(backup))
        create = next(each for each in advice if each.get("runbook") == "create-standby")
        self.standby.succeeded(self.platform.follow(create).name)
        self.subject.kube.delete("innodbclusters", self.standby.name)
        self.standby = Site(self.platform, create["parameters"]["cluster"])


class ComparedRuns(BusyRuns):
    """Compares the sites while the application's tables and account still exist."""

    def __init__(self, second_site):
        super().__init__(second_site.subject, seed=1)
        self.second_site = second_site

    def beside_application(self, *arguments, **options):
        return super().beside_application(*arguments, at_rest=self.second_site.compare, **options)


@pytest.fixture(scope="module")
def second_site_of(reusable):
    """Return a function that returns a cluster's second site, and removes that of the previous cluster."""
    sites = {}

    def second_site(subject):
        if subject.name not in sites:
            cleanup.close()
            sites[subject.name] = SecondSite(subject, cleanup)
        return sites[subject.name]

    with ExitStack() as cleanup:
        yield second_site


def test_cases_cover_every_runbook_that_changes_a_cluster():
    assert runbooks_of([*CASES, MOVE]) >= CHANGING - WITH_TWO_SITES - LEAVE_NO_CLUSTER


@pytest.mark.soak
@pytest.mark.timeout(3 * RUN_SECONDS)
@pytest.mark.parametrize("case", CASES)
def test_second_site_is_equal_or_says_that_it_is_not(subject, second_site_of, case):
    subject.kube.label("innodbclusters", subject.name, {JOIN_GUARD: "on"})
    runs = ComparedRuns(second_site_of(subject))
    runs.second_site.start_runs()
    if "node-drain-drill" in runbooks_of([case]):
        runs.second_site.move_primary_away()
    with runs.cleanup:
        CASES[case](runs)


@pytest.mark.soak
@pytest.mark.timeout(3 * RUN_SECONDS)
def test_second_site_of_a_cluster_that_an_application_moves_into(platform, bucket):
    runs = BusyRuns(Subject(platform, bucket), seed=1)
    with runs.cleanup:
        move = SITUATIONS["migrate-in"](runs.subject, runs.cleanup)
        second_site = SecondSite(move.subject, runs.cleanup)
        move_application(runs, move.subject, move.parameters["source"])
        second_site.compare()
