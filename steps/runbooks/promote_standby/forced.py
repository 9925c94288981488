"""A promotion without a record, which loses what has not reached the standby."""

import time
from collections.abc import Callable
from contextlib import closing, suppress
from dataclasses import replace
from datetime import UTC, datetime, timedelta

from steps.backups.binlogs.archive.commit_times import own_time
from steps.backups.binlogs.archive.documents import iso
from steps.backups.binlogs.recovery_plan import RecoveryTarget, UncertainTime, locate_target
from steps.backups.catalog.listing import finished_backups
from steps.backups.recovery.target import parse_target
from steps.clients.mysql.binlog.recent_commits import latest, read_recent_commits
from steps.clients.mysql.gtid import GtidSet, with_uuids
from steps.clients.mysql.held_gtids import executed
from steps.clients.mysql.prepared_xa import announce_prepared
from steps.cluster.health.standby import replacement_name
from steps.cluster.model.options import resubmit
from steps.cluster.model.standby_role import Role, role_of
from steps.cluster.operations.standby_fence import Primary, open_primary
from steps.cluster.state.events import ENABLED, read_events
from steps.cluster.state.follower import Successor, status_of
from steps.cluster.state.operator.accounts import sql_command
from steps.core.advice import Advice, Risk, manual, offer
from steps.core.errors import Refused, StepError, Temporary
from steps.core.submission import submit
from steps.core.text import format_duration, join_names, sentence, wrapped
from steps.core.timestamps import format_time
from steps.orchestration.frame.plan import Plan
from steps.orchestration.standby.preflight import with_claim
from steps.orchestration.standby.replay import Replay
from steps.orchestration.standby.source import Goal, Source, open_source
from steps.runbooks.promote_standby.options import NO_REPLAY, OTHER_SUCCESSOR, PromoteOptions
from steps.runbooks.promote_standby.planned import find_demotion
from steps.runbooks.promote_standby.promotion import Found, Promotion
from steps.runbooks.promote_standby.runbook import RUNBOOK

_MOST_COMMANDS = 20


