"""Shared code of planned and forced promotions."""

import time
from abc import abstractmethod
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from functools import cached_property, partial

from steps.backups.restoring.stranded_servers import release_without_waiting, wait_for_servers
from steps.clients.kube.kubectl import kubectl
from steps.clients.kube.retry import retry_temporary
from steps.clients.mysql.gtid import GtidSet
from steps.clients.s3.bucket import Bucket
from steps.cluster.health.standby import new_standby_advice
from steps.cluster.locks.record import REAP_NOW
from steps.cluster.model.client import CLUSTERS
from steps.cluster.model.labels import BACKUPS_LABEL, BINLOGS_LABEL
from steps.cluster.model.policy.declared import with_declared
from steps.cluster.model.standby_role import Phase, Role, change_role, role_of
from steps.cluster.operations.standby_fence import Primary, admitting_operator, control_primary, open_primary
from steps.cluster.state.activity.backup_lock import backup_lock_holders
from steps.cluster.state.follower import Successor, status_of
from steps.core.advice import manual, offer
from steps.core.blocker import Blocker
from steps.core.errors import StepError, Temporary, TimedOut
from steps.core.log import log, progress
from steps.core.polling import now, poll
from steps.core.submission import submit
from steps.core.termination import fail_on_sigterm
from steps.core.text import counted, sentence
from steps.orchestration.frame.change import Change
from steps.orchestration.frame.plan import Plan
from steps.orchestration.schedules.start import BACKUP, create_run, new_workflow
from steps.orchestration.standby.local_writes import LocalWrites
from steps.orchestration.standby.opening import (
    FAILOVER_SECONDS,
    disable_unrecorded_events,
    open_cluster,
    prove_open,
    resume_opened_events,
)
from steps.orchestration.standby.own_archive import run_schedule_now, running_archive, wait_until_archived
from steps.orchestration.standby.records import Kind, Record, original, require_writable
from steps.orchestration.standby.replay import Replay
from steps.orchestration.standby.source import Goal
from steps.runbooks.promote_standby.options import DIVERGENCE, NO_ARCHIVE, PromoteOptions, PromoteOutputs
from steps.runbooks.promote_standby.runbook import RUNBOOK

ARCHIVER_START_SECONDS = 300


@dataclass(frozen=True)
class Found:
    """The role, whether the source's archive is to be read, and another standby that the source was demoted for."""

    role: Role
    replays: bool = True
    successor: Successor | None = None


