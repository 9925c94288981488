"""The purge-binlogs step. It stores no state, because every attempt makes a new plan from the files that remain."""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass

import click

from steps.backups.purging.plan import ACCEPTABLE, MemberPlan
from steps.backups.purging.survey import BinlogUsage, survey
from steps.clients.kube.quantities import amount
from steps.cluster.health.storage import resize_advice
from steps.cluster.model import options as shared
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.operator.data_volumes import size_in_spec
from steps.cluster.model.policy.declared import with_declared
from steps.cluster.state.login import find_login
from steps.core import polling
from steps.core.advice import Advice, Risk
from steps.core.declare import TargetOptions, option_field, parameter, step
from steps.core.errors import Refused, StepError
from steps.core.log import log
from steps.core.outputs import OutputsWithRisk
from steps.core.parameters import Text
from steps.core.parameters.spelling import duration_seconds
from steps.core.submission import submit
from steps.core.text import counted, format_bytes, wrapped
from steps.core.threads import map_in_threads
from steps.orchestration.frame.change import Change
from steps.orchestration.frame.plan import Plan
from steps.runbooks.purge_binlogs.purge import MIN_FREE_BYTES, Purge
from steps.runbooks.purge_binlogs.runbook import RUNBOOK

KEEP = Text("a duration such as 24h, 90m or 0", "0-9smhd", 12, first="0-9", form="duration")


@dataclass(frozen=True, kw_only=True)
class PurgeBinlogsOptions(TargetOptions):
    keep: str = option_field(
        type=KEEP,
        default="24h",
        help="Keep files that were written within this time, such as 24h, 90m or 0, for readers that Tiphys does not "
        "know.",
    )
    accept: str | None = option_field(
        type=shared.finding_names(),
        default=None,
        help="Readers to ignore, separated by commas. unreachable: members and read replicas that do not respond, "
        "which may then need a rebuild. cluster-set: the replica clusters of a ClusterSet.",
    )
    timeout_seconds: int = option_field(
        type=click.IntRange(1, 86400),
        default=180,
        help="Time in seconds to wait for a backup lock, a file that is in use, or a write that found the disk full.",
    )
    dry_run: bool = option_field(shared.dry_run)


@dataclass(frozen=True)
class PurgeBinlogsOutputs(OutputsWithRisk):
    plan: str = parameter("The files that each member purges, and the reasons for keeping the rest.", is_global=True)
    summary: str = parameter("The purged files and the free space of each member.", is_global=True, default="")
    freed_bytes: int = parameter("Total size of the purged files on all members.", is_global=True, default=0)


@dataclass(frozen=True, kw_only=True)
class _Found:
    """The facts that the plan has read."""

    accepted: Collection[str]
    keep_seconds: int
    state: BinlogUsage
    plans: Mapping[str, MemberPlan]
    text: str


class PurgeBinlogs(Change[PurgeBinlogsOptions, PurgeBinlogsOutputs, _Found]):
    declaration = RUNBOOK
    records_start = True

    def __init__(self, options: PurgeBinlogsOptions) -> None:
        super().__init__(options)
        self.purges: dict[str, Purge] = {}
        self._latest_plans: dict[str, MemberPlan] = {}

    def plan(self) -> Plan[_Found]:
        accepted = shared.accepted_findings(self.options.accept, ACCEPTABLE)
        keep_seconds = duration_seconds(self.options.keep) or 0
        if self.automatic:
            accepted = []
            keep_seconds = max(keep_seconds, self.automatic.keep_seconds)
        state = survey_cluster(self.handle)
        if refusal := _refusal(state):
            return Plan(refusals=[refusal])
        plans = state.plans(keep_seconds, accepted)
        text = "\n".join(describe(state, plans, accepted))
        log("plan-made", plan=text, dry_run=self.dry_run)
        scope = [f"purge files on {member.pod}" for member in state.members]
        scope += [f"purge what {reader.name} may need" for reader in state.readers if reader.accept in accepted]
        found = _Found(accepted=accepted, keep_seconds=keep_seconds, state=state, plans=plans, text=text)
        risk = Risk.DATA_LOSS if accepted else Risk.NONE  # Otherwise, every file that a reader needs is kept.
        return Plan(found=found, details=[text], scope=scope, may_grow="the number of files", risk=risk)

    def refusal(self, plan: Plan[_Found], outputs: object) -> StepError:
        """Return the error, whose output `plan` has the reason even if the run is not dry."""
        return Refused.because(plan.reasons, self.outputs(self.describe_refusal(plan), plan.found))

    def apply(self, found: _Found) -> None:
        self.purges = {
            member.pod: Purge(member, member.volume, member.listing)
            for member in found.state.members
            if member.volume and member.listing and member.files
        }
        self._latest_plans = dict(found.plans)
        deadline = polling.now() + self.options.timeout_seconds
        _purge_all(self.purges, self._latest_plans, deadline, may_rotate=True)
        if any(plan.rotate for plan in self._latest_plans.values()):
            # The files that were just closed may go too, if the readers have their transactions by now.
            self._latest_plans |= survey_cluster(self.handle).plans(found.keep_seconds, found.accepted)
            unblocked = {pod: purge for pod, purge in self.purges.items() if not purge.obstacle}
            _purge_all(unblocked, self._latest_plans, deadline, may_rotate=False)

    def verify(self, found: _Found) -> None:
        responding = [member for member in found.state.members if member.executed is not None]
        problems = [f"{member.pod}: {member.error}" for member in responding if member.error]
        for pod, purge in self.purges.items():
            if purge.obstacle:
                problems.append(f"{pod}: {purge.obstacle.rstrip('.')}")
            if purge.is_full:
                problems.append(f"The disk of {pod} is still full. See the plan for what was kept")
        if problems:
            raise StepError(f"The purge is incomplete. {'. '.join(problems)}.", advice=self._ways_to_more_space(found))

    def _ways_to_more_space(self, found: _Found) -> Iterator[Advice]:
        full = {pod: purge.listing.disk_bytes for pod, purge in self.purges.items() if purge.is_full}
        if not full:
            return
        reason = f"Purging did not free enough space on {', '.join(full)}."
        yield resize_advice(self.cluster, reason, max(full.values()), int(amount(size_in_spec(self.resource))))
        ignored = {reader.name: reader.accept for reader in found.state.readers if reader.accept}
        most = found.state.plans(0, ACCEPTABLE)
        if all(most[pod].freed_bytes - self._latest_plans[pod].freed_bytes >= MIN_FREE_BYTES for pod in full):
            readers = " and ".join([*ignored, "readers that Tiphys does not know"])
            reason = f"Purging more frees space, but {readers} lose the transactions that they have not read yet."
            accept = ",".join(sorted(set(ignored.values()))) or None
            risk = Risk.DATA_LOSS if accept else Risk.NONE
            yield submit(RUNBOOK.name, reason, risk, cluster=self.cluster, keep="0", accept=accept)

    def outputs(self, summary: str, found: _Found | None) -> PurgeBinlogsOutputs:
        if summary or found is None:
            return PurgeBinlogsOutputs(plan=summary)
        lines = [line for pod, purge in self.purges.items() for line in _result(purge, self._latest_plans[pod])]
        freed_bytes = sum(purge.bytes_purged for purge in self.purges.values())
        return PurgeBinlogsOutputs(found.text, "\n".join(lines), freed_bytes)


