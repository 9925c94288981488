"""`tiphys demo`: start the local platform, deploy a cluster, and measure one failover."""

import os
import signal
import subprocess
import sys
import time
from pathlib import Path

import click

from steps.runbooks.load_sample_data.data import MIN_ROWS
from tiphys.commands.platform import memory_warning
from tiphys.demo.output import print_next_steps, print_paragraph, print_result, stage
from tiphys.demo.runs import Runs
from tiphys.local.mysql.packages import MySQLUnavailable, find
from tiphys.local.platform.free_addresses import free_network, free_webhook_port, mysql_port_conflict
from tiphys.local.platform.record import Record, is_up
from tiphys.local.process.settings import Settings
from tiphys.local.s3.state import State

CLUSTER = "demo"
FAULTS = {
    "crash": (
        "Killed the primary (kill -9). Writes fail until the group expels it and elects a new primary, which takes "
        "about 20 s with MySQL's default settings. The old primary then needs up to 20 s more to rejoin."
    ),
    "switchover": "Asked the group to switch to another primary. Writes pause until the Routers follow.",
    "delete-pod": "Deleted the primary's pod. The group elects a new primary, and a new pod joins.",
}
"""Message that the demo prints after it injects each fault."""


def tiphys(*arguments: str, check: bool = True) -> int:
    """Run a `tiphys` command with its output captured, and return its exit code.

    Raises:
        click.ClickException: `check` is true and the command failed. The message includes the command's error.
    """
    # The demo always uses the local platform, even if KUBECONFIG points to another cluster.
    environment = {key: value for key, value in os.environ.items() if key != "KUBECONFIG"}
    # -P prevents a tiphys or steps folder in the working directory from shadowing the installed package.
    command = [sys.executable, "-P", "-m", "tiphys.cli", *arguments]
    result = subprocess.run(command, check=False, env=environment, capture_output=True, text=True)
    if check and result.returncode:
        _, found, error = f"\n{result.stderr}".partition("\nError: ")
        after_target = result.stderr.partition("\n")[2]
        cause = " ".join(error.split()) if found else after_target.strip().rpartition("\n")[2]
        raise click.ClickException(f"`tiphys {arguments[0]}` failed: {cause or f'exit code {result.returncode}'}")
    return result.returncode


@click.command("demo")
@click.option("--keep", is_flag=True, help="Leave the platform running afterwards.")
@click.option(
    "--rows", type=click.IntRange(MIN_ROWS), default=100_000, show_default=True, help="Number of sample rows."
)
@click.option(
    "--fault",
    type=click.Choice(list(FAULTS)),
    default="crash",
    show_default=True,
    help="Fault to inject into the primary.",
)
def demo(keep: bool, rows: int, fault: str) -> None:
    """Start the platform, deploy a cluster, and measure one failover.

    The demo starts three MySQL servers and two Routers on this machine and loads sample rows. It then kills the primary
    while clients write. The report shows how long writes stopped and whether any were lost.

    Afterwards the platform is stopped, unless it was already running.
    """
    started = time.monotonic()
    try:
        settings = Settings.load()
        was_up = is_up(settings.home) and not Record.load(settings.home).ending
    except OSError as error:
        raise click.ClickException(
            f"cannot read {error.filename} ({error.strerror}); set TIPHYS_HOME to a folder that you can write to"
        ) from error
    _check_machine(settings)
    # Handle SIGTERM like Ctrl-C, so that the platform is stopped.
    previous_handler = signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    try:
        _start_platform(settings, was_up)
        _deploy_and_drill(Runs(Settings.load()), rows, fault)
        print_next_steps(CLUSTER, keep or was_up)
    finally:
        signal.signal(signal.SIGTERM, previous_handler)
        if not (keep or was_up):
            _stop_platform()
        elif is_up(settings.home):
            click.echo("\nThe platform is still up. See `tiphys status`; stop it with `tiphys down`.")
    click.echo(f"The demo took {time.monotonic() - started:.0f} s.")


def _check_machine(settings: Settings) -> None:
    """Check early for problems that would otherwise make the demo fail after several minutes."""
    if sys.platform != "linux":
        raise click.ClickException(f"the demo requires Linux, but this system is {sys.platform}; run it in a Linux VM")
    if conflict := mysql_port_conflict(settings):
        raise click.ClickException(conflict)
    folder = Path("out").absolute() if Path("out").exists() else Path.cwd()
    if not (folder.is_dir() and os.access(folder, os.W_OK)):
        raise click.ClickException(f"cannot write the report into {folder}; run the demo in another folder")


def _start_platform(settings: Settings, was_up: bool) -> None:
    with stage("1. Starting the local platform: stand-ins for Kubernetes, Argo and the operator"):
        try:
            find()
        except MySQLUnavailable:
            print_paragraph("Downloading MySQL (only the first time).")
        options = []
        if not was_up:
            port = free_webhook_port(settings)
            options = [f"--network={free_network(settings)}", f"--webhook-port={port}"]
            if port != settings.webhook_port:
                print_paragraph(f"Port {settings.webhook_port} is in use, so the webhooks are on port {port}.")
            if warning := memory_warning(Path("/proc/meminfo").read_text()):
                print_paragraph(warning)
        tiphys("up", *options)
        print_paragraph(f"S3: {State.load(settings.home).note}.")


def _deploy_and_drill(runs: Runs, rows: int, fault: str) -> None:
    with stage("2. Deploying a cluster: 3 real MySQL servers and 2 Routers"):
        parameters = {"cluster": CLUSTER, "servers": "3", "routers": "2", "drills": "allowed"}
        outputs = runs.submit("deploy-cluster", parameters)
        print_paragraph(f"{outputs['members-online']} servers are online; the primary is {outputs['primary']}.")
    with stage(f"3. Loading {rows:,} sample rows"):
        runs.submit("load-sample-data", {"cluster": CLUSTER, "rows": str(rows)})
    comments = {
        "lock-acquired": "Clients write and read through the Routers.",
        "fault-injected": FAULTS[fault],
    }

    def comment(event: str) -> None:
        if event in comments:
            print_paragraph(comments[event])

    with stage("4. Running a failover drill, started by a webhook"):
        values = {"cluster": CLUSTER, "fault": fault, "steady-seconds": "1", "settle-seconds": "1"}
        report, page = runs.drill(values, comment)
    print_result(report, page)
    if report["verdict"] != "PASS":
        raise click.ClickException(f"the drill did not pass: {next(iter(report['reasons']), report['sentence'])}")


def _stop_platform() -> None:
    with stage("\nStopping the platform. Its data stays until `tiphys down --purge`."):
        if tiphys("down", check=False):
            print_paragraph("Some processes are still running; run `tiphys down` again.")
