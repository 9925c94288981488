"""A promotion with the record of a demotion, which loses nothing."""

import time
from collections.abc import Callable
from contextlib import closing
from dataclasses import replace

from steps.backups.binlogs.archive.documents import iso
from steps.backups.binlogs.archive.prefetch import open_pieces
from steps.clients.mysql.gtid import GtidSet
from steps.clients.mysql.held_gtids import executed
from steps.cluster.health.standby import replacement_advice
from steps.cluster.model.options import resubmit
from steps.cluster.model.standby_role import SKIPPED, Role
from steps.cluster.operations.standby_fence import Primary
from steps.cluster.state.follower import status_of
from steps.core.advice import Advice, Risk, offer
from steps.core.blocker import Blocker
from steps.core.errors import StepError, Temporary, TimedOut
from steps.core.log import log
from steps.core.polling import now, poll_until
from steps.core.submission import submit
from steps.core.text import sentence
from steps.orchestration.frame.plan import Plan
from steps.orchestration.standby.changes import changed_data
from steps.orchestration.standby.records import Kind, Record, original, read_records
from steps.orchestration.standby.replay import Replay
from steps.orchestration.standby.source import Source, open_source
from steps.runbooks.promote_standby.options import DATA_LOSS, PromoteOptions
from steps.runbooks.promote_standby.promotion import Found, Promotion
from steps.runbooks.promote_standby.runbook import RUNBOOK

POLL_SECONDS = 0.5


def find_demotion(source: Source, role: Role) -> Record | None:
    wanted = (Kind.DEMOTION, role.standby_id, original(role.history))
    records = read_records(source.bucket, role.source, role.standby_id)
    return next((each for each in records if (each.kind, each.standby_id, each.history) == wanted), None)


class PlannedPromotion(Promotion):
    def __init__(self, options: PromoteOptions) -> None:
        super().__init__(options)
        self._started_at = time.time()
        self._deadline = 0.0

    def plan_replay(self, primary: Primary, role: Role) -> Plan[Found]:
        try:
            with open_source(self.kube.namespace, role) as source:
                goal = source.goal(GtidSet.parse(role.base) | executed(primary.connection))
                successor = source.other_successor(role.standby_id)
        except StepError as error:
            if self.interrupted and isinstance(error, Temporary):
                raise
            return Plan(
                refusals=[f"the source's archive cannot be read: {str(error).rstrip('.')}"], advice=[self._forcing()]
            )
        if successor:
            return Plan(refusals=[f"{successor.describe()}, so it cannot hand them to this standby"])
        if reason := goal.obstacle or status_of(self.resource).failure:
            advice = [*replacement_advice(self.resource), self._forcing()]
            return Plan(refusals=[f"the standby cannot reach its source's last transaction: {reason}"], advice=advice)
        blockers = [self._skip_blocker(role)] if role.skipped else []
        if self.dry_run and not self.lock_refusals() and not self.is_blocked(blockers):
            offer(resubmit(RUNBOOK.name, self.options, "The run waits for the demotion, so start it first."))
        delayed = (
            "The delayed transactions are applied while no site takes writes. Run create-standby with delay=0 first."
        )
        actions = [
            f"wait for the record of demote-cluster on {role.source}, with to={role.shown_id}",
            "apply its remaining transactions, and take over its enabled events",
        ]
        warnings = [delayed] if role.delay_seconds else []
        return Plan(found=Found(role), actions=actions, refusals=blockers, warnings=warnings)

    def _skip_blocker(self, role: Role) -> Blocker:
        loss = f"the standby lacks {role.describe_skipped()}"
        reason = f"{sentence(loss)} A switch loses these changes, and the old primary then needs a new copy."
        accept = self.options.also_accepting(SKIPPED)
        switch = resubmit(RUNBOOK.name, self.options, reason, Risk.DATA_LOSS, accept=accept)
        return Blocker.of(loss, "replace the standby", *replacement_advice(self.resource), switch, name=SKIPPED)

    def _forcing(self) -> Advice:
        reason = "If the source is lost, this dry run shows what a forced promotion would cost."
        return submit(RUNBOOK.name, reason, cluster=self.cluster, accept=DATA_LOSS, dry_run=True)

    def catch_up(self, primary: Primary, found: Found, record_use: Callable[[], None]) -> Role:
        role = found.role
        with (
            open_source(self.kube.namespace, role) as source,
            closing(Replay(primary, source, GtidSet.parse(role.base))) as replay,
        ):
            demotion = self._follow_until_demoted(source, replay, role)
            final = GtidSet.parse(demotion.gtids)
            goal = source.goal(replay.position())
            if source.extent.archive.history.ended_by or not goal.gtids.contains(final):
                raise StepError(sentence(goal.obstacle))
            self.reach(replay, goal)
            last_commit = iso(source.extent.newest)
            _require_no_later_writes(source, final)
            record_use()
            if find_demotion(source, role) != demotion:
                raise StepError("The source has revoked its record.")
        return replace(role, events=demotion.events, fenced_at=demotion.time, last_commit=last_commit)

    def _follow_until_demoted(self, source: Source, replay: Replay, role: Role) -> Record:
        self._deadline = self._deadline or now() + self.options.wait_seconds
        announced = ""
        for _ in poll_until(self._deadline, POLL_SECONDS):
            source.refresh()
            demotion = find_demotion(source, role)
            # A mirror that has stopped could still show a record that the source has revoked since.
            is_current = source.extent.complete_until.timestamp() >= self._started_at
            if demotion and is_current and source.extent.last.known.contains(GtidSet.parse(demotion.gtids)):
                return demotion
            missing = f"the record of demote-cluster with to={role.shown_id}"
            if demotion:
                missing = "a current archive, which shows that the record is still valid"
            if replay.advance(source.goal(replay.position(), role.delay_seconds)) and missing != announced:
                log("demotion-awaited", missing=missing)
                announced = missing
        raise TimedOut(f"The run has waited {self.options.wait_seconds} s for {missing}.", advice=[self._forcing()])


def _require_no_later_writes(source: Source, final: GtidSet) -> None:
    source.refresh()
    extent = source.extent
    numbers = range(extent.find(lambda piece: not final.contains(piece.known)), extent.last.number + 1)
    with closing(open_pieces(extent.archive, numbers, extent.last.known - final, source.keyring)) as pieces:
        for _, reader in pieces:
            for transaction in (each for each in reader.transactions() if each.gtid not in final):
                if name := changed_data(transaction, reader.checksum_bytes, extent.archive.history.administrator):
                    raise StepError(
                        f"The source changed {name} after its demotion, in {transaction.gtid}. Stop that client. Then "
                        "run demote-cluster with reopen=true, and repeat the switch."
                    )
