"""Tests that `compare=source` finds no difference after a correct recovery of random tables, schemas and accounts.

Each run uses a new seed, which is printed on failure. Set ``TIPHYS_SEED`` to get the same schemas again.
"""

import dataclasses
import random
import re

import pytest

from steps.backups.catalog.listing import read_catalog
from steps.backups.comparison import checksums
from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.source import S3Source
from steps.backups.loading.rows import Target
from steps.backups.restoring.load import restore_from
from steps.clients.mysql.connection import query, session
from steps.orchestration.verification.compare import CompareOptions
from steps.runbooks.verify_backup.replay import check_archive
from tests.help.backups.binlogs import Archived, sql
from tests.help.backups.server import lone_server, test_address
from tests.help.mysql.group import MEMBER, REPLICATION, ROOT
from tests.help.mysql.random_schema_setup import REGRESSIONS, SEED, clear
from tests.help.mysql.random_schemas import RandomSchema
from tests.help.mysql.random_table_setup import LAX, SCHEMAS, create_tables, random_tables
from tests.help.mysql.random_tables import numbered

pytestmark = [pytest.mark.soak, pytest.mark.timeout(1800)]
SETTINGS = "SET GLOBAL partial_revokes = ON, GLOBAL log_bin_trust_function_creators = ON"
OTHER_ENGINES = (
    "CREATE SCHEMA old",
    "CREATE TABLE old.cache (id INT PRIMARY KEY) ENGINE=MEMORY",
    "CREATE TABLE old.filled (id INT PRIMARY KEY) ENGINE=MyISAM ROW_FORMAT=FIXED COMMENT 'ENGINE=MyISAM'",
    "CREATE TABLE old.counted (id INT AUTO_INCREMENT, KEY (id))",
    "SET sql_log_bin = OFF",  # Turn off binary logging to simulate rows written before the server joined a group.
    "INSERT INTO old.filled VALUES (7)",
    "INSERT INTO old.counted VALUES (1), (1)",
)
COLLATIONS = (
    "SELECT character_set_name, collation_name FROM information_schema.collations WHERE character_set_name <> 'binary'"
)


@pytest.fixture
def source(server):
    with session(MEMBER, 3306, ROOT, read_timeout=200) as connection:
        query(connection, SETTINGS)
        yield connection
        clear(connection)


def add_random_objects(server, connection, schema, numbers, utc=False):
    chance = random.Random(SEED + numbers[0])
    statements = [statement for each in numbers for statement in RandomSchema(chance, each).statements()]
    if utc:  # Force UTC, because an applier may recompute STORED columns in another time zone and get different values.
        statements = [re.sub(r"^(SET .*time_zone = )'[^']*'", r"\1'+00:00'", each) for each in statements]
    sql(server, *statements)
    drawn = random_tables(tuple(query(connection, COLLATIONS)))
    query(connection, LAX)
    named = [dataclasses.replace(each, name=numbered(each.name, number)) for number, each in enumerate(drawn, 1)]
    return len(create_tables(connection, schema, named))


def test_random_objects_from_the_backup_and_the_archive_equal_the_source(server, source, bucket, tmp_path, monkeypatch):
    print(f"TIPHYS_SEED={SEED}")
    # Start with checksum ranges of one row, so that even small tables are split into several key ranges.
    monkeypatch.setattr(checksums, "FIRST_ROWS", 1)
    with lone_server(tmp_path, test_address(96, 64)) as scratch:
        shop, target = Archived([server], bucket), Target(scratch.address, ROOT)
        sql(server, *REGRESSIONS)
        sql(server, *OTHER_ENGINES)
        count = add_random_objects(server, source, SCHEMAS[1], range(4))
        name = shop.back_up()
        sql(scratch, f"DROP USER {REPLICATION.user}", "SET GLOBAL event_scheduler = OFF")
        dump = S3Source(bucket, backup_prefix(name))
        restore_from(dump, target, name=name, only=[], take_gtids=True, invisible_key=True)
        # Use the same settings as the sessions that create the random schemas.
        sql(scratch, SETTINGS, "SET GLOBAL innodb_strict_mode = OFF")
        count += add_random_objects(server, source, SCHEMAS[3], range(4, 8), utc=True)
        (backup,) = read_catalog(bucket).latest(shop.name, "tiphys")
        with shop.archiving():
            found = check_archive(bucket, backup, target, lambda: (shop.addresses, ROOT), CompareOptions(parallel=2))
    result = found.comparison
    print(dataclasses.replace(result, differences=()), *result.differences, sep="\n")
    assert (found.problem, result.reason, result.differences) == ("", "", ())
    assert result.tables > count > 50
