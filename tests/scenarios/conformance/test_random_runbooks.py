"""Random runbooks overlap on two clusters that share a bucket, while clients write and members are killed.

`TIPHYS_SOAK_SEEDS` (default "1,2,3,4,5") and `TIPHYS_SOAK_RUNS` (default 40) select the work. A seed fixes the actions,
their order and their parameters, but not their timing. Run pytest with `-s` to see the summaries.
"""

import itertools
import math
import os
import random
import re
import shlex
import threading
import time
from collections import Counter, defaultdict
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from functools import partial

import pytest
from mysql.connector import ProgrammingError

from steps.backups.catalog.listing import finished_backups, read_catalog
from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.metadata import read_plan
from steps.backups.dump_format.source import S3Source
from steps.backups.physical.stored import PhysicalBackup
from steps.clients.mysql.connection import SERVER_PORT, query, session
from steps.cluster.locks import cluster_lock, journal
from steps.core.errors import StepError
from steps.core.polling import poll
from tests.help.backups.server import lone_server, test_address
from tests.help.scenarios.cluster_health import topology, wait_until_healthy
from tests.help.scenarios.platform_run import FINAL_PHASES, kill_server, wait_for
from tests.help.scenarios.shop_clients import NO_TABLE
from tests.scenarios.conformance.soak_ledger import (
    STOCK_TABLES,
    Ledger,
    check_dump,
    check_physical,
    is_whole,
    numbers,
    read_stock,
)
from tests.scenarios.conformance.soak_runs import Timeline
from tiphys.clients.s3 import bucket_of
from tiphys.clients.user import Address, UserClient

SEEDS = [int(seed) for seed in os.environ.get("TIPHYS_SOAK_SEEDS", "1,2,3,4,5").replace(",", " ").split()]
RUNS = int(os.environ.get("TIPHYS_SOAK_RUNS", "40"))
AT_ONCE = 4
LARGE, SMALL = CLUSTERS = ("soak-large", "soak-small")
"""The large cluster has three servers. The small one has one or two, so none of its members is killed."""
NO_STOCK = "has no schema stock"
"""The error of a restore from a backup that was taken after `stock` had been dropped."""
SERVER_LOCKS = (
    "SELECT object_type, object_name FROM performance_schema.metadata_locks"
    " WHERE object_type = 'BACKUP LOCK' OR object_type = 'USER LEVEL LOCK' AND object_name LIKE 'tiphys%'"
)


