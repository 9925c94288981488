"""Runs the suites for `make test` and the targets like it, shows their progress, and counts their results."""

import json
import os
import shlex
import signal
import subprocess
import sys
import tempfile
import time
from collections import Counter
from pathlib import Path

import click

from tests.help.programs.needed_programs import PARTIAL, is_partial
from tests.help.suite import machine
from tests.help.suite.results import MISSING_FEATURE
from tests.help.suite.selection import NOT_QUICK

UNIT, SCENARIOS, SERVERS = SUITES = ("unit", "scenarios", "servers")
TIERS = {
    "quick": " and ".join(f"not {marker}" for marker in NOT_QUICK),
    "ci": "not soak and not variation",
    "all": "not soak",
}
"""The marker expression that selects the tests of each tier."""
PROGRESS_SECONDS = 30
MOST_SKIPS = 20
"""The number of tests that a complete run may skip, for example because the machine has no IPv6."""
PYTEST = ("pytest", "-q", "-rN", "-o", "console_output_style=classic")
GROUPED = ("--dist=loadgroup", "--no-loadscope-reorder", "--max-worker-restart=0")


class Job:
    """A command that starts when the jobs in `after` have ended, unless one of those in `needs` has failed."""

    def __init__(self, name, command, environment, folder, *, needs=(), after=()):
        self.name, self.command, self.environment = name, command, environment
        self.needs, self.after = needs, (*needs, *after)
        self.output, self.results_file = folder / f"{name}.log", folder / f"{name}.results"
        self.results_file.touch()
        self.process = self.code = None

    def advance(self):
        """Start the command if it is due, and print its output once it has ended."""
        if self.process is None and all(job.code is not None for job in self.after):
            if any(job.code for job in self.needs):
                self.code = 1
                return
            with self.output.open("w") as output:
                self.process = subprocess.Popen(self.command, stdout=output, stderr=output, env=self.environment)
        elif self.process and self.process.poll() is not None:
            # A suite may have no test that the options select. `conclude` fails if no suite has one.
            self.code = 0 if self.process.returncode == 5 else self.process.returncode
            for line in self.output.read_text(errors="replace").splitlines():
                if line not in ("", "bringing up nodes..."):
                    print(f"{self.name} | {line}")

    def results(self):
        *complete_lines, _ = self.results_file.read_text().split("\n")
        return [json.loads(line) for line in complete_lines]

    def progress(self):
        counts = count(self.results())
        done = counts["passed"] + counts["failed"] + counts["skipped"]
        return f"{self.name} {done}/{counts['selected']}" if counts["selected"] else f"{self.name} ..."


def count(results):
    counts = Counter()
    for result in results:
        counts[result["outcome"]] += result.get("count", 1)
    return counts


class Schedule:
    """The jobs of a run. `paths` has the folders or files of each suite that is to run."""

    def __init__(self, folder, paths, pytest_options):
        self.folder = folder
        self.paths = paths
        self.pytest_options = pytest_options
        self.layout = machine.layout_for(machine.usable_cores(), machine.usable_gib())
        self.environment = dict(os.environ)
        if self.layout.files_in_memory and machine.has_memory_folder():
            self.environment.setdefault("TMPDIR", machine.MEMORY_FOLDER)
        self.jobs = []

    def add_unit_tests(self, marks):
        """Add the unit tests, which need no program.

        Each process gets its own files, because workers of xdist would each collect all of them.
        """
        if UNIT not in self.paths:
            return
        files = [each for path in self.paths[UNIT] for each in sorted(Path(path).rglob("test_*.py")) or [path]]
        cores = machine.usable_cores() if self.paths.keys() == {UNIT} else self.layout.unit
        parts = min(cores, len(files), 4)
        for part in range(parts):
            name = f"{UNIT} {part + 1}" if parts > 1 else UNIT
            self.jobs.append(self._job(name, ["-m", marks, *files[part::parts]], {"TIPHYS_MYSQL": ""}))

    def add_process_tests(self, marks, series=""):
        """Add the scenarios and the server tests, on the given release series of MySQL or else the selected one."""
        suffix, variables = (f" {series}", {"TIPHYS_MYSQL": series}) if series else ("", {})
        make = [*shlex.split(os.environ.get("MAKE", "make")), "--no-print-directory", "programs"]
        make += [f"MYSQL={series}"] if series else []
        first_programs = [job for job in self.jobs if job.name == "programs"]
        programs = Job(f"programs{suffix}", make, self.environment, self.folder, after=first_programs)
        self.jobs.append(programs)
        for suite in (suite for suite in (SCENARIOS, SERVERS) if suite in self.paths):
            workers = os.environ.get("WORKERS") if suite == SERVERS else None
            options = [*GROUPED, f"-n{workers or getattr(self.layout, suite)}", "-m", marks]
            rivals = (suite,) if self.layout.overlap else (SCENARIOS, SERVERS)
            before = [job for job in self.jobs if job.name.startswith(rivals)]
            job = self._job(f"{suite}{suffix}", [*options, *self.paths[suite]], variables, [programs], before)
            self.jobs.append(job)

    def _job(self, name, options, variables, needs=(), after=()):
        command = [*PYTEST, *options, *self.pytest_options]
        job = Job(name, command, self.environment | variables, self.folder, needs=needs, after=after)
        job.command.append(f"--results={job.results_file}")
        return job

    def run(self):
        """Run the jobs. After SIGINT or SIGTERM, start no more, and wait for the fixtures to stop their processes."""
        started, shown, failures = time.monotonic(), 0, []
        signal.signal(signal.SIGINT, self._stop)
        signal.signal(signal.SIGTERM, self._stop)
        while unfinished := [job for job in self.jobs if job.code is None]:
            for job in unfinished:
                job.advance()
            seconds = int(time.monotonic() - started)
            if seconds >= shown + PROGRESS_SECONDS:
                shown = seconds
                running = [job for job in unfinished if job.process]
                print(f"{seconds // 60:2}:{seconds % 60:02}  {', '.join(job.progress() for job in running)}")
                for result in (result for job in running for result in job.results()):
                    if result["outcome"] == "failed" and result not in failures:
                        failures.append(result)
                        print(f"FAILED {result['test']}")
            time.sleep(0.1)

    def _stop(self, number, _frame):
        for job in self.jobs:
            if job.process is None:
                job.code = 1
            elif number == signal.SIGTERM:  # The terminal sends SIGINT to the whole process group.
                job.process.terminate()


