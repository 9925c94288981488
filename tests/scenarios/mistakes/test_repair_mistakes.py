"""Tests that find, preview and repair mistakes with the commands that `tiphys binlogs list` suggests.

Clients keep writing during the repairs. Run pytest with `-s` to see the commands, their output and the measurements.
Set `TIPHYS_KILL_SEED` to reproduce the points at which a step is killed.
"""

import csv
import os
import random
import re
import shlex
import signal
import subprocess
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime
from functools import partial

import pytest

from steps.clients.mysql.connection import query
from steps.cluster.locks import cluster_lock
from steps.drills.faults.drain.eviction import WORKFLOW_LABEL
from tests.help.backups.keys import new_key, retire_key
from tests.help.scenarios.cluster_health import topology, wait_until_healthy
from tests.help.scenarios.platform_run import TIPHYS, kill_server, wait_for
from tests.help.scenarios.run_steps import step_of
from tests.help.scenarios.shop_clients import ACTIVE, CUSTOMERS, NO_PARENT, NO_TABLE, TABLES, ShopClients
from tests.help.scenarios.shop_writers import Shop, connect
from tests.help.waiting import eventually

CLUSTER = "mistakes"
WRONG_DELETE = f"DELETE FROM shop.customers WHERE id <= {CUSTOMERS // 2}"
WORK_TABLES = "SELECT 1 FROM information_schema.tables WHERE table_schema = 'tiphys' AND table_name LIKE 'undo%'"
KILLS_PER_RUN = (4, 4, 2)
"""Number of times to kill the step in each run.

Argo retries a step three times. A fourth kill therefore fails the run, and the test submits the command again.
"""


def output(done, name):
    return re.search(rf"^ *{name}  +(\S+)$", done.stdout + done.stderr, re.MULTILINE)[1]


class Repairs:
    def __init__(self, platform, folder):
        self.folder = folder
        self.platform, self.shop, self.figures = platform, ShopClients(platform, CLUSTER), []

    def run(self, command, exit_code=0, **environment):
        """Run a command line. Unless `exit_code` is None, also print its output and check its exit code."""
        environment = {**self.platform.environment, "COLUMNS": "80", **environment}
        done = subprocess.run([TIPHYS, *shlex.split(command)[1:]], capture_output=True, text=True, env=environment)
        if exit_code is not None:
            print(f"$ {command}\n{done.stderr}{done.stdout}", flush=True)
            assert done.returncode == exit_code
        return done

    def find(self, mistake, filters, sign=""):
        """Run the SQL in `mistake`, and return the preview and repair commands that `tiphys binlogs list` suggests.

        The listing is repeated until it shows the mistake and contains the text passed as `sign`.
        """
        command = f"tiphys binlogs list -c {CLUSTER} --since {datetime.now(UTC).isoformat()} {filters}"
        self.shop.sql(mistake)
        self.began = time.monotonic()

        def listed():
            text = self.run(command, None).stdout
            return text if "To preview" in text and sign in text and "GTID" not in text else ""

        text = eventually(listed, "the mistake to be archived", 90, interval=2)
        print(f"$ {command}\n{text}", flush=True)
        self.found = time.monotonic()
        return re.findall(r"^  (tiphys .*)", text.partition("To preview")[2].replace("\\\n", ""), re.MULTILINE)[:2]

    def record(self, what, done, expected_errors=(), outage=(0, 0)):
        """Check that the clients saw only expected errors since the mistake, and record the timings of the repair."""
        ended = time.monotonic()
        self.shop.wait_for_writes()
        attempts = set(self.shop.between(self.began, ended)) - set(self.shop.between(*outage))
        errors = Counter(attempt.error for attempt in attempts if attempt.error)
        self.figures.append(
            f"{what}: {done}; listed after {self.found - self.began:.0f} s, repaired after {ended - self.began:.0f} s; "
            f"{len(attempts)} client transactions, slowest {max(a.ended - a.began for a in attempts):.2f} s, "
            f"errors {dict(errors)}"
        )
        assert set(errors) <= set(expected_errors), self.figures[-1]
        assert not [attempt for attempt in self.shop.attempts if attempt.error and attempt.began > ended]

    def assert_equals_ledger(self):
        for member in topology(self.platform, CLUSTER).members:
            with connect(self.platform, CLUSTER, member.address) as connection:
                query(connection, "SET group_replication_consistency = 'BEFORE'")
                for table in TABLES:
                    rows = set(query(connection, f"TABLE shop.{table}"))
                    assert not rows ^ set(self.shop.ledger[table].values()), f"{table} on {member.pod}"
                assert not query(connection, r"SHOW SCHEMAS LIKE 'tiphys\_%'")
                assert not query(connection, WORK_TABLES)
        assert not cluster_lock.read(self.platform.kube.cluster(CLUSTER))

    def deleted_rows_present(self):
        """Return how many of the original customers, orders and items targeted by `WRONG_DELETE` currently exist."""
        return self.shop.sql(
            f"SELECT COUNT(DISTINCT c.id) + COUNT(DISTINCT o.id) + COUNT(i.id) FROM shop.customers c"
            f" LEFT JOIN shop.orders o ON o.customer = c.id AND o.id < {3 * CUSTOMERS}"
            f" LEFT JOIN shop.items i ON i.order_id = o.id WHERE c.id <= {CUSTOMERS // 2}"
        )[0][0]

    def undo_pod(self, killed):
        for pod in self.platform.kube.all("pods", "", "status.phase=Running"):
            words = [word for c in pod["spec"]["containers"] for word in (*c.get("command", ()), *c.get("args", ()))]
            if "undo-transaction" in words and pod["metadata"]["name"] not in killed:
                return pod["metadata"]
        return None

    def wait_for_rows(self, count):
        wanted = self.deleted_rows_present() + count
        wait_for(lambda: self.deleted_rows_present() >= wanted, "the undo to restore rows")


