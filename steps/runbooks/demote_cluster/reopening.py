"""Revokes the record of a demoted cluster, and opens that cluster again."""

from contextlib import closing
from dataclasses import replace

from steps.clients.s3.bucket import Bucket
from steps.cluster.model.standby_role import Phase, Role, role_of
from steps.core.errors import StepError
from steps.core.log import log
from steps.core.submission import submit
from steps.orchestration.frame.change import Change
from steps.orchestration.frame.plan import Plan
from steps.orchestration.standby.opening import open_cluster, prove_open, reopen, resume_opened_events
from steps.orchestration.standby.preflight import with_claim
from steps.orchestration.standby.records import Kind, Record, promoted_cluster
from steps.runbooks.demote_cluster.options import DemoteOptions, DemoteOutputs
from steps.runbooks.demote_cluster.runbook import RUNBOOK


class Reopening(Change[DemoteOptions, DemoteOutputs, Role]):
    declaration = RUNBOOK

    def plan(self) -> Plan[Role]:
        role = role_of(self.resource)
        if role.is_primary:
            return Plan(found=role, nothing_to_do=f"{self.cluster} is not demoted.")
        if role.phase in (Phase.STANDBY, Phase.UNKNOWN):
            return Plan(refusals=[f"{self.cluster} is {role.describe()}, which only promote-standby can open"])
        if role.phase == Phase.DEMOTED and (reason := _known_promotion(role)):
            return Plan(refusals=[reason])
        if not self.options.not_promoted:
            reason = "if the standby is promoted, now or by a run that is waiting, both sites will take writes"
            run = submit(
                RUNBOOK.name,
                "Two sites that take writes cannot be merged.",
                cluster=self.cluster,
                reopen=True,
                dry_run=False,
            )
            advice = with_claim(run, self.kube.namespace, "not-promoted")
            return Plan(refusals=[f"{reason}: check its site, then set not-promoted=true"], advice=[advice])
        actions = [f"revoke the record for the standby {role.standby_id}", "lift the fence, and enable the events"]
        return Plan(found=role, actions=actions)

    def apply(self, found: Role) -> None:
        if found.phase == Phase.DEMOTED:
            with closing(Bucket.from_environment()) as own:
                replace(Record(**found.demotion), kind=Kind.REVOCATION).store(own)
            log("demotion-revoked", cluster=self.cluster, successor=found.standby_id)
            # A promotion also writes before it reads, so in a shared bucket at least one of the two sees the other.
            if reason := _known_promotion(found):
                raise StepError(f"The record is revoked, but {reason}.")
        if found.phase in (Phase.DEMOTED, Phase.DEMOTING):
            reopen(self.handle, found)
        else:
            open_cluster(self.handle)

    def verify(self, found: Role) -> None:
        prove_open(self.handle)

    def conclude(self, found: Role) -> None:
        resume_opened_events(self.handle)

    def outputs(self, summary: str, found: Role | None) -> DemoteOutputs:
        return DemoteOutputs(summary or (f"{self.cluster} accepts writes again." if self.verified else ""))


def _known_promotion(role: Role) -> str:
    """Return a refusal if this site's bucket shows a promotion. It does not if the standby has its own bucket."""
    with closing(Bucket.from_environment()) as own:
        is_used = bool(promoted_cluster(own, role.standby_id))
    return f"the standby {role.standby_id} has recorded its promotion: follow it with create-standby" if is_used else ""
