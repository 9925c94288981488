"""Reads the state of a cluster's pods, nodes and servers for a repair. Nothing is changed."""

import re
from collections.abc import Callable, Collection
from dataclasses import replace
from datetime import UTC, datetime
from itertools import takewhile

from steps.clients.kube.errors import Forbidden
from steps.clients.kube.pods import name_of
from steps.clients.mysql.binlog.recent_commits import latest, read_recent_commits
from steps.clients.mysql.connection import SERVER_PORT, Connection, query, session
from steps.clients.mysql.error_numbers import LOCK_TIMEOUT, LOGIN_DENIED, cause_number
from steps.clients.mysql.gtid import GtidSet, with_uuids
from steps.clients.mysql.held_gtids import executed
from steps.clients.mysql.tls import UnverifiedPeer
from steps.cluster.locks import multi_primary
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.move_record import readable_move
from steps.cluster.model.operator.registered import INSTANCES_SQL
from steps.cluster.model.spec.innodbcluster import pod_name
from steps.cluster.model.standby_role import role_of
from steps.cluster.operations.repair.fence import FENCE, as_standby
from steps.cluster.operations.repair.lockout import read_lockouts, try_write
from steps.cluster.operations.repair.pods import judge_pod, node_problem
from steps.cluster.operations.repair.state import FORCING, Pod, Status, Survey
from steps.cluster.state.activity.load import ACTION_DISABLED_SQL
from steps.cluster.state.clone_status import IN_PROGRESS, read_clone_status
from steps.cluster.state.cluster_set import query_metadata, read_cluster_set
from steps.cluster.state.divergence import compare_members
from steps.cluster.state.facts.outage import REJECTING_SQL, STUCK_SECONDS
from steps.cluster.state.login import router_login
from steps.cluster.state.move_channel import CHANNEL as MOVE_CHANNEL
from steps.cluster.state.topology import ONLINE, LoginDenied, Member, Topology, query_view
from steps.core.errors import Refused, StepError, Temporary
from steps.core.threads import map_in_threads

CONNECT_SECONDS, ANSWER_SECONDS = 3.0, 10.0
HANG_SECONDS = 25
"""Time after which a waiting commit counts as hanging. It is shorter than the timeout of the repair's own write."""

BOOTSTRAP, FORCE_MEMBERS = "group_replication_bootstrap_group", "group_replication_force_members"

_VARIABLES = (
    "SELECT variable_name, variable_value FROM performance_schema.global_variables WHERE variable_name IN"
    " ('group_replication_group_name', 'group_replication_local_address', 'group_replication_single_primary_mode',"
    f" 'group_replication_view_change_uuid', '{BOOTSTRAP}', '{FORCE_MEMBERS}', 'datadir', 'init_connect',"
    " 'read_only', 'super_read_only', 'offline_mode', 'transaction_read_only')"
)
_CHANNELS = "SELECT channel_name, received_transaction_set FROM performance_schema.replication_connection_status"
_UPTIME = "SELECT variable_value FROM performance_schema.global_status WHERE variable_name = 'Uptime'"
_BUSY = (
    f"SELECT IF(processlist_info LIKE 'SET%', '{FORCING}', UPPER(LEFT(processlist_info, 23)))"
    " FROM performance_schema.threads WHERE processlist_info LIKE 'START GROUP_REPLICATION%'"
    f" OR processlist_info LIKE 'STOP GROUP_REPLICATION%' OR processlist_info LIKE 'SET GLOBAL %{FORCE_MEMBERS}%'"
)
# Count only client sessions. A background thread keeps the state of its last commit while it is idle.
_COMMIT_SECONDS = (
    "SELECT COALESCE(MAX(processlist_time), 0) FROM performance_schema.threads WHERE name = 'thread/sql/one_connection'"
    " AND processlist_command <> 'Sleep' AND processlist_state = 'waiting for handler commit'"
)
_DISK_WAS_FULL = (
    "SELECT 1 FROM performance_schema.error_log WHERE logged > NOW() - INTERVAL 15 MINUTE AND data LIKE 'Disk is full%'"
)
_LOCK_HOLDERS = (
    "SELECT DISTINCT t.processlist_id FROM performance_schema.metadata_locks l JOIN performance_schema.threads t"
    " ON t.thread_id = l.owner_thread_id WHERE t.name = 'thread/sql/one_connection' AND l.lock_status = 'GRANTED'"
    " AND ((l.object_type, l.lock_type) = ('GLOBAL', 'SHARED') OR (l.object_type, l.object_schema, l.object_name) IN"
    " (SELECT object_type, object_schema, object_name FROM performance_schema.metadata_locks"
    " WHERE lock_status = 'PENDING' AND owner_thread_id IN"
    " (SELECT thread_id FROM performance_schema.replication_applier_status_by_worker)))"
)
_CHANNEL_ERRORS = " UNION ".join(
    f"SELECT channel_name, last_error_number FROM performance_schema.replication_{table} WHERE last_error_number"
    for table in ("connection_status", "applier_status_by_coordinator", "applier_status_by_worker")
)


