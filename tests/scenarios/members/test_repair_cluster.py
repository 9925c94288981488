"""Tests of repair-cluster on the local platform, with real servers that are killed, damaged and isolated."""

import os
import random
import re
import signal
import time
from collections.abc import Iterator
from contextlib import suppress

import pytest

from steps.clients.kube.errors import NotFound
from steps.clients.kube.pods import why_not_ready
from steps.cluster.locks.hold import acquire_lock
from steps.cluster.locks.record import ClusterLock
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.operator.names import data_claim
from steps.core.errors import StepError
from steps.drills.faults.drain.eviction import WORKFLOW_LABEL
from tests.help.local.damage import crash, server_files
from tests.help.scenarios.cluster_health import lock_of, topology
from tests.help.scenarios.platform_run import Finished, Platform, wait_for
from tests.help.scenarios.run_steps import phase
from tests.scenarios.members.outages import NAME, PODS, Outages, assert_one_primary

pytestmark = [pytest.mark.soak, pytest.mark.timeout(2400)]
SEEDS = [int(seed) for seed in os.environ.get("TIPHYS_SOAK_SEEDS", "1,2,5,7").replace(",", " ").split()]
FLAGS = "SELECT @@group_replication_bootstrap_group, COALESCE(@@group_replication_force_members, '')"


@pytest.fixture(scope="module")
def outages(platform: Platform) -> Iterator[Outages]:
    yield Outages(platform)
    platform.kube.delete("innodbclusters", NAME)
    wait_for(lambda: not platform.kube.servers(NAME), "the servers to be deleted")


def repair(outages: Outages, **parameters: str) -> Finished:
    done = outages.platform.succeeds("repair-cluster", cluster=NAME, dry_run="false", **parameters)
    print(done.outputs["plan"], done.outputs["summary"], sep="\n")
    return done


def follow_advice(outages: Outages, done: Finished) -> None:
    for _ in range(4):
        if not done.next or done.next[0].get("manual", "").startswith("Wait"):
            return
        done = outages.platform.follow(done.next[0])
    raise AssertionError(f"the advice does not end: {done.next}")


def kill_step(platform: Platform, run: str, delay: float) -> bool:
    """Delete the pod of a run's repair step `delay` seconds after it has locked the cluster."""
    wait_for(
        lambda: getattr(lock_of(platform, NAME), "workflow", "") == run or phase(platform, run) != "Running", "the lock"
    )
    time.sleep(delay)
    for pod in platform.kube.all("pods", f"{WORKFLOW_LABEL}={run}", "status.phase=Running"):
        with suppress(NotFound):
            platform.kube.delete("pods", pod["metadata"]["name"], grace_seconds=0)
            return True
    return False


def test_outage_with_a_damaged_member_is_repaired_although_the_step_is_killed(outages: Outages) -> None:
    platform = outages.platform
    *survivors, damaged = outages.roles()
    with outages.writing() as writes:
        crash(outages.kube, NAME, PODS, damaged=[damaged])
        outages.wait_until_responding(*survivors)
        refused = platform.run("repair-cluster", cluster=NAME)
        dry = platform.succeeds("repair-cluster", cluster=NAME, accept="unreachable")
        print(refused.outputs["plan"], dry.outputs["plan"], sep="\n")
        assert refused.phase == "Failed" and "accept=unreachable" in refused.outputs["plan"]
        assert not topology(platform, NAME).quorum

        delays = random.Random(1)
        for kills_left in reversed(range(5)):
            run = platform.submit("repair-cluster", cluster=NAME, accept="unreachable", dry_run="false")
            wait_for(lambda run=run: phase(platform, run), "the run to start")
            assert kill_step(platform, run, delays.uniform(0, 3))
            done = platform.ended(run, 600)
            assert done.phase == "Succeeded", platform.logs(done)
            assert topology(platform, NAME).online == 2 and lock_of(platform, NAME) is None
            assert [outages.sql(pod, FLAGS) for pod in survivors] == [[(0, "")]] * 2
            if kills_left:
                for pod in sorted(survivors, key=lambda pod: pod == done.outputs["new-primary"]):
                    outages.sql(pod, "STOP GROUP_REPLICATION")
    print(done.outputs["summary"])
    assert_one_primary(writes)
    assert {write.id for write in writes} <= outages.rows(done.outputs["new-primary"])
    follow_advice(outages, done)
    outages.roles()


