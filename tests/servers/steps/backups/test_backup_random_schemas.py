"""Random schemas and accounts are unchanged after a backup and a restore, and verify-backup agrees.

Each run uses a new seed, which is printed on failure. Set ``TIPHYS_SEED`` to repeat it, and ``TIPHYS_ROUNDS`` to run
more rounds.
"""

import os
import random
from collections.abc import Iterable, Iterator, Sequence
from typing import Any

import pytest

from steps.backups.comparison.definitions import compare_definitions
from steps.backups.comparison.inventory import compare_accounts
from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.metadata import read_plan
from steps.backups.dump_format.server_schema import Selection
from steps.backups.dump_format.source import S3Source
from steps.backups.loading.rows import Target
from steps.backups.restoring.load import restore_from
from steps.clients.mysql.connection import NO_CLIENT_LIMITS, query, session
from steps.clients.s3.bucket import Bucket
from steps.cluster.operations import partial_revokes
from steps.runbooks.backup.job import BackupJob, back_up
from tests.help.backups.server import alone, unique_cluster
from tests.help.mysql.group import MEMBER, ROOT, Server
from tests.help.mysql.random_schema_setup import REGRESSIONS, SEED, TARGET_SETTINGS, clear
from tests.help.mysql.random_schemas import RandomSchema
from tests.help.mysql.server_state import as_restored, differences, read_state

ROUNDS = int(os.environ.get("TIPHYS_ROUNDS", "5"))
SCHEMAS_PER_ROUND = 6


@pytest.fixture
def admin(server: Server) -> Iterator[Any]:
    with session(MEMBER, 3306, ROOT, read_timeout=120) as connection:
        yield connection
        clear(connection)


def round_trip(admin: Any, bucket: Bucket, statements: Iterable[str], settings: Sequence[str] = ()) -> None:
    """Run `statements`, take a backup, restore it into the emptied server, and check that nothing has changed.

    `settings` changes global variables before the restore.
    """
    query(admin, "SET GLOBAL partial_revokes = ON, GLOBAL log_bin_trust_function_creators = ON")
    with session(MEMBER, 3306, ROOT, read_timeout=120) as connection:
        for statement in statements:
            print(f"{statement:.500};")
            query(connection, statement)
    before = read_state(MEMBER, ROOT.user, ROOT.password)
    # Grants on dropped tables and columns cannot be restored, because GRANT requires the object to exist.
    expected = {key: value for key, value in as_restored(before).items() if key[-1] != "dropped"}
    topology = alone(MEMBER, unique_cluster())
    backup, _ = back_up(
        BackupJob(topology, ROOT, bucket, "tiphys", Selection(exclude_users=("root", "repl")), parallel=2)
    )
    clear(admin)
    for setting in settings:
        query(admin, f"SET GLOBAL {setting}")
    source = S3Source(bucket, backup_prefix(backup.name))
    restore_from(source, Target(MEMBER, ROOT), name=backup.name, only=[], parallel=2)
    problems = [f"not restored: {row}" for row in query(admin, "SELECT kind, name, reason FROM tiphys.restore_missing")]
    problems += differences(expected, read_state(MEMBER, ROOT.user, ROOT.password))
    with session(MEMBER, 3306, ROOT, read_timeout=120) as connection:
        query(connection, f"SET SESSION {NO_CLIENT_LIMITS}")
        plan = read_plan(source)
        for found in (*compare_definitions(connection, plan).values(), compare_accounts(connection, plan, [ROOT.user])):
            problems += [f"verify-backup: {each}" for each in found]
    assert not problems, "\n".join(problems)


@pytest.mark.variation
def test_regression_schema_round_trips(admin: Any, bucket: Bucket) -> None:
    round_trip(admin, bucket, REGRESSIONS, TARGET_SETTINGS)
    assert query(admin, "SELECT my_shop.writes()") == [(1,)]
    assert query(admin, "SELECT @@partial_revokes") == [(1,)], "otherwise the grant on my_shop would match myXshop"
    assert query(admin, "SHOW COLUMNS FROM my_shop.below LIKE 'label'")[0][2] == "YES", "nullable, as in strict mode"


def test_partial_revokes_is_read_regardless_of_server_wide_limits(admin: Any) -> None:
    # Unlike a low max_execution_time, this limit affects the query every time.
    query(admin, "SET GLOBAL sql_select_limit = 0, GLOBAL partial_revokes = ON")
    assert partial_revokes.is_enabled(MEMBER, ROOT)


@pytest.mark.variation
def test_non_innodb_tables_are_restored_into_a_group(admin, bucket):
    comment = "ENGINE=MyISAM ROW_FORMAT=FIXED"
    for statement in (
        "CREATE SCHEMA old",
        "CREATE TABLE old.cache (id INT PRIMARY KEY) ENGINE=MEMORY",
        f"CREATE TABLE old.filled (id INT PRIMARY KEY) ENGINE=MyISAM ROW_FORMAT=FIXED COMMENT '{comment}'",
        "CREATE TABLE old.unused (id INT) ENGINE=MyISAM",
        "SET sql_log_bin = OFF",  # Turn off binary logging to simulate rows written before the server joined a group.
        "INSERT INTO old.filled VALUES (7)",
        "SET sql_log_bin = ON",
    ):
        query(admin, statement)
    topology = alone(MEMBER, unique_cluster())
    backup, _ = back_up(BackupJob(topology, ROOT, bucket, "tiphys", Selection(("old",)), parallel=2))
    clear(admin)
    source = S3Source(bucket, backup_prefix(backup.name))
    assert restore_from(source, Target(MEMBER, ROOT), name=backup.name, only=["old"]).verdict == "complete"
    tables = "SELECT engine, table_comment FROM information_schema.tables WHERE table_schema = 'old'"
    assert query(admin, f"{tables} ORDER BY table_name") == [("MEMORY", ""), ("InnoDB", comment), ("MyISAM", "")]
    assert query(admin, "SELECT id FROM old.filled") == [(7,)]
    with session(MEMBER, 3306, ROOT) as connection:
        assert compare_definitions(connection, read_plan(source)) == {}


@pytest.mark.soak
@pytest.mark.parametrize("number", range(ROUNDS))
def test_random_schemas_round_trip(admin: Any, bucket: Bucket, number: int) -> None:
    rng = random.Random(SEED + number)
    settings = rng.sample(TARGET_SETTINGS, 4)
    print(f"TIPHYS_SEED={SEED + number} TIPHYS_ROUNDS=1", settings)
    statements = [sql for each in range(SCHEMAS_PER_ROUND) for sql in RandomSchema(rng, each).statements()]
    round_trip(admin, bucket, statements, settings)
