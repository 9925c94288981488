"""The parameters of `create-standby`, apart from those that only its restore uses."""

from dataclasses import dataclass

import click

from steps.backups.like import like as like_option
from steps.backups.mirror.location import LocationOptions
from steps.backups.recovery.target import GTIDS
from steps.core.declare import TargetOptions, option_field
from steps.core.parameters import CLUSTER_NAME, OBJECT_NAME, Text

_DELAY = Text("a duration such as 1h, 90m or 0", "0-9smhd", 12, first="0-9", form="duration")


@dataclass(frozen=True, kw_only=True)
class StandbyOptions(LocationOptions, TargetOptions):
    from_cluster: str = option_field(
        required=True, type=CLUSTER_NAME, help="Cluster to follow. It need not exist here."
    )
    backup: str = option_field(
        type=OBJECT_NAME, default="latest", help="The source's backup from which a new standby starts."
    )
    delay: str | None = option_field(
        type=_DELAY,
        default=None,
        help="Time by which the standby stays behind, such as 1h. If empty, it is unchanged, or 0 for a new one.",
    )
    skip_gtid: str | None = option_field(
        type=GTIDS,
        default=None,
        help="For an existing standby: transactions of the source to leave out, or local writes to accept.",
    )
    routers: int = option_field(type=click.IntRange(0, 9), default=2, help="Number of MySQL Routers of a new standby.")
    timeout_seconds: int = option_field(
        type=click.IntRange(10, 7200),
        default=600,
        help="Seconds to wait for the servers, and for the Routers and the follower.",
    )
    like: str | None = option_field(like_option)