def conclude(jobs, seconds):
    """Print the skipped and failed tests and the closing line, and return whether the run has passed."""
    results = [result for job in jobs for result in job.results()]
    counts = count(results)
    skips = [result for result in results if result["outcome"] == "skipped"]
    for (file, reason), number in sorted(Counter((s["test"].partition("::")[0], s["reason"]) for s in skips).items()):
        print(f"{number:4} skipped in {file}: {reason}")
    for result in results:
        if result["outcome"] == "failed":
            print(f"FAILED {result['test']} {result['reason']}")
    problems = [f"{job.name} {'failed' if job.process else 'did not run'}." for job in jobs if job.code]
    counted_skips = sum(not skip["reason"].startswith(MISSING_FEATURE) for skip in skips)
    if counted_skips > MOST_SKIPS and not is_partial():
        problems.append(
            f"{counted_skips} tests were skipped, but a complete run skips at most {MOST_SKIPS}. "
            f"Correct the causes above, or set {PARTIAL}=1 to accept a partial run."
        )
    if not counts["selected"] and not problems:
        problems.append("No test was selected.")
    for problem in problems:
        print(f"Error: {problem}")
    line = f"{counts['passed']} passed, {counts['failed']} failed, {counts['skipped']} skipped"
    left = sum(count(job.results())["left"] for job in jobs if job.name in SUITES)
    print(f"{line} in {seconds // 60}:{seconds % 60:02}" + (f"; {left} are left to make test-all" if left else ""))
    return not problems


def paths_by_suite(paths):
    """Assign folders, files and test IDs to their suites."""
    found = {}
    for text in paths:
        file, separator, test = text.partition("::")
        path = Path(os.path.relpath(file))
        if path == Path("tests"):
            found |= {suite: [f"tests/{suite}"] for suite in SUITES}
        elif path.exists() and (suite := next((s for s in SUITES if path.is_relative_to(f"tests/{s}")), None)):
            found.setdefault(suite, []).append(f"{path}{separator}{test}")
        else:
            raise click.UsageError(f"{text} is not a folder or file in tests/unit, tests/servers or tests/scenarios.")
    return found


@click.command()
@click.option("--tier", type=click.Choice(list(TIERS)), default="all")
@click.option("--older", type=click.Choice(["also", "only"]), help="Run the tests marked both_versions on MySQL 8.4.")
@click.option("--minutes", type=int, help="The usual duration on two cores.")
@click.option("--path", "paths", multiple=True, default=["tests"])
@click.argument("pytest_options", nargs=-1)
def main(tier, older, minutes, paths, pytest_options):
    """Run the tests, except those marked soak."""
    started = time.monotonic()
    marks = TIERS[tier]
    with tempfile.TemporaryDirectory(prefix="tiphys-tests-") as folder:
        schedule = Schedule(Path(folder), paths_by_suite(paths), pytest_options)
        if minutes:
            print(f"This takes about {minutes} minutes on two cores, and 3 more if the programs are not in the cache.")
        has_process_tests = schedule.paths.keys() != {UNIT}
        if older != "only":
            schedule.add_unit_tests(marks)
        if older != "only" and has_process_tests:
            schedule.add_process_tests(marks)
        if older and has_process_tests:
            schedule.add_process_tests(f"both_versions and {marks}", "8.4")
        schedule.run()
        sys.exit(0 if conclude(schedule.jobs, int(time.monotonic() - started)) else 1)


if __name__ == "__main__":
    sys.stdout.reconfigure(line_buffering=True)
    main()
