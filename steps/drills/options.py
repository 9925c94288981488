"""Command-line options shared by the steps of a failover drill."""

from __future__ import annotations

import click

from steps.core.declare import option
from steps.drills.faults.registry import FAULTS

fault = option(
    "--fault",
    required=True,
    type=click.Choice(list(FAULTS)),
    help="Fault to inject into the primary. switchover is a planned primary change. delete-pod and restart-container "
    "shut down its pod or container cleanly. crash kills mysqld. freeze suspends mysqld and partition blocks its "
    "network, both for hold-seconds. router-kill kills a Router instead. quorum-loss kills a majority of the servers "
    "and full-outage kills all of them; both require allow-outage.",
)
allow_outage = option(
    "--allow-outage",
    type=click.BOOL,
    default=False,
    help="Allow the quorum-loss and full-outage faults, which stop the whole cluster until the operator repairs it.",
)
survivor = option(
    "--survivor",
    type=click.Choice(["primary", "secondary"]),
    default="primary",
    help="Server that survives quorum-loss: the primary, which has every acknowledged write, or a "
    "secondary, which may lack the latest ones.",
)
max_write_downtime = option(
    "--max-write-downtime-seconds",
    type=click.FloatRange(0, 3600),
    default=30,
    help="Write downtime budget. The drill fails if writes stop for longer than this many seconds.",
)
max_lost_writes = option(
    "--max-lost-writes",
    type=click.IntRange(0),
    default=0,
    help="Lost write budget. The drill fails if more acknowledged writes than this are lost.",
)
steady = option(
    "--steady-seconds",
    type=click.FloatRange(1, 600),
    default=3,
    help="Seconds for which all writes and reads must succeed before the fault is injected.",
)
settle = option(
    "--settle-seconds",
    type=click.FloatRange(0, 600),
    default=2,
    help="Seconds to keep measuring after the group has recovered.",
)
timeout = option(
    "--timeout-seconds",
    type=click.FloatRange(0, 3600),
    default=0,
    help="Seconds to wait for the group to recover. 0 means 180 s, plus the grace period if a pod is shut "
    "down, plus 150 s for each additional member that the fault targets.",
)
abort_no_quorum = option(
    "--abort-no-quorum-seconds",
    type=click.FloatRange(1, 3600),
    default=30,
    help="Abort the drill if the group has no quorum for this many seconds. Ignored if the fault is an outage.",
)
abort_no_primary = option(
    "--abort-no-primary-seconds",
    type=click.FloatRange(1, 3600),
    default=90,
    help="Abort the drill if the group has no primary for this many seconds. Ignored if the fault is an outage.",
)
abort_write_downtime = option(
    "--abort-write-downtime-seconds",
    type=click.FloatRange(0, 3600),
    default=0,
    help="Abort the drill if no write is acknowledged for this many seconds. 0 means four times "
    "max-write-downtime-seconds but at least 120 s, or no limit if the fault is an outage.",
)
hold = option(
    "--hold-seconds",
    type=click.FloatRange(1, 120),
    default=30,
    help="Duration of the freeze and partition faults, in seconds.",
)
write_interval = option(
    "--write-interval-ms",
    type=click.IntRange(5, 1000),
    default=20,
    help="Interval between the writes or reads of each client, in milliseconds.",
)
writers = option("--writers", type=click.IntRange(1, 32), default=4, help="Number of clients that write.")
readers = option("--readers", type=click.IntRange(0, 32), default=2, help="Number of clients that read.")
keep_ledger = option(
    "--keep-ledger",
    type=click.BOOL,
    default=False,
    help="Keep the drill's rows in the tiphys.ledger table instead of removing them at the end.",
)