def test_pod_in_terminating_is_released_and_a_foreign_lock_is_restored(outages: Outages) -> None:
    kube = outages.kube
    *survivors, damaged = outages.roles()
    crash(kube, NAME, PODS, damaged=[damaged])
    kube.delete("persistentvolumeclaims", data_claim(damaged))
    kube.delete("pods", damaged, grace_seconds=1)
    wait_for(lambda: "blocked by the finalizer" in why_not_ready(kube.get("pods", damaged)), "the pod to be overdue")
    foreign = ClusterLock("by-hand", "scale-cluster", "2026-01-01T00:00:00+00:00", {}, "2999-01-01T00:00:00+00:00")
    acquire_lock(ClusterHandle(kube, NAME), foreign)
    try:
        refused = outages.platform.run("repair-cluster", cluster=NAME, dry_run="false")
        assert refused.phase == "Failed" and f"the old volume of {damaged}" in outages.platform.logs(refused)
        done = repair(outages, accept="unreachable")
        assert lock_of(outages.platform, NAME) == foreign
    finally:
        kube.annotate("innodbclusters", NAME, {"tiphys.dev/drill": None})
    assert done.outputs["new-primary"] in survivors
    follow_advice(outages, done)
    outages.roles()


def test_loser_of_a_split_brain_is_kept_out_until_it_is_rebuilt(outages: Outages) -> None:
    primary, _, loser = outages.roles()
    bootstrap = "SET GLOBAL group_replication_bootstrap_group"

    def start_second_group() -> bool:
        with suppress(StepError):
            outages.sql(loser, "STOP GROUP_REPLICATION", f"{bootstrap} = ON", "START GROUP_REPLICATION")
        return outages.sql(
            loser, "SELECT COUNT(*), MAX(member_state) FROM performance_schema.replication_group_members"
        ) == [(1, "ONLINE")]

    wait_for(start_second_group, "a second group")
    wait_for(lambda: outages.sql(loser, "SELECT @@super_read_only") == [(0,)], "a second primary")
    for pod, row in ((loser, 1), (primary, 2), (primary, 3)):
        outages.sql(pod, f"REPLACE INTO outage.writes VALUES ({row})")
    assert "from=POD" in outages.platform.run("repair-cluster", cluster=NAME).outputs["plan"]
    done = repair(outages, **{"from": primary})
    assert topology(outages.platform, NAME).online == 2 and outages.sql(loser, FLAGS) == [(0, "")]
    follow_advice(outages, done)
    assert all(outages.rows(pod) & {1, 2, 3} == {2, 3} for pod in outages.roles())


@pytest.mark.parametrize("is_kept", [False, True], ids=["discarded", "kept"])
def test_errant_write_spreads_only_if_its_printed_command_is_run(outages: Outages, is_kept: bool) -> None:
    sound, errant, damaged = outages.roles()
    outages.sql(sound, "REPLACE INTO outage.writes VALUES (7)")
    wait_for(lambda: 7 in outages.rows(errant), "the row to arrive")
    crash(outages.kube, NAME, PODS, damaged=[damaged])
    outages.wait_until_responding(sound, errant)
    read_only = "SET GLOBAL super_read_only"
    outages.sql(errant, f"{read_only} = OFF", "DELETE FROM outage.writes WHERE id = 7", f"{read_only} = ON")

    refused = outages.platform.run("repair-cluster", cluster=NAME, accept="unreachable", dry_run="false")
    print(refused.outputs["plan"])
    assert refused.phase == "Failed" and 7 in outages.rows(sound)
    discard, keep = refused.next
    done = outages.platform.follow(keep if is_kept else discard)
    print(done.outputs["summary"])
    assert ("Spread to all members" in done.outputs["summary"]) == is_kept
    follow_advice(outages, done)
    assert [7 in outages.rows(pod) for pod in outages.roles()] == [not is_kept] * 3


