"""Gives a move its own account and Secret if the source is an InnoDBCluster in the same namespace."""

from steps.backups.loading.rows import Target
from steps.clients.mysql.connection import SERVER_PORT, query
from steps.cluster.model.client import Kube
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.move_record import Move
from steps.cluster.model.resource import API_VERSION, KIND, Cluster
from steps.cluster.model.spec.innodbcluster import new_password
from steps.cluster.state.topology import read_topology
from steps.core.advice import check_cluster
from steps.core.errors import BadParameters, Refused, StepError
from steps.core.log import log
from steps.migration.source import MAX_PASSWORD_BYTES, PRIVILEGES, SourceServer
from steps.migration.source_trust import FINGERPRINT

_GRANTED = (*PRIVILEGES, "XA_RECOVER_ADMIN", "RELOAD", "LOCK TABLES", "ALTER")


def login_of(target_uid: str) -> str:
    return f"`{_user_of(target_uid)}`@`%`"


def _user_of(target_uid: str) -> str:
    return f"tiphys_move_{target_uid[:8]}"


def administrator_of(kube: Kube, name: str, target: Cluster) -> SourceServer:
    """Return a cluster's primary with its administrator's login, so that a plan needs no new account."""
    if name == target.name:
        raise BadParameters(f"from-cluster and cluster are both {name}. Set cluster to an empty cluster.")
    primary = _primary_of(kube, name)
    secret = f"{target.name}-move-{target.uid[:8]}"
    return SourceServer(secret, primary.host, SERVER_PORT, primary.credentials, cluster=name)


def _primary_of(kube: Kube, name: str) -> Target:
    credentials = root_credentials(kube, kube.cluster(name))
    primary = read_topology(ClusterHandle(kube, name, credentials)).primary
    if primary is None:
        raise Refused.because([f"{name} has no primary"], advice=[check_cluster(name, "The source has no primary.")])
    return Target(primary.address, credentials)


def create_account(kube: Kube, move: Move, administrator: SourceServer) -> SourceServer:
    """Create or update the move's account and Secret, and return the source with that login."""
    stored = kube.secret(move.secret) if kube.find("secrets", move.secret) else None
    password = stored["password"] if stored else new_password()[:MAX_PASSWORD_BYTES]
    user = _user_of(move.uid)
    with administrator.session() as connection:
        values = {"host": administrator.host, "user": user, "password": password}
        _store_secret(kube, move, values | {FINGERPRINT: connection.peer.fingerprint}, exists=bool(stored))
        query(connection, "CREATE USER IF NOT EXISTS %s IDENTIFIED BY RANDOM PASSWORD REQUIRE SSL", [user])
        query(connection, "SET PASSWORD FOR %s = %s", [user, password])
        query(connection, f"GRANT {', '.join(_GRANTED)} ON *.* TO %s", [user])
    source = SourceServer.read(kube, move.secret, move.server)
    source.end_dead_sessions(kube)
    return source


def _store_secret(kube: Kube, move: Move, values: dict[str, str], *, exists: bool) -> None:
    if exists:
        kube.patch("secrets", move.secret, {"stringData": values})
        return
    owner = {"apiVersion": API_VERSION, "kind": KIND, "name": move.cluster, "uid": move.uid}
    metadata = {"name": move.secret, "ownerReferences": [owner]}
    kube.create("secrets", {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": values})


def drop_account(kube: Kube, move: Move) -> None:
    """Drop the account that a move has created, if any. A failure does not keep the move from ending."""
    if not move.source_cluster:
        return
    sql = f"DROP USER IF EXISTS {login_of(move.uid)}"
    try:
        with _primary_of(kube, move.source_cluster).session() as connection:
            query(connection, sql)
    except StepError as error:
        log("warning-given", message=f"The move's account is still on {move.source_cluster}. Run {sql} there. {error}")
