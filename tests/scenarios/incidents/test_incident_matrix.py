"""Causes incidents on real servers, and ends each one by following the output `next`.

Run pytest with `-s` to see the advice, and the number of runs for each incident.
"""

import itertools
from contextlib import ExitStack

import pytest

from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.policy.declaration import JOIN_GUARD
from steps.cluster.operations.join_guard_event import reconcile_guard_events
from tests.help.orchestration.notify import receiving, secret
from tests.help.scenarios.platform_run import UNSYNCED, wait_for
from tests.help.scenarios.resource_faults import MEMORY, limited_cluster
from tests.help.suite.selection import soak_but
from tests.scenarios.incidents import faults as f
from tests.scenarios.incidents import stalls as s
from tests.scenarios.incidents.automatic import allowing_repairs, repair_after
from tests.scenarios.incidents.driver import end_incident
from tests.scenarios.incidents.site import Site

pytestmark = [pytest.mark.both_versions, pytest.mark.timeout(1500)]

REPAIR, ROTATE, BACKUP, REBUILD = "repair-cluster", "rotate-credentials", "backup", "rebuild-member"
PURGE, RESIZE, RESOURCES = "purge-binlogs", "resize-storage", "set-resources"
END = "end-sessions"
READ_ONLY = f.locked_out("GLOBAL read_only = ON")

CLUSTERS = {"small": {}, "small-one": {"servers": 1}, "tight": {"memory": MEMORY}}
CLUSTERS["tight-one"] = {"memory": MEMORY, "servers": 1}

