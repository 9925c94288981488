"""Fences a cluster, and stores the record with which its successor can be promoted."""

import time
from collections.abc import Collection, Iterator
from contextlib import AbstractContextManager, suppress
from dataclasses import asdict, replace
from functools import cached_property, partial

from steps.clients.kube.retry import retry_temporary
from steps.clients.mysql.connection import query
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.time_limits import short_time_limits
from steps.cluster.locks.history import HistoryStore
from steps.cluster.model.options import resubmit
from steps.cluster.model.standby_role import SKIPPED, SKIPPED_SUFFIX, Phase, Role, change_role, role_of
from steps.cluster.operations.kill import kill_if_connected
from steps.cluster.operations.standby_fence import Primary, control_primary, open_primary
from steps.cluster.operations.switching.quiet import QuietWait, read_open_work, record_ended
from steps.cluster.operations.switching.rules import SwitchRules, is_short
from steps.cluster.state.activity.read import activity_session
from steps.cluster.state.events import read_group_events, recorded_events
from steps.cluster.state.join_guard import EVENT
from steps.core.advice import Risk, manual, offer
from steps.core.blocker import Blocker
from steps.core.errors import BadParameters, StepError
from steps.core.log import log
from steps.core.polling import poll
from steps.core.termination import fail_on_sigterm
from steps.core.text import join_names
from steps.migration.other_writers import find_other_writers
from steps.orchestration.frame.change import Change
from steps.orchestration.frame.plan import Plan
from steps.orchestration.standby.exemptions import Exemptions
from steps.orchestration.standby.opening import FAILOVER_SECONDS, alter_events
from steps.orchestration.standby.own_archive import patience, run_schedule_now, running_archive, wait_until_archived
from steps.orchestration.standby.records import Kind, Record, follows, promoted_cluster, read_records, require_writable
from steps.runbooks.demote_cluster.options import PROCEDURES, DemoteOptions, DemoteOutputs
from steps.runbooks.demote_cluster.runbook import RUNBOOK

_RUNNING_EVENTS = f"""
SELECT processlist_id FROM performance_schema.threads
WHERE name = 'thread/sql/event_worker' AND processlist_db <> '{EVENT.schema}'
"""