class Surveyor:
    """Surveys one cluster repeatedly, and remembers the slow comparisons of binary logs.

    Args:
        winner: The server with which the others are compared if no group is running. The default is the one that has
            the most transactions.
        archived: The transactions in the binlog archive.
    """

    def __init__(self, cluster: ClusterHandle, winner: str = "", archived: GtidSet | None = None) -> None:
        self.cluster = cluster
        self._router = router_login(cluster, cluster.credentials)
        self._winner = winner
        self._archived = archived
        self._differences: dict[tuple[str, str, GtidSet], bool] = {}
        self._late_writes: dict[GtidSet, GtidSet] = {}

    def survey(self) -> Survey:
        """Return the current state. Raise an error if a server cannot be verified, because it is not absent."""
        resource = self.cluster.read()
        found = {name_of(pod): pod for pod in self.cluster.servers()}
        names = sorted({*found, *(pod_name(self.cluster.name, ordinal) for ordinal in range(resource.server_count))})
        now = datetime.now(UTC)
        try:
            nodes = {name_of(node): node_problem(node, now) for node in self.cluster.kube.all("nodes")}
        except Forbidden:
            nodes = None
        pods = {name: judge_pod(found.get(name), nodes, now) for name in names}
        answers = dict(zip(names, map_in_threads(lambda name: self._ask(name, pods), names), strict=True))
        for name, answer in answers.items():
            if isinstance(answer, str) and answer:
                detail = f"{pods[name].detail}; {answer}"
                denies_login = isinstance(answer, LoginDenied)
                pods[name] = replace(pods[name], detail=detail, stopped=False, denies_login=denies_login)
        survey = Survey(
            cluster=self.cluster.name,
            pods=pods,
            servers={name: answer for name, answer in answers.items() if isinstance(answer, Status)},
            nodes_ready=nodes is not None and not any(nodes.values()),
            multi_primary=multi_primary.read(resource) is not None,
            archived=self._archived,
            move_uuids=(move.id, move.server) if (move := readable_move(resource)) else (),
        )
        return self._with_comparisons(survey if role_of(resource).is_primary else as_standby(survey))

    def differs(self, survey: Survey, first: str, second: str) -> bool:
        """Return whether two servers have different recent transactions under the same GTIDs."""
        members = tuple(
            Member(survey.servers[pod].uuid, pod, SERVER_PORT, ONLINE, "", "", pod, survey.pods[pod].address)
            for pod in (first, second)
        )
        return bool(compare_members(Topology(self.cluster.name, 2, members), self.cluster.credentials).differences)

    def _ask(self, name: str, pods: dict[str, Pod]) -> Status | str:
        """Return a server's status, the error of a server that is running, or "" if nothing responds."""
        if not pods[name].address:
            return ""
        timeouts = {"timeout": CONNECT_SECONDS, "read_timeout": ANSWER_SECONDS}
        try:
            with session(
                pods[name].address, SERVER_PORT, self.cluster.credentials, what=name, **timeouts
            ) as connection:
                return read_status(
                    connection, pods, lambda: try_write(pods[name].address, self._router) if self._router else 0
                )
        except UnverifiedPeer, Refused:
            if not pods[name].is_on_lost_node:
                raise
            return ""  # Another program may have received the pod's address.
        except Temporary:
            return ""
        except StepError as error:
            message = str(error).rstrip(".")
            return LoginDenied(message) if cause_number(error) == LOGIN_DENIED else message

    def _with_comparisons(self, survey: Survey) -> Survey:
        servers = {pod: status for pod, status in survey.servers.items() if status.registered}
        if not servers:
            return survey
        running = [pod for group in survey.groups for pod in group if pod in servers]
        candidates = running or ([self._winner] if self._winner in servers else list(servers))
        reference = max(candidates, key=lambda pod: len(servers[pod].held))
        diverged = set()
        for pod, status in servers.items():
            if pod == reference or status.view.has_quorum or status.uuid in servers[reference].peers:
                continue
            key = (servers[reference].uuid, status.uuid, status.executed & servers[reference].executed)
            if key not in self._differences:
                self._differences[key] = self.differs(survey, reference, pod)
            if self._differences[key]:
                diverged.add(pod)
        if len(servers) == 1 < len(survey.pods) and not servers[reference].peers:
            survey = replace(survey, late_writes=self._read_late_writes(survey, reference))
        return replace(survey, reference=reference, diverged=frozenset(diverged))

    def _read_late_writes(self, survey: Survey, pod: str) -> GtidSet:
        """Return the transactions with a server's own UUID that its binary log has after the group's last one."""
        status = survey.servers[pod]
        own = with_uuids(status.executed, [status.uuid])
        if own and status.executed not in self._late_writes:
            last_of_group = latest(with_uuids(status.executed, status.group_uuids), 1)
            try:
                commits = read_recent_commits(survey.pods[pod].address, self.cluster.credentials, own | last_of_group)
            except StepError:
                # An unreadable binary log must not prevent the repair, so the user decides.
                return own
            self._late_writes[status.executed] = GtidSet.of(takewhile(lambda gtid: gtid in own, reversed(commits)))
        return self._late_writes.get(status.executed, GtidSet())


