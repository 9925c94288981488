"""Switches there and back beside the application, while steps, followers and primaries are killed at random.

A second standby follows the first site. It must report the switch, and be equal again after the way back.
"""

import os
import random
import time

import pytest

from steps.cluster.locks import cluster_lock
from steps.cluster.model.standby_role import Phase, role_of
from tests.help.application.schema import SCHEMA
from tests.help.scenarios.cluster_health import topology
from tests.help.scenarios.platform_run import wait_for
from tests.help.scenarios.two_sites import RUN_SECONDS, Site

pytestmark = [pytest.mark.soak, pytest.mark.timeout(3600)]

SEEDS = [int(seed) for seed in os.environ.get("TIPHYS_SOAK_SEEDS", "").replace(",", " ").split()] or range(1, 21)
ATTEMPTS = 5
IMPATIENT = {"transaction_seconds": 2, "accept": "running-ddl"}
"""With the defaults, most faults would only hit the wait for a quiet moment."""


def crash_primary(site):
    """Return the killed member, or None if the group was already incomplete."""
    group = topology(site.platform, site.name)
    if not group.is_whole:
        return None
    site.crash(group.primary)
    return group.primary


def inject_faults(chance, source, standby):
    """Return the standby's primary if it was killed after its promotion had ended."""
    killed_late = None

    def crash_standby():
        nonlocal killed_late
        killed = crash_primary(standby)
        cluster = standby.platform.kube.cluster(standby.name)
        if role_of(cluster).is_primary and not cluster_lock.read_annotation(cluster):
            killed_late = killed

    faults = {
        "the demotion": lambda: source.kill_steps("demote-cluster"),
        "the promotion": lambda: standby.kill_steps("promote-standby"),
        "the follower": lambda: standby.kill_steps("follow-archive"),
        "the archiver": lambda: source.kill_steps("archive-binlogs"),
        "the source's primary": lambda: crash_primary(source),
        "the standby's primary": crash_standby,
    }
    wait_for(lambda: phase_of(source) != Phase.PRIMARY or not source.runs("demote-cluster"), "the demotion to start")
    for name in chance.sample(sorted(faults), 3):
        time.sleep(chance.uniform(0, 12))
        print(f"Killing {name} while the sites are {phase_of(source)} and {phase_of(standby)}.")
        faults[name]()
    return killed_late


def phase_of(site):
    return role_of(site.platform.kube.cluster(site.name)).phase


def finish(site, run, runbook, **parameters):
    """Repeat a run that has failed, as a person would."""
    for _ in range(ATTEMPTS):
        if (done := site.platform.ended(run, RUN_SECONDS)).phase == "Succeeded":
            return
        print(f"Repeating {run}: {done.next[0]['reason']}")
        site.healthy()
        assert phase_of(site) not in (Phase.DEMOTING, Phase.OPENING), "the rollback is incomplete"
        run = site.platform.submit(runbook, cluster=site.name, dry_run=False, **parameters)
    site.succeeded(run)


@pytest.mark.parametrize("seed", SEEDS)
def test_at_most_one_site_takes_writes_and_none_is_lost(platform, new_sites, seed):
    chance = random.Random(seed)
    # A killed primary causes a failover at one site and a full restart at the other. Each site has both roles.
    sizes = chance.sample([1, 3], 2)
    sites = new_sites(source_servers=sizes[0], servers=sizes[1])
    first = sites.primary
    bystander = Site(platform, f"{first.name}2")
    bystander.follow(first, servers=1, routers=1)
    with sites.running(seed=seed, hold_seconds=3):
        for _ in range(2):
            source, standby = sites.primary, sites.standby
            standby.kill_steps("follow-archive")
            promotion = standby.start_promotion()
            request = {"to": standby.standby_id, **IMPATIENT}
            demotion = platform.submit("demote-cluster", cluster=source.name, dry_run=False, **request)
            killed_late = inject_faults(chance, source, standby)
            finish(source, demotion, "demote-cluster", **request)
            finish(standby, promotion, "promote-standby")
            source.healthy()
            primary = standby.healthy().primary
            if killed_late and killed_late.id != primary.id:
                # As on any cluster, a failover outside a run stops the events until a repair.
                repaired = standby.succeeds("repair-cluster", dry_run=False)
                print(repaired.outputs["summary"])
                assert f"{SCHEMA}.tick" in platform.logs(repaired)
            if source is first:
                wait_for(lambda: bystander.status().successor, "the second standby to notice the switch")
                bystander.fails("check-cluster", standby.standby_id)
            sites.exchange_roles()
    bystander.assert_equals(sites.primary)
    wait_for(lambda: not bystander.status().successor, "the second standby to notice the way back")
    print(f"Seed {seed}: {len(sites.application.history.acknowledged)} writes, with pauses of {sites.pauses()} s")
