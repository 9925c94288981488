"""Takes dumps from a secondary and from a primary at the highest commit rate, and recovers each with its archive.

The dump's requests pass a relay that delays them. Each transaction inserts one row with a new key, so a lost one
changes the checksum, and a repeated one stops the replay. A row has the time at which its client's previous commit
returned, which gives the pauses that the application saw.

Usage: ``python bench/busy_dump.py [--dumps 20] [--clients 32]``. Prints one JSON line, and fails if a dump was not
recovered. It starts its own servers.
"""

import json
import statistics
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any
from unittest.mock import patch

import click

sys.path.insert(0, str(Path(__file__).parents[1]))

from steps.backups.dump_format.server_schema import Selection
from steps.backups.dumping.snapshot import Snapshot, take_snapshot
from steps.backups.loading.rows import Target
from steps.backups.recovery.run import recover
from steps.clients.mysql.connection import SERVER_PORT
from steps.cluster.state.topology import Member, Topology
from steps.core.errors import StepError
from steps.core.threads import start_daemon
from steps.runbooks.archive_binlogs.archiver import Archiver
from steps.runbooks.backup import job
from tests.help.backups.binlogs import Archived, sql
from tests.help.backups.recovery import empty
from tests.help.backups.server import lone_server, test_address, versity_bucket
from tests.help.mysql.busy_clients import calling
from tests.help.mysql.group import ROOT, Server, mysql_group
from tests.help.mysql.slow_relay import slow_relay
from tests.help.waiting import eventually

READERS = 4
DELAY_SECONDS = 0.002
WARM_UP_SECONDS = 0.2
AFTER_SNAPSHOT_SECONDS = 0.5
"""Time for which the load continues. It is short, because a recovery is slower than the load."""
SCHEMA = (
    "CREATE SCHEMA bench",
    "CREATE TABLE bench.ledger (id BIGINT AUTO_INCREMENT PRIMARY KEY, client INT, at DOUBLE)",
    "CREATE PROCEDURE bench.burst(client INT, n INT) WHILE n > 0 DO"
    " INSERT INTO bench.ledger VALUES (NULL, client, UNIX_TIMESTAMP(NOW(6))); SET n = n - 1; END WHILE",
)
CHECKSUM = "CHECKSUM TABLE bench.ledger"
# The two ends count as commits, so that a pause at either end is included.
ACTIVITY = """
SELECT COUNT(*) - 2, MAX(gap) FROM (SELECT at - LAG(at) OVER (ORDER BY at) AS gap FROM (
  SELECT at FROM bench.ledger WHERE at BETWEEN {start} AND {end} UNION ALL SELECT {start} UNION ALL SELECT {end}
) AS commits) AS gaps
"""


@dataclass(kw_only=True)
class Round:
    """The measurements of one dump. The times are those of the call that takes its snapshot."""

    start: float = 0
    end: float = 0
    readers: int = 0
    rate: float = 0
    pause: float = 0
    usual_rate: float = 0
    usual_pause: float = 0
    replayed: int = 0
    error: str = ""


@dataclass(frozen=True, kw_only=True)
class Bench:
    cluster: Archived
    archiver: Archiver
    topology: Topology
    secondary: Server
    copy: Server
    clients: int

    @contextmanager
    def load(self) -> Iterator[None]:
        self.cluster.commit("TRUNCATE bench.ledger")
        sql(self.secondary, f"SELECT WAIT_FOR_EXECUTED_GTID_SET('{self.cluster.executed()}')")
        with calling(self.cluster.primary, "CALL bench.burst(%s, 25)", self.clients):
            eventually(self.are_all_clients_writing, "the clients to start")
            time.sleep(WARM_UP_SECONDS)
            yield

    def are_all_clients_writing(self) -> bool:
        return sql(self.cluster.primary, "SELECT COUNT(DISTINCT client) FROM bench.ledger") == [(self.clients,)]

    def activity(self, start: float, end: float) -> tuple[float, float]:
        """Return the commit rate, and the longest time without a commit."""
        [(commits, pause)] = sql(self.cluster.primary, ACTIVITY.format(start=start, end=end))
        return commits / (end - start), pause

    def dump(self, server: str, measured: Round) -> str:
        selection = Selection(exclude_users=(ROOT.user,))
        request = job.BackupJob(self.topology, ROOT, self.cluster.bucket, "tiphys", selection, READERS, server=server)
        with timing_snapshot(measured):
            with self.load():
                dumping = start_daemon(lambda: job.back_up(replace(request, keyring=self.cluster.keyring)))
                while not (measured.end or dumping.done()):
                    time.sleep(0.05)
                time.sleep(AFTER_SNAPSHOT_SECONDS)
            manifest, _ = dumping.result()
        return manifest.name

    def verify(self, backup: str, measured: Round) -> None:
        committed = self.cluster.executed()
        eventually(lambda: self.archiver.known.contains(committed), "the archive to catch up")
        plan = self.cluster.plan()
        assert plan.backup.name == backup
        empty(self.copy)
        outputs = recover(Target(self.copy.address, ROOT), plan)
        measured.replayed = outputs.transactions
        if outputs.verdict != "complete":
            measured.error = f"{backup} was recovered without {outputs.missing_objects}"
        elif sql(self.copy, CHECKSUM) != sql(self.cluster.primary, CHECKSUM):
            measured.error = f"{backup} was recovered with a different checksum"

    def run_round(self, server: str) -> Round:
        measured = Round()
        try:
            self.verify(self.dump(server, measured), measured)
        except StepError as error:
            measured.error = str(error)
            return measured
        measured.rate, measured.pause = self.activity(measured.start, measured.end)
        with self.load():
            start = time.time()
            end = start + measured.end - measured.start
            time.sleep(end - start)
        measured.usual_rate, measured.usual_pause = self.activity(start, end)
        return measured