class ForcedPromotion(Promotion):
    always_asks = True

    def __init__(self, options: PromoteOptions) -> None:
        super().__init__(options)
        self._target = parse_target(options.until, None, options.before_gtid, None)

    def plan_replay(self, primary: Primary, role: Role) -> Plan[Found]:
        plan = self._plan_loss(primary, role)
        if role.delay_seconds and not self._target:
            reason = "a delayed standby needs a target: set until or before-gtid, or until=latest for everything"
            plan = plan.with_refusals([reason])
        if not self.options.clients_stopped:
            reason = "a bucket cannot fence the source, and silence does not prove that it is down"
            plan = plan.with_refusals([f"{reason}: stop its clients, then set clients-stopped=true"])
        may_continue = self.dry_run and not self.lock_refusals()
        if plan.found and (plan.refusals or may_continue):
            plan.advice = self._next_runs(plan, role)
        if successor := plan.found and plan.found.successor:
            plan = self._with_successor(plan, successor)
        if self.dry_run and not plan.refusals:
            offer(*plan.advice)
        return plan

    def _next_runs(self, plan: Plan[Found], role: Role) -> list[Advice]:
        if role.delay_seconds and not self._target:
            return [self._repetition("This applies everything, including any mistake.", until="latest")]
        runs = [self._repetition(" ".join(plan.warnings))]
        if role.delay_seconds and self._target and not self._target.is_latest:
            delay = f"{role.delay_seconds // 60 + 60}m"
            runs.append(role.following(self.cluster, "If you need time to decide, raise the delay.", delay=delay))
        return runs

    def _with_successor(self, plan: Plan[Found], successor: Successor) -> Plan[Found]:
        danger = f"{successor.describe()}, so this would be a second primary without that cluster's latest writes"
        if OTHER_SUCCESSOR in self.options.accepted:
            action = f"take the writes in place of the standby {successor.standby_id}"
            return replace(plan, actions=[*plan.actions, action], warnings=[*plan.warnings, sentence(danger)])
        reason = f"{sentence(danger)} Do this only if {successor} is lost too, and no client can write to it."
        advice = [
            manual(f"Move the clients to {successor}. If it is not promoted yet, promote it.", sentence(danger)),
            self._repetition(reason, accept=self.options.also_accepting(OTHER_SUCCESSOR)),
        ]
        refusal = f"{danger}: if it is lost too, stop its clients, and add {OTHER_SUCCESSOR} to accept"
        return replace(plan, refusals=[refusal, *plan.refusals], advice=advice)

    def describe_refusal(self, plan: Plan[Found]) -> str:
        return "\n".join([super().describe_refusal(plan), *(line for each in plan.warnings for line in wrapped(each))])

    def _repetition(self, reason: str, **changes: object) -> Advice:
        run = resubmit(RUNBOOK.name, replace(self.options, clients_stopped=False), reason, Risk.DATA_LOSS, **changes)
        return with_claim(run, self.kube.namespace, "clients-stopped")

    def _plan_loss(self, primary: Primary, role: Role) -> Plan[Found]:
        if NO_REPLAY in self.options.accepted:
            return self._plan_without_replay(primary, role, f"{NO_REPLAY} is accepted")
        position = GtidSet.parse(role.base) | executed(primary.connection)
        try:
            with open_source(self.kube.namespace, role) as source:
                goal, following = self._goal(source, position)
                end = (
                    iso(min(own_time(source.piece(goal.number)), source.extent.complete_until))
                    if goal.gtids - position
                    else self._last_commit(primary, role)
                )
        except _BadTarget as error:
            return Plan(refusals=[str(error)], advice=error.advice)
        except StepError as error:
            if self.interrupted and self.interrupted.previous_state.get("replays"):
                raise  # The approval does not cover the larger loss.
            return self._plan_without_replay(primary, role, str(error).rstrip("."))
        warnings = [
            _loss(f"at or after {iso(following)}" if following else f"after {end}"),
            _archive_end(source.extent.complete_until.timestamp()),
            *([sentence(f"the replay ends early, because {goal.obstacle}")] if goal.obstacle else []),
        ]
        target_time = following or (self._target and self._target.until)
        holds_follower = self.options.clients_stopped and not self.dry_run
        if target_time and role.delay_seconds and not holds_follower:
            warnings.append(_deadline(target_time + timedelta(seconds=role.delay_seconds)))
        action = f"apply the archive of {role.source} up to the target or its end, and lose all later writes"
        found = Found(role, successor=self._read_successor(role))
        return Plan(found=found, actions=[action], warnings=warnings, state={"replays": True})

    def _plan_without_replay(self, primary: Primary, role: Role, why: str) -> Plan[Found]:
        if self._target and not self._target.is_latest:
            return Plan(
                refusals=[f"a target needs the source's archive ({why}): set until=latest to keep the current data"]
            )
        warnings = [
            _loss(f"after {self._last_commit(primary, role)}"),
            _archive_end(status_of(self.resource).archived_until),
            f"The source's archive is not read: {why}.",
        ]
        action = f"lose all writes of {role.source} that the standby has not applied yet"
        has_bucket_failed = NO_REPLAY not in self.options.accepted
        successor = status_of(self.resource).successor if has_bucket_failed else self._read_successor(role)
        found = Found(role, replays=False, successor=successor)
        return Plan(found=found, actions=[action], warnings=warnings)

    def _read_successor(self, role: Role) -> Successor | None:
        """If the source's records cannot be read, the follower's last report counts."""
        with suppress(StepError), open_source(self.kube.namespace, role) as source:
            return source.other_successor(role.standby_id)
        return status_of(self.resource).successor

    def _goal(self, source: Source, position: GtidSet) -> tuple[Goal, datetime | None]:
        """Return the end of the replay, and the time of the first commit that the target leaves out."""
        furthest, target, extent = source.goal(position), self._target, source.extent
        if target is None or target.is_latest:
            return furthest, None
        if target.gtid and target.gtid not in extent.last.known:
            raise _BadTarget(
                f"the source's archive does not have {target.gtid}: copy the GTID from `tiphys binlogs list`"
            )
        backups = finished_backups(source.bucket, extent.archive.history.cluster) if target.until else []
        try:
            number, reached, following = locate_target(extent, target, backups, source.keyring)
        except UncertainTime as error:
            raise self._uncertain(error, source, position) from error
        if (position & extent.last.known) - reached:
            raise _BadTarget("the standby has already passed the target", advice=[self._restoring()])
        if not (furthest.gtids | position).contains(reached):
            raise _BadTarget(f"the target cannot be reached, because {furthest.obstacle}", advice=[self._restoring()])
        if following:
            return Goal(number, reached), following.time
        return Goal(number, reached, furthest.obstacle), None

    def _uncertain(self, error: UncertainTime, source: Source, position: GtidSet) -> Refused:
        """Advise each end of the doubtful commits that the standby has not passed."""
        first, last = error.doubt.first, error.doubt.last
        following = locate_target(source.extent, RecoveryTarget(until_gtid=last.gtid), [], source.keyring)[2]
        advice = [
            self._repetition(
                f"This stops before the commit dated {iso(each.time)}.", until=None, before_gtid=str(each.gtid)
            )
            for each in (first, following)
            if each and each.gtid not in position
        ]
        if following is None:
            advice.append(self._repetition("This applies everything, including any mistake.", until="latest"))
        return _BadTarget(error.without_opening.rstrip("."), advice=advice or [self._restoring()])

    def _restoring(self) -> Advice:
        role = role_of(self.resource)
        return submit(
            "restore",
            "A new cluster can be restored to this target from the source's backups.",
            cluster=replacement_name(self.resource),
            create=True,
            like=self.cluster,
            backup="latest",
            from_cluster=role.source.partition("/")[2],
            until=self.options.until,
            before_gtid=self.options.before_gtid,
            keep_events_disabled=True,
            **role.location,
        )

    def _last_commit(self, primary: Primary, role: Role) -> str:
        """Return the original time of the last replayed commit, without using any bucket."""
        later = executed(primary.connection) - GtidSet.parse(role.base)
        replayed = later - with_uuids(later, [primary.group])
        if not replayed:
            return role.base_time
        commits = read_recent_commits(primary.member.address, primary.credentials, latest(replayed, 1))
        reported = datetime.fromtimestamp(status_of(self.resource).until, UTC)
        return max(role.base_time, iso(max((each.at for each in commits.values() if each.at), default=reported)))

    def catch_up(self, primary: Primary, found: Found, record_use: Callable[[], None]) -> Role:
        role = self._replay(primary, found.role) if found.replays else found.role
        record_use()
        return replace(role, last_commit=self._last_commit(primary, role))

    def _replay(self, primary: Primary, role: Role) -> Role:
        try:
            with (
                open_source(self.kube.namespace, role) as source,
                closing(Replay(primary, source, GtidSet.parse(role.base))) as replay,
            ):
                self.reach(replay, self._goal(source, replay.position())[0])
                demotion = find_demotion(source, role)
        except Temporary, _BadTarget:
            raise
        except StepError as error:
            accept = self.options.also_accepting(NO_REPLAY)
            reason = "This opens the standby as it is, and loses the transactions that it has not applied."
            error.advice = [self._repetition(reason, accept=accept, until="latest", before_gtid=None)]
            raise
        return replace(role, events=demotion.events) if demotion else role

    def conclude(self, found: Found) -> None:
        super().conclude(found)
        with suppress(Temporary), open_primary(self.handle) as primary:
            if choices := announce_prepared(primary.connection):
                offer(
                    manual(f"Ask the transaction manager, then run: {choices}.", "Prepared XA transactions hold locks.")
                )
            if events := [each for each in read_events(primary.connection) if each.status != ENABLED]:
                commands = [
                    sql_command(self.kube.namespace, primary.member.pod, each.statement("ENABLE"))
                    for each in events[:_MOST_COMMANDS]
                ]
                reason = (
                    f"Only the source knew whether these events were enabled: {join_names(list(map(str, events)))}."
                )
                offer(manual("\n".join(["Enable those that should run:", *commands]), reason))


class _BadTarget(Refused):
    """The standby cannot stop at the requested point."""


def _loss(period: str) -> str:
    return f"Everything that the source committed {period} is lost."


def _deadline(passed_at: datetime) -> str:
    remaining = format_duration(max(0.0, passed_at.timestamp() - time.time()))
    return (
        f"The follower passes the target at {format_time(passed_at)}, in {remaining}. Submit the real run before that "
        "deadline. The follower then waits, also for the approval."
    )


def _archive_end(ended_at: float) -> str:
    if not ended_at:
        return "The end of the source's archive is unknown."
    age = format_duration(max(0.0, time.time() - ended_at))
    return (
        f"The archive that this standby reads ends at {iso(datetime.fromtimestamp(ended_at, UTC))}, {age} ago. If "
        "only its archiver or a mirror has stopped, the source is still running."
    )
