"""Runs tests/scenarios/e2e on a Kubernetes cluster for `make e2e`, and writes a table of the results."""

import re
import sys
import time
from collections import Counter
from datetime import UTC, datetime
from importlib.metadata import version
from pathlib import Path

import click
import pytest

from tests.help.e2e import prerequisites
from tests.help.e2e.options import OPTIONS, Options
from tests.help.programs.needed_programs import install
from tiphys.errors import ToolError
from tiphys.install.images import STEP

TIERS = {
    "main": [
        "tests/scenarios/e2e/test_life.py",
        "tests/scenarios/e2e/test_mishaps.py",
        "tests/scenarios/e2e/test_lost_node.py",
        "tests/scenarios/e2e/test_delegation.py",
    ],
    "full": ["tests/scenarios/e2e"],
}


class Recorder:
    """A pytest plugin that supplies the options, and collects each test's result."""

    def __init__(self, options):
        self.options = options
        self.outcomes = {}
        self.seconds = Counter()
        self.figures = {}

    def pytest_configure(self, config):
        config.stash[OPTIONS] = self.options

    def pytest_runtest_logreport(self, report):
        name = report.head_line.removeprefix("test_").replace("_", " ").replace("[", " [")
        self.seconds[name] += report.duration
        self.figures |= {(name, event): seconds for event, seconds in report.user_properties}
        if report.failed:
            self.outcomes[name] = "**failed**"
            print(f"\n{report.longreprtext[-3000:]}")  # pytest would show it only at the end of the run.
        elif report.skipped:
            self.outcomes[name] = f"skipped: {report.longrepr[2].removeprefix('Skipped: ')}"
        elif report.when == "call":
            self.outcomes[name] = "passed"
        else:
            self.outcomes.setdefault(name, "interrupted")

    def tables(self, versions):
        lines = ["| component | version |", "| --- | --- |"]
        lines += [f"| {component} | {number} |" for component, number in versions.items()]
        lines += ["", "| test | result | seconds |", "| --- | --- | --- |"]
        lines += [f"| {name} | {outcome} | {self.seconds[name]:.0f} |" for name, outcome in self.outcomes.items()]
        if self.figures:
            lines += ["", "| test | event | seconds |", "| --- | --- | --- |"]
            lines += [f"| {name} | {event} | {seconds} |" for (name, event), seconds in self.figures.items()]
        return "\n".join(lines)


def parse_versions(_context, _parameter, text):
    versions = text.replace(",", " ").split()
    if not versions or not all(re.fullmatch(r"\d+\.\d+\.\d+", each) for each in versions):
        raise click.ClickException(f"VERSIONS needs tags of the server's image, such as 8.4.2,9.7.4, but is {text!r}.")
    return sorted(versions, key=lambda each: tuple(map(int, each.split("."))))


def parse_image(_context, _parameter, image):
    return image.removesuffix(f":{version('tiphys')}") or STEP


def checked_versions(options):
    """Return the versions of the components, or exit if a prerequisite is missing."""
    if not options.kubeconfig:
        raise ToolError("Name the cluster on the command line: make e2e KUBECONFIG=FILE. See docs/end-to-end.md.")
    kube = prerequisites.connect(options)
    if findings := list(prerequisites.missing(kube, options)):
        lines = [line for finding in findings for line in finding.lines(80)]
        raise ToolError("\n".join(["Nothing was installed, because a prerequisite is missing.", *lines]))
    return {
        "Tiphys": version("tiphys"),
        **prerequisites.component_versions(kube, options),
        "MySQL": ", ".join(options.versions),
    }


@click.command()
@click.option("--kubeconfig", default="")
@click.option("--tier", type=click.Choice(TIERS), default="main")
@click.option("--step-image", default="", callback=parse_image)
@click.option("--versions", required=True, callback=parse_versions)
@click.option("--storage-class", default="")
@click.option("--bucket", default="")
@click.option("--s3-endpoint", default="")
@click.option("--s3-region", default="")
@click.option("--wordpress-image", default="")
@click.option("--previous", default="")
@click.option("--drain", "may_drain", type=bool, default=False)
@click.option("--stop-operator", "may_stop_operator", type=bool, default=False)
@click.option("--lose-node", default="")
@click.option("--return-node", default="")
@click.option("--events", "has_events", type=bool, default=True)
@click.option("--delegation", "has_delegation", type=bool, default=False)
@click.argument("pytest_options", nargs=-1)
def main(tier, pytest_options, kubeconfig, **values):
    started = time.monotonic()
    folder = Path(f"build/e2e/{datetime.now(UTC):%Y%m%d-%H%M%S}").absolute()
    options = Options(kubeconfig and str(Path(kubeconfig).expanduser()), results=folder, **values)
    versions = checked_versions(options)
    if code := install(["kubectl"]):
        sys.exit(code)
    folder.mkdir(parents=True)
    recorder = Recorder(options)
    words = ["--verbose", "--capture=no", "--tb=short", f"--junitxml={folder / 'junit.xml'}", *TIERS[tier]]
    code = pytest.main(["--all-tiers", *words, *pytest_options], plugins=[recorder])
    text = f"{recorder.tables(versions)}\n\nThe {tier} tier took {(time.monotonic() - started) / 60:.0f} minutes.\n"
    (folder / "results.md").write_text(text)
    print(f"\n{text}The results are in {folder}.")
    sys.exit(code)


if __name__ == "__main__":
    sys.stdout.reconfigure(line_buffering=True)
    try:
        main()
    except ToolError as error:
        sys.exit(f"Error: {error}")
