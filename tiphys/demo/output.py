"""Console output of the demo: stage headings, the result, and next steps."""

import os
import shlex
import sys
import textwrap
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import click
from rich.console import Console
from rich.progress import Progress, SpinnerColumn, TimeElapsedColumn

from steps.core.text import WIDTH

INDENT = "   "
COLORS = {"PASS": "green", "FAIL": "red"}


def print_paragraph(text: str, indent: str = INDENT) -> None:
    """Print a wrapped paragraph."""
    wrapper = textwrap.TextWrapper(WIDTH, indent, indent, break_long_words=False, break_on_hyphens=False)
    # Use `print`, because `click.echo` would bypass the spinner's redirection of stdout.
    print(wrapper.fill(text), flush=True)


@contextmanager
def stage(title: str) -> Iterator[None]:
    """Print a heading. On a terminal, also show a spinner and the elapsed time until the stage ends."""
    click.secho(title, bold=True)
    console = Console()
    if not console.is_interactive:
        yield
        return
    with Progress("  ", SpinnerColumn(), TimeElapsedColumn(), console=console, transient=True) as progress:
        progress.add_task("", total=None)
        yield


def print_result(report: Mapping[str, Any], page: Path) -> None:
    """Print the verdict and key figures from a drill's JSON report, and the path of its HTML report."""
    numbers, verdict = report["numbers"], report["verdict"]
    click.secho(f"\nVerdict: {verdict}", bold=True, fg=COLORS.get(verdict, "yellow"))
    limit = report["parameters"]["max_write_downtime_seconds"]
    for title, value, form in (
        ("Write downtime", numbers.get("write_downtime_seconds"), f"{{:.1f}} s (limit: {limit:g} s)"),
        ("Read downtime", numbers.get("read_downtime_seconds"), "{:.1f} s"),
        ("Lost writes", numbers.get("lost_writes"), f"{{}} of {numbers.get('acknowledged_writes')} acknowledged"),
        ("New primary", report.get("new_primary") or None, "{}"),
        ("Report", page, "{}"),
    ):
        if value is not None:
            click.echo(f"{INDENT}{title:<16}{form.format(value)}")
    best = max(report["advice"], key=lambda advice: advice["gain_seconds"] or 0, default=None)
    if best and (gain := best["gain_seconds"] or 0) >= 1:
        print_paragraph(
            f"Advice: {best['title']}. That saves about {gain:.0f} s; the report has the command and the drawback."
        )


def print_next_steps(cluster: str, stays_up: bool) -> None:
    """Print the commands that the user can try after the demo, in order."""
    commands = []
    activate = Path(sys.prefix) / "bin" / "activate"
    # If make started the demo, the user must activate the virtual environment to get `tiphys` on PATH.
    if "MAKELEVEL" in os.environ and activate.exists():
        commands.append(f". {shlex.quote(os.path.relpath(activate))}")
    if home := os.environ.get("TIPHYS_HOME"):
        commands.append(f"export TIPHYS_HOME={shlex.quote(home)}")
    if os.environ.get("KUBECONFIG"):
        commands.append("unset KUBECONFIG")
    if not stays_up:
        commands += ["tiphys up", f"tiphys submit deploy-cluster -p cluster={cluster} -p drills=allowed --wait"]
    commands += [
        f"tiphys submit failover-drill -p cluster={cluster} -p fault=switchover --wait",
        f"tiphys submit backup -p cluster={cluster} --wait",
        "tiphys templates",
    ]
    click.secho("\nTry next:", bold=True)
    for command in commands:
        click.echo(f"{INDENT}{command}")
