"""The runs of the soak test with an application, and their distribution among the seeds.

A case is a function that gets a `BusyRuns`. A new runbook gets the case `usual` without an edit.
"""

import json
import secrets
from functools import partial

from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.manifest import MANIFEST
from steps.backups.dump_format.source import S3Source, read_all
from steps.clients.kube.pods import name_of
from steps.clients.mysql.connection import ROUTER_RW_PORT, SERVER_PORT, query
from steps.cluster.model.policy.declaration import JOIN_GUARD
from steps.core.runbook import declarations
from tests.help.application.clients import BLOCKED_SECONDARIES, Application
from tests.help.application.schema import SCHEMA, install_statements
from tests.help.backups.keys import without_key
from tests.help.mysql.moving_shop import sql
from tests.help.scenarios.busy_cluster import (
    assert_event_runs,
    assert_no_write_is_lost,
    wait_for_writes,
    writes_in_dump,
)
from tests.help.scenarios.platform_run import UNSYNCED, wait_for
from tests.help.scenarios.shop_writers import connect
from tests.scenarios.conformance.conformance_situations import QUICK_DRILL, SITUATIONS, Situation, approving_cut_overs

SEEDS_FOR_ALL_CASES = 20
WITHOUT_MYSQL = {
    "dispatch-alerts",
    "dispatch-failure",
    "mirror-backups",
    "notify-test",
    "postpone-expiry",
    "prune-backups",
    "start-for-clusters",
    "start-game-days",
}
"""The runbooks that only start other runs, send messages, or change the bucket or an annotation."""
WITH_TWO_SITES = {"create-standby", "demote-cluster", "follow-archive", "promote-standby"}
"""The runbooks that tests/scenarios/standby runs beside the application."""
LEAVE_NO_CLUSTER = {"delete-cluster"}
"""The runbooks after which there is no cluster to check. tests/scenarios/e2e/test_copies.py has their cases."""


def no_member(_subject):
    return []


def primary(subject):
    return [subject.wait_until_healthy().primary.pod]


def all_members(subject):
    return [name_of(pod) for pod in subject.kube.servers(subject.name)]


def members_on_primary_node(subject):
    nodes = {name_of(pod): pod["spec"]["nodeName"] for pod in subject.kube.servers(subject.name)}
    [drained] = [nodes[pod] for pod in primary(subject)]
    return [pod for pod, node in nodes.items() if node == drained]


def usual(runbook, parameters=None, leaving=no_member, failing=no_member):
    """Return a case that runs a runbook with `parameters`, or else in its situation of the conformance test."""

    def case(runs):
        situation = Situation(parameters or {})
        if parameters is None and runbook in SITUATIONS:
            situation = SITUATIONS[runbook](runs.subject, runs.cleanup)
        with runs.beside_application(leaving(runs.subject), failing(runs.subject)):
            runs.run(runbook, situation.parameters)
        wait_for(situation.is_done, "the cluster to be as requested")

    return case


def drill(fault, leaving=no_member):
    return usual("failover-drill", {"fault": fault, **QUICK_DRILL}, leaving)


def drain(switchover_first):
    def case(runs):
        leaving = members_on_primary_node(runs.subject)
        with runs.beside_application(leaving):
            done = runs.run(
                "node-drain-drill", {"switchover-first": switchover_first, "hold-seconds": 1, **QUICK_DRILL}
            )
            # After the drain, `spread-members` evicts a secondary that shares a node.
            moves = [line for line in runs.platform.logs(done).splitlines() if "member-moved" in line]
            leaving += [pod for pod in all_members(runs.subject) if any(pod in move for move in moves)]

    return case


def checked_backup(runs, method="tiphys"):
    """Take a backup, and check that it has the writes that were acknowledged before, or says that it lacks some."""
    bucket = runs.subject.bucket
    acknowledged = set(runs.application.history.acknowledged)
    with connect(runs.platform, runs.subject.name) as connection:
        [(committed,)] = query(connection, "SELECT @@gtid_executed")
        done = runs.run("backup", {"method": method})
        name = done.outputs["backup"]
        if method == "physical":
            copied = json.loads(read_all(S3Source(bucket, backup_prefix(name)), MANIFEST))["gtidExecuted"]
            [(missing,)] = query(connection, "SELECT GTID_SUBTRACT(%s, %s)", [committed, copied])
        else:
            missing = acknowledged - writes_in_dump(bucket, name)
    assert not missing or done.outputs.get("behind"), f"{name} lacks {missing}"
    return name


def backup(runs, method):
    with runs.beside_application(opening=BLOCKED_SECONDARIES):
        checked_backup(runs, method)


def operator_backup(runs):
    """Back up without the key. The operator cannot encrypt, so its method is refused if there is one."""
    with without_key(runs.subject.kube):
        backup(runs, "operator")


def verify_backup(runs):
    runs.cleanup.callback(runs.subject.shop.archive, "off")
    with runs.beside_application():
        name = checked_backup(runs)
        runs.subject.shop.archive("on")
        runs.subject.shop.wait_until_archived()
        runs.run("schedule-binlogs-once")
        runs.run("verify-backup", {"backup": name, "compare": "source"})


def rehearse_migration(runs):
    with runs.beside_application():
        name = checked_backup(runs)
        migration = {"database": runs.subject.shop.schema, "sql": "CREATE TABLE rehearsed (id INT PRIMARY KEY)"}
        runs.run("rehearse-migration", {"backup": name, **migration})


