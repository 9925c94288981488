"""The parameters and outputs of `demote-cluster`."""

from dataclasses import dataclass

import click

from steps.cluster.model import options as shared
from steps.cluster.model.standby_role import SKIPPED
from steps.cluster.operations.switching import rules
from steps.core.declare import option_field, parameter
from steps.core.parameters import Text

PROCEDURES = "definer-procedures"
_STANDBY_ID = Text("the output standby-id of create-standby", "0-9a-z-", 25, example="0123456789-abcdef")


@dataclass(frozen=True, kw_only=True)
class DemoteOptions(shared.RunOptions):
    to: str | None = option_field(
        type=_STANDBY_ID,
        default=None,
        help="The successor: the output standby-id of create-standby. Required unless reopen is set.",
    )
    transaction_seconds: int = option_field(rules.transaction_seconds)
    accept: str | None = option_field(
        type=shared.finding_names(PROCEDURES),
        default=None,
        help=f"Obstacles to ignore, separated by commas. {PROCEDURES}: no client will write through a procedure that "
        f"runs as an administrator. {SKIPPED}: the standby lacks what skip-gtid has left out. {rules.LOSSES_HELP}",
    )
    reopen: bool = option_field(
        type=click.BOOL, default=False, help="Revoke the record of a demoted cluster, and let it take writes again."
    )
    not_promoted: bool = option_field(
        type=click.BOOL,
        default=False,
        help="Your confirmation for reopen that the standby has not been promoted, and that no promotion is waiting.",
    )


@dataclass(frozen=True)
class DemoteOutputs:
    summary: str = parameter("The plan or the result.", is_global=True)
    final_gtids: str = parameter("The transactions that the successor must apply.", is_global=True, default="")