def wrong_delete(repairs):
    preview, repair = repairs.find(WRONG_DELETE, "--table shop.customers --kind delete")
    planned = repairs.run(preview)
    assert output(planned, "verdict") == "planned" and not repairs.deleted_rows_present()
    done = repairs.run(repair)
    assert (output(done, "verdict"), output(done, "rows")) == ("undone", output(planned, "rows"))
    repairs.record("DELETE with cascades", f"{output(done, 'rows')} rows", [NO_PARENT])


def wrong_update(repairs):
    shop, folder = repairs.shop, repairs.folder
    preview, repair = repairs.find(
        "UPDATE shop.customers SET plan = 'free'",
        "--table shop.customers --kind update --unusual",
        f"{CUSTOMERS:,} rows",
    )
    shop.updated.clear()
    wait_for(lambda: shop.updated == set(ACTIVE), "a later update of every active customer")
    for command in (preview, repair):
        refused = repairs.run(command, 1)
        assert (output(refused, "verdict"), output(refused, "conflicts")) == ("refused", str(len(ACTIVE)))
    assert shop.sql("SELECT DISTINCT plan FROM shop.customers") == [("free",)]
    done = repairs.run(f"{repair} -p on-conflict=skip", 1)
    assert (output(done, "verdict"), output(done, "rows")) == ("incomplete", str(CUSTOMERS - len(ACTIVE)))
    repairs.record("UPDATE", f"{output(done, 'rows')} rows, {output(done, 'conflicts')} conflicts")

    repairs.run(f"tiphys report {re.search(r'undo-transaction-[a-z0-9]+', done.stdout)[0]} --out {folder}")
    with next(folder.glob("**/report-conflicts.csv")).open() as file:
        assert {row["key"] for row in csv.DictReader(file)} == {f"id={number}" for number in ACTIVE}
    assert shop.sql("SELECT id FROM shop.customers WHERE plan = 'free' ORDER BY id") == [(n,) for n in ACTIVE]
    gtid = re.search(r"gtid=(\S+)", repair)[1]
    shown = repairs.run(f"tiphys binlogs show {gtid} -c {CLUSTER} --table shop.customers --key {ACTIVE[0]}")
    assert "'pro' -> 'free'" in shown.stdout
    shop.sql("UPDATE shop.customers SET plan = 'pro' WHERE plan = 'free'")


def dropped_table(repairs):
    preview, repair = repairs.find("DROP TABLE shop.payments", "--kind drop --table 'shop.*'")
    assert "create shop.payments" in repairs.run(preview).stdout
    assert not repairs.shop.sql("SHOW TABLES FROM shop LIKE 'payments'")
    rows = len(repairs.shop.ledger["payments"])
    assert output(repairs.run(repair), "verdict") == "complete"
    repairs.record("DROP TABLE", f"{rows} rows", [NO_TABLE])


