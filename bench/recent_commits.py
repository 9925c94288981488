"""Measures the cost of reading a member's latest commits from the end of a full binary log file.

The baseline is the time that the server takes to scan the file with SHOW BINLOG EVENTS.

Usage: ``python bench/recent_commits.py [--megabytes 1000] [--row-bytes 2000]``. Prints one JSON line. It starts its
own server.
"""

import json
import sys
import tempfile
import time
from pathlib import Path

import click

sys.path.insert(0, str(Path(__file__).parents[1]))

from restore import used

from steps.clients.mysql.binlog.recent_commits import read_recent_commits
from steps.clients.mysql.gtid import GtidSet
from tests.help.backups.binlogs import sql
from tests.help.backups.server import lone_server, test_address
from tests.help.mysql.group import ROOT

WRITE = """CREATE PROCEDURE bench.fill(transactions INT, size INT) WHILE transactions > 0 DO
    INSERT INTO bench.t VALUES (REPEAT('x', size)); SET transactions = transactions - 1; END WHILE"""


@click.command()
@click.option("--megabytes", default=1000, help="Size of the binary log file.")
@click.option("--row-bytes", default=2000, help="Size of the single row in each transaction.")
def main(megabytes: int, row_bytes: int) -> None:
    """Fill one binary log file, then read its latest commits."""
    with tempfile.TemporaryDirectory() as folder, lone_server(Path(folder), test_address(96, 82)) as server:
        sql(server, "CREATE SCHEMA bench", "CREATE TABLE bench.t (note LONGBLOB) ENGINE=BLACKHOLE", WRITE)
        while (log := sql(server, "SHOW BINARY LOGS")[-1])[1] < megabytes * 1e6:
            sql(server, f"CALL bench.fill({1 + 20_000_000 // row_bytes}, {row_bytes})")
        gtids = GtidSet.parse(sql(server, "SELECT @@global.gtid_executed")[0][0])
        started, before = time.monotonic(), used([server])
        commits = read_recent_commits(server.address, ROOT, gtids)
        result = {
            "file_bytes": log[1],
            "transactions": len(gtids),
            "read": len(commits),
            "seconds": round(time.monotonic() - started, 2),
            "server_cpu_seconds": round(used([server]) - before, 2),
        }
        started, before = time.monotonic(), used([server])
        sql(server, f"SHOW BINLOG EVENTS IN '{log[0]}' LIMIT 1000000000, 1")
        result["show_events_seconds"] = round(time.monotonic() - started, 2)
        result["show_events_cpu_seconds"] = round(used([server]) - before, 2)
    click.echo(json.dumps(result))


if __name__ == "__main__":
    main()
