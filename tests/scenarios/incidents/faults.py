"""The faults from which incidents are made. Each takes a `Site`."""

import os
import secrets
import signal
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

from steps.backups.physical.seeding import recipient
from steps.clients.mysql.connection import ROUTER_RW_PORT, query, session
from steps.cluster.locks.hold import acquire_lock
from steps.cluster.locks.record import ClusterLock
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.policy.declaration import JOIN_GUARD
from steps.cluster.operations.join_guard_event import reconcile_guard_events
from steps.core.errors import StepError
from steps.core.threads import start_daemon
from tests.help.local.damage import crash, server_files
from tests.help.scenarios import resource_faults as resources
from tests.help.scenarios.cluster_health import lock_of
from tests.help.scenarios.platform_run import wait_for
from tests.help.scenarios.schedules import postponed
from tests.help.waiting import eventually
from tests.scenarios.incidents.site import APPLICATION

STOP = "STOP GROUP_REPLICATION"
COUNT = "UPDATE app.orders SET n = n + 1 WHERE id = 0"


def locked_out(setting):
    def fault(site):
        site.sql(site.primary, f"SET {setting}")
        assert not site.try_write()

    return fault


def offline_after_restart(site):
    site.sql(site.second, "SET PERSIST_ONLY offline_mode = ON")
    yield
    persisted = "SELECT 1 FROM performance_schema.persisted_variables WHERE variable_name = 'offline_mode'"
    assert not site.sql(site.second, persisted)


def read_lock(site):
    site.hold(site.primary, "FLUSH TABLES WITH READ LOCK")


def too_many_connections(site):
    for _ in range(50):
        client = site.stack.enter_context(session(site.kube.service_address(site.name), ROUTER_RW_PORT, APPLICATION))
        query(client, "BEGIN")  # These connections are in use, unlike those of a pool that leaks.
    site.sql(site.primary, "SET GLOBAL max_connections = 30")

    def recover():
        assert site.sql(site.primary, "SELECT @@max_connections") == [(230,)]
        site.sql(site.primary, "SET GLOBAL max_connections = DEFAULT")
        site.write()
        site.wait_for_operator()

    site.by_hand["Close the connections"] = recover


def backlog(site):
    holders = {pod: site.hold(pod, "FLUSH TABLES app.orders WITH READ LOCK") for pod in (site.second, site.third)}
    site.write()
    site.sql(site.primary, STOP)
    wait_for(lambda: getattr(site.topology().primary, "pod", "") in site.pods[1:], "the election")
    # Only the new primary's lock is part of the incident.
    [secondary] = [each for each in site.pods[1:] if each != site.topology().primary.pod]
    query(holders[secondary], "UNLOCK TABLES")


def changed_secret(site):
    name = site.kube.cluster(site.name).root_secret
    site.kube.patch("secrets", name, {"stringData": {"rootPassword": f"Aa1-{secrets.token_hex(8)}"}})


def password_changed_after_leak(site):
    leaked = root_credentials(site.kube, site.kube.cluster(site.name))
    site.sql(site.primary, "ALTER USER root IDENTIFIED BY 'Emergency-1'", "ALTER USER root DISCARD OLD PASSWORD")
    site.synchronize()
    yield
    assert not site.accepts(leaked)


def member_left(site):
    site.pause_operator()
    site.sql(site.third, STOP)


def outage(site):
    site.pause_operator()
    for pod in reversed(site.pods):
        site.sql(pod, STOP)


def errant_write(site):
    site.write_locally(site.third, f"INSERT INTO app.orders (id) VALUES (-{next(site.ids)})")
    yield
    assert not site.sql(site.primary, "SELECT id FROM app.orders WHERE id < 0")


def shifted_member(site):
    """Let a member apply a transaction twice, by imitating a rejoin by MySQL Shell at the worst time."""

    def write_during_join():
        with site.session(site.primary) as connection:
            members = "SELECT COUNT(*) FROM performance_schema.replication_group_members"
            eventually(lambda: query(connection, members) == [(3,)], "the join", 60, interval=0.01)
            for _ in range(3):
                query(connection, COUNT)

    def is_shifted():
        site.sql(site.third, STOP)
        site.sql(site.primary, *[COUNT] * 30, "SET gtid_next = 'AUTOMATIC:mysqlsh'", "DROP USER IF EXISTS absent")
        with ThreadPoolExecutor(1) as pool:
            writer = pool.submit(write_during_join)
            site.sql(site.third, "START GROUP_REPLICATION")
        writer.result()
        wait_for(lambda: site.topology().is_whole, "the member to be ONLINE")
        site.synchronize()
        return len({site.sql(pod, "SELECT @@gtid_executed")[0] for pod in site.pods}) > 1

    site.kube.label("innodbclusters", site.name, {JOIN_GUARD: "off"})
    try:
        assert not reconcile_guard_events(ClusterHandle(site.kube, site.name))
        site.pause_operator()
        assert any(is_shifted() for _ in range(6))
    finally:
        site.kube.label("innodbclusters", site.name, {JOIN_GUARD: "on"})
    site.paused.close()


def unlogged_change(site):
    site.write_locally(site.third, "SET sql_log_bin = 0", "DELETE FROM app.orders WHERE id = 0")


