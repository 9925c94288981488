"""Tests of the accounts that a backup of some schemas contains."""

import re

import pytest

from steps.backups.dump_format.layout import USERS_SQL, backup_prefix
from steps.backups.dump_format.server_schema import Selection
from steps.runbooks.backup.job import BackupJob, back_up
from tests.help.backups.binlogs import sql
from tests.help.backups.recovery import recover_into
from tests.help.backups.server import alone, unique_cluster
from tests.help.mysql.group import ROOT, as_new
from tests.help.mysql.login import login_as
from tests.help.mysql.login_loop import accepts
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


@pytest.mark.variation
@pytest.mark.parametrize(
    ("exclude", "withheld"),
    [
        ("tx1", {"neighbor"}),
        ("t_1", {"exact", "on_column", "on_routine", "reader", "team", "worker"}),
        ("t_1.*", {"exact", "on_column", "on_routine", "reader", "team", "worker"}),
        ("t_1.t", {"on_column", "reader", "team", "worker"}),
        ("absent", set()),
    ],
)
def test_exclude_leaves_out_the_hashes_of_accounts_with_only_excluded_data(dumped, server, bucket, exclude, withheld):
    sql(
        server,
        "CREATE TABLE t_1.other (id INT PRIMARY KEY)",
        "GRANT ALL ON tx1.* TO dba",
        "GRANT PROCESS ON *.* TO exact",
    )
    selection = Selection(exclude=(exclude,), exclude_users=("root", "repl"))
    manifest, _ = back_up(BackupJob(alone(server.address, unique_cluster()), ROOT, bucket, "tiphys", selection, 1))
    text = bucket.get(backup_prefix(manifest.name) + USERS_SQL).decode()
    hashes = sql(server, "SELECT CAST(user AS CHAR), CAST(RIGHT(authentication_string, 40) AS CHAR) FROM mysql.user")
    absent = {user for user, digest in hashes if digest not in text and digest.encode().hex().upper() not in text}
    assert absent & (NEEDED | OTHERS | {"dba"}) == withheld
    assert set(re.findall(r"EXISTS `(\w+)`.* ACCOUNT LOCK", text)) == withheld
    assert len(manifest.inexact) == len(withheld)


@pytest.mark.variation
@pytest.mark.parametrize("plugin", ["caching_sha2_password", "sha256_password"])
def test_replay_finds_the_account_of_an_excluded_schema_and_no_password_works(source, copy, plugin):
    source.commit(
        "CREATE SCHEMA payroll",
        f"CREATE USER clerk IDENTIFIED WITH {plugin} BY 'first' COMMENT 'ACCOUNT UNLOCK'",
        "GRANT ALL ON payroll.* TO clerk",
    )
    source.back_up(exclude=("payroll",))
    source.commit("ALTER USER clerk ACCOUNT UNLOCK", "GRANT SELECT ON app.* TO clerk")
    assert recover_into(copy, source).verdict == "complete"
    assert not any(accepts(copy.address, login_as("clerk", password)) for password in ("first", ""))
    assert (
        "ACCOUNT UNLOCK"
        in sql(copy, "SELECT attribute FROM information_schema.user_attributes WHERE user = 'clerk'")[0][0]
    )
