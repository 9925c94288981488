"""Command-line options specific to the node drain drill."""

import click

from steps.core.declare import option
from steps.core.errors import BadParameters
from steps.core.parameters import OBJECT_NAME, as_text

target = option(
    "--target",
    type=click.Choice(["primary", "secondary", "router", "node"]),
    default="primary",
    help="Node to drain: the node of the primary, of a secondary or of a Router (preferably one without the "
    "primary), or the node named in the node parameter.",
)
node = option(
    "--node",
    type=OBJECT_NAME,
    default=None,
    help="Name of the node to drain if target=node. One of the cluster's servers must run on it.",
)
switchover_first = option(
    "--switchover-first",
    type=click.BOOL,
    default=False,
    help="Switch the primary to a member on another node before the drain.",
)
hold = option(
    "--hold-seconds",
    type=click.FloatRange(1, 3600),
    default=10,
    help="Seconds to keep the node cordoned after it is drained.",
)
eviction_seconds = option(
    "--eviction-seconds",
    type=click.IntRange(0, 7200),
    default=0,
    help="Timeout for all evictions together, in seconds. 0 means twice the longest grace period plus 30 s.",
)
delete_emptydir_data = option(
    "--delete-emptydir-data",
    type=click.BOOL,
    default=None,
    help="Also evict unrelated pods that have an emptyDir volume, whose data is lost. Otherwise the drill "
    "is refused if the node has such pods.",
)
force = option(
    "--force",
    type=click.BOOL,
    default=None,
    help="Also evict pods without a controller, which are not recreated. Otherwise the drill is refused if "
    "the node has such pods.",
)
empty_dir = option(
    "--empty-dir",
    type=click.Choice(["refuse", "evict"]),
    default=None,
    help="Deprecated; use delete-emptydir-data. evict means true, refuse means false.",
)
unmanaged = option(
    "--unmanaged",
    type=click.Choice(["refuse", "evict"]),
    default=None,
    help="Deprecated; use force. evict means true, refuse means false.",
)
spread = option(
    "--spread-members",
    type=click.BOOL,
    default=True,
    help="If a secondary is rescheduled on the same node as another member, evict it again, provided that "
    "another node is free.",
)


def may_evict(name: str, value: bool | None, older_name: str, older_value: str | None) -> bool:
    """Combine a boolean parameter with its deprecated equivalent. The result is false if neither is set.

    Raises:
        BadParameters: The two parameters contradict each other.
    """
    older = None if older_value is None else older_value == "evict"
    if value is not None and older is not None and value != older:
        raise BadParameters(
            f"{name}={as_text(value)} and {older_name}={older_value} contradict each other. Set only {name}; "
            f"{older_name} is deprecated."
        )
    return bool(value or older)
