"""The ``tiphys`` command. Each subcommand's module is imported on demand."""

import importlib
import os
import pkgutil
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Any
lazy from importlib.metadata import version

import click

from steps.core.errors import StepError
from steps.core.lazy_imports import import_lazily
from steps.core.terminal import EscapingStream, standard_streams, unescaped
from steps.core.termination import skip_collection_at_exit
from tiphys.kubeconfig_options import inherited
from tiphys.target import naming_target
lazy from steps.core import compiled
lazy from tiphys.suggest import nearest

PLATFORM = "tiphys.commands.platform"
RUNS = "tiphys.commands.runs"
LISTS = "tiphys.commands.lists"
BACKUPS = "tiphys.commands.backups"

GROUPS: dict[str, dict[str, tuple[str, str]]] = {
    "Run runbooks": {
        "runbooks": (LISTS, "List all runbooks, or show the parameters of one."),
        "templates": (LISTS, "The same as runbooks."),
        "submit": (RUNS, "Start a run of a runbook."),
        "trigger": (RUNS, "Start a run through its webhook."),
        "import": ("tiphys.commands.import_sql", "Upload a SQL file and load it into a cluster."),
        "runs": (LISTS, "List the newest runs."),
        "wait": (RUNS, "Wait for a run to end."),
        "logs": (RUNS, "Show the logs of a run."),
        "report": (RUNS, "Download the report of a run."),
        "resume": (RUNS, "Resume a run that is waiting for input."),
        "stop": (RUNS, "Stop a run and let it clean up."),
        "terminate": (RUNS, "Terminate a run immediately, without cleaning up."),
    },
    "Inspect clusters and backups": {
        "clusters": ("tiphys.commands.clusters", "List clusters with their health, backups and drills."),
        "sessions": ("tiphys.commands.sessions", "Show who blocks whom in a cluster, and the cure."),
        "history": ("tiphys.commands.history", "List past changes, with who submitted and approved them."),
        "backups": (BACKUPS, "List, show, keep or release backups."),
        "binlogs": ("tiphys.commands.binlogs", "Search, check or export the binlog archive."),
    },
    "Webhooks and notifications": {
        "token": (RUNS, "Print the bearer token of the webhooks."),
        "undelivered": ("tiphys.commands.undelivered", "List accepted events that did not start a run."),
        "notify": ("tiphys.commands.notify", "Test notifications."),
    },
    "Manage the installation": {
        "doctor": ("tiphys.commands.doctor", "Check that a cluster meets Tiphys's requirements."),
        "install": ("tiphys.commands.install", "Install Tiphys in a cluster, or upgrade it."),
        "uninstall": ("tiphys.commands.uninstall", "Remove Tiphys from a cluster."),
        "render": ("tiphys.commands.render", "Generate the manifests from the templates."),
    },
    "Local platform": {
        "demo": ("tiphys.commands.demo", "Run a measured failover on this machine."),
        "up": (PLATFORM, "Start the local platform."),
        "status": (PLATFORM, "Show the state of the local platform."),
        "down": (PLATFORM, "Stop the local platform."),
        "kubeconfig": (PLATFORM, "Print the path of the platform's kubeconfig."),
    },
}
"""The subcommands under each heading of `tiphys --help`, with their modules and summaries.

To add a subcommand, create its module and add an entry here. If it can change something, also list it in
:mod:`tiphys.target`.
"""

COMMANDS = {name: entry for commands in GROUPS.values() for name, entry in commands.items()}