class Soak(Timeline):
    """The actions and checks of one seed. An action gets its own random generator and a cluster."""

    def __init__(self, platform, ledgers, bucket, spare, checked):
        super().__init__(platform)
        self.ledgers, self.bucket, self.spare, self.checked = ledgers, bucket, spare, checked
        # One person at a time restores a cluster's stock, and one member at a time is taken down on purpose.
        self.restoring, self.disrupting = defaultdict(threading.Lock), threading.Lock()

    def start(self, template, chance, cluster, stopped=False, **parameters):
        """Run a template. If `stopped` is set, stop or terminate it within its first seconds."""
        delay, shutdown = chance.uniform(0.5, 3), chance.choice(["Stop", "Stop", "Terminate"])
        stop = (lambda run: run.ended - run.began > delay) if stopped else None
        if "rate_limit" in parameters:
            # The seeds share the clusters, so raise the limit as the data grows, to keep the backup's duration.
            growth = 1 + sum(self.ledgers[cluster].acknowledged) / 2000
            parameters["rate_limit"] = round(parameters["rate_limit"] * growth, 3)
        return self.run(template, cluster, stop, shutdown, **parameters)

    def back_up_physically(self, chance, cluster):
        """Repeat a refused backup, so that each seed has a physical backup to check."""
        for _ in range(5):
            if self.start("backup", chance, cluster, method="physical").outcome == "succeeded":
                return
            time.sleep(10)

    def prune(self, chance, cluster):
        self.check_new_backups()
        self.start("prune-backups", chance, cluster, max_count=2, dry_run="false")

    def restore(self, chance, cluster, dropped=False, then=""):
        """Restore `stock`. If `then` is "finish" or "abandon", stop the restore halfway and do that."""
        ledger, version = self.ledgers[cluster], chance.randrange(1, 10**9)
        request = {"backup": "latest", "schemas": "stock", "parallel": 1, "replace": str(not dropped).lower()}
        with self.restoring[cluster]:
            if dropped:
                ledger.allow(())
                ledger.sql("DROP SCHEMA IF EXISTS stock")
            else:
                updates = [f"UPDATE stock.{name} SET version = {version} WHERE id = 1" for name in STOCK_TABLES]
                ledger.sql("BEGIN", *updates, "COMMIT")
            with ExitStack() as held:
                stop = partial(hold_restore, ledger, held) if then else None
                run = self.run("restore", cluster, stop, excuse=NO_STOCK, **request)
            if run.outcome != "succeeded":
                abandon = {"backup": "latest", "abandon": "true"}
                if dropped and run.stopped:
                    self.note(f"{run.name} left {(stock := ledger.retry(read_stock))}")
                    self.events["half-restored schemas"] += bool(stock) and not is_whole(stock)
                    printed = printed_requests(self.logs(self.run("backup", cluster)))
                    self.events["printed commands used"] += bool(printed)
                    request, abandon = printed or (request, abandon)
                if then == "finish":
                    run = self.run("restore", cluster, excuse=NO_STOCK, **request)
            if run.outcome != "succeeded":
                ledger.allow(*[ledger.retry(read_stock)] if dropped else [])
                assert any(self.run("restore", cluster, **abandon).outcome == "succeeded" for _ in range(3))
            stock = ledger.retry(read_stock)
            if dropped and run.outcome != "succeeded":
                ledger.allow(stock, ())
                ledger.sql("DROP SCHEMA IF EXISTS stock")
                ledger.fill_stock()
            else:
                assert is_whole(stock), f"{run.name} left {stock}"
            if not dropped:
                aside = [name for (name,) in ledger.sql(r"SHOW SCHEMAS LIKE 'stock\_\_before\_%'")]
                copies = [stock, *(ledger.retry(partial(read_stock, schema=name)) for name in aside)]
                assert any(is_whole(copy) and copy[0][2] == version for copy in copies), f"{run.name} lost an update"
                # A backup that was queued ahead of the restore can contain the update, so look at the old tables.
                moved = [copy[0][2] for copy in copies[1:] if is_whole(copy)]
                assert run.outcome != "succeeded" or version in moved, f"{run.name} replaced nothing"
                ledger.sql("DO 0", *(f"DROP SCHEMA IF EXISTS {name}" for name in aside))
            ledger.allow()

    def repair(self, chance, cluster, template, stopped=False, dry_run="false"):
        """Delete the rows of a new table and undo that, or drop the table and recover it."""
        ledger, table = self.ledgers[cluster], f"mistakes.t{chance.randrange(10**9)}"
        is_undo = template == "undo-transaction"
        gtid = wait_for(lambda: ledger.retry(partial(make_mistake, table, is_undo)), "the mistake's GTID")
        request = {"gtid": gtid, "rows_per_second": 50} if is_undo else {"before_gtid": gtid, "tables": table}
        request |= {} if is_undo else {"replace": "true"}
        run = self.start(template, chance, cluster, stopped, dry_run=dry_run, **request)
        if run.outcome == "succeeded" and (is_undo or dry_run == "false"):
            ((rows,),) = ledger.sql(f"SELECT COUNT(*) FROM {table}")
            assert rows == (200 if dry_run == "false" else 0), f"{run.name} left {rows} rows"
        ledger.sql(f"DROP TABLE IF EXISTS {table}")

    def scale(self, chance, cluster):
        spec = self.platform.kube.cluster(cluster)["spec"]
        size = {"servers": 3 - spec["instances"]} if cluster == SMALL else {"routers": 3 - spec["router"]["instances"]}
        self.start("scale-cluster", chance, cluster, delete_claims="true", allow_outage="true", **size)

    def disrupt(self, template, chance, _cluster, **parameters):
        with self.disrupting:
            group = wait_until_healthy(self.platform, LARGE, 600)
            member = {"member": chance.choice(group.secondaries).pod} if template == "rebuild-member" else {}
            self.start(template, chance, LARGE, **member, **parameters)

    def kill(self, chance, _cluster):
        with self.disrupting:
            group = wait_until_healthy(self.platform, LARGE, 600)
            member = chance.choice([group.primary, group.primary, *group.secondaries])
            with session(member.address, SERVER_PORT, self.ledgers[LARGE].credentials, timeout=60) as connection:
                ((pid_file,),) = query(connection, "SELECT @@pid_file")
            self.events["kills"] += 1
            self.degraded_until[LARGE] = math.inf
            kill_server(pid_file)
            self.note(f"killed {member.pod}, {member.role}")
            # The others report the member as ONLINE for a few more seconds, so wait for its own view first.
            wait_for(lambda: has_rejoined(self.platform, member.pod), f"{member.pod} to rejoin", 600)
            wait_until_healthy(self.platform, LARGE, 600)
            self.degraded_until[LARGE] = time.monotonic()
            self.note(f"{member.pod} is back")

    def plan(self, seed):
        """Return `RUNS` actions that start at least one run each, and the kills. Each pack of 40 has every kind."""
        chance = random.Random(seed)

        def action(template, cluster="", **parameters):
            return lambda chance, drawn: self.start(template, chance, cluster or drawn, **parameters)

        def pack():
            rare = [("rolling-restart", {}), ("rebuild-member", {}), ("failover-drill", {"fault": "crash"})][seed % 3]
            actions = [
                *[action("backup")] * 2,
                action("backup", LARGE, rate_limit=0.015),  # This takes over a minute, which is enough for a stall.
                action("backup", SMALL, rate_limit=0.05),
                action("backup", rate_limit=0.02, stopped=True),
                self.back_up_physically,
                action("backup", method="physical", rate_limit=5, stopped=chance.random() < 0.5),
                *[self.prune] * 3,
                self.restore,
                partial(self.restore, then=chance.choice(["finish", "abandon"])),
                partial(self.restore, dropped=True, then="finish"),
                partial(self.restore, dropped=True, then="abandon"),
                action("load-sample-data", rows=2000, seed=chance.randrange(99)),
                action("load-sample-data", rows=2000, schema="ledger"),
                partial(self.repair, template="undo-transaction"),
                partial(self.repair, template="undo-transaction", stopped=True),
                partial(self.repair, template="recover-table"),
                partial(self.repair, template="recover-table", stopped=True),
                *[action("switch-primary", LARGE, measure="false")] * 2,
                action("switch-primary", LARGE, stopped=True),
                *(action("set-config", settings=f"max_connections={chance.randrange(200, 300)}") for _ in range(2)),
                action("set-config", settings=f"max_connections={chance.randrange(200, 300)}", stopped=True),
                *[self.scale] * 2,
                *[action("check-cluster")] * 4,
                partial(self.repair, template="undo-transaction", dry_run="true"),
                partial(self.repair, template="recover-table", dry_run="true"),
                action("restore", backup="latest", schemas="ledger", replace="true", dry_run="true"),
                action("prune-backups", max_count=1),
                action("scale-cluster", LARGE, servers=1, dry_run="true"),
                action("switch-primary", dry_run="true"),
                action("rolling-restart", LARGE, dry_run="true"),
                partial(self.disrupt, rare[0], **rare[1]),
            ]
            return chance.sample(actions, len(actions))

        actions = list(itertools.islice(itertools.chain.from_iterable(iter(pack, None)), RUNS))
        for _ in range(math.ceil(RUNS / 20)):
            actions.insert(chance.randrange(RUNS), self.kill)
        return [partial(each, random.Random(chance.random()), chance.choice(CLUSTERS)) for each in actions]

    def perform(self, action):
        with self.checking("an action"):
            action()

    def check_new_backups(self):
        """Restore each backup once. This also runs before each prune, which could otherwise hide a bad backup."""
        with self.in_process:
            for backup in finished_backups(self.bucket):
                if backup.cluster in CLUSTERS and backup.name not in self.checked:
                    self.checked[backup.name] = backup.method
                    source, ledger = self.source(backup), self.ledgers[backup.cluster]
                    with self.checking(f"backup {backup.name}"):
                        if backup.physical:
                            check_physical(source, ledger, self.spare.folder / backup.name, test_address(96, 62))
                        else:
                            check_dump(source, ledger, self.spare)

    def source(self, backup):
        return S3Source(self.bucket, backup_prefix(backup.name))

    def check_cluster(self, cluster):
        kube, ledger = self.platform.kube, self.ledgers[cluster]
        assert not cluster_lock.read(kube.cluster(cluster)), "the cluster lock is left"
        assert not [entry for entry in journal.entries(kube) if entry.cluster == cluster], "a journal entry is left"
        assert NO_TABLE not in {attempt.error for attempt in ledger.attempts}, "a table of the ledger was missing"
        for member in wait_until_healthy(self.platform, cluster, 600).members:
            ledger.check_member(member)
            with session(member.address, SERVER_PORT, ledger.credentials, timeout=60) as connection:
                assert not (locks := query(connection, SERVER_LOCKS)), f"{member.pod} has the locks {locks}"
        catalog = read_catalog(self.bucket, leftovers=False)
        backups = catalog.of(cluster, kube.namespace)
        assert backups and not [name for name in catalog.unreadable if name.startswith(cluster)], catalog.unreadable
        for backup in backups:
            # Both calls fail if a file was deleted after the backup had been restored.
            PhysicalBackup(self.source(backup)).check_listing() if backup.physical else read_plan(self.source(backup))