def unlogged_table(site):
    site.sql(site.primary, "SET sql_log_bin = 0", "CREATE TABLE app.prices (id INT PRIMARY KEY)")
    site.sql(site.primary, "SET sql_log_bin = 0", "INSERT INTO app.prices VALUES (1)")
    yield
    assert [site.sql(pod, "TABLE app.prices") for pod in site.pods] == [[(1,)]] * 3


def damaged_member(site):
    crash(site.kube, site.name, [site.third], damaged=[site.third])
    wait_for(lambda: len(site.topology().members) == 2, "the member to be expelled")


def outage_with_damaged_member(site):
    crash(site.kube, site.name, site.pods, damaged=[site.third])
    site.wait_until_responding(site.primary, site.second)


def lost_quorum(site):
    """Lose two members for good, while the survivor's sessions wait for the group."""
    site.sql(site.primary, "SET GLOBAL group_replication_consistency = 'BEFORE'")
    site.stack.callback(site.sql, site.primary, "SET GLOBAL group_replication_consistency = DEFAULT")
    crash(site.kube, site.name, site.pods[1:], damaged=site.pods[1:])
    wait_for(lambda: not site.topology().views[site.primary].has_quorum, "the quorum to be lost")


def crashed_primary(site):
    os.kill(server_files(site.kube, site.name)[site.primary].pid(), signal.SIGKILL)


def broken_channel(site):
    source = "SOURCE_HOST = '127.0.0.1', SOURCE_PORT = 1, SOURCE_USER = 'nobody'"
    site.sql(
        site.primary, f"CHANGE REPLICATION SOURCE TO {source} FOR CHANNEL 'old'", "START REPLICA FOR CHANNEL 'old'"
    )
    removal = ("STOP REPLICA FOR CHANNEL 'old'", "RESET REPLICA ALL FOR CHANNEL 'old'")
    site.by_hand["RESET REPLICA ALL"] = lambda: site.sql(site.primary, *removal)


def binlogs(site):
    resources.write_binlogs(site.platform, site.name)


def deleted_binlog(site):
    resources.delete_binlog(site.platform, site.primary)


def comparison(site):
    site.stack.enter_context(resources.running_comparison(site.platform, site.name))


def unfinished_rollback(site):
    resources.unfinished_rollback(site.platform, site.name, site.primary)
    yield
    site.platform.run_schedule("reap")


def _remove_fillers(site):
    for path in resources.datadir(site.platform, site.primary).glob("filler*"):
        path.unlink()


def full_volume(site):
    resources.write_binlogs(site.platform, site.name, 0)
    site.stack.callback(_remove_fillers, site)
    resources.fill_volume(site.platform, site.primary)
    resources.hang_commit(site.platform, site.primary)
    refused = site.platform.run("repair-cluster", cluster=site.name, dry_run="false")
    assert refused.phase == "Failed" and refused.next[0]["runbook"] in ("purge-binlogs", "resize-storage")


def crash_on_full_volume(site):
    resources.crash_on_full_volume(site.platform, site.primary)


def out_of_memory(site):
    resources.oom_crash_loop(site.platform, site.pods[-1])


def changed_router_password(site):
    user = site.kube.secret(f"{site.name}-router")["routerUsername"]
    site.sql(site.primary, f"ALTER USER '{user}' IDENTIFIED BY 'Emergency-2'")
    site.synchronize()


def locked_root(site):
    site.sql(site.primary, "ALTER USER root ACCOUNT LOCK")
    site.synchronize()
    site.by_hand["Unlock the account"] = lambda: (
        site.sql(site.primary, "ALTER USER root ACCOUNT UNLOCK"),
        site.synchronize(),
    )


def writable_secondary(site):
    site.sql(site.third, "SET GLOBAL read_only = OFF")
    site.by_hand["super_read_only = ON"] = lambda: site.sql(site.third, "SET GLOBAL super_read_only = ON")


def failed_applier(site):
    unlogged_change(site)
    site.sql(site.primary, COUNT)
    wait_for(lambda: site.topology().online == 2, "the member to leave")


def deleted_claim(site):
    site.kube.delete("persistentvolumeclaims", f"datadir-{site.primary}")


def stale_lock(site):
    site.stack.enter_context(postponed(site.kube, "reap"))
    acquire_lock(
        ClusterHandle(site.kube, site.name), ClusterLock("deleted-run", "switch-primary", "2026-01-01T00:00:00+00:00")
    )
    yield
    assert not lock_of(site.platform, site.name)


def pending_setting(site):
    for pod in site.pods:
        site.sql(pod, "SET PERSIST_ONLY ft_min_word_len = 3")
    yield
    assert [site.sql(pod, "SELECT @@ft_min_word_len") for pod in site.pods] == [[(3,)]] * 3


def running_clone(site):
    def clone():
        with suppress(StepError), site.session(site.third) as connection:
            recipient.clone_from(connection, site.topology().primary.address, 3306, site.admin)

    def finish():
        site.sql(site.third, "SET GLOBAL clone_max_data_bandwidth = 0")
        cloning.result(180)
        site.paused.close()
        site.wait_for_operator()

    member_left(site)
    site.sql(site.third, "SET GLOBAL clone_max_data_bandwidth = 1")
    cloning = start_daemon(clone)
    copying = "SELECT 1 FROM performance_schema.clone_progress WHERE stage = 'FILE COPY' AND state = 'In Progress'"
    wait_for(lambda: site.sql(site.third, copying), "the clone", 60)
    site.by_hand["until it has restarted and joined"] = finish