@pytest.mark.parametrize("seed", SEEDS)
def test_random_outage_has_one_primary_and_no_unannounced_loss(outages: Outages, seed: int) -> None:  # noqa: C901
    platform, choices = outages.platform, random.Random(seed)
    pods = outages.roles()
    # At least one member survives, and at least two are hit.
    faults = [choices.choice(["none", "kill"]), *choices.choices(["kill", "damage", "isolate"], k=2)]
    choices.shuffle(faults)
    print("faults, starting with the primary:", faults)
    damaged, isolated, killed = (
        [pod for pod, fault in zip(pods, faults, strict=True) if fault in kinds]
        for kinds in (["damage"], ["isolate"], ["kill", "damage"])
    )
    files = server_files(outages.kube, NAME)
    pids = {pod: files[pod].pid() for pod in pods}
    with outages.writing() as writes:
        time.sleep(choices.uniform(0, 2))
        for pod in isolated:
            outages.isolate(pod)
        for pod in damaged:
            files[pod].damage()
        for pod in killed:
            os.kill(pids[pod], signal.SIGKILL)
        outages.wait_until_responding(*(pod for pod in pods if pod not in damaged + isolated))
        wait_for(lambda: time.monotonic() - writes[-1].ended > 8 or topology(platform, NAME).is_whole, "the outage")

        # Like a user, pass only what the dry run asks for.
        decisions: dict[str, str] = {}
        dry = platform.run("repair-cluster", cluster=NAME)
        print(dry.outputs["plan"])
        if "accept=unreachable" in dry.outputs["plan"] and dry.phase == "Failed":
            decisions["accept"] = "unreachable"
        if asked := re.search(r"fenced=([\w,-]+)", "".join(dry.outputs["plan"].split())):
            assert set(asked[1].split(",")) == set(isolated)
            assert platform.run("repair-cluster", cluster=NAME, dry_run="false", **decisions).phase == "Failed"
            decisions["fenced"] = asked[1]
        done = platform.run("repair-cluster", cluster=NAME, dry_run="false", **decisions)
        if "planned to keep" in platform.logs(done):
            # The operator has forced a quorum on a member that was behind.
            done = platform.run("repair-cluster", cluster=NAME, dry_run="false", **decisions)
        assert done.phase == "Succeeded", platform.logs(done)
        print(done.outputs["plan"], done.outputs["summary"], sep="\n")
        count = len(writes)
        wait_for(lambda: len(writes) > count + 5, "writes after the repair")

        primary = done.outputs["new-primary"]
        lost = {write.id for write in list(writes)} - outages.rows(primary)
        for pod in {write.pod for write in writes if write.id in lost}:
            warnings = " ".join(done.outputs["plan"].partition("Could be lost:")[2].split())
            assert pod in warnings, f"{len(lost)} writes were lost without a warning about {pod}"

        for pod in isolated:
            # `fenced` promises that the server restarts before it reaches anything again.
            files[pod].damage()
            with suppress(OSError, AssertionError):
                os.kill(files[pod].pid(), signal.SIGKILL)
            outages.reconnect(pod)
        # Rebuild the members that can have other data, and let the rest return.
        for pod in pods:
            is_out = f"{pod} stays out" in done.outputs["summary"]
            if is_out and (pod == pods[0] or pod not in damaged + isolated):
                accept = "unreachable,divergence,errant-transactions,newer-data"
                platform.succeeds("rebuild-member", cluster=NAME, member=pod, accept=accept)
            elif pod in damaged + isolated:
                files[pod].undo_damage()
        outages.wait_until_responding(*pods)
        repair(outages)
        pods = outages.roles()
    assert_one_primary(writes)
    kept = {write.id for write in writes} - lost
    wait_for(lambda: all(kept <= outages.rows(pod) for pod in pods), "every member to have the writes")
