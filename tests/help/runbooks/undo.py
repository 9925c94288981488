"""Runs undo-transaction against test servers, in this process or in one that a test can kill."""

import csv
import json
import os
import subprocess
import sys
import tempfile
import uuid
from dataclasses import replace
from pathlib import Path

from steps.backups.binlogs.archive.layout import archives_of
from steps.backups.binlogs.members import read_logs
from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.source import S3Source
from steps.backups.loading.rows import Target
from steps.backups.scratch.load import load_part
from steps.clients.mysql.connection import query, session
from steps.clients.mysql.gtid import GtidSet
from steps.clients.s3.bucket import Bucket
from steps.core.errors import Temporary
from steps.core.timestamps import require_time
from steps.undo.request import CONFLICTS_FILE, UPDATED_FILE, LiveCluster, Request, Scratch
from steps.undo.run import undo
from tests.help import PROJECT
from tests.help.backups.binlogs import sql
from tests.help.backups.recovery import empty
from tests.help.mysql.group import ROOT


def commit(source, *statements):
    return source.commit("USE app", *statements)


def state(source):
    """Run CHECK TABLE on every table, and return the rows and the checksum of each."""
    found = {}
    with session(source.primary.address, 3306, ROOT) as connection:
        query(connection, "USE app")
        for (name,) in query(connection, "SHOW TABLES"):
            name = "`" + name.replace("`", "``") + "`"
            assert query(connection, f"CHECK TABLE {name}")[-1][3] == "OK"
            rows = sorted(query(connection, f"SELECT * FROM {name}"), key=repr)
            has_json = " json" in query(connection, f"SHOW CREATE TABLE {name}")[0][1]
            found[name] = rows, has_json or query(connection, f"CHECKSUM TABLE {name}")[0][1]
    return found


def logs_cascades(source):
    return sql(source.primary, "SHOW VARIABLES LIKE 'innodb_native_foreign_keys'") == [
        ("innodb_native_foreign_keys", "OFF")
    ]


def live_cluster(name, created, addresses, bucket):
    def primary():
        for member in read_logs(addresses, ROOT):
            if member.primary:
                return member.address
        raise Temporary("no primary")

    return LiveCluster(name, require_time(created), primary, ROOT, lambda: archives_of(bucket, "tiphys", name))


def scratch_on(server, source):
    """Return a `Scratch` that loads dumps into `server`. It records the tables of each load in `source.loaded`."""

    def restore(backup, part):
        empty(server)
        source.loaded = sorted(table.name for table in part.tables)
        target = Target(server.address, ROOT)
        load_part(target, S3Source(source.bucket, backup_prefix(backup.name)), part, backup.name, "run")
        return target

    return Scratch(source.bucket, "tiphys", restore)


def run_undo(source, gtids, *, apply=True, workflow=None, scratch=None, **options):
    """Run an undo and return its result. `scratch` is the server on which cascades are derived.

    The result gets an extra attribute, `listed`, which maps the (table, key) of each conflicting row to the reason.
    The attribute `lines` has the lines of the conflict report.
    """
    created = source.resource["metadata"]["creationTimestamp"]
    cluster = live_cluster(source.name, created, source.addresses, source.bucket)
    cluster = replace(cluster, keyring=source.keyring, scratch=scratch and scratch_on(scratch, source))
    with tempfile.TemporaryDirectory() as folder:
        result = undo(cluster, Request(gtids, workflow or uuid.uuid4().hex, apply, **options), Path(folder))
        with (Path(folder) / CONFLICTS_FILE).open(newline="") as file:
            result.lines = list(csv.DictReader(file))
        with (Path(folder) / UPDATED_FILE).open(newline="") as file:
            result.updated_keys = [line["key"] for line in csv.DictReader(file)]
        result.listed = {(line["table"], line["key"]): line["conflict"] for line in result.lines}
    return result


def start_undo(source, gtids, workflow, **options):
    """Start an undo in a new process. It logs to its stderr, and prints its result as JSON."""
    client = source.bucket.client
    arguments = {
        "cluster": [source.name, source.resource["metadata"]["creationTimestamp"], source.addresses],
        "bucket": [client.meta.endpoint_url, source.bucket.name],
        "request": {"gtids": str(gtids), "workflow": workflow, **options},
    }
    environment = {**os.environ, "AWS_ACCESS_KEY_ID": "key", "AWS_SECRET_ACCESS_KEY": "secret-of-tests"}
    command = [sys.executable, "-m", __name__, json.dumps(arguments)]
    return subprocess.Popen(
        command, cwd=PROJECT, env=environment, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True
    )


def work_tables(server):
    tables = sql(server, "SELECT table_name FROM information_schema.tables WHERE table_schema = 'tiphys'")
    return [name for (name,) in tables if name.startswith("undo_")]


def _main(arguments):
    import time

    import boto3
    from botocore.config import Config

    endpoint, name = arguments["bucket"]
    config = Config(s3={"addressing_style": "path"})
    bucket = Bucket(boto3.client("s3", endpoint_url=endpoint, region_name="us-east-1", config=config), name)
    request = Request(**{**arguments["request"], "gtids": GtidSet.parse(arguments["request"]["gtids"])}, apply=True)
    started, cpu = time.monotonic(), time.process_time()
    with tempfile.TemporaryDirectory() as folder:
        result = undo(live_cluster(*arguments["cluster"], bucket), request, Path(folder))
    peak = next(line for line in Path("/proc/self/status").read_text().splitlines() if line.startswith("VmHWM"))
    outcome = {
        "verdict": result.verdict,
        "rows": result.rows,
        "undo_gtids": str(result.undo_gtids),
        "seconds": time.monotonic() - started,
        "cpu_seconds": time.process_time() - cpu,
        "peak_mib": int(peak.split()[1]) / 1024,
    }
    print(json.dumps(outcome))


if __name__ == "__main__":
    _main(json.loads(sys.argv[1]))