@step(RUNBOOK.name, "change")
def purge_binlogs(options: PurgeBinlogsOptions) -> PurgeBinlogsOutputs:
    """Purge the binary log files that the archive and all servers already have, and that are older than `keep`."""
    return PurgeBinlogs(options).run()


def survey_cluster(cluster: ClusterHandle) -> BinlogUsage:
    # An unreadable entry in the ConfigMap tiphys-clusters is an error, because it might turn archiving on.
    resource = with_declared(cluster.kube, cluster.read(), strict=True)
    return survey(cluster.kube, resource, find_login(cluster.kube, resource).credentials)


def _refusal(state: BinlogUsage) -> str:
    if state.archive_error:
        return (
            f"archiving is on, but the archive cannot be read ({state.archive_error}). Restore access to it. "
            "If you can do without the unarchived transactions, turn archiving off first"
        )
    if not any(member.files for member in state.members):
        errors = "; ".join(f"{member.pod}: {member.error}" for member in state.members)
        return f"no member's binary log can be read ({errors})"
    return ""


def _purge_all(purges: Mapping[str, Purge], plans: Mapping[str, MemberPlan], deadline: float, may_rotate: bool) -> None:
    """Purge on all members in parallel, so that a backup of one member does not delay the others."""

    def run(pod: str) -> None:
        purges[pod].run(plans[pod].purged, may_rotate and plans[pod].rotate, deadline)

    map_in_threads(run, purges)


def describe(state: BinlogUsage, plans: Mapping[str, MemberPlan], accepted: Collection[str]) -> list[str]:
    """Return the lines of the plan."""
    lines = []
    for member in state.members:
        if (plan := plans.get(member.pod)) is None:
            lines += wrapped(f"{member.pod}: skipped: {member.error}")
            continue
        files = f"{counted(len(plan.purged), 'file')} up to {plan.purged[-1].name}" if plan.purged else "no file"
        lines.append(f"{member.pod}: purge {files}, which frees {format_bytes(plan.freed_bytes)}")
        for hold in plan.holds:
            lines += wrapped(f"keep {format_bytes(hold.size)}: {hold.reason}", "  ", indent=4)
        if plan.rotate:
            lines.append("  then close the current file, and purge it if no reader needs it")
    for reader in state.readers:
        if reader.accept in accepted:
            lines += wrapped(f"accepted: {reader.name} {reader.explanation}")
    return lines


def _result(purge: Purge, plan: MemberPlan) -> list[str]:
    before = purge.server.listing or purge.listing
    hold = plan.holds[0]
    return [
        f"{purge.server.pod}: purged {counted(purge.files_purged, 'file')} ({format_bytes(purge.bytes_purged)}); "
        f"free space went from {format_bytes(before.free_bytes)} to {format_bytes(purge.listing.free_bytes)}",
        *wrapped(f"kept {format_bytes(hold.size)}: {hold.reason}", "  ", indent=4),
    ]