def has_rejoined(platform, pod):
    view = topology(platform, LARGE).views.get(pod)
    return view is not None and view.has_quorum


def hold_restore(ledger, held, run):
    """Lock the last table once a restore has begun, so that it cannot end until stopped. Return whether it is held."""
    with suppress(StepError), ExitStack() as attempt:
        connection = attempt.enter_context(ledger.connect())
        # The whole load takes a fraction of a second, so poll fast and on one connection.
        for _ in poll(15, interval=0.01):
            with suppress(ProgrammingError):  # A table does not exist yet.
                if query(connection, "SELECT 1 FROM tiphys.restores WHERE workflow = %s", [run.name]):
                    query(connection, f"LOCK TABLES stock.{STOCK_TABLES[-1]} READ")
                    held.enter_context(attempt.pop_all())
                    return True
    return False


def printed_requests(logs):
    """Return the parameters of the commands that finish and abandon a restore, as a refused backup prints them."""
    commands = re.findall(r"run `(tiphys submit restore [^`]*)`", logs)[:2]
    words = [[word for word in shlex.split(command) if "=" in word] for command in commands]
    return [dict(word.split("=", 1) for word in each if not word.startswith("cluster=")) for each in words]


def make_mistake(table, is_delete, connection):
    """Fill a table, then empty or drop it. Return the GTID of that, or "" if the binary log was rotated meanwhile."""
    query(connection, f"CREATE TABLE IF NOT EXISTS {table} (id INT PRIMARY KEY)")
    query(connection, f"INSERT IGNORE INTO {table} {numbers(200)}")
    file, position, *_ = query(connection, "SHOW BINARY LOG STATUS")[0]
    query(connection, f"DELETE FROM {table}" if is_delete else f"DROP TABLE {table}")
    gtid = ""
    for *_, info in query(connection, f"SHOW BINLOG EVENTS IN '{file}' FROM {position}"):
        if "GTID_NEXT" in info:
            gtid = info.split("'")[1]
        elif table in info.replace("`", ""):
            return gtid
    return ""


