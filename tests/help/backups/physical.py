"""Servers with the clone plugin, and shortcuts for taking and restoring physical backups."""

import base64
import os
import shutil
from contextlib import contextmanager

from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.server_schema import Selection
from steps.backups.dump_format.source import S3Source
from steps.backups.encryption import Keyring
from steps.backups.physical.donor_session import CLONE_LOCK
from steps.backups.physical.protocol import START
from steps.backups.physical.recorder import Recorder
from steps.backups.physical.stored import PhysicalBackup
from steps.clients.mysql.connection import query, quoted, session
from steps.clients.s3.inventory import list_uploads
from steps.runbooks.backup.job import BackupJob, back_up
from tests.help.backups.server import QUICK, alone, test_address, unique_cluster
from tests.help.mysql.group import ROOT, SETTINGS, Server, free_ports
from tiphys.local.mysql import packages as mysql_packages

KEY = {"TIPHYS_BACKUP_KEY": base64.b64encode(bytes(range(32))).decode()}
SOURCE, COPY, REPLICA, DONOR = (test_address(96, last) for last in (51, 52, 53, 54))
CLONING = SETTINGS.replace("performance_schema_error_size=0\n", "") + QUICK + "plugin_load_add=mysql_clone.so\n"


@contextmanager
def clone_server(folder, address, data=None, settings=CLONING):
    """Run a standalone server. If `data` is given, the server takes over that data directory."""
    mysql_packages.ensure()
    folder.mkdir(parents=True)
    ports = free_ports(1)
    server = Server(folder, address, int(address.rpartition(".")[2]), ports, ports[0])
    (folder / "my.cnf").write_text(settings)
    if data:
        shutil.rmtree(folder / "data")
        data.rename(folder / "data")
    try:
        server.start()
        server.wait()
        if not data:
            server.prepare()
        yield server
    finally:
        server.discard()


def sql(address, *statements):
    """Run statements in one session, and return the rows of the last one."""
    with session(address, 3306, ROOT, timeout=60, read_timeout=600) as connection:
        return [query(connection, statement) for statement in statements][-1]


def fill(address, table, megabytes):
    """Create a table with a secondary index, and fill it with about `megabytes` MB of data."""
    sql(
        address,
        f"CREATE DATABASE IF NOT EXISTS {table.partition('.')[0]}",
        f"CREATE TABLE {table} (id INT AUTO_INCREMENT PRIMARY KEY, k INT, v VARBINARY(4000), KEY (k))",
        "SET cte_max_recursion_depth = 100000000",
        f"INSERT INTO {table} (k, v) WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n"
        f" WHERE i < {int(megabytes * 300)}) SELECT CRC32(i) >> 1, REPEAT(RANDOM_BYTES(1000), 3) FROM n",
    )


def take(bucket, address=SOURCE, cluster="", **options):
    """Take a physical backup, and return its manifest."""
    options = {"parallel": 3, "keyring": Keyring.read(KEY), "physical": True, **options}
    return back_up(
        BackupJob(alone(address, cluster or unique_cluster()), ROOT, bucket, "tiphys", Selection(), **options)
    )[0]


def opened(bucket, name):
    assert os.environ["TIPHYS_BACKUP_KEY"] == KEY["TIPHYS_BACKUP_KEY"]
    return PhysicalBackup(S3Source(bucket, backup_prefix(name)))


def clone_from(donor, target, recipient=SOURCE, password=None, clause=""):
    """Make a server clone the donor into the new directory `target`. The server's own data is not changed."""
    sql(
        recipient,
        f"SET GLOBAL clone_valid_donor_list = '{donor.host}:{donor.port}'",
        f"CLONE INSTANCE FROM '{donor.credentials.user}'@'{donor.host}':{donor.port}"
        f" IDENTIFIED BY '{password or donor.credentials.password}' DATA DIRECTORY = '{target}' {clause}",
    )
    return target


def contents(address):
    """Return the definition and checksum of each user table, after checking its structure."""
    found = {}
    with session(address, 3306, ROOT, timeout=60, read_timeout=600) as connection:
        for schema, table in query(
            connection,
            "SELECT table_schema, table_name FROM information_schema.tables"
            " WHERE table_schema NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema')",
        ):
            name = f"{quoted(schema)}.{quoted(table)}"
            assert query(connection, f"CHECK TABLE {name} EXTENDED")[-1][3] == "OK", name
            definition = query(connection, f"SHOW CREATE TABLE {name}")[0][1]
            found[name] = definition.partition(" ENGINE=")[0], query(connection, f"CHECKSUM TABLE {name}")[0][1]
    return found


def at_stage(monkeypatch, stage, action):
    """Patch the clone recorder to call `action` when the clone stage `stage` starts."""
    change_stage = Recorder._change_stage

    def changed(self, state):
        change_stage(self, state)
        if state.stage == stage and state.flags & START:
            action()

    monkeypatch.setattr(Recorder, "_change_stage", changed)


def donor_is_free(server):
    """Return whether the donor has released the clone lock and deleted its archived redo logs."""
    archived = [path for path in (server.folder / "data" / "#ib_archive").rglob("ib_log_*") if path.is_file()]
    return sql(server.address, f"SELECT IS_USED_LOCK('{CLONE_LOCK}')") == [(None,)] and not archived


def s3_environment(bucket):
    return {
        "S3_ENDPOINT": bucket.client.meta.endpoint_url,
        "S3_REGION": "us-east-1",
        "S3_BUCKET": bucket.name,
        "AWS_ACCESS_KEY_ID": "key",
        "AWS_SECRET_ACCESS_KEY": "secret-of-tests",
    }


def gtids(address):
    return sql(address, "SELECT @@gtid_executed")[0][0].replace("\n", "")


def leftovers(bucket, cluster):
    return [key for key in bucket.keys("") if f"/{cluster}-" in key] + list_uploads(bucket, "")