# The kind of cluster, the faults, the check that must be the first finding, and the runbooks that must run.
INCIDENTS = {
    "read-only": ("plain", [READ_ONLY], "lock-out", [REPAIR]),
    "super-read-only": ("plain", [f.locked_out("GLOBAL super_read_only = ON")], "lock-out", [REPAIR]),
    "offline-mode": ("plain", [f.locked_out("PERSIST offline_mode = ON")], "lock-out", [REPAIR]),
    "offline-after-restart": ("plain", [f.offline_after_restart], "lock-out", [REPAIR]),
    "read-only-transactions": ("plain", [f.locked_out("GLOBAL transaction_read_only = ON")], "lock-out", [REPAIR]),
    "init-connect": ("plain", [f.locked_out("PERSIST init_connect = 'CALL absent.audit()'")], "lock-out", [REPAIR]),
    "read-lock": ("plain", [f.read_lock], "read lock", [END]),
    "stall:lock-pile-up": ("plain", [s.bystander, s.lock_pile_up], "lock waits", [END]),
    "stall:lock-pile-up+full": ("plain", [s.bystander, s.lock_pile_up, s.no_free_connection], "lock waits", [END]),
    "stall:leaking-pool": ("plain", [s.bystander, s.leaking_pool], "connections", [END]),
    "stall:flow-control": ("plain", [s.bystander, s.flow_control], "flow control", [END]),
    "stall:forgotten-transaction": ("plain", [s.bystander, s.forgotten_transaction], "lock waits", [END]),
    "stall:blocked-host": ("plain", [s.blocked_host], "blocked hosts", []),
    "stall:full-router": ("plain", [s.bystander, s.full_router], "router connections", [END]),
    "stall:member-action": ("plain", [s.bystander, s.disabled_member_action], "write fence", [REPAIR]),
    "stall:write-fence": ("plain", [s.bystander, s.disabled_member_action, s.write_fence], "write fence", []),
    "too-many-connections": ("plain", [f.too_many_connections], "", []),
    "broken-channel": ("plain", [f.broken_channel], "", []),
    "changed-secret": ("plain", [f.changed_secret], "root Secret", [ROTATE]),
    "leaked-password": ("plain", [f.password_changed_after_leak], "root Secret", [ROTATE]),
    "read-only+changed-secret": ("plain", [READ_ONLY, f.changed_secret], "lock-out", [REPAIR, ROTATE]),
    "member-left": ("plain", [f.member_left], "members", [REPAIR]),
    "outage": ("plain", [f.outage], "quorum", [REPAIR]),
    "outage+changed-secret": ("plain", [f.outage, f.changed_secret], "root Secret", [REPAIR, ROTATE]),
    "backlog": ("plain", [f.backlog], "backlog", [END]),
    "outage+errant-write": ("plain", [f.outage, f.errant_write], "quorum", [REPAIR, BACKUP, REBUILD]),
    "errant-write": ("plain", [f.member_left, f.errant_write], "errant transactions", [BACKUP, REBUILD]),
    "shifted-member": ("plain", [f.shifted_member], "", [BACKUP, REBUILD]),
    "rows-of-a-secondary": ("plain", [f.unlogged_change], "", [BACKUP, REBUILD]),
    "rows-of-the-primary": ("plain", [f.unlogged_table], "", [REBUILD, REBUILD]),
    "crashed-primary": ("plain", [f.crashed_primary], "", []),
    "damaged-member+changed-secret": ("plain", [f.damaged_member, f.changed_secret], "root Secret", [ROTATE, REBUILD]),
    "outage+damaged-member": ("plain", [f.outage_with_damaged_member], "quorum", [REPAIR, REBUILD]),
    "lost-quorum": ("plain", [f.lost_quorum], "quorum", [REPAIR, REBUILD, REBUILD]),
    "router-password": ("plain", [f.changed_router_password], "Router Secret", [ROTATE]),
    "locked-root": ("plain", [f.locked_root], "root Secret", []),
    "writable-secondary": ("plain", [f.writable_secondary], "writers", []),
    "deleted-claim": ("plain", [f.deleted_claim], "deleted claim", ["switch-primary", REBUILD]),
    "stale-lock": ("plain", [f.stale_lock], "notes", ["reap-once"]),
    "pending-setting": ("plain", [f.pending_setting], "pending settings", ["rolling-restart"]),
    "running-clone": ("plain", [f.running_clone], "clone", []),
    "failed-applier": ("plain", [f.failed_applier], "divergence", [REBUILD]),
    "full-volume+deleted-binlog": ("small", [f.binlogs, f.deleted_binlog, f.full_volume], "disk", [PURGE]),
    "full-volume+comparison": ("small", [f.binlogs, f.comparison, f.full_volume], "disk", [PURGE]),
    "full-volume+rollback": ("small", [f.unfinished_rollback, f.full_volume], "disk", [RESIZE]),
    "crash-on-full-volume": ("small-one", [f.crash_on_full_volume], "disk", [RESIZE]),
    "out-of-memory": ("tight", [f.out_of_memory], "memory", [RESOURCES]),
    "only-server-out-of-memory": ("tight-one", [f.out_of_memory], "memory", [RESOURCES]),
}
QUICK = ("init-connect", "read-only+changed-secret", "member-left", "stall:lock-pile-up")


class Sites:
    """Keeps one cluster for as long as the incidents need its kind and leave it healthy."""

    def __init__(self, platform):
        self.platform, self.stack, self.kind, self.numbers = platform, ExitStack(), None, itertools.count()

    def get(self, kind):
        if kind != self.kind:
            self.stack.close()
            name = f"oncall{next(self.numbers)}"
            if kind in CLUSTERS:
                self.stack.enter_context(limited_cluster(self.platform, name, **CLUSTERS[kind]))
                self.platform.kube.label("innodbclusters", name, {JOIN_GUARD: "on"})  # As deploy-cluster does.
                wait_for(
                    lambda: not reconcile_guard_events(ClusterHandle(self.platform.kube, name)), "the guard's events"
                )
            else:
                self.platform.succeeds("deploy-cluster", cluster=name, routers=1, mycnf=UNSYNCED)
                self.stack.callback(self.platform.kube.delete, "innodbclusters", name)
            self.site = Site(self.platform, name)
        self.kind = None
        return self.site


