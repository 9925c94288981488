"""Runs the benchmarks, and writes docs/benchmarks.md, its chart and the README's figures.

The commands and the text are in page_parts/benchmarks.md.j2. Results are kept in build/bench for each commit, so an
interrupted run continues where it stopped.

Usage: ``python bench/page.py [--small]``. Use an otherwise idle machine with sysbench, zstd and preferably mydumper.
"""

import json
import os
import platform
import re
import shutil
import subprocess
import sys
import time
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import click
import jinja2

sys.path.insert(0, str(Path(__file__).parents[1]))

from tests.help import PROJECT
from tiphys.local.mysql import packages

README_FIGURES = re.compile(r"(?<=\n## Figures\n\n).*?(?=\n\n## )", re.DOTALL)
PAGE = PROJECT / "docs/benchmarks.md"
KUBERNETES_SECTION = re.compile(r"## On Kubernetes\n.*?(?=\n\n## )", re.DOTALL)
"""The part of the page that real_stack.py writes."""


@dataclass
class Measurements:
    """The functions that the page's template calls. `ratios` collects the bars of the chart."""

    folder: Path
    is_small: bool
    ratios: dict[str, float] = field(default_factory=dict)

    def run(self, script: str, options: str, small: str) -> list[dict[str, Any]]:
        """Return the JSON lines of a script, each with its `command`. `small` has the options for a trial."""
        command = f"{script} {small if self.is_small else options}".strip()
        file = self.folder / f"{command.replace(' ', '_')}.json"
        if not file.exists():
            click.echo(f"{time.strftime('%T')} {command}", err=True)
            log = file.with_suffix(".log")
            with log.open("w") as errors:
                words = [sys.executable, *f"bench/{command}".split()]
                done = subprocess.run(words, cwd=PROJECT, stdout=subprocess.PIPE, stderr=errors)
            if done.returncode:
                raise click.ClickException(f"{command} failed. Read {log}, and run this again to continue.")
            file.write_bytes(done.stdout)
        lines = [line for line in file.read_text().splitlines() if line.startswith("{")]
        return [json.loads(line) | {"command": f"`{command}`"} for line in lines]

    def compare(self, label: str, ours: dict[str, float], theirs: dict[str, float]) -> str:
        """Return the ratio of two medians, with a mark if the times of the two sides overlap."""
        do_overlap = max(ours["fastest"], theirs["fastest"]) <= min(ours["slowest"], theirs["slowest"])
        ratio = self.ratio(label, ours["seconds"], theirs["seconds"])
        return f"{ratio} (within the noise)" if do_overlap else ratio

    def ratio(self, label: str, ours: float, theirs: float) -> str:
        self.ratios[label] = ours / theirs
        return f"{ours / theirs:.2f}"


def output(*command: str) -> str:
    return subprocess.check_output(command, cwd=PROJECT, text=True).strip()


def describe_machine() -> str:
    processor = Path("/proc/cpuinfo").read_text()
    model = re.search(r"model name\s*: (.*)", processor)
    has_sha = re.search(r"\b(sha_ni|sha2)\b", processor)
    memory = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES") / 2**30
    name = model[1].replace("(R)", "") if model else platform.machine()
    return f"{os.cpu_count()} cores ({name}, {'with' if has_sha else 'without'} SHA instructions) and {memory:.0f} GiB"


def versions() -> list[str]:
    found = [f"MySQL {packages.ensure().version}"]
    for program, name in (("mydumper", "mydumper"), ("mysqlsh", "MySQL Shell")):
        if shutil.which(program):
            number = re.findall(r"\d+\.\d+\.\d+", output(program, "--version"))[0]
            found.append(f"{name} {number}")
    return found


def seconds(value: float) -> str:
    return f"{value:.2f} s" if value < 1 else f"{value:.1f} s"


def measured_commit(*, may_differ: bool = False) -> str:
    if not may_differ and output("git", "status", "--porcelain", "--", "*.py", "*.lua"):
        raise click.ClickException("The page names a commit, but the code has changed. Commit it first.")
    return output("git", "rev-parse", "--short=8", "HEAD")


def page_templates() -> jinja2.Environment:
    loader = jinja2.FileSystemLoader(PROJECT / "bench/page_parts")
    return jinja2.Environment(loader=loader, undefined=jinja2.StrictUndefined, line_statement_prefix="%")


@click.command()
@click.option("--small", is_flag=True, help="Try the scripts at small sizes, and write into build/bench instead.")
def main(small: bool) -> None:
    """Measure and write the page."""
    if missing := [program for program in ("sysbench", "zstd") if not shutil.which(program)]:
        raise click.ClickException(f"Install {' and '.join(missing)} from your distribution's packages.")
    commit = measured_commit(may_differ=small)
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)  # The step image has compiled modules too.
    measurements = Measurements(PROJECT / "build/bench" / commit, small)
    measurements.folder.mkdir(parents=True, exist_ok=True)
    templates = page_templates()
    templates.filters["s"] = seconds
    templates.globals.update(run=measurements.run, ratio=measurements.ratio, compare=measurements.compare)
    context = {"commit": commit, "machine": describe_machine(), "versions": versions()}
    [context["kubernetes_section"]] = KUBERNETES_SECTION.findall(PAGE.read_text())
    page = templates.get_template("benchmarks.md.j2").make_module(context)
    files = {
        "docs/benchmarks.md": str(page),
        "docs/images/ratios.svg": templates.get_template("ratios.svg.j2").render(ratios=measurements.ratios),
        "README.md": README_FIGURES.sub(lambda _: page.readme.strip(), (PROJECT / "README.md").read_text()),
    }
    for name, text in files.items():
        file = (measurements.folder if small else PROJECT) / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text.strip() + "\n")
        click.echo(f"Wrote {file}")


if __name__ == "__main__":
    main()
