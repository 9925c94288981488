"""The parameters and outputs of `promote-standby`."""

from dataclasses import dataclass

import click

from steps.backups.recovery.target import GTIDS, MOMENT
from steps.cluster.model import options as shared
from steps.cluster.model.standby_role import SKIPPED
from steps.core.declare import option_field, parameter

DATA_LOSS = "data-loss"
DIVERGENCE = "divergence"
NO_ARCHIVE = "no-archive"
NO_REPLAY = "no-replay"
OTHER_SUCCESSOR = "other-successor"


@dataclass(frozen=True, kw_only=True)
class PromoteOptions(shared.RunOptions):
    wait_seconds: int = option_field(
        type=click.IntRange(1, 7200),
        default=900,
        help="Time to wait for the record of demote-cluster, or for a replay that makes no progress.",
    )
    accept: str | None = option_field(
        type=shared.finding_names(DATA_LOSS),
        default=None,
        help=f"Losses to accept, separated by commas. {DIVERGENCE}: the standby has local writes. {SKIPPED}: it lacks "
        f"what skip-gtid has left out. {DATA_LOSS}: force the promotion without a record. With that, {NO_REPLAY} "
        f"applies nothing more, {NO_ARCHIVE} does not wait for this site's bucket, and {OTHER_SUCCESSOR} confirms that "
        "no client can write to another standby for which the source was demoted.",
    )
    clients_stopped: bool = option_field(
        type=click.BOOL,
        default=False,
        help="Your confirmation for a forced promotion that no client can write to the source.",
    )
    until: str | None = option_field(
        type=MOMENT,
        default=None,
        help="In a forced promotion, apply only up to this time, including its time zone, or latest.",
    )
    before_gtid: str | None = option_field(
        type=GTIDS, default=None, help="In a forced promotion, stop just before this transaction."
    )

    @property
    def accepted(self) -> list[str]:
        acceptable = (DATA_LOSS, DIVERGENCE, NO_ARCHIVE, NO_REPLAY, SKIPPED, OTHER_SUCCESSOR)
        return shared.accepted_findings(self.accept, acceptable)

    def also_accepting(self, loss: str) -> str:
        return ",".join([*self.accepted, loss])


@dataclass(frozen=True)
class PromoteOutputs:
    summary: str = parameter("The plan or the result.", is_global=True)
    write_downtime_seconds: float | None = parameter(
        "Seconds in which neither site took writes, by the two sites' clocks. Empty for a forced promotion.",
        is_global=True,
        default=None,
    )
    last_committed: str = parameter(
        "Time of the source's last commit that the cluster has.", is_global=True, default=""
    )
