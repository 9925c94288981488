"""Seeded round trips of random bytes and text, with lengths around the boundaries of the row parser."""

import random

import pytest

from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.result_set import BLOCK_BYTES, READ_BYTES
from steps.backups.dump_format.server_schema import Selection
from steps.backups.dump_format.source import S3Source
from steps.backups.encryption import Keyring
from steps.backups.loading.rows import Target
from steps.backups.restoring.load import restore_from
from steps.clients.mysql.connection import query
from steps.runbooks.backup.job import BackupJob, back_up
from tests.help.backups.physical import KEY
from tests.help.backups.server import STANDALONE, alone, unique_cluster
from tests.help.backups.server import standalone_connection as standalone_connection
from tests.help.backups.server import standalone_server as standalone_server
from tests.help.mysql.group import ROOT

pytestmark = [pytest.mark.both_versions, pytest.mark.slow]
TLS_RECORD_BYTES = 16 * 1024
SIZES = [*range(260), *(size + step for size in (TLS_RECORD_BYTES, READ_BYTES, BLOCK_BYTES) for step in (-1, 0, 1))]


def random_text(chance, size):
    alphabet = "\0\t\n\r\\N'é漢😀" + "x" * chance.choice([0, 50, 5000])
    return "".join(chance.choices(alphabet, k=size)).encode()[:size].decode(errors="ignore")


@pytest.mark.parametrize("seed", [0, *(pytest.param(seed, marks=pytest.mark.variation) for seed in range(1, 6))])
def test_restored_values_equal_the_inserted_ones(connection, bucket, seed):
    chance = random.Random(seed)
    sizes = chance.sample(SIZES, len(SIZES))
    rows = [(number, random_text(chance, size), chance.randbytes(size)) for number, size in enumerate(sizes)]
    schema = f"values{seed}"
    query(connection, f"CREATE SCHEMA {schema}")
    query(connection, f"CREATE TABLE {schema}.t (id INT PRIMARY KEY, words LONGTEXT, bytes LONGBLOB)")
    for number, text, content in rows:
        query(connection, f"INSERT INTO {schema}.t VALUES ({number}, x'{text.encode().hex()}', x'{content.hex()}')")
    keyring = Keyring.read(KEY) if seed % 2 else None
    topology = alone(STANDALONE, unique_cluster())
    job = BackupJob(topology, ROOT, bucket, "tiphys", Selection((schema,)), 2, keyring=keyring)
    name = back_up(job)[0].name
    query(connection, f"DROP SCHEMA {schema}")

    restore_from(S3Source(bucket, backup_prefix(name), keyring), Target(STANDALONE, ROOT), name=name, only=[schema])

    assert query(connection, f"SELECT * FROM {schema}.t ORDER BY id") == rows