def active_runs(platform):
    runs = [run for run in platform.kube.all("workflows") if run.get("status", {}).get("phase") not in FINAL_PHASES]
    return [run["metadata"]["name"] for run in runs if any(name in str(run["spec"]) for name in CLUSTERS)]


@pytest.fixture(scope="module")
def new_soak(platform, backup_key, tmp_path_factory):
    """Deploy the clusters that all seeds share, each with a backup and a binlog archive."""
    kube = platform.kube
    with ExitStack() as stack:
        stack.callback(platform.run_schedule, "schedule-binlogs")
        options = {"routers": 1, "mycnf": "sync_binlog=0;innodb_flush_log_at_trx_commit=2", "binlogs": "on"}
        sizes = {LARGE: 3, SMALL: 1}
        runs = [platform.submit("deploy-cluster", cluster=name, servers=sizes[name], **options) for name in CLUSTERS]
        for name, run in zip(CLUSTERS, runs, strict=True):
            stack.callback(kube.delete, "innodbclusters", name)
            assert (done := platform.ended(run, 900)).phase == "Succeeded", platform.logs(done)
        platform.run_schedule("schedule-binlogs")
        ledgers = {name: Ledger(platform, name) for name in CLUSTERS}
        for name, ledger in ledgers.items():
            with ledger.writing():
                platform.succeeds("backup", cluster=name, server="primary")
        bucket = stack.enter_context(bucket_of(UserClient(Address(platform.home / "kubeconfig", None, kube.namespace))))
        spare = stack.enter_context(lone_server(tmp_path_factory.mktemp("spare"), test_address(96, 61)))
        yield partial(Soak, platform, ledgers, bucket, spare, {})


