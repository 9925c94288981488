"""The `archive-binlogs` step, which runs for as long as its cluster has binlog archiving enabled."""

import math
import os
import time
from collections.abc import Callable
from contextlib import closing, suppress
from dataclasses import dataclass

import click

from steps.backups.binlogs.lineage import HistoryForked
from steps.backups.binlogs.members import MemberLog, read_logs
from steps.backups.encryption import Keyring
from steps.backups.key_record import record_key, require_key_if_used
from steps.clients.kube.kubectl import kubectl
from steps.clients.mysql.connection import SERVER_PORT, Connection, Credentials, query, session
from steps.clients.s3.bucket import Bucket
from steps.cluster.model import client
from steps.cluster.model.client import Kube
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.labels import BINLOGS_LABEL
from steps.cluster.model.policy.declared import may_be_on
from steps.cluster.model.resource import Cluster
from steps.cluster.state.cluster_set import read_cluster_set
from steps.cluster.state.operator.accounts import ARCHIVER, account_for
from steps.cluster.state.restores.state import read_restores
from steps.cluster.state.topology import server_addresses
from steps.core.declare import option, parameter, step, target_options
from steps.core.errors import Refused, StepError, Temporary
from steps.core.log import log
from steps.core.polling import now
from steps.orchestration.schedules.key_watch import KeyWatch
from steps.runbooks.archive_binlogs.archiver import Archiver
from steps.runbooks.archive_binlogs.bundler import bundling
from steps.runbooks.archive_binlogs.history import end_history, history_of, open_history
from steps.runbooks.archive_binlogs.monitor import Monitor

SETUP_RETRY_SECONDS = 2.0
ROTATION_CHECK_SECONDS = 10.0
_STEADY_SECONDS = 15.0
"""Interval between two reads of the cluster and its pods while the members show that the group is unchanged."""

USER = ARCHIVER


@dataclass(frozen=True)
class ArchiveBinlogsOutputs:
    transactions: int = parameter("Number of transactions that this run archived.", is_global=True)
    summary: str = parameter("Reason why the archiver stopped.", is_global=True)


@step("archive-binlogs")
@target_options
@option(
    "--max-lag-seconds",
    type=click.IntRange(1, 3600),
    default=10,
    help="Maximum delay in seconds between a commit and its arrival in S3. Lower values create more, smaller objects.",
)
def archive_binlogs(namespace: str, cluster: str, max_lag_seconds: int) -> ArchiveBinlogsOutputs:
    """Copy every transaction of a cluster to S3 for point-in-time recovery.

    Streams from a secondary like a replica, and switches to another member if that secondary fails or lags. Starts a
    new history if the cluster loses archived transactions or reuses their GTIDs. Stops when the cluster is deleted or
    its label tiphys.dev/binlogs: "on" is removed.
    """
    keys = KeyWatch()
    return keys.run(lambda: _archive_until_stopped(namespace, cluster, max_lag_seconds, keys.reason_to_stop))


def _archive_until_stopped(
    namespace: str, cluster: str, max_lag_seconds: int, terminated: Callable[[], str]
) -> ArchiveBinlogsOutputs:
    keyring = Keyring.read(os.environ)
    kube = client.connect(namespace)
    watch = _ClusterWatch(kube, kube.cluster(cluster), terminated)
    if not may_be_on(kube, watch.resource, BINLOGS_LABEL):
        command = kubectl(f"label -n {namespace} innodbcluster {cluster} {BINLOGS_LABEL}=on")
        raise Refused.because([f"{cluster} has not opted in to a binlog archive; run `{command}`"])
    record_key(kube, keyring)
    transactions, problem = 0, ""
    with closing(Bucket.from_environment(connections=16)) as bucket, bundling(bucket, namespace, cluster):
        while not watch.reason_to_end():
            try:
                transactions += _archive(kube, bucket, watch, keyring, max_lag_seconds)
            except Temporary as error:
                if problem != (problem := str(error)):
                    log("archiving-interrupted", reason=problem)
            if not watch.reason_to_end():
                time.sleep(SETUP_RETRY_SECONDS)
    # After SIGTERM, fail so that Argo restarts the archiver at once.
    # After a successful exit, archiving would pause for up to a minute, until the next scheduled run.
    if terminated():
        raise Temporary(
            f"The archiver was stopped after {transactions} transactions. The next archiver will resume from there."
        )
    return ArchiveBinlogsOutputs(transactions, watch.reason_to_end())