def restore(runs):
    """Replace the table that the application locks."""
    with runs.beside_application():
        done = runs.run("restore", {"backup": checked_backup(runs), "tables": f"{SCHEMA}.stock", "replace": "true"})
    runs.subject.shop.commit(f"DROP SCHEMA {done.outputs['aside']}")


def scale_cluster(runs):
    """Add a server, and remove it while it is the primary."""
    added = f"{runs.subject.name}-3"
    with runs.beside_application([added]):
        runs.run("scale-cluster", {"servers": 4})
        runs.run("switch-primary", {"to": added})
        runs.run("scale-cluster", {"servers": 3, "delete-claims": "true"})


def rebuild_member(runs):
    situation = SITUATIONS["rebuild-member"](runs.subject, runs.cleanup)
    # If the operator adds the new server before the clone starts, it leaves a second time.
    with runs.beside_application([situation.parameters["member"]] * 2):
        runs.run("rebuild-member", situation.parameters)
    assert situation.is_done()


def repair_cluster(runs):
    with runs.beside_application(all_members(runs.subject)):
        situation = SITUATIONS["repair-cluster"](runs.subject, runs.cleanup)
        runs.run("repair-cluster", situation.parameters)
        situation.heal()


def guard_joins(runs):
    """Run the guard, which ends when its label is turned off."""
    label = partial(runs.subject.kube.label, "innodbclusters", runs.subject.name)
    with runs.beside_application():
        guard = runs.platform.submit("guard-joins", cluster=runs.subject.name)
        wait_for_writes(runs.application, 100)
        label({JOIN_GUARD: "off"})
        assert runs.platform.ended(guard).phase == "Succeeded"
        runs.run("guard-joins", {"remove": "true"})


def move_in(runs):
    move = SITUATIONS["migrate-in"](runs.subject, runs.cleanup)
    move_application(runs, move.subject, move.parameters["source"])


def move_application(runs, new, source):
    """Move the application from the server in Secret `source` into a new cluster. It writes to whichever lets it."""
    host = new.kube.secret(source)["host"]
    password = secrets.token_hex()
    sql(host, *install_statements(password))
    addresses = [(host, SERVER_PORT), (new.kube.service_address(new.name), ROUTER_RW_PORT)]
    runs.application = Application(addresses, addresses, password, seed=runs.seed)
    with runs.application.running(), approving_cut_overs(new):
        runs.run("migrate-in", {"cluster": new.name, "source": source})
        runs.run("cut-over", {"cluster": new.name})
        wait_for_writes(runs.application)
    group = new.wait_until_healthy()
    assert_no_write_is_lost(runs.application, group)
    assert_event_runs(runs.application, group)


# A case's name lists its runbooks with "+" between them. A variant follows after ":".
MEASURING = {
    "rolling-restart": usual("rolling-restart", leaving=all_members),
    "failover-drill:crash": drill("crash", primary),
    "failover-drill:switchover": drill("switchover"),
    "node-drain-drill:switchover-first": drain("true"),
    "scale-cluster+switch-primary": scale_cluster,
    "failover-drill:partition": usual("failover-drill", leaving=primary, failing=primary),
    "set-resources": usual("set-resources", leaving=all_members),
    "node-drain-drill": drain("false"),
    "migrate-in+cut-over": move_in,
    "failover-drill:delete-pod": drill("delete-pod", primary),
    "upgrade-cluster": usual("upgrade-cluster", leaving=all_members),
}
"""The slow cases that report a downtime. A seed that has none of them switches the primary."""
SPECIAL = {
    "backup": partial(backup, method="tiphys"),
    "backup:operator": operator_backup,
    "backup:physical": partial(backup, method="physical"),
    "backup+rehearse-migration": rehearse_migration,
    "backup+restore": restore,
    "backup+archive-binlogs+schedule-binlogs-once+verify-backup": verify_backup,
    # The application's own locks can last long enough to be a critical stall.
    "check-cluster": usual("check-cluster", {"fail-on": "never"}),
    "deploy-cluster": usual("deploy-cluster", {"mycnf": UNSYNCED}),
    "guard-joins": guard_joins,
    "load-sample-data": usual("load-sample-data", {"rows": 2000, "replace": "true"}),
    "rebuild-member": rebuild_member,
    "repair-cluster": repair_cluster,
    "rotate-credentials": usual("rotate-credentials", {"accounts": "root,operator,router"}),
}


def runbooks_of(cases):
    return {runbook for name in cases for runbook in name.partition(":")[0].split("+")}


def other_cases():
    """Return all cases that are not in `MEASURING`."""
    remaining = (
        declarations().keys() - WITHOUT_MYSQL - WITH_TWO_SITES - LEAVE_NO_CLUSTER - runbooks_of(MEASURING | SPECIAL)
    )
    return SPECIAL | {runbook: usual(runbook) for runbook in remaining}


def share_of(seed):
    """Return the cases of a seed by name. Any `SEEDS_FOR_ALL_CASES` consecutive seeds have all cases."""
    others = other_cases()
    position = (seed - 1) % SEEDS_FOR_ALL_CASES
    share = {name: others[name] for name in sorted(others)[position::SEEDS_FOR_ALL_CASES]}
    # The slow cases are spread evenly. The last seed has the upgrade, after which the cluster cannot be reused.
    slow = {
        name: case
        for number, (name, case) in enumerate(MEASURING.items(), 1)
        if number * SEEDS_FOR_ALL_CASES // len(MEASURING) == position + 1
    }
    return share | (slow or {"switch-primary": usual("switch-primary")})
