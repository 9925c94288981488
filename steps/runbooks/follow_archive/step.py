"""The `follow-archive` step, which runs for as long as its cluster is a standby or is demoted."""

import time
from contextlib import closing, suppress
from dataclasses import dataclass, replace

from steps.backups.restoring.stranded_servers import release_without_waiting
from steps.clients.kube.api import Object
from steps.clients.kube.errors import NotFound
from steps.clients.kube.pods import name_of
from steps.clients.kube.workflows import NOT_COMPLETED, arguments_of, is_over, template_of
from steps.clients.mysql.gtid import GtidSet
from steps.clients.mysql.held_gtids import executed
from steps.clients.s3.time_limits import short_time_limits
from steps.cluster.health.standby import replacement_advice
from steps.cluster.locks import cluster_lock
from steps.cluster.model import client
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.resource import Cluster
from steps.cluster.model.standby_role import FOLLOW, PROMOTE, Phase, change_role, role_of
from steps.cluster.operations.standby_fence import Primary, admitting_operator, control_primary
from steps.cluster.state.follower import FollowerStatus, save_status, status_of
from steps.cluster.state.restores.recovery import remove_channel
from steps.cluster.state.topology import Topology
from steps.core import advice
from steps.core.declare import TargetOptions, parameter, step
from steps.core.errors import StepError, Temporary
from steps.core.log import log
from steps.core.parameters.spelling import normalize
from steps.core.polling import now, poll
from steps.orchestration.schedules.key_watch import KeyWatch
from steps.orchestration.standby.changes import Unappliable
from steps.orchestration.standby.local_writes import LocalWrites
from steps.orchestration.standby.replay import Replay
from steps.orchestration.standby.source import REFRESH_SECONDS, Source, open_source
from steps.runbooks.follow_archive.readiness import Readiness

POLL_SECONDS = 1.0
REPORT_SECONDS = 20.0
"""Interval of the reports. Each update of the InnoDBCluster also wakes the operator."""
INTERRUPTION_SECONDS = 3.0
RETRY_SECONDS = 30.0
"""Pause after a failure, whose cause a person may remove at any time."""
MAX_MESSAGE = 1000


@dataclass(frozen=True)
class FollowOutputs:
    summary: str = parameter("Reason why the follower stopped.", is_global=True)


@step(FOLLOW)
def follow_archive(options: TargetOptions) -> FollowOutputs:
    """Apply the source's binlog archive to a standby, keep its fence, and report its state.

    On a demoted cluster, the step only keeps the fence. It pauses while another run holds the cluster lock. A delayed
    standby also waits for a promotion that has a target.
    """
    keys = KeyWatch()
    return keys.run(lambda: _follow_until_stopped(options, keys))


def _follow_until_stopped(options: TargetOptions, keys: KeyWatch) -> FollowOutputs:
    kube = client.connect(options.namespace)
    with short_time_limits(), admitting_operator(ClusterHandle(kube, options.cluster), _ChannelCleaner()):
        while not keys.reason_to_stop():
            cluster = kube.find_cluster(options.cluster)
            if cluster is None or cluster.is_being_deleted or not role_of(cluster).must_be_fenced:
                return FollowOutputs(f"{options.cluster} is not a standby")
            keys.add_secret(role_of(cluster).location.get("from-bucket"))
            _Follower(kube, cluster, keys).run()
    raise Temporary("The follower was stopped. The next one resumes where it ended.")


class _ChannelCleaner:
    """Removes the channel from former primaries and from clones, and rejoins those that the operator has refused."""

    def __init__(self) -> None:
        self._cleaned: set[str] = set()

    def __call__(self, cluster: ClusterHandle, topology: Topology) -> None:
        release_without_waiting(cluster, topology)
        for member in (each for each in topology.secondaries if each.id not in self._cleaned):
            with member.session(cluster.credentials) as connection:
                remove_channel(connection)
        self._cleaned = {each.id for each in topology.secondaries}