@pytest.mark.soak
@pytest.mark.timeout(1800 + 45 * RUNS)
@pytest.mark.parametrize("seed", SEEDS)
def test_random_runbooks_lose_no_data_and_leave_no_stall_or_lock(platform, new_soak, seed):
    soak, ended = new_soak(), threading.Event()
    ledgers = soak.ledgers.values()

    def totals():
        writes, ddl = sum(sum(each.acknowledged) for each in ledgers), sum(each.migrations for each in ledgers)
        return Counter({"writes": writes, "DDL statements": ddl}) + Counter(soak.checked.values())

    before = totals()
    try:
        with soak.checking("the clients"), ExitStack() as stack:
            for ledger in ledgers:
                stack.enter_context(ledger.writing())
                watcher = stack.enter_context(ThreadPoolExecutor(1)).submit(soak.watch, ledger, ended)
                stack.callback(watcher.result)
                stack.callback(ended.set)
            with ThreadPoolExecutor(AT_ONCE) as pool:
                list(pool.map(soak.perform, soak.plan(seed)))
            wait_for(lambda: all("archive-binlogs" in name for name in active_runs(platform)), "all runs to end", 600)
            soak.reap()
        soak.check_new_backups()
        for cluster in CLUSTERS:
            with soak.checking(cluster):
                soak.check_cluster(cluster)

        runs, work = soak.runs, totals() - before
        counts = Counter(run.outcome for run in runs)
        counts["overlapped"] = sum(any(map(run.overlaps, runs)) for run in runs)
        counts["overlapped on one cluster"] = sum(
            any(run.overlaps(other) and run.cluster == other.cluster for other in runs) for run in runs
        )
        counts["dumps checked"], counts["physical backups checked"] = work.pop("tiphys", 0), work.pop("physical", 0)
        counts.update(work + soak.events)
        summary = ", ".join(f"{count} {name}" for name, count in counts.items())
        print(f"\nSeed {seed}: {len(runs)} runs in {time.monotonic() - soak.began:.0f} s: {summary}")
        assert not soak.problems, "\n".join(soak.problems)
        # The least counts of a test that exercised enough, per 40 runs.
        least = {"succeeded": 18, "overlapped": 20, "overlapped on one cluster": 6, "stopped": 3, "kills": 2}
        least |= {"dumps checked": 2, "physical backups checked": 1, "writes": 400, "DDL statements": 4}
        least |= {"half-restored schemas": 1, "printed commands used": 1}
        assert not {name: counts[name] for name in least if counts[name] < least[name] * RUNS // 40}, summary
    except BaseException:
        print(f"\nTIPHYS_SOAK_SEEDS={seed} TIPHYS_SOAK_RUNS={RUNS}", *soak.lines, sep="\n")
        raise