def interrupted_undo(repairs):
    platform, seed = repairs.platform, int(os.environ.get("TIPHYS_KILL_SEED", random.randrange(10**6)))
    print(f"TIPHYS_KILL_SEED={seed}")
    chance, killed = random.Random(seed), {}
    preview, repair = repairs.find(WRONG_DELETE, "--table shop.customers --kind delete")
    with ThreadPoolExecutor(1) as pool:
        for kills in KILLS_PER_RUN:
            # Throttle the undo, so that it does not finish before the second kill.
            running = pool.submit(repairs.run, f"{repair} -p rows-per-second=300 -p batch-rows=20", int(kills > 3))
            for _ in range(kills):
                pod = wait_for(lambda: repairs.undo_pod(killed), "the next attempt")
                if chance.random() < 0.3:
                    time.sleep(chance.uniform(0, 2))
                else:
                    repairs.wait_for_rows(chance.randint(1, 500))
                # For every third kill, delete the pod instead of sending SIGKILL.
                # A step whose pod is deleted gets SIGTERM and has one second to exit.
                if len(killed) % 3 == 2:
                    platform.kube.delete("pods", pod["name"], grace_seconds=0)
                else:
                    os.kill(
                        wait_for(partial(step_of, platform, pod["labels"][WORKFLOW_LABEL]), "the step"), signal.SIGKILL
                    )
                killed[pod["name"]] = repairs.deleted_rows_present()
            if kills > 3:
                running.result()
        wait_for(lambda: repairs.undo_pod(killed), "the last attempt")
        repairs.wait_for_rows(chance.randint(100, 500))
        primary, present = topology(platform, CLUSTER).primary, repairs.deleted_rows_present()
        crashed = time.monotonic()
        with connect(platform, CLUSTER, primary.address) as connection:
            pid_file = query(connection, "SELECT @@pid_file")[0][0]
        kill_server(pid_file)
        time.sleep(1)
        repairs.shop.wait_for_writes()
        outage = (crashed, time.monotonic())
        done = running.result()
    assert output(done, "verdict") == "undone" and present < repairs.deleted_rows_present()
    points = f"step killed with {list(killed.values())} rows back, primary with {present}"
    repairs.record("interrupted DELETE", f"{points} (outage {outage[1] - crashed:.0f} s)", [NO_PARENT], outage)
    assert output(repairs.run(preview), "verdict") == "nothing-to-do"
    wait_until_healthy(platform, CLUSTER)


@pytest.fixture(scope="module")
def repairs(platform, tmp_path_factory):
    """A cluster of three servers with a backup and an encrypted binlog archive."""
    kube = platform.kube
    platform.succeeds("deploy-cluster", cluster=CLUSTER, servers=3, routers=1, mycnf="sync_binlog=0")
    archive, repairs = Shop(platform, CLUSTER).archive, Repairs(platform, tmp_path_factory.mktemp("reports"))
    secret = {"metadata": {"name": "tiphys-backup-key"}, "stringData": {"key": new_key()}}
    kube.create("secrets", {"apiVersion": "v1", "kind": "Secret", **secret})
    try:
        platform.succeeds("backup", cluster=CLUSTER)
        archive("on")
        wait_for(lambda: not repairs.run(f"tiphys binlogs status -c {CLUSTER}", None).returncode, "the archive")
        yield repairs
    finally:
        print("", *repairs.figures, sep="\n")
        retire_key(kube)
        archive("off")
        kube.delete("innodbclusters", CLUSTER)


@pytest.mark.soak
@pytest.mark.timeout(1800)
@pytest.mark.parametrize("mistake", [wrong_delete, wrong_update, dropped_table, interrupted_undo])
def test_printed_commands_repair_the_mistake_and_the_tables_equal_the_ledger(repairs, mistake):
    with repairs.shop.writing():
        mistake(repairs)
    repairs.assert_equals_ledger()
    rows = sum(map(len, repairs.shop.ledger.values()))
    repairs.figures.append(f"  all three servers have exactly the {rows} rows of the ledger")
    locked_out = repairs.run(f"tiphys binlogs list -c {CLUSTER}", None, TIPHYS_BACKUP_KEY=new_key())
    assert locked_out.returncode and "key" in locked_out.stderr, "the archive is not encrypted"