class _Follower:
    """Works until the cluster's role or its lock changes."""

    def __init__(self, kube: Kube, cluster: Cluster, keys: KeyWatch) -> None:
        self._cluster = cluster
        self._handle = ClusterHandle(kube, cluster.name)
        self._keys = keys
        self._role = role_of(cluster)
        self._status = status_of(cluster)
        if self._status.role != self._role.digest:
            self._status = replace(self._status, role=self._role.digest, failure="", cure="")
        self._reported = replace(self._status, written=0)
        self._readiness = Readiness()
        self._records_due = 0.0

    def run(self) -> None:
        while self._is_current():
            try:
                self._work()
            except Temporary as error:
                self._status = replace(self._status, interruption=_clause(error))
                self._pause(INTERRUPTION_SECONDS)
            except StepError as error:
                self._keys.restart_if_changed()  # The archiver may have been the first to see a new key.
                cure = advice.dumps(error.advice or self._cures(error))
                self._status = replace(self._status, interruption="", failure=_clause(error), cure=cure)
                self._pause(RETRY_SECONDS)
        if self._status.checked != self._reported.checked:
            self._save()  # The run for which the follower pauses may purge the binary logs.

    def _is_current(self) -> bool:
        cluster = self._handle.find()
        if self._keys.reason_to_stop() or cluster is None or cluster.is_being_deleted:
            return False
        return (role_of(cluster), _lock_holder(cluster)) == (self._role, _lock_holder(self._cluster))

    def _pause(self, seconds: float) -> None:
        for _ in poll(seconds, POLL_SECONDS):
            if not self._is_current():
                return
            self._report()

    def _work(self) -> None:
        if run := _lock_holder(self._cluster):
            raise Temporary(f"The follower waits for the run {run}.")
        with control_primary(self._handle, is_follower=True) as primary:
            # The role is read again under the session's lock, so that a cluster is never fenced after its promotion.
            if not self._is_current():
                return
            primary.fence()
            if self._role.phase == Phase.STANDBY:
                self._yield_to_promotion()
                self._follow(primary)
        self._pause(RETRY_SECONDS)

    def _follow(self, primary: Primary) -> None:
        base = GtidSet.parse(self._role.base)
        with closing(LocalWrites(primary, base | GtidSet.parse(self._status.checked))) as local:
            self._note_local_writes(local)
            with (
                open_source(self._handle.namespace, self._role) as source,
                closing(Replay(primary, source, base)) as replay,
            ):
                self._record_earlier_skips(primary, source)
                start = replay.position()
                while self._is_current():
                    primary.fence()
                    source.look_for_pieces()
                    position = replay.position()
                    goal = source.goal(position, self._role.delay_seconds)
                    self._note_progress(source, position)
                    self._note_successor(source)
                    if not position.contains(goal.gtids):
                        self._yield_to_promotion()
                    has_arrived = replay.advance(goal)
                    if has_arrived and goal.obstacle:
                        raise StepError(goal.obstacle, advice=replacement_advice(self._cluster))
                    has_progressed = has_arrived or (position - start) & goal.gtids
                    if has_progressed and not goal.obstacle:
                        self._status = replace(self._status, failure="", cure="")
                    self._note_local_writes(local)
                    self._status = replace(self._status, risks=self._readiness.risks(primary, source))
                    self._report()
                    time.sleep(POLL_SECONDS)

    def _yield_to_promotion(self) -> None:
        """Raise Temporary while a promotion has a target. It takes the cluster lock only after its approval."""
        if not self._role.delay_seconds:
            return
        for run in self._handle.kube.all("workflows", NOT_COMPLETED):
            if _promotes_to_target(run, self._cluster.name):
                raise Temporary(f"The follower waits for the run {name_of(run)}, so that it does not pass its target.")

    def _record_earlier_skips(self, primary: Primary, source: Source) -> None:
        """Tiphys 0.6.0 added skipped transactions only to `base`."""
        role = self._role
        lacking = source.out_of_order(GtidSet.parse(role.base)) - executed(primary.connection)
        recorded = GtidSet.parse(role.skipped)
        if lacking - recorded:
            change_role(self._handle, role, replace(role, skipped=str(recorded | lacking)))

    def _note_local_writes(self, local: LocalWrites) -> None:
        self._status = replace(
            self._status, local_writes=local.describe(), local_gtids=str(local.listed), checked=str(local.checked)
        )

    def _note_progress(self, source: Source, position: GtidSet) -> None:
        until, extent = source.complete_until(position), source.extent
        self._status = replace(
            self._status,
            until=until.timestamp() if until else self._status.until,
            archived_until=extent.complete_until.timestamp(),
            last_commit=extent.newest.timestamp(),
            max_lag_seconds=extent.status.max_lag_seconds if extent.status else 0,
            interruption="",
        )

    def _note_successor(self, source: Source) -> None:
        """The archiver of a demoted source keeps reporting progress, although the writes have moved."""
        if now() >= self._records_due:
            with suppress(StepError):  # The replay continues, and `Readiness` reports unreadable records.
                self._status = replace(self._status, successor=source.other_successor(self._role.standby_id))
            self._records_due = now() + REFRESH_SECONDS
        if (successor := self._status.successor) and not successor.is_followed:
            self._status = replace(self._status, until=min(self._status.until, successor.since))

    def _report(self) -> None:
        old, new = self._reported, self._status
        is_news = _problems(old) != _problems(new)
        if is_news:
            log("follower-state-changed", problem=new.failure or new.interruption or new.local_writes)
        if is_news or time.time() - old.written >= REPORT_SECONDS:
            self._save()

    def _save(self) -> None:
        status = replace(self._status, written=time.time())
        with suppress(Temporary, NotFound):
            save_status(self._handle, status)
            self._reported = status

    def _cures(self, error: StepError) -> list[advice.Advice]:
        action = f"Remove that cause. The follower tries again every {RETRY_SECONDS:.0f} s."
        cures = [advice.manual(action, f"{_clause(error)}."), *replacement_advice(self._cluster)]
        if isinstance(error, Unappliable) and error.gtid:
            reason = "Skip the transaction. The standby lacks its changes, unless you repeat them at the source."
            cures.append(self._role.following(self._cluster.name, reason, advice.Risk.DATA_LOSS, skip_gtid=error.gtid))
        return cures


def _promotes_to_target(run: Object, cluster: str) -> bool:
    if template_of(run) != PROMOTE or is_over(run):
        return False
    arguments = {name: value.strip() for name, value in arguments_of(run).items()}
    is_real = normalize("boolean", arguments.get("dry-run", "")) == "false"
    has_time = arguments.get("until", "").lower() not in ("", "latest")
    has_target = has_time or bool(arguments.get("before-gtid"))
    return arguments.get("cluster") == cluster and is_real and has_target


def _problems(status: FollowerStatus) -> tuple[object, ...]:
    return status.failure, bool(status.local_writes), bool(status.interruption), status.successor


def _lock_holder(cluster: Cluster) -> str:
    lock = cluster_lock.read_annotation(cluster)
    return lock.workflow if lock else ""


def _clause(error: StepError) -> str:
    return str(error)[:MAX_MESSAGE].rstrip(".")
