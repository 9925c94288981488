"""The steps of `demote-cluster`."""

from dataclasses import dataclass

from steps.core.declare import option_field, step
from steps.orchestration.standby.preflight import PreflightOutputs, dry_by_default
from steps.runbooks.demote_cluster.demotion import Demotion
from steps.runbooks.demote_cluster.options import DemoteOptions, DemoteOutputs
from steps.runbooks.demote_cluster.reopening import Reopening


@dataclass(frozen=True, kw_only=True)
class PreflightOptions(DemoteOptions):
    dry_run: bool = option_field(dry_by_default)


def _change(options: DemoteOptions) -> Demotion | Reopening:
    return Reopening(options) if options.reopen else Demotion(options)


@step("demote-preflight", "preflight")
def demote_preflight(options: PreflightOptions) -> PreflightOutputs:
    """Check that nothing could write past the fence, and show the plan. A dry run ends after this step."""
    return _change(options).preflight(PreflightOutputs.of)


@step("demote-cluster", "change")
def demote_cluster(options: DemoteOptions) -> DemoteOutputs:
    """Stop a cluster's events and writes, and store the record with which one standby can be promoted."""
    return _change(options).run()