class Promotion(Change[PromoteOptions, PromoteOutputs, Found]):
    declaration = RUNBOOK

    @abstractmethod
    def plan_replay(self, primary: Primary, role: Role) -> Plan[Found]:
        """Return the part of the plan that concerns the source."""

    @abstractmethod
    def catch_up(self, primary: Primary, found: Found, record_use: Callable[[], None]) -> Role:
        """Apply the source's last transactions, call `record_use`, and return the role with the result."""

    @cached_property
    def _own(self) -> Bucket:
        return Bucket.from_environment()

    def plan(self) -> Plan[Found]:
        role = role_of(self.resource)
        if role.is_primary and role.last_commit:
            return Plan(found=Found(role), nothing_to_do=f"{self.cluster} is already promoted.")
        opening = "lift the fence, which cannot be undone, test a write, and start a backup"
        if role.phase == Phase.OPENING:
            return Plan(found=Found(role), actions=[opening])
        if role.phase != Phase.STANDBY:
            return Plan(refusals=[f"{self.cluster} is {role.describe()}"])
        plan = retry_temporary(partial(self._plan_standby, role), FAILOVER_SECONDS if self.interrupted else 0)
        archiving = [] if NO_ARCHIVE in self.options.accepted else ["start the cluster's own binlog archive"]
        losing = [f"lose {role.describe_skipped()}"] if role.skipped else []
        risks = [sentence(f"{seen}: {action}") for seen, action in status_of(self.resource).risks]
        unlocking = [REAP_NOW] if self.lock_refusals() else []
        return replace(
            plan,
            advice=[*unlocking, *plan.advice],
            actions=[*archiving, *plan.actions, *losing, opening],
            warnings=[*plan.warnings, *risks],
            seconds=self.options.wait_seconds + 3600,
        )

    def _plan_standby(self, role: Role) -> Plan[Found]:
        with open_primary(self.handle) as primary, closing(self._local_writes(primary, role)) as local:
            blockers = self._divergence_blockers(local.describe())
            if self.is_blocked(blockers):
                return Plan(refusals=blockers)
            plan = self.plan_replay(primary, role)
            warnings = [*plan.warnings, *_backup_lock_warnings(primary)]
            return replace(plan, refusals=[*blockers, *plan.refusals], warnings=warnings)

    def _local_writes(self, primary: Primary, role: Role) -> LocalWrites:
        return LocalWrites(primary, GtidSet.parse(role.base) | GtidSet.parse(status_of(self.resource).checked))

    def _divergence_blockers(self, writes: str) -> list[Blocker]:
        if not writes:
            return []
        seen = f"the standby has diverged from its source ({writes}), and a promotion keeps these changes"
        return [Blocker.of(seen, "replace the standby", new_standby_advice(self.resource), name=DIVERGENCE)]

    @contextmanager
    def observe(self) -> Iterator[None]:
        with fail_on_sigterm(), admitting_operator(self.handle, release_without_waiting):
            yield

    def apply(self, found: Found) -> None:
        if found.role.phase == Phase.STANDBY:
            retry_temporary(self._start_archive, FAILOVER_SECONDS)
            retry_temporary(partial(self._take_over, found), self.options.wait_seconds + FAILOVER_SECONDS)
        open_cluster(self.handle)

    def _start_archive(self) -> None:
        if with_declared(self.kube, self.resource).labels.get(BINLOGS_LABEL) != "on":
            self.kube.label(CLUSTERS, self.cluster, {BINLOGS_LABEL: "on"})
        if NO_ARCHIVE in self.options.accepted:
            return
        try:
            require_writable(self._own)
        except StepError as error:
            raise StepError(
                f"{error} A forced promotion can do without this bucket: add {NO_ARCHIVE} to accept."
            ) from error
        with control_primary(self.handle) as primary:
            read = partial(running_archive, self._own, self.resource, primary.group)
            gtids = primary.confirmed_gtids()
        run_schedule_now(self.handle)
        wait_until_archived(read, gtids, ARCHIVER_START_SECONDS)

    def _take_over(self, found: Found) -> None:
        with control_primary(self.handle) as primary:
            if role_of(self.handle.read()).phase != Phase.STANDBY:
                return
            with closing(self._local_writes(primary, found.role)) as local:
                role = self.catch_up(primary, found, partial(self._record_use, primary, found.role, local))
            change_role(self.handle, found.role, replace(role, phase=Phase.OPENING))

    def _record_use(self, primary: Primary, role: Role, local: LocalWrites) -> None:
        gtids = (GtidSet.parse(role.base) - GtidSet.parse(role.skipped)) | primary.confirmed_gtids()
        writes = local.describe()
        unaccepted, _ = self.apply_accept(self._divergence_blockers(writes))
        if unaccepted:
            raise StepError(sentence(unaccepted[0].text))
        if NO_ARCHIVE in self.options.accepted:
            return
        if (extent := running_archive(self._own, self.resource, primary.group)) is None:
            raise Temporary(f"The archiver of {self.cluster} has stopped.")
        Record(
            kind=Kind.PROMOTION,
            standby_id=role.standby_id,
            history=extent.archive.history.name,
            gtids=str(gtids),
            time=time.time(),
            source=original(role.history),
            has_diverged=bool(writes),
        ).store(self._own)
        log("promotion-recorded", cluster=self.cluster, standby_id=role.standby_id)

    def reach(self, replay: Replay, goal: Goal) -> None:
        """Apply up to a goal, and remove the channel. Raise TimedOut if the replay makes no progress."""
        attempts = poll(self.options.wait_seconds, interval=0.1)
        missing = len(goal.gtids - replay.position())
        with progress("transactions", missing, "transactions") as bar:
            for _ in attempts:
                if replay.advance(goal):
                    replay.close()
                    return
                if applied := missing - len(goal.gtids - replay.position()):
                    bar.advance(applied)
                    missing -= applied
                    attempts.deadline = now() + self.options.wait_seconds
        raise TimedOut(
            f"The replay is stuck before the last {counted(missing, 'transaction')}. A reader may block DDL."
        )

    def verify(self, found: Found) -> None:
        prove_open(self.handle)

    def conclude(self, found: Found) -> None:
        way_back = "If the old primary still exists, let it follow this cluster with create-standby at its site."
        offer(manual(f"Move the clients to {self.cluster}. {way_back}", "Tiphys does not change DNS or applications."))
        if with_declared(self.kube, self.resource).labels.get(BACKUPS_LABEL) != "on":
            label = f"label innodbcluster {self.cluster} -n {self.kube.namespace} {BACKUPS_LABEL}=on --overwrite"
            offer(manual(f"Schedule them:\n{kubectl(label)}", f"{self.cluster} has no scheduled backups."))
        opened_at = datetime.fromtimestamp(role_of(self.handle.read()).opened_at, UTC)
        try:
            template = self.kube.get("workflowtemplates", BACKUP)
            create_run(
                self.kube, new_workflow(template, with_declared(self.kube, self.resource), f"{opened_at:%Y%m%d-%H%M%S}")
            )
        except StepError as error:
            offer(submit(BACKUP, f"The backup was not started: {error}", cluster=self.cluster))
        # A primary that has crashed during the replay keeps its channel, and no follower is left to remove that.
        wait_for_servers(self.handle, FAILOVER_SECONDS)
        resume_opened_events(self.handle)
        retry_temporary(partial(disable_unrecorded_events, self.handle), FAILOVER_SECONDS)

    def outputs(self, summary: str, found: Found | None) -> PromoteOutputs:
        role = role_of(self.handle.read())
        if summary or not role.opened_at:
            return PromoteOutputs(summary or f"{self.cluster} is {role.describe()}.")
        if not role.fenced_at:
            skipped = f", and {role.describe_skipped()}" if role.skipped else ""
            loss = f"It lacks everything that {role.source} committed after {role.last_commit}{skipped}."
            return PromoteOutputs(f"{self.cluster} takes the writes. {loss}", None, role.last_commit)
        seconds = round(role.opened_at - role.fenced_at, 3)
        content = f"lacks {role.describe_skipped()}" if role.skipped else f"has every transaction of {role.source}"
        result = f"It {content}, and no site took writes for {seconds:.1f} s."
        return PromoteOutputs(f"{self.cluster} takes the writes. {result}", seconds, role.last_commit)


def _backup_lock_warnings(primary: Primary) -> list[str]:
    """A backup of Tiphys releases its lock for the promotion, but another program does not."""
    return [
        f"Connection {number} on {primary.member.pod} holds LOCK INSTANCE FOR BACKUP, which delays the promotion "
        "while no site takes writes. Stop that backup first, or wait for it."
        for number, run in backup_lock_holders(primary.connection)
        if not run
    ]