class Demotion(Change[DemoteOptions, DemoteOutputs, Role]):
    """The plan finds the role with which the demotion begins or continues."""

    declaration = RUNBOOK

    @cached_property
    def _own(self) -> Bucket:
        return Bucket.from_environment()

    def switch_rules(self) -> SwitchRules:
        rules = SwitchRules.parse(self.options.transaction_seconds, self.options.accept, [PROCEDURES, SKIPPED])
        return replace(rules, workflow=self.workflow)

    def _role(self) -> Role:
        return role_of(self.handle.read())

    def plan(self) -> Plan[Role]:
        if not (successor := (self.options.to or "").removesuffix(SKIPPED_SUFFIX)):
            raise BadParameters(
                "Set to=ID, with the output standby-id of create-standby. `tiphys clusters` shows it too."
            )
        actions = [
            "record and disable the scheduled events",
            "make the cluster read-only, also across failovers and restarts",
            f"wait for the archive, and store the record for the standby {successor}; no rollback follows after that",
        ]
        role = role_of(self.resource)
        if role.phase in (Phase.DEMOTING, Phase.DEMOTED) and role.standby_id == successor:
            return Plan(found=role, actions=actions)
        if not role.is_primary:
            return Plan(refusals=[f"{self.cluster} is {role.describe()}"])
        if reason := self._group_refusal():
            return Plan(refusals=[reason])
        with open_primary(self.handle) as primary:
            refusals = list(unbound_writers(primary, self.switch_rules().accepted))
            archive = running_archive(self._own, self.resource, primary.group)
        if archive is None:
            return Plan(refusals=[*refusals, f"{self.cluster} has no running binlog archive: run check-cluster"])
        history = archive.archive.history.name
        refusals += self._successor_refusals(successor, history)
        blockers = self._skip_blockers(successor)
        if self.dry_run and not refusals and not self.is_blocked(blockers):
            reason = "Start promote-standby at the other site first, and wait until it waits for the record."
            offer(resubmit(RUNBOOK.name, self.options, reason, Risk.DOWNTIME))
        events = read_group_events(self.snapshot.topology, self.credentials, recorded_events(self.resource))
        unknown = [str(each) for each in events.unknown]
        return Plan(
            found=Role(uid=role.uid, phase=Phase.DEMOTING, standby_id=successor, history=history),
            actions=actions,
            refusals=[*refusals, *blockers],
            warnings=[f"These events do not run now, and will stay off: {join_names(unknown)}."] if unknown else [],
            switches=True,
        )

    def _group_refusal(self) -> str:
        topology, cluster_set = self.snapshot.topology, self.snapshot.cluster_set
        if topology.is_multi_primary:
            return "the fence holds only in single-primary mode: run set-topology"
        if not topology.is_whole:
            return f"a member that is not ONLINE would miss the fence ({topology.summary()}): repair the cluster first"
        if cluster_set.clusters > 1 or cluster_set.error:
            return "the cluster may share a ClusterSet with others, whose writes MySQL Shell controls"
        return ""

    def _successor_refusals(self, successor: str, history: str) -> list[str]:
        where = "take the current ID from `tiphys clusters` at the standby's site"
        if not follows(successor, history):
            return [f"{successor} is not the ID of a standby that follows the history {history}: {where}"]
        if any(each.kind == Kind.DEMOTION for each in read_records(self._own, history.rpartition("/")[0], successor)):
            return [f"the ID {successor} was used in an earlier switch: {where}"]
        return []

    def _skip_blockers(self, successor: str) -> list[Blocker]:
        """A standby in this namespace is read directly, because `to` may be from before the skip."""
        standbys = [role for role in map(role_of, self.kube.clusters()) if role.phase == Phase.STANDBY]
        losses = [role.describe_skipped() for role in standbys if role.standby_id == successor and role.skipped]
        if not losses and self.options.to == successor + SKIPPED_SUFFIX:
            losses = ["skipped transactions, which check-cluster names at its site"]
        return [Blocker(f"the standby lacks {each}: replace the standby", name=SKIPPED) for each in losses]

    def observe(self) -> AbstractContextManager[object]:
        return fail_on_sigterm()

    def apply(self, found: Role) -> None:
        with short_time_limits():
            if (role := self._role()).is_primary:
                require_writable(self._own)
                change_role(self.handle, role, found)
            retry_temporary(self._fence, FAILOVER_SECONDS)
            role = self._role()
            if role.phase != Phase.DEMOTED:
                raise StepError(f"Another run has changed the role of {self.cluster}.")
            retry_temporary(partial(Record(**role.demotion).store, self._own), FAILOVER_SECONDS)
        log("demotion-recorded", cluster=self.cluster, successor=role.standby_id)

    def _fence(self) -> None:
        """Stop the writes, wait for the archive, and pass the point of no return."""
        rules = self.switch_rules()
        with control_primary(self.handle) as primary:
            if (role := self._role()).phase != Phase.DEMOTING:
                return
            stopped_at = time.time()
            if not primary.is_fenced():
                self._archived_gtids(primary, role)  # A dead archiver must be found while the application still works.
                role = self._stop_events(primary, role)
                primary.prepare_fence()
                stopped_at = fence_at_quiet_moment(primary, rules, self.history_store)
            role = change_role(self.handle, role, replace(role, fenced_at=role.fenced_at or stopped_at))
            role = self._stop_events(primary, role)  # The application may have created one meanwhile.
            if writers := list(unbound_writers(primary, rules.accepted)):
                raise StepError(f"The writes have not stopped: {'; '.join(writers)}.")
            final = self._archived_gtids(primary, role)
            record = Record(
                kind=Kind.DEMOTION,
                standby_id=role.standby_id,
                history=role.history,
                gtids=final,
                time=role.fenced_at,
                events=role.events,
            )
            change_role(self.handle, role, replace(role, phase=Phase.DEMOTED, demotion=asdict(record)))

    def _stop_events(self, primary: Primary, role: Role) -> Role:
        events = read_group_events(primary.topology, primary.credentials, recorded_events(self.resource))
        enabled = [*events.running, *events.stopped]
        if new := [[each.schema, each.name] for each in enabled if [each.schema, each.name] not in role.events]:
            role = change_role(self.handle, role, replace(role, events=[*role.events, *new]))
        alter_events(primary, enabled, "DISABLE")
        wait_for_events(primary, self.options.transaction_seconds)
        return role

    def _archived_gtids(self, primary: Primary, role: Role) -> str:
        """Return the group's transactions, once the history that the successor follows has them all."""
        read = partial(running_archive, self._own, self.resource, primary.group)
        gtids = primary.confirmed_gtids()
        before = read()
        after = wait_until_archived(read, gtids, patience(before) if before else 0)
        if after.archive.history.name != role.history or (before and after.last.gaps != before.last.gaps):
            raise StepError("The archive has a new gap or a new history, which the standby cannot follow.")
        return str(gtids)

    def verify(self, found: Role) -> None:
        if Record(**self._role().demotion) not in read_records(self._own, found.source, found.standby_id):
            raise StepError("An unfinished run with reopen=true has revoked the record. Repeat that run.")

    def conclude(self, found: Role) -> None:
        run_schedule_now(self.handle)
        with suppress(StepError):
            if successor := promoted_cluster(self._own, found.standby_id):
                action = f"Let {self.cluster} follow it with create-standby; see docs/standby.md#the-way-back."
                offer(manual(action, f"{successor} has been promoted, and takes the writes."))
                return
        action = "Run promote-standby at the other site, unless it is waiting or has run, and move the clients there."
        offer(manual(action, f"Unless the standby {found.standby_id} is promoted, no site takes writes."))

    def outputs(self, summary: str, found: Role | None) -> DemoteOutputs:
        role = self._role()
        result = f"{self.cluster} is {'not demoted' if role.is_primary else role.describe()}."
        return DemoteOutputs(summary or result, role.demotion.get("gtids", ""))


