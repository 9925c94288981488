"""Tests of the accounts that a backup of some schemas contains."""

import re

import pytest

from steps.backups.dump_format.layout import USERS_SQL, backup_prefix
from steps.backups.dump_format.server_schema import Selection
from steps.runbooks.backup.job import BackupJob, back_up
from tests.help.backups.binlogs import sql
from tests.help.backups.server import alone, unique_cluster
from tests.help.mysql.group import ROOT, as_new
from tests.help.mysql.tenants import NEEDED, OTHERS, TENANTS


@pytest.fixture
def dumped(server, bucket):
    """Returns the user names in a new backup."""

    def users(**filters):
        selection = Selection(exclude_users=("root", "repl"), **filters)
        manifest, _ = back_up(BackupJob(alone(server.address, unique_cluster()), ROOT, bucket, "tiphys", selection, 1))
        text = bucket.get(backup_prefix(manifest.name) + USERS_SQL).decode()
        return set(re.findall(r"CREATE USER IF NOT EXISTS `(\w+)`", text))

    as_new(server)
    sql(server, *TENANTS)
    yield users
    sql(server, "SET GLOBAL partial_revokes = OFF")
    as_new(server)


def test_backup_with_include_has_only_the_accounts_of_its_schemas(dumped):
    assert dumped(include=("t_1",)) == NEEDED


@pytest.mark.variation
@pytest.mark.parametrize("exclude", [(), ("tx1",)])
def test_backup_on_which_binlogs_can_be_replayed_has_all_accounts(dumped, exclude):
    assert dumped(exclude=exclude) == NEEDED | OTHERS | {"dba"}


@pytest.mark.variation
def test_grants_are_not_patterns_with_partial_revokes(dumped, server):
    sql(server, "SET GLOBAL partial_revokes = ON")
    assert dumped(include=("t_1",)) == NEEDED - {"exact", "pattern"}
