"""``tiphys up``, ``down``, ``status`` and ``kubeconfig``: the local platform."""

import asyncio
import json
import os
import shlex
import shutil
import signal
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import click
lazy from rich.console import Console

from steps.core.polling import poll
from tiphys.local.process.pace import PACES
from tiphys.local.process.settings import Settings, default_home
lazy from tiphys.local.platform import startup
lazy from tiphys.local.platform.free_addresses import mysql_port_conflict, with_free_ports
lazy from tiphys.local.platform.live import LiveList
lazy from tiphys.local.platform.parts import PARTS
lazy from tiphys.local.platform.readiness import Readiness
lazy from tiphys.local.platform.record import LOST_AND_FOUND, STAMP, Record, is_up, other_files
lazy from tiphys.local.platform.shutdown import end_everything
lazy from tiphys.local.platform.status import active_runs, gather, page_lines
lazy from tiphys.local.process.files import locked
lazy from tiphys.local.process.processes import end, is_alive, of_platform, read, send
lazy from tiphys.local.s3.state import State

DOWN_SECONDS = 90.0
DOWN_TRIES = 3
CLUSTER_BYTES = 2_200_000_000
"""Measured memory use of three servers (635 MB each) and two Routers."""


@click.command()
@click.option("--nodes", type=int, help="Number of nodes. [default: 3]")
@click.option("--webhook-port", type=int, help="Port of the webhooks. [default: 12000]")
@click.option("--network", type=int, help="Use the addresses 127.N.0.0/16. [default: 71]")
@click.option(
    "--pre-stop-seconds",
    type=click.IntRange(0, 600),
    help="Delay between the deletion of a MySQL pod and its shutdown, in seconds. Oracle's operator uses "
    "60. [default: 5]",
)
@click.option(
    "--pace",
    type=click.Choice(list(PACES)),
    help="Speed of the stand-in operator: `real` matches Oracle's operator, and `quick` is as fast as "
    "possible. [default: quick]",
)
def up(
    nodes: int | None,
    webhook_port: int | None,
    network: int | None,
    pre_stop_seconds: int | None,
    pace: str | None,
) -> None:
    """Start the local platform.

    If it is already running, apply the current manifests. Options are saved for the next `tiphys up`.
    """
    home = default_home()
    _make_home(home)
    with locked(home / "run" / "up.lock"):
        startup.wait_for_end(home, lambda: click.echo(f"Waiting for the platform in {home} to stop", err=True))
        was_up = is_up(home)
        try:
            settings = startup.decide(
                Settings.load(home),
                was_up,
                nodes=nodes,
                webhook_port=webhook_port,
                network=network,
                pre_stop_seconds=pre_stop_seconds,
                pace=pace,
            )
            if not was_up:
                settings = with_free_ports(settings)
                startup.check(settings)
                startup.start_supervisor(settings)
            with LiveList(["mysql", *(part.name for part in PARTS), "manifests"]) as live:
                applied = asyncio.run(startup.bring_up(settings, live.show))
        except startup.UpError as error:
            raise click.ClickException(str(error)) from error
    _print_next_steps(settings, was_up, f"Manifests: {applied}" if applied else "No manifests were found")


def _make_home(home: Path) -> None:
    """Create the platform's folder, accessible only to its owner."""
    try:
        home.mkdir(parents=True, exist_ok=True, mode=0o700)
        (home / "run").mkdir(exist_ok=True, mode=0o700)
    except OSError as error:
        raise click.ClickException(
            f"cannot create {home} ({error.strerror}); set TIPHYS_HOME to a folder that you can write to"
        ) from error


def _print_next_steps(settings: Settings, was_up: bool, applied: str) -> None:

    click.echo(f"\nThe platform in {settings.home} {'was already up' if was_up else 'is up'}.\n{applied}.")
    click.echo(f"S3: {State.load(settings.home).note}.")
    if conflict := mysql_port_conflict(settings):
        click.echo(f"Warning: {conflict}.")
    if warning := memory_warning(Path("/proc/meminfo").read_text()):
        click.echo(warning)
    if os.environ.get("KUBECONFIG") not in (None, "", str(settings.kubeconfig)):
        click.echo(
            "Note: KUBECONFIG is set, so commands such as `tiphys submit` use that cluster. To use this platform, run "
            "`unset KUBECONFIG`."
        )
    home = "" if "TIPHYS_HOME" not in os.environ else f" --home {shlex.quote(str(settings.home))}"
    click.echo(
        "\nNext:\n"
        f"  tiphys{home} submit deploy-cluster -p cluster=demo -p drills=allowed --wait\n"
        f"  tiphys{home} trigger failover-drill -p cluster=demo -p fault=crash\n"
        f"  kubectl --kubeconfig $(tiphys{home} kubeconfig) get innodbclusters,pods,workflows\n"
        f"  tiphys{home} status\n"
        f"  tiphys{home} down"
    )