def unbound_writers(primary: Primary, accepted: Collection[str]) -> Iterator[str]:
    """Yield each reason why `read_only` would not stop the application, with its cure."""
    exemptions = Exemptions(primary)
    if accounts := exemptions.accounts():
        yield f"read_only does not bind {join_names(accounts)}: revoke SUPER and CONNECTION_ADMIN, or lock them"
    if users := exemptions.connected_users():
        yield f"read_only does not bind the open sessions of {join_names(users)}: disconnect those clients"
    if PROCEDURES not in accepted and (procedures := exemptions.procedures()):
        yield (
            f"read_only does not bind the definer of {join_names(procedures)}: give these procedures another definer, "
            f"or if no client will write through them, set accept={PROCEDURES}"
        )
    others = find_other_writers(primary.connection)
    yield from (*map(str, others.obstacles), *others.unchecked)


def wait_for_events(primary: Primary, seconds: float) -> None:
    """Wait for the executions that began before their events were disabled. They have their definers' privileges."""
    for _ in poll(seconds, interval=0.1):
        if not (sessions := query(primary.connection, _RUNNING_EVENTS)):
            return
    raise StepError(
        f"An event is still running in session {sessions[0][0]}. Wait for it, or raise transaction-seconds."
    )


def fence_at_quiet_moment(primary: Primary, rules: SwitchRules, history: HistoryStore) -> float:
    """Fence the cluster when no session would delay that, and return the Unix time at which the writes stopped."""
    with activity_session(primary.member, primary.credentials) as watcher:
        watchers = {primary.member.pod: watcher}
        QuietWait(watchers, rules, history).wait(list)
        stopped_at = time.time()
        primary.fence()
        # These can no longer commit, and their locks would block the replay on the way back.
        writing = [each for each in read_open_work(watchers) if each.rows_modified and not is_short(each)]
        record_ended(
            [each for each in writing if not rules.why_spared(each) and kill_if_connected(watcher, each.id)], history
        )
    return stopped_at