class _ClusterWatch:
    """Tracks the cluster's state in Kubernetes, and keeps the last known state while the API is unavailable."""

    def __init__(self, kube: Kube, resource: Cluster, terminated: Callable[[], str]) -> None:
        self._kube, self.resource, self._terminated = kube, resource, terminated
        self._addresses: dict[str, str] = {}
        self._reason = ""
        self._read_at = -math.inf
        self.is_created = False

    def addresses(self, is_steady: bool = False) -> dict[str, str]:
        if is_steady and now() - self._read_at < _STEADY_SECONDS:
            return self._addresses
        name, uid = self.resource.name, self.resource.uid
        with suppress(Temporary):
            addresses = server_addresses(self._kube.servers(name))
            current = self._kube.find_cluster(name)
            if current is None or current.uid != uid:
                self._reason = f"{name} was deleted"
            elif not may_be_on(self._kube, current, BINLOGS_LABEL):
                self._reason = f"{name} has opted out"
            else:
                self.is_created = current.is_initialized
                # Include pods that are being replaced, because they may have transactions that other members purged.
                expected = (f"{name}-{number}" for number in range(current.server_count))
                self._addresses = dict.fromkeys(expected, "") | addresses
                self._read_at = now()
        return self._addresses

    def reason_to_end(self) -> str:
        return self._terminated() or self._reason


class _RootWatch:
    """Detects a new root password, so that the archiver replaces the password that it derived from the old one.

    Attributes:
        credentials: The newest root credentials that the servers have accepted.
    """

    def __init__(self, kube: Kube, watch: _ClusterWatch, credentials: Credentials) -> None:
        self._kube, self._watch, self.credentials = kube, watch, credentials
        self._checked_at = now()

    def addresses(self, is_steady: bool) -> dict[str, str]:
        """Return the servers' addresses, and check the Secret if that is due. The monitor's thread calls this."""
        addresses = self._watch.addresses(is_steady)
        if now() - self._checked_at >= ROTATION_CHECK_SECONDS:
            self._checked_at = now()
            # Keep archiving with the old account if the Secret is unreadable, or was changed before MySQL.
            with suppress(StepError):
                current = root_credentials(self._kube, self._watch.resource)
                if current.password != self.credentials.password and read_logs(addresses, current):
                    self.credentials = current
        return addresses


def _archive(kube: Kube, bucket: Bucket, watch: _ClusterWatch, keyring: Keyring | None, max_lag: float) -> int:
    """Set up the archiver's account and the binlog history, then start archiving.

    Archiving continues until it is stopped or the setup must be repeated. Returns the number of transactions archived.
    """
    addresses = watch.addresses()
    if watch.reason_to_end():
        return 0
    administrator = root_credentials(kube, watch.resource)
    account = account_for(administrator, watch.resource.uid)
    try:
        logs = [server for server in read_logs(addresses, administrator) if server.online]
    except StepError as error:
        if watch.is_created or isinstance(error, Refused):
            raise
        # A new server rejects all logins until the operator has created its accounts.
        raise Temporary(f"the operator has not created the cluster yet: {error}") from error
    if not logs:
        raise Temporary("no member is ONLINE; run check-cluster")
    member = max(logs, key=lambda server: server.primary)
    with session(member.address, SERVER_PORT, administrator, what=member.pod) as connection:
        read_cluster_set(connection).require_writable(watch.resource.name)
        if not _can_log_in(member, account):
            create_account(connection, account)
        restores = [restore.backup for restore in read_restores(connection) if restore.gtids != "not-new"]
    restored = restores[0].rstrip("/").rpartition("/")[2] if restores else ""
    history = history_of(watch.resource, member.group, administrator.user)
    require_key_if_used(bucket, keyring, kube.namespace, watch.resource.name)
    archive = open_history(bucket, history, logs, restored, administrator)
    root = _RootWatch(kube, watch, administrator)
    monitor: Monitor = Monitor(lambda: root.addresses(monitor.is_steady), account, member.group)
    archiver = Archiver(archive, monitor, account, keyring, max_lag)
    try:
        archiver.run(lambda: watch.reason_to_end() or monitor.needs_setup or root.credentials != administrator)
    except HistoryForked as error:
        end_history(archive, str(error), read_logs(watch.addresses(), root.credentials), root.credentials)
    return archiver.transactions


def _can_log_in(member: MemberLog, account: Credentials) -> bool:
    try:
        return bool(read_logs({member.pod: member.address}, account))
    except StepError:
        return False


def create_account(primary: Connection, account: Credentials) -> None:
    """Create the account, or reset its password and privileges."""
    user, password = account.user, account.password
    query(primary, "CREATE USER IF NOT EXISTS %s IDENTIFIED BY RANDOM PASSWORD", [user])
    query(primary, "GRANT REPLICATION SLAVE ON *.* TO %s", [user])
    for table in ("replication_group_members", "replication_group_member_stats"):
        query(primary, f"GRANT SELECT ON performance_schema.{table} TO %s", [user])
    query(
        primary,
        "ALTER USER %s IDENTIFIED BY %s PASSWORD EXPIRE NEVER PASSWORD HISTORY 0 PASSWORD REUSE INTERVAL 0 DAY",
        [user, password],
    )
    log("account-created", account=user)
