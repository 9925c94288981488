"""One dump or load by Tiphys, in a process of its own. It is timed after the imports, and prints one JSON line.

Usage: ``python own_run.py ADDRESS SCHEMA [BACKUP_TO_LOAD]``. It also runs in another checkout of 0.7.0 or later.
"""

import json
import os
import re
import sys
import time
from pathlib import Path

from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.server_schema import Selection
from steps.backups.dump_format.source import S3Source
from steps.backups.encryption import Keyring
from steps.backups.loading.rows import Target
from steps.backups.restoring.load import restore_from
from steps.clients.s3.bucket import Bucket
from steps.runbooks.backup.job import BackupJob, back_up
from tests.help.backups.server import alone
from tests.help.mysql.group import ROOT


def main(address: str, schema: str, name: str = "") -> None:
    topology = alone(address)
    bucket = Bucket.from_environment(connections=8)
    bucket.keys("nothing/")
    started, cpu_before = time.monotonic(), time.process_time()
    if name:
        restore_from(S3Source(bucket, backup_prefix(name)), Target(address, ROOT), name=name, only=[schema])
    else:
        selection = Selection((schema,), exclude_users=("*",))
        keyring = Keyring.read(os.environ)
        manifest, _ = back_up(BackupJob(topology, ROOT, bucket, "tiphys", selection, 4, keyring=keyring))
        name = manifest.name
    seconds, cpu_seconds = time.monotonic() - started, time.process_time() - cpu_before
    peak_mib = int(re.findall(r"VmHWM:\s+(\d+)", Path("/proc/self/status").read_text())[0]) // 1024
    print(json.dumps({"name": name, "seconds": seconds, "cpu_seconds": cpu_seconds, "peak_mib": peak_mib}))


if __name__ == "__main__":
    main(*sys.argv[1:])