def read_status(connection: Connection, pods: Collection[str], write: Callable[[], int] = lambda: 0) -> Status:
    """Read a server's status.

    Args:
        pods: The names with which the entries of the cluster metadata are matched.
        write: Tries to write as an application, and returns the error number.
    """
    # Look for running statements first. One that ends in between has then already changed the view.
    busy = query(connection, _BUSY)
    view = query_view(connection)
    variables = dict(query(connection, _VARIABLES))
    channels = dict(query(connection, _CHANNELS))
    registered = _read_registered(connection, pods)
    is_alone = len(view.group) == 1
    has_move_channel = channels.pop(MOVE_CHANNEL, None) is not None
    own_channels = tuple(sorted(name for name in channels if not name.startswith("group_replication_")))
    errors = query(connection, _CHANNEL_ERRORS) if own_channels else []
    commit_seconds = query(connection, _COMMIT_SECONDS)[0][0]
    waits_for_space = commit_seconds > 1 and bool(query(connection, _DISK_WAS_FULL))
    status = Status(
        view=view,
        executed=executed(connection),
        received=GtidSet.parse(channels.get("group_replication_applier") or ""),
        uptime=int(query(connection, _UPTIME)[0][0]),
        has_started=has_started_replication(connection),
        group_name=variables.get("group_replication_group_name") or "",
        local_address=variables.get("group_replication_local_address") or "",
        single_primary=variables.get("group_replication_single_primary_mode") != "OFF",
        registered=registered,
        cluster_set=read_cluster_set(connection),
        channels=own_channels,
        has_move_channel=has_move_channel,
        leftovers=tuple(name for name in (BOOTSTRAP, FORCE_MEMBERS) if variables.get(name) not in (None, "", "OFF")),
        busy=str(busy[0][0]) if busy else "",
        commits_hang=is_alone and commit_seconds >= HANG_SECONDS and not waits_for_space,
        rejects_members=is_alone and query(connection, REJECTING_SQL)[0][0] >= STUCK_SECONDS,
        view_change_uuid=variables.get("group_replication_view_change_uuid") or "",
        datadir=variables["datadir"],
        waits_for_space=waits_for_space,
        init_connect=variables["init_connect"],
        is_cloning=read_clone_status(connection).state == IN_PROGRESS,
        channel_errors={name: number for name, number in errors if name in own_channels},
    )
    return _with_lockouts(status, connection, variables, write)


def has_started_replication(connection: Connection) -> bool:
    """Return whether START GROUP_REPLICATION has run since mysqld started, with or without success."""
    return int(query(connection, "SHOW GLOBAL STATUS LIKE 'Com_group_replication_start'")[0][1]) > 0


def _read_registered(connection: Connection, pods: Collection[str]) -> dict[str, str]:
    registered = {}
    for uuid, *names in query_metadata(connection, INSTANCES_SQL):
        hosts = [re.split("[.:]", name)[0] for name in names]
        registered[str(uuid)] = next((host for host in hosts if host in pods), "")
    return registered


def _with_lockouts(
    status: Status, connection: Connection, variables: dict[str, str], write: Callable[[], int]
) -> Status:
    """Add the settings and the sessions that keep applications from using the server."""
    # MySQL Shell fences the clusters of a ClusterSet with the same variables.
    is_standalone = status.cluster_set.clusters <= 1
    if is_standalone and status.single_primary and query(connection, ACTION_DISABLED_SQL):
        status = replace(status, keeps_read_only=True)
    if status.state != ONLINE or not status.view.has_quorum:
        later = read_lockouts(connection, variables, 0, writes=False) if is_standalone else ()
        return replace(status, later_lockouts=tuple(later))
    writes = status.is_primary and is_standalone and not status.backlog
    # A failing init_connect rejects the login itself, so it is also tested on a server that takes no writes.
    error = write() if writes or variables["init_connect"] else 0
    may_be_locked = status.backlog or (writes and error == LOCK_TIMEOUT)
    holders = query(connection, _LOCK_HOLDERS) if may_be_locked else []
    lockouts = read_lockouts(connection, variables, error, writes=writes) if is_standalone else []
    if writes and status.keeps_read_only:
        lockouts.append(FENCE)  # It is last, because MySQL enables the action only on a writable server.
    return replace(
        status,
        write_error=error if writes else 0,
        lockouts=tuple(lockouts),
        lock_holders=tuple(session_id for (session_id,) in holders),
    )
