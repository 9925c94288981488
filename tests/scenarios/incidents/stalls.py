"""The faults with which every member stays ONLINE. Each takes a `Site`."""

import socket
from contextlib import suppress

from steps.clients.mysql.connection import ROUTER_RO_PORT, ROUTER_RW_PORT, query, session
from steps.cluster.health.stalls.waits import STALL_SECONDS
from steps.cluster.state.activity.load import IDLE_SECONDS, MEMBER_ACTION
from steps.core.errors import Temporary
from steps.core.threads import start_daemon
from tests.help.scenarios.platform_run import wait_for
from tests.scenarios.incidents.site import APPLICATION

PENDING = "SELECT 1 FROM performance_schema.metadata_locks WHERE lock_status = 'PENDING'"
DISABLE_ACTION = f"SELECT group_replication_disable_member_action('{MEMBER_ACTION}', 'AFTER_PRIMARY_ELECTION')"


def _client(site, *statements, port=ROUTER_RW_PORT):
    """Run statements through the Router, and keep the connection until the incident has ended."""
    address = site.kube.service_address(site.name)
    connection = site.stack.enter_context(session(address, port, APPLICATION, timeout=30, read_timeout=900))
    for statement in statements:
        query(connection, statement)
    return connection


def _waiter(site, statement):
    connection = _client(site, "SET innodb_lock_wait_timeout = 900")
    result = start_daemon(lambda: query(connection, statement))
    _wait_until_old(site, site.primary, f"info = '{statement}'", 1)
    return result


def _wait_until_old(site, pod, condition, seconds):
    sql = f"SELECT 1 FROM performance_schema.processlist WHERE {condition} AND time >= {seconds}"
    wait_for(lambda: site.sql(pod, sql), f"a session with {condition}")


def _set_global(site, name, value):
    site.sql(site.primary, f"SET GLOBAL {name} = {value}")
    site.stack.callback(site.sql, site.primary, f"SET GLOBAL {name} = DEFAULT")


def bystander(site):
    """Keep a transaction open that has no part in the incident."""
    connection = _client(site, "BEGIN", "TABLE app.notes")
    yield
    query(connection, f"INSERT INTO app.notes VALUES ({next(site.ids)})")
    query(connection, "COMMIT")


def lock_pile_up(site):
    _client(site, "BEGIN", "TABLE app.stock")
    waiters = [_waiter(site, "ALTER TABLE app.stock FORCE"), *(_waiter(site, "TABLE app.stock") for _ in range(20))]
    _wait_until_old(site, site.primary, "info LIKE 'ALTER%'", STALL_SECONDS)
    yield
    assert not any(each.exception(60) for each in waiters)


def forgotten_transaction(site):
    _client(site, "BEGIN", "UPDATE app.stock SET n = -1")
    waiter = _waiter(site, "UPDATE app.stock SET n = n + 1")
    _wait_until_old(site, site.primary, "info LIKE 'UPDATE%'", STALL_SECONDS)
    yield
    assert waiter.exception(60) is None


def flow_control(site):
    _set_global(site, "group_replication_flow_control_applier_threshold", 10)
    _client(site, "LOCK TABLES app.stock READ", port=ROUTER_RO_PORT)
    writer = _client(site, *["UPDATE app.stock SET n = n + 1"] * 30)
    _wait_until_old(site, site.primary, f"id = {_server_id(writer)}", 3)


def _server_id(connection):
    return query(connection, "SELECT CONNECTION_ID()")[0][0]


def _leak(site):
    last = None
    with suppress(Temporary):
        while True:
            last = _server_id(_client(site))
    assert not site.try_write()
    _wait_until_old(site, site.primary, f"id = {last}", IDLE_SECONDS)


def leaking_pool(site):
    _set_global(site, "max_connections", 50)
    _leak(site)


def no_free_connection(site):
    [(_, connected)] = site.sql(site.primary, "SHOW STATUS LIKE 'Threads_connected'")
    # The sessions that have waited stay in their pool, so the limit is restored once they can go on.
    admin = site.stack.enter_context(site.session(site.primary))
    query(admin, f"SET GLOBAL max_connections = {connected}")

    def restore():
        wait_for(lambda: not query(admin, PENDING), "the cure", 900)
        query(admin, "SET GLOBAL max_connections = DEFAULT")

    restored = start_daemon(restore)
    yield
    restored.result(60)


def full_router(site):
    _set_global(site, "max_connections", 2000)
    _leak(site)


def blocked_host(site):
    def greeting(*, answer=b""):
        [router] = [pod["status"]["podIP"] for pod in site.kube.routers(site.name)]
        host = f"{router.rsplit('.', 2)[0]}.250.10"
        with socket.create_connection((router, ROUTER_RW_PORT), 30, (host, 0)) as monitor:
            packet = monitor.recv(200)
            monitor.sendall(answer)
            return packet

    def wait_for_router():
        wait_for(lambda: len(site.kube.routers(site.name)) == 1 and site.try_write(), "the new Router")
        site.wait_for_operator()

    assert any(b"Too many connection errors" in greeting(answer=b"GET / HTTP/1.0\r\n\r\n") for _ in range(200))
    site.by_hand["Correct the monitor"] = wait_for_router
    yield
    assert b"Too many connection errors" not in greeting()


def disabled_member_action(site):
    site.sql(site.primary, DISABLE_ACTION)
    yield
    disabled = "SELECT 1 FROM performance_schema.replication_group_member_actions WHERE NOT enabled"
    assert not any(site.sql(pod, disabled) for pod in site.pods)


def write_fence(site):
    site.sql(site.primary, "SET GLOBAL super_read_only = ON")
    refused = site.platform.run("repair-cluster", cluster=site.name, dry_run="false")
    assert refused.phase == "Failed" and not site.try_write()
    site.by_hand["no other cluster takes"] = lambda: None