def timing_snapshot(measured: Round) -> AbstractContextManager[object]:
    @contextmanager
    def timed(*arguments: Any, **options: Any) -> Iterator[Snapshot]:
        measured.start = time.time()
        with take_snapshot(*arguments, **options) as snapshot:
            measured.end = time.time()
            measured.readers = len(snapshot.readers)
            yield snapshot

    return patch.object(job, "take_snapshot", timed)


def behind_relays(stack: ExitStack, name: str, servers: list[Server]) -> Topology:
    """Return the group's topology, with the address of a relay for each member."""
    members = []
    for number, server in enumerate(servers):
        address, _ = stack.enter_context(
            slow_relay(server.address, DELAY_SECONDS, (test_address(84, 21 + number), SERVER_PORT))
        )
        [(uuid, version)] = sql(server, "SELECT @@server_uuid, @@version")
        role = "SECONDARY" if number else "PRIMARY"
        members.append(Member(uuid, server.address, SERVER_PORT, "ONLINE", role, version, f"{name}-{number}", address))
    return Topology(name, len(members), tuple(members), members[0], True)


def summarize(rounds: list[Round]) -> dict[str, object]:
    good = [each for each in rounds if not each.error]
    counts = {"recovered": len(good), "errors": [each.error for each in rounds if each.error]}
    if not good:
        return counts

    def milliseconds(pauses: list[float]) -> dict[str, int]:
        return {"median": round(1000 * statistics.median(pauses)), "max": round(1000 * max(pauses))}

    return {
        **counts,
        "fewest_readers": min(each.readers for each in good),
        "fewest_replayed": min(each.replayed for each in good),
        "commits_per_second": round(statistics.median(each.rate for each in good)),
        "commits_per_second_without_dump": round(statistics.median(each.usual_rate for each in good)),
        "snapshot_ms": milliseconds([each.end - each.start for each in good]),
        "longest_pause_ms": milliseconds([each.pause for each in good]),
        "longest_pause_ms_without_dump": milliseconds([each.usual_pause for each in good]),
    }


@click.command()
@click.option("--dumps", default=20, help="Number of dumps from each source.")
@click.option("--clients", default=32, help="Number of clients that commit without pauses.")
def main(dumps: int, clients: int) -> None:
    """Dump and recover a saturated group, and print one JSON line."""
    # The dump, the archiver and the relays share this process. By default, each could delay the others by 5 ms.
    sys.setswitchinterval(0.0005)
    with (
        tempfile.TemporaryDirectory(prefix="tiphys-bench-") as name,
        mysql_group(Path(name), [test_address(84, number) for number in (11, 12)]) as servers,
        lone_server(Path(name), test_address(84, 13)) as copy,
        versity_bucket(Path(name), test_address(84, 19)) as bucket,
        ExitStack() as stack,
    ):
        cluster = Archived(servers, bucket)
        cluster.commit(*SCHEMA)
        topology = behind_relays(stack, cluster.name, servers)
        archiver = stack.enter_context(cluster.archiving())
        bench = Bench(
            cluster=cluster, archiver=archiver, topology=topology, secondary=servers[1], copy=copy, clients=clients
        )
        rounds = {server: [bench.run_round(server) for _ in range(dumps)] for server in ("secondary", "primary")}
    settings = {"dumps": dumps, "clients": clients, "readers": READERS, "delay_ms": DELAY_SECONDS * 1000}
    print(json.dumps({"bench": "busy-dump", **settings, **{key: summarize(each) for key, each in rounds.items()}}))
    sys.exit(any(measured.error for each in rounds.values() for measured in each))


if __name__ == "__main__":
    main()