def memory_warning(meminfo: str) -> str:
    """Return a warning if there is too little memory for a three-server cluster, or "" otherwise."""
    values = dict(line.split(":", 1) for line in meminfo.splitlines() if ":" in line)
    available = int(values.get("MemAvailable", "0 kB").split()[0]) * 1024
    if available >= CLUSTER_BYTES:
        return ""
    return (
        f"Note: a cluster of three servers needs about {CLUSTER_BYTES / 1e9:.1f} GB of memory, but only "
        f"{available / 1e9:.1f} GB is available. Free some memory, or deploy fewer servers."
    )


@click.command()
@click.option("--purge", is_flag=True, help="Also delete all data, including clusters, backups and runs.")
def down(purge: bool) -> None:
    """Stop the local platform.

    Its files are kept, so `tiphys up` starts the same clusters again. To delete them, add --purge.
    """
    home = default_home()
    if not is_up(home) and not of_platform(home):
        click.echo(f"The platform in {home} is already down.")
    else:
        for line in asyncio.run(active_runs(Settings.load(home))) if is_up(home) and not purge else []:
            click.echo(line, err=True)
        with _explain_interrupt(), LiveList([]) as live:
            if purge and not other_files(home):
                # Skip MySQL's clean shutdown, which takes seconds, because the data is about to be deleted.
                end(lambda: of_platform(home), grace=0.0)
            # Retry until no process is left, because a concurrent `tiphys up` may restart the platform.
            for _ in range(DOWN_TRIES):
                if is_up(home):
                    _end_supervisor(home, live)
                # Stop any processes that the supervisor left behind, for example because it was killed.
                if of_platform(home):
                    end_everything(home, lambda name, *state: live.show(name, Readiness(*state)))
                if not (remaining := of_platform(home)):
                    break
        if remaining:
            names = ", ".join(map(str, remaining))
            raise click.ClickException(f"still running: {names}. Stop these processes, then run `tiphys down` again")
        click.echo(f"The platform in {home} is stopped.")
    if purge:
        _purge(home)


@contextmanager
def _explain_interrupt() -> Iterator[None]:
    """After Ctrl-C, explain that the supervisor continues to stop the platform."""
    try:
        yield
    except KeyboardInterrupt:
        click.echo("\nThe platform is still stopping; `tiphys status` shows the progress.", err=True)
        raise


def _end_supervisor(home: Path, live: object) -> None:
    """Ask the supervisor to stop the platform, and show the progress."""
    assert isinstance(live, LiveList)
    supervisor = read(Record.load(home).pid)
    if supervisor:
        send(supervisor, signal.SIGTERM)
    for _ in poll(DOWN_SECONDS, interval=0.05):
        if not (is_alive(supervisor) if supervisor else is_up(home)):
            return
        for name, part in Record.load(home).parts.items():
            if part.state in ("stopping", "stopped"):
                live.show(name, Readiness(part.state, part.message if part.state == "stopping" else ""))


def _purge(home: Path) -> None:
    """Delete the platform's folder. If it is a symlink or a mount point, delete only its contents."""
    if not home.exists():
        return
    if others := other_files(home):
        raise click.ClickException(
            f"nothing was deleted: {home} is not a platform folder, because it contains {others}"
        )
    files = [path for path in home.iterdir() if path.name != LOST_AND_FOUND]
    # A marker file identifies the folder as a platform folder, so delete the marker last.
    # If a purge is interrupted, the marker file lets the next purge recognize the folder.
    for path in sorted(files, key=lambda path: path.name == STAMP):
        try:
            if path.is_dir() and not path.is_symlink():
                shutil.rmtree(path)
            else:
                path.unlink()
        except OSError as error:
            raise click.ClickException(f"cannot delete {error.filename} ({error.strerror})") from error
    try:
        home.rmdir()
        click.echo(f"Deleted {home}.")
    except OSError as error:
        reason = "it is a link" if home.is_symlink() else error.strerror
        click.echo(f"Deleted the platform's files, but not the empty folder {home} ({reason}).")


@click.command()
@click.option("--json", "as_json", is_flag=True, help="Print JSON.")
@click.option("-o", "output", type=click.Choice(["json"]), help="Same as --json.")
def status(as_json: bool, output: str | None) -> None:
    """Show the local platform's components, nodes, clusters and runs.

    Exit codes: 0 healthy, 1 a component is failing, 3 the platform is stopped.
    """
    status_report = asyncio.run(gather(Settings.load(default_home())))
    if as_json or output == "json":
        click.echo(json.dumps(status_report, indent=2))
    else:
        click.echo("\n".join(page_lines(status_report, Console(soft_wrap=True))), color=True)
    if not status_report["up"]:
        raise SystemExit(3)
    if status_report["problems"] or any(part["state"] in ("failed", "restarting") for part in status_report["parts"]):
        raise SystemExit(1)


@click.command(epilog="\b\nExample:\n  kubectl --kubeconfig $(tiphys kubeconfig) get pods")
def kubeconfig() -> None:
    """Print the path of the platform's kubeconfig."""
    click.echo(_platform_settings().kubeconfig)


def _platform_settings() -> Settings:
    settings = Settings.load(default_home())
    if not settings.kubeconfig.exists():
        raise click.ClickException(f"there is no platform in {settings.home}; start one with `tiphys up`")
    return settings
