"""Looks for traces of unmasked data in a cluster, and under its name in the bucket. Nothing is changed."""

import re
from functools import reduce
from operator import and_

from steps.backups.binlogs.archive.documents import DamagedArchive
from steps.backups.binlogs.archive.layout import archives_of
from steps.backups.binlogs.archive.spans import belongs_to
from steps.backups.catalog.listing import read_catalog
from steps.backups.catalog.origin import cluster_of
from steps.backups.dump_format.metadata import NEVER_RESTORED
from steps.backups.masking.backup_mark import mark_of
from steps.clients.kube.pods import name_of
from steps.clients.mysql.connection import Connection, Credentials, query
from steps.clients.mysql.gtid import GtidSet
from steps.clients.s3.bucket import Bucket
from steps.cluster.model.client import Kube
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.resource import Cluster
from steps.cluster.operations.creation.old_volumes import earlier_claims
from steps.cluster.state.application_login import read_logins
from steps.cluster.state.operator.accounts import is_internal, names_in_secrets
from steps.cluster.state.restores.state import read_restores
from steps.cluster.state.topology import read_topology
from steps.core.errors import Temporary
from steps.core.text import format_bytes, join_names

MAX_BINLOG_BYTES = 256 * 2**20
"""Limit on the binlogs that are searched on each server. A cluster without data has far less."""
_EVENTS_PER_QUERY = 10_000
_MOST_NAMES = 3

_OBJECTS = " UNION ALL ".join(
    f"SELECT CONCAT({kind}_schema, '.', {kind}_name) FROM information_schema.{kind}s"
    f" WHERE {kind}_schema NOT IN {NEVER_RESTORED}"
    for kind in ("table", "routine", "event")
)
_ACCOUNTS = "SELECT CAST(user AS CHAR), CAST(host AS CHAR) FROM mysql.user ORDER BY 1, 2"
_MAPPED_TABLE = re.compile(r"table_id: \d+ \((.*)\)", re.DOTALL)


def trace_in_bucket(bucket: Bucket, namespace: str, cluster: str) -> str:
    """Describe a backup or a binlog archive under a cluster's name that may be unmasked. Return "" if there is none."""
    catalog = read_catalog(bucket, cluster, leftovers=False)
    if unreadable := [name for name in catalog.unreadable if cluster_of(name) == cluster]:
        return f"its name has the backup {unreadable[0]}, which cannot be read"
    backups = catalog.of(cluster, namespace)
    if unmasked := next((each for each in backups if not mark_of(bucket, each)), None):
        return f"its name has the backup {unmasked.name}, which is not recorded as masked"
    damage: list[str] = []
    try:
        histories = [archive.history for archive in archives_of(bucket, namespace, cluster, damage)]
    except DamagedArchive as error:
        damage.append(str(error))
    if damage:
        return "its name has a binlog archive that cannot be read"
    for history in histories:
        if not any(belongs_to(backup, history) for backup in backups):
            return f"its name has the binlog archive {history.name}, which belongs to no masked backup"
    return ""


def trace_in_cluster(kube: Kube, cluster: Cluster) -> str:
    """Describe why a cluster has or may have had data. Return "" if it has provably been empty since its creation.

    Raises:
        Temporary: A member cannot be examined.
    """
    credentials = root_credentials(kube, cluster)
    handle = ClusterHandle(kube, cluster.name, credentials)
    if claims := earlier_claims(handle, cluster):
        return f"it has the volumes of an earlier cluster (PVC {join_names(list(map(name_of, claims)), _MOST_NAMES)})"
    if "initDB" in cluster.spec:
        return "it was created with spec.initDB"
    topology = read_topology(handle)
    if not topology.is_whole:
        raise Temporary(f"{cluster.name} cannot be checked for unmasked data: {topology.summary()}. Run check-cluster.")
    purged = []
    for member in topology.members:
        with member.session(credentials) as connection:
            trace = _objects(connection) or _accounts(handle, connection, credentials) or _past_data(connection)
            if trace:
                return f"{member.pod} {trace}"
            purged.append(GtidSet.parse(query(connection, "SELECT @@global.gtid_purged")[0][0]))
    # A member that has cloned another one lacks the first binlogs, which its donor still has.
    return "its first binlogs are gone, so its past is unknown" if reduce(and_, purged) else ""


def _objects(connection: Connection) -> str:
    names = [name for (name,) in query(connection, _OBJECTS)]
    return f"has {join_names(names, _MOST_NAMES)}" if names else ""


def _accounts(cluster: ClusterHandle, connection: Connection, root: Credentials) -> str:
    """A login of `create-database` is harmless if it has the password in this cluster's own Secret."""
    own = {(login.user, "%") for login in read_logins(cluster, connection) if login.secret and not login.is_rejected}
    operator_accounts = names_in_secrets(cluster)
    others = [
        f"{user}@{host}"
        for user, host in query(connection, _ACCOUNTS)
        if not (user in ("root", root.user) or is_internal(user, operator_accounts) or (user, host) in own)
    ]
    return f"has accounts that create-database did not create here: {join_names(others, _MOST_NAMES)}" if others else ""


def _past_data(connection: Connection) -> str:
    if restores := read_restores(connection):  # A restore can load rows without writing binlogs.
        return f"has received {restores[0].backup}"
    files = query(connection, "SHOW BINARY LOGS")
    size = sum(file_size for _, file_size, *_ in files)
    if size > MAX_BINLOG_BYTES:
        return f"has {format_bytes(size)} of binlogs"
    for name, *_ in files:
        if table := first_user_table(connection, name):
            return f"has rows of {table} in its binlogs"
    return ""


def first_user_table(connection: Connection, file: str) -> str:
    """Return the first table outside the system's schemas whose rows a binlog has, or "" if there is none."""
    position = 4
    while True:
        events = query(connection, f"SHOW BINLOG EVENTS IN %s FROM %s LIMIT {_EVENTS_PER_QUERY}", [file, position])
        for _, _, kind, _, _, info in events:
            table = _MAPPED_TABLE.sub(r"\1", info) if kind == "Table_map" else ""
            if table and table.partition(".")[0] not in NEVER_RESTORED:
                return table
        if len(events) < _EVENTS_PER_QUERY:
            return ""
        # The events of a compressed transaction share its position, so the last one is read again.
        if events[-1][1] == position:
            return "an unknown table"
        position = events[-1][1]
