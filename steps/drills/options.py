"""The parameters of a drill, and the command-line options that set them."""

from dataclasses import dataclass
from typing import Any
from urllib.parse import urlsplit

import click

from steps.cluster.model.options import RunOptions
from steps.cluster.operations.switching import rules as switching
from steps.core.declare import option, option_field
from steps.core.parameters import Text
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
_max_app_downtime = option(
    "--max-app-downtime-seconds",
    type=click.FloatRange(0, 3600),
    default=None,
    help="Application downtime budget. The drill fails if the application at app-url is unavailable for longer than "
    "this many seconds, or is still unavailable at the end. If empty, the application does not affect the verdict.",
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
    help="Seconds to wait for the group to recover. 0 means 180 s for a server that keeps its pod, plus 150 s for each "
    "additional member that the fault targets. A deleted pod gets 381 s, and a drained one up to 630 s. The grace "
    "period of a shutdown is added, and the wait continues while a member is catching up.",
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

APP_URL_ANNOTATION = "tiphys.dev/app-url"
"""InnoDBCluster annotation with the application URL. It is used if `--app-url` is not set."""
NO_APP_URL = "none"
"""The `--app-url` value that disables application monitoring even if the cluster is annotated with a URL."""


class AppUrl(Text):
    """An HTTP or HTTPS URL without credentials, or ``none``."""

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> str:
        text = str(value)
        if text == NO_APP_URL:
            return text
        # Check for credentials first, because the other error messages quote the URL and could reveal a password.
        if "@" in text:
            self.fail("the URL must not contain credentials; remove the part before the @", param, ctx)
        text = super().convert(text, param, ctx)
        try:
            parts = urlsplit(text)
            is_valid = parts.scheme in ("http", "https") and bool(parts.hostname) and parts.port != 0
            problem = "" if is_valid else "not a valid http:// or https:// URL"
        except ValueError as error:
            problem = str(error)
        if problem:
            self.fail(f"{text[:60]!r}: {problem}; expected a URL such as http://shop/health", param, ctx)
        return text


APP_URL = AppUrl("an application URL", "A-Za-z0-9:/.?=&%_~+,;-", 500, first="hn")


app_url = option(
    "--app-url",
    type=APP_URL,
    default=None,
    help="HTTP or HTTPS URL of an application that uses the cluster. It is requested up to ten times per second "
    f"to measure application downtime. If empty, the cluster's {APP_URL_ANNOTATION} annotation is used, if "
    "present.",
)

app_verify_tls = option(
    "--app-verify-tls",
    type=click.BOOL,
    default=True,
    help="Whether to verify the application's HTTPS certificate.",
)


@dataclass(frozen=True, kw_only=True)
class DrillOptions(RunOptions):
    """The options of both steps of every drill."""

    app_url: str | None = option_field(app_url)
    app_verify_tls: bool = option_field(app_verify_tls)
    max_app_downtime_seconds: float | None = option_field(_max_app_downtime)
    transaction_seconds: int = option_field(switching.transaction_seconds)
    accept: str | None = option_field(switching.accept)
    max_pause_seconds: int | None = option_field(switching.max_pause_seconds)


@dataclass(frozen=True, kw_only=True)
class MeasureOptions(DrillOptions):
    """The options of the step that injects a fault."""

    max_write_downtime_seconds: float = option_field(max_write_downtime)
    max_lost_writes: int = option_field(max_lost_writes)
    steady_seconds: float = option_field(steady)
    settle_seconds: float = option_field(settle)
    timeout_seconds: float = option_field(timeout)
    write_interval_ms: int = option_field(write_interval)
    writers: int = option_field(writers)
    readers: int = option_field(readers)
    abort_no_quorum_seconds: float = option_field(abort_no_quorum)
    abort_no_primary_seconds: float = option_field(abort_no_primary)
    abort_write_downtime_seconds: float = option_field(abort_write_downtime)


@dataclass(frozen=True)
class DrillParameters:
    """The workload settings, budgets and limits of a drill. See :mod:`steps.drills.options` for each field."""

    max_write_downtime_seconds: float = 30.0
    max_lost_writes: int = 0
    steady_seconds: float = 3.0
    settle_seconds: float = 2.0
    timeout_seconds: float = 0.0
    write_interval_ms: int = 20
    writers: int = 4
    readers: int = 2
    hold_seconds: float = 30.0
    survivor: str = "primary"
    allow_outage: bool = False
    abort_no_quorum_seconds: float = 30.0
    abort_no_primary_seconds: float = 90.0
    abort_write_downtime_seconds: float = 0.0
    app_url: str = ""
    app_verify_tls: bool = True
    max_app_downtime_seconds: float | None = None
