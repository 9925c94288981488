"""The `step` program, which has one subcommand per step and imports each on demand."""

import sys
from typing import Any

import click

from steps.core.lazy_imports import import_lazily
from steps.core.registry import COMMANDS, find_step, is_timed
from steps.core.termination import exiting_despite_threads, skip_collection_at_exit
lazy from steps.core.declare import StepCommand
lazy from steps.core.errors import StepError
lazy from steps.core.log import set_step
lazy from steps.core.parameters import Parameter
lazy from steps.core.step_result import exit_with_error
lazy from steps.core.template_version import check_template_version


class LazyGroup(click.Group):
    """A group that imports a command's module when that command is used."""

    def __call__(self, *args: Any, **kwargs: Any) -> Any:
        """Run the group as the process's main program."""
        skip_collection_at_exit()
        if not any(map(is_timed, sys.argv[1:2])):
            import_lazily()
        with exiting_despite_threads():
            return super().__call__(*args, **kwargs)

    def list_commands(self, ctx: click.Context) -> list[str]:
        return sorted(COMMANDS)

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        """Import and return a step, or return None if the name is unknown."""
        return find_step(cmd_name) if cmd_name in COMMANDS else None

    def resolve_command(
        self, ctx: click.Context, args: list[str]
    ) -> tuple[str | None, click.Command | None, list[str]]:
        """Check the template's version before resolving the command.

        A template that is newer than this program may use commands or options that the program does not have.
        """
        set_step(args[0])
        try:
            check_template_version()
        except StepError as error:
            exit_with_error(error)
        return super().resolve_command(ctx, args)

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """Write the list of steps for `--help`, without importing their modules."""
        with formatter.section("Steps"):
            formatter.write_dl([(name, COMMANDS[name][1]) for name in sorted(COMMANDS)])


@click.command(cls=LazyGroup, context_settings={"max_content_width": 100})
def main() -> None:
    """Run a step of a Tiphys runbook, in an Argo workflow or by hand.

    Outputs are written to $STEP_OUTPUTS (default /tmp/outputs). Input artifacts are read from $STEP_INPUTS (default
    /tmp/inputs). Logs are JSON lines on stderr.

    Exit codes: 0 success, 2 invalid parameters, 10 refused by a safety check, 20 verdict FAIL, 21 INVALID, 22 ABORTED,
    30 warnings found, 31 critical findings, 40 incomplete restore, 75 temporary failure.
    """


def template_options(template: dict[str, Any], *, skip_strangers: bool = False) -> dict[str, Parameter]:
    """Return the options of all steps that a WorkflowTemplate runs (``command: [step, NAME]``), by name.

    Args:
        skip_strangers: Skip steps that cannot be imported instead of raising. A template from another version may
            contain such steps.
    """
    options: dict[str, Parameter] = {}
    context = click.Context(main)
    for part in template["spec"].get("templates") or []:
        command = (part.get("container") or {}).get("command") or []
        if command[:1] == ["step"] and len(command) > 1:
            try:
                step = main.get_command(context, str(command[1]))
            except ImportError, AttributeError:
                if not skip_strangers:
                    raise
                continue
            if isinstance(step, StepCommand):
                options |= {parameter.name: parameter for parameter in step.parameters}
    return options


if __name__ == "__main__":
    main()