class LazyGroup(click.Group):
    """A group that lists commands from `COMMANDS` and imports a module only to run its command."""

    def list_commands(self, ctx: click.Context) -> list[str]:
        """Return the command names in the order in which `tiphys --help` lists them."""
        return list(COMMANDS)

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        if cmd_name not in COMMANDS:
            return None
        module_name, _ = COMMANDS[cmd_name]
        try:
            module = importlib.import_module(module_name)
        except ModuleNotFoundError as error:
            if error.name != module_name:
                raise
            raise click.ClickException(
                f"this installation is incomplete: {module_name} is missing; reinstall Tiphys"
            ) from error
        attributes = (cmd_name, cmd_name.replace("-", "_"), f"{cmd_name.replace('-', '_')}_command")
        for attribute in attributes:
            if isinstance(command := getattr(module, attribute, None), click.Command):
                return naming_target(command, cmd_name)
        raise click.ClickException(f"{module_name} has no click command {cmd_name}: this is a bug")

    def invoke(self, ctx: click.Context) -> Any:
        """Run a command. Every expected failure is printed without a traceback, and has the exit code 1."""
        try:
            return super().invoke(ctx)
        except StepError as error:
            raise click.ClickException(str(error)) from error

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """List the commands by group without loading them. The summaries of all groups start in the same column."""
        width = max(map(len, COMMANDS))
        for heading, commands in GROUPS.items():
            with formatter.section(heading):
                formatter.write_dl([(name.ljust(width), summary) for name, (_, summary) in commands.items()])

    def resolve_command(
        self, ctx: click.Context, args: list[str]
    ) -> tuple[str | None, click.Command | None, list[str]]:
        """Find the command, or fail with a suggestion of similar names."""
        if args and args[0] not in COMMANDS and not args[0].startswith("-"):
            folder = Path(__file__).parent.parent / "workflows"
            runbooks = [module.name.replace("_", "-") for module in pkgutil.iter_modules([str(folder)])]
            if args[0] in runbooks:
                raise click.UsageError(
                    f"{args[0]} is a runbook, not a command. Run it with `tiphys submit {args[0]} -p ...`", ctx
                )
            similar = nearest(args[0], COMMANDS)
            hint = f"; did you mean {similar}?" if similar else ". `tiphys --help` lists the commands"
            raise click.UsageError(f"there is no command {args[0]}{hint}", ctx)
        return super().resolve_command(ctx, args)


def _show_version(ctx: click.Context, _parameter: click.Parameter, requested: bool) -> None:
    if requested and not ctx.resilient_parsing:
        click.echo(f"tiphys {version('tiphys')}")
        if not compiled.is_compiled():
            click.echo(click.wrap_text(f"Warning: {compiled.SLOWNESS} {compiled.REMEDY}"), err=True)
        ctx.exit()


class _Folder(click.Path):
    """A folder path parameter. It rejects an empty value, such as an unset shell variable, instead of using "."."""

    def convert(
        self, value: str | os.PathLike[str], param: click.Parameter | None, ctx: click.Context | None
    ) -> str | bytes | os.PathLike[str]:
        if value == "":
            self.fail("the value is empty; specify a folder or omit the option", param, ctx)
        return super().convert(value, param, ctx)


@click.group(cls=LazyGroup, context_settings={"help_option_names": ["-h", "--help"]})
@click.option(
    "--home",
    type=_Folder(file_okay=False, path_type=Path),
    help="Use the local platform in this folder, even if KUBECONFIG is set. [default: $TIPHYS_HOME, else "
    "~/.local/share/tiphys]",
)
@click.option("--kubeconfig", callback=inherited, expose_value=False, hidden=True)
@click.option("--context", callback=inherited, expose_value=False, hidden=True)
@click.option(
    "--version", is_flag=True, is_eager=True, expose_value=False, callback=_show_version, help="Print the version."
)
def cli(home: Path | None) -> None:
    """Run and test MySQL clusters, on this machine or on Kubernetes.

    To try it locally, run `tiphys demo`. It does not need Docker or root.
    """
    context = click.get_current_context()
    if context.invoked_subcommand in GROUPS["Local platform"]:
        # These commands draw their own displays, and show nothing that others have written.
        context.with_resource(standard_streams(unescaped))
    if home is not None:
        folder = home.expanduser().absolute()
        os.environ["TIPHYS_HOME"] = str(folder)
        # --home takes precedence over KUBECONFIG, which may point to another cluster.
        os.environ["KUBECONFIG"] = str(folder / "kubeconfig")


def main(argv: Sequence[str] | None = None) -> None:
    """Run the CLI with `argv`, or with the process's arguments if it is None."""
    skip_collection_at_exit()
    if argv is None:
        import_lazily()
    try:
        with standard_streams(EscapingStream):
            cli.main(args=list(argv) if argv is not None else None, prog_name="tiphys")
    except BrokenPipeError:
        # The reader (such as `head`) closed the pipe, which is not an error.
        sys.stderr.close()
        sys.exit(141)


if __name__ == "__main__":
    main()
