"""The options and outputs of the steps of `delete-cluster`."""

from dataclasses import dataclass

import click

from steps.cluster.model import options as shared
from steps.core.declare import option_field, parameter
from steps.core.parameters import OBJECT_NAME

APPLICATIONS = "applications"
NO_BACKUP = "false"
"""The value that Argo gives an output which no step has written."""


@dataclass(frozen=True, kw_only=True)
class CheckOptions(shared.RunOptions):
    dry_run: bool = option_field(
        type=click.BOOL, default=True, help="Only show what would be deleted. Set it to false to delete the cluster."
    )
    make_backup: bool | None = option_field(
        type=click.BOOL,
        default=None,
        help="Make the cluster read-only, and take a last backup, which is kept for 30 days. If empty, only a "
        "temporary cluster gets none. With false, you accept the loss of whatever no other backup has.",
    )
    accept: str | None = option_field(
        type=click.Choice([APPLICATIONS]),
        default=None,
        help="With applications, delete the cluster even if clients use it, or if that cannot be checked.",
    )


@dataclass(frozen=True, kw_only=True)
class DeleteOptions(CheckOptions):
    backup: str = option_field(type=OBJECT_NAME, default=NO_BACKUP, help="The last backup.")


@dataclass(frozen=True)
class CheckOutputs:
    summary: str = parameter("The result, or the plan of a dry run.", is_global=True)
    go: bool = parameter("Whether the run continues. False for a dry run.")
    needs_backup: bool = parameter("Whether a last backup is taken.")


@dataclass(frozen=True)
class DeleteOutputs:
    summary: str = parameter("The result, or the plan of a dry run.", is_global=True)
