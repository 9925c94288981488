"""The steps of `promote-standby`."""

from dataclasses import dataclass

from steps.clients.s3.time_limits import short_time_limits
from steps.cluster.model.standby_role import SKIPPED
from steps.core.declare import option_field, step
from steps.core.errors import BadParameters
from steps.orchestration.standby.preflight import PreflightOutputs, dry_by_default
from steps.runbooks.promote_standby.forced import ForcedPromotion
from steps.runbooks.promote_standby.options import DATA_LOSS, DIVERGENCE, PromoteOptions, PromoteOutputs
from steps.runbooks.promote_standby.planned import PlannedPromotion
from steps.runbooks.promote_standby.promotion import Promotion


@dataclass(frozen=True, kw_only=True)
class PreflightOptions(PromoteOptions):
    dry_run: bool = option_field(dry_by_default)


def _change(options: PromoteOptions) -> Promotion:
    if DATA_LOSS in options.accepted:
        return ForcedPromotion(options)
    forced_losses = set(options.accepted) - {DIVERGENCE, SKIPPED}
    if options.until or options.before_gtid or options.clients_stopped or forced_losses:
        raise BadParameters(f"These parameters are for a forced promotion. Add {DATA_LOSS} to accept, or omit them.")
    return PlannedPromotion(options)


@step("promote-preflight", "preflight")
def promote_preflight(options: PreflightOptions) -> PreflightOutputs:
    """Check a standby, and show what its promotion would lose. A dry run ends after this step."""
    with short_time_limits():
        return _change(options).preflight(PreflightOutputs.of)


@step("promote-standby", "change")
def promote_standby(options: PromoteOptions) -> PromoteOutputs:
    """Apply the rest of the source's archive, start the standby's own archive, and lift its fence."""
    with short_time_limits():
        return _change(options).run()
