"""Runs the test application on a cluster of the local platform, and checks that it has lost nothing."""

import io
import secrets
from contextlib import contextmanager

import zstandard
from mysql.connector import errorcode

from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.source import S3Source, read_all
from steps.clients.mysql.connection import ROUTER_RO_PORT, ROUTER_RW_PORT, SERVER_PORT, query
from tests.help.application.clients import ALL_HABITS, Application, Habit
from tests.help.application.schema import SCHEMA, UNINSTALL, install_statements
from tests.help.scenarios.cluster_health import topology
from tests.help.scenarios.platform_run import wait_for
from tests.help.scenarios.shop_writers import connect

_NEVER_EXPECTED = {errorcode.ER_ACCESS_DENIED_ERROR, errorcode.ER_NO_SUCH_TABLE, errorcode.ER_PARSE_ERROR}
SWITCH_IN_PROGRESS = 4094


@contextmanager
def application_on(platform, cluster, habits=ALL_HABITS, at_rest=lambda: None, **options):
    """Run the application during a block. Then check its event and its writes, call `at_rest`, and remove it."""
    router = platform.kube.service_address(cluster)
    password = secrets.token_hex()
    application = Application(
        [(router, ROUTER_RW_PORT)], [(router, ROUTER_RO_PORT)], password, habits=habits, **options
    )
    _administer(platform, cluster, install_statements(password))
    try:
        with application.running():
            wait_for_writes(application)
            yield application
            wait_for_writes(application)
        group = topology(platform, cluster)
        assert_no_write_is_lost(application, group)
        if Habit.EVENT in habits:
            assert_event_runs(application, group)
        assert not list(unexpected_errors(application.history))
        at_rest()
    finally:
        _administer(platform, cluster, UNINSTALL)


def unexpected_errors(history):
    switches = history.outages_with(SWITCH_IN_PROGRESS)
    for error in history.errors:
        # At the start, a secondary may not have the account and the tables yet.
        if error.habit == Habit.LONG_READ:
            continue
        # test_router_login.py shows that a Router denies every login during a switch.
        if error.number == errorcode.ER_ACCESS_DENIED_ERROR and any(error.at in switch for switch in switches):
            continue
        if error.number in _NEVER_EXPECTED:
            yield error


def wait_for_writes(application, count=5):
    wanted = len(application.history.acknowledged) + count
    wait_for(lambda: len(application.history.acknowledged) >= wanted, "the application to write")


def assert_no_write_is_lost(application, group):
    addresses = [(member.address, SERVER_PORT) for member in group.members]
    assert addresses, group.summary()
    wait_for(lambda: not any(map(application.missing_writes, addresses)), "all acknowledged writes on each member")


def assert_event_runs(application, group):
    primary = (group.primary.address, SERVER_PORT)
    runs = application.event_runs(primary)
    wait_for(lambda: application.event_runs(primary) > runs, "the application's event to run", 60)


def writes_in_dump(bucket, backup):
    """Return the IDs in a dump's copy of the application's ledger."""
    source = S3Source(bucket, backup_prefix(backup))
    found = set()
    for name in source.files():
        if name.startswith(f"{SCHEMA}@ledger") and name.endswith(".tsv.zst"):
            with zstandard.open(io.BytesIO(read_all(source, name)), "rt") as rows:
                found.update(map(int, rows))
    return found


def _administer(platform, cluster, statements):
    with connect(platform, cluster) as connection:
        for statement in statements:
            query(connection, statement)