@pytest.fixture(scope="module")
def sites(platform):
    found = Sites(platform)
    with found.stack:
        yield found


@pytest.mark.variation
@pytest.mark.parametrize("name", soak_but(QUICK, INCIDENTS))
def test_first_advice_ends_the_incident(sites, name):
    kind, faults, cause, cures = INCIDENTS[name]
    site = sites.get(kind)
    with site.incident():
        # A fault that yields has checks of its own for the end of the incident.
        checks = [each for fault in faults if (each := fault(site)) and next(each) is None]
        runs, followed = end_incident(site, "compare-members" if name.startswith("rows-") else "check-cluster")
        for each in checks:
            next(each, None)
    sites.kind = kind
    steps = [entry.get("runbook", "by hand") for entry in followed]
    print(f"incident {name}: {len(runs)} runs: {', '.join(steps)}", flush=True)
    submitted = [entry.get("runbook") for entry in followed if "discard-old" not in entry.get("parameters", ())]
    assert [each for each in submitted if each in {*cures, REBUILD}] == cures
    assert not site.by_hand or "by hand" in steps
    assert not cause or runs[0].outputs["summary"].startswith(f"{site.name}: {cause}:")


HEALED = {"member-left", "outage", *(name for name in INCIDENTS if "full-volume" in name)}


@pytest.mark.variation
@pytest.mark.parametrize("name", soak_but(["read-only"], INCIDENTS))
def test_automatic_repair_ends_the_incident_or_leaves_it_to_a_person(sites, name):
    kind, faults, cause, _ = INCIDENTS[name]
    site = sites.get(kind)
    with site.incident():
        checks = [each for fault in faults if (each := fault(site)) and next(each) is None]
        with allowing_repairs(site):
            result = repair_after(site, "incident-report", cluster=site.name, wait_seconds=0).outputs
        print(f"automatic {name}: {result['outcome']}: {result['summary']}", flush=True)
        if " succeeded: " in result["summary"]:
            site.paused.close()
        acknowledged = set(site.acknowledged)
        _, followed = end_incident(site, "compare-members" if name.startswith("rows-") else "check-cluster")
        for each in checks:
            next(each, None)
    sites.kind = kind
    assert acknowledged <= site.acknowledged, "a row was lost"
    # After a crash, the operator and the repair race, because the test has shortened the wait.
    assert (result["outcome"] == "healed") == (name in HEALED) or name == "crashed-primary"
    assert cause != "lock-out" or ("on purpose" in result["summary"] and followed[0]["runbook"] == REPAIR)


@pytest.mark.variation
def test_automatic_repair_needs_approval_only_on_a_protected_cluster(sites):
    site = sites.get("plain")
    kube, platform = site.kube, site.platform
    with site.incident(), allowing_repairs(site), receiving() as receiver:
        kube.create("secrets", secret(receiver.url("/")))
        site.stack.callback(kube.delete, "secrets", "tiphys-notify")
        f.member_left(site)
        assert repair_after(site, "check-all-clusters-once").outputs["outcome"] == "healed"
        [message] = [each["message"] for each in receiver.at("/") if "has ended the incident" in each["title"]]
        assert "3 of 3 members are ONLINE" in message and f"The repair will rejoin {site.third}" in message

        kube.label("innodbclusters", site.name, {"tiphys.dev/protected": "on"})
        site.sql(site.third, f.STOP)
        waiting = repair_after(site, "incident-report", cluster=site.name)
        assert waiting.outputs["outcome"] == "waiting" and not site.topology().is_whole
        command = waiting.next[0]["manual"].splitlines()[-1].split()
        assert platform.tiphys(*command[1:]).returncode == 0
        assert platform.ended(command[2]).phase == "Succeeded" and site.topology().is_whole
    sites.kind = "plain"
