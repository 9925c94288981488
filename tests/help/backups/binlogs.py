"""A real replication group whose transactions a real archiver copies to a bucket."""

import os
import threading
import uuid
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from datetime import UTC, datetime

from steps.backups.binlogs.archive.layout import archives_of
from steps.backups.binlogs.archive.piece_file import open_piece
from steps.backups.binlogs.lineage import HistoryForked
from steps.backups.binlogs.members import read_logs
from steps.backups.binlogs.recovery_plan import RecoveryTarget, plan_recovery
from steps.backups.catalog.listing import read_catalog
from steps.backups.dump_format.server_schema import Selection
from steps.backups.encryption import Keyring
from steps.clients.mysql.connection import query, session
from steps.clients.mysql.gtid import GtidSet
from steps.clients.mysql.held_gtids import executed
from steps.cluster.model.resource import Cluster
from steps.cluster.state.operator.accounts import account_for
from steps.runbooks.archive_binlogs.archiver import Archiver
from steps.runbooks.archive_binlogs.history import end_history, history_of, open_history
from steps.runbooks.archive_binlogs.monitor import Monitor
from steps.runbooks.archive_binlogs.step import create_account
from steps.runbooks.backup.job import BackupJob, back_up
from tests.help.backups.server import alone, wait_for_a_free_name
from tests.help.mysql.group import GROUP, ROOT
from tests.help.waiting import eventually


def plain_session(server):
    """Open a session without TLS, because the handshake costs more than the statements of most helpers."""
    return session(server.address, 3306, ROOT, read_timeout=200)


def sql(server, *statements):
    """Run statements in one session, and return the rows of the last statement."""
    with plain_session(server) as connection:
        return [query(connection, statement) for statement in statements][-1]


class Archived:
    """The servers of one group (primary first), treated as a cluster with a unique name and its own archive."""

    def __init__(self, servers, bucket, name=""):
        self.primary, self.bucket, self.name = servers[0], bucket, name or f"c{uuid.uuid4().hex[:8]}"
        self.addresses = {f"{self.name}-{number}": server.address for number, server in enumerate(servers)}
        self.account = account_for(ROOT, "uid")
        with plain_session(self.primary) as connection:
            create_account(connection, self.account)
        for server in servers[1:]:
            sql(server, f"SELECT WAIT_FOR_EXECUTED_GTID_SET('{self.executed()}')")
        created = datetime.now(UTC).isoformat(timespec="seconds")
        metadata = {"namespace": "tiphys", "name": self.name, "uid": "uid", "creationTimestamp": created}
        self.resource = Cluster({"metadata": metadata})
        history = history_of(self.resource, GROUP, ROOT.user)
        self._caught_up_to = None
        self.archive = open_history(
            bucket, history, eventually(lambda: read_logs(self.addresses, self.account)), restored="", credentials=None
        )

    @property
    def keyring(self):
        return Keyring.read(os.environ)

    def executed(self):
        with plain_session(self.primary) as connection:
            return executed(connection)

    def commit(self, *statements):
        """Run statements on the primary; return their GTID set."""
        with plain_session(self.primary) as observer:
            before = executed(observer)
            sql(self.primary, *statements)
            return executed(observer) - before

    def back_up(self, **selection):
        if read_catalog(self.bucket, leftovers=False).of(self.name, "tiphys"):
            wait_for_a_free_name()
        self._caught_up_to = None
        chosen = Selection(exclude_users=(ROOT.user,), **selection)
        topology = alone(self.primary.address, self.name)
        return back_up(BackupJob(topology, ROOT, self.bucket, "tiphys", chosen, parallel=1, keyring=self.keyring))[
            0
        ].name

    @contextmanager
    def archiving(self, max_lag=1.0):
        """Run an archiver during the block. Afterwards, wait until it has archived all transactions."""
        monitor, ended = Monitor(lambda: self.addresses, self.account, GROUP), threading.Event()
        archiver = Archiver(self.archive, monitor, self.account, self.keyring, max_lag)
        with ThreadPoolExecutor(1) as pool:
            running = pool.submit(archiver.run, ended.is_set)
            try:
                yield archiver
                wanted = self.executed()
                eventually(lambda: running.done() or archiver.known.contains(wanted))
            finally:
                ended.set()
                running.result()

    @contextmanager
    def archiving_across_forks(self, max_lag=1.0):
        """Run an archiver as `archiving` does, but continue if the source's GTID history diverges from the archive.

        After a divergence, a new archive is started, as in the real step. `self.archive` then refers to the new one.
        """
        ended = threading.Event()

        def logs():
            return [member_log for member_log in read_logs(self.addresses, self.account) if member_log.online]

        def run():
            while not ended.is_set():
                history = history_of(self.resource, GROUP, ROOT.user)
                self.archive = open_history(
                    self.bucket, history, eventually(logs), credentials=self.account, restored=""
                )
                monitor = Monitor(lambda: self.addresses, self.account, GROUP)
                try:
                    Archiver(self.archive, monitor, self.account, self.keyring, max_lag).run(ended.is_set)
                except HistoryForked as error:
                    end_history(self.archive, str(error), logs(), self.account)

        with ThreadPoolExecutor(1) as pool:
            running = pool.submit(run)
            try:
                yield
                now = datetime.now(UTC)
                eventually(lambda: running.done() or self.archive.extent().complete_until >= now)
            finally:
                ended.set()
                running.result()

    def catch_up(self):
        """Archive all transactions. Do nothing if there was no new transaction or backup since the last call."""
        if (gtids := self.executed()) != self._caught_up_to:
            with self.archiving(max_lag=2.0):
                self._caught_up_to = gtids

    def plan(self, **target):
        backups = read_catalog(self.bucket, leftovers=False).latest(self.name, "tiphys")
        return plan_recovery(self.bucket, backups, RecoveryTarget(**target), self.keyring)


def assert_holds_once(archive, executed):
    """Assert that the archive files match their manifests and contain each transaction exactly once."""
    extent = archive.extent()
    known = extent.first.known
    for piece in archive.pieces(range(1, extent.last.number + 1)):
        assert not piece.gaps
        with open_piece(archive.bucket, piece, Keyring.read(os.environ)) as reader:
            gtids = [transaction.gtid for transaction in reader.transactions()]
        assert GtidSet.of(gtids) == piece.gtids and len(gtids) == len(piece.gtids) and not known & piece.gtids
        known |= piece.gtids
        assert known == piece.known
    assert known == executed


def purge(server):
    """Purge all transactions from a server's binary log.

    The purge is repeated until it succeeds, because an archiver's binlog dump thread may still be reading an old file.
    """
    sql(server, "FLUSH BINARY LOGS")
    newest = sql(server, "SHOW BINARY LOGS")[-1][0]
    eventually(lambda: len(sql(server, f"PURGE BINARY LOGS TO '{newest}'", "SHOW BINARY LOGS")) == 1)


def reset_gtids(server):
    """Reset the GTIDs of a single-member group, so that they start at 1 again."""
    sql(server, "STOP GROUP_REPLICATION", "RESET BINARY LOGS AND GTIDS")
    server.join(bootstrap=True)


def histories(shop):
    return archives_of(shop.bucket, "tiphys", shop.name)
