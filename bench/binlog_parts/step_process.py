"""Runs the archiver or a recovery in a process of its own, and prints its times and peak memory as JSON.

The argument is a JSON object from `binlog_replay.py`. PYTHONPATH selects the checkout whose code runs.
"""

import json
import os
import re
import sys
import time
from pathlib import Path
from typing import Any

import steps
from steps.backups.binlogs.members import read_logs
from steps.backups.binlogs.recovery_plan import RecoveryTarget, plan_recovery
from steps.backups.catalog.listing import read_catalog
from steps.backups.loading.rows import Target
from steps.backups.recovery.run import recover
from steps.clients.mysql.connection import Credentials
from steps.clients.mysql.gtid import GtidSet
from steps.clients.mysql.tls import AnyCertificate
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.settings import Settings
from steps.cluster.model.resource import Cluster
from steps.cluster.state.operator.accounts import account_for
from steps.runbooks.archive_binlogs.archiver import Archiver
from steps.runbooks.archive_binlogs.history import history_of, open_history
from steps.runbooks.archive_binlogs.monitor import Monitor

MAX_LAG_SECONDS = 10


def run_archiver(job: dict[str, Any], bucket: Bucket, root: Credentials) -> None:
    account = account_for(root, "uid")
    history = history_of(Cluster(job["resource"]), job["group"], root.user)
    archive = open_history(bucket, history, read_logs(job["addresses"], account), restored="", credentials=None)
    monitor = Monitor(lambda: job["addresses"], account, job["group"])
    archiver = Archiver(archive, monitor, account, None, MAX_LAG_SECONDS)
    wanted = GtidSet.parse(job["gtids"])
    archiver.run(lambda: archiver.known.contains(wanted))


def run_recovery(job: dict[str, Any], bucket: Bucket, root: Credentials) -> None:
    backups = read_catalog(bucket, leftovers=False).latest(job["resource"]["metadata"]["name"], "tiphys")
    plan = plan_recovery(bucket, backups, RecoveryTarget(), None)
    # `find_primary` sets this field for a cluster of one server. Older checkouts do not have it.
    options = {"is_only_server": True} if hasattr(Target, "is_only_server") else {}
    assert recover(Target(job["target"], root, **options), plan).verdict == "complete"


def cpu_seconds() -> float:
    """Return the CPU time of this process and of its finished children."""
    return sum(os.times()[:4])


def main(job: dict[str, Any]) -> None:
    assert Path(steps.__file__).is_relative_to(os.environ["PYTHONPATH"]), "another checkout was imported"
    settings = Settings(**job["s3"])
    bucket = Bucket(settings.client(40), settings.bucket)
    work = {"archiver": run_archiver, "recovery": run_recovery}[job["work"]]
    startup = cpu_seconds()
    started = time.monotonic()
    work(job, bucket, Credentials(*job["root"], AnyCertificate()))
    # Unlike `ru_maxrss`, VmHWM does not include the memory of the parent before the exec.
    (peak_kib,) = re.findall(r"VmHWM:\s*(\d+)", Path("/proc/self/status").read_text())
    figures = {
        "seconds": time.monotonic() - started,
        "cpu_seconds": cpu_seconds() - startup,
        "startup_cpu_seconds": startup,
        "peak_mib": int(peak_kib) / 1024,
    }
    print(json.dumps(figures))


if __name__ == "__main__":
    main(json.loads(sys.argv[1]))
