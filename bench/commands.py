"""Times runbooks and commands as users call them, including the start of Python, beside another tool if there is one.

Usage: ``python bench/commands.py [--scale 1 --scale 10] [--rounds 3] [CASE]...``. Each case and scale gets its own
local platform, and prints one JSON line with the median seconds of each job.
"""

import json
import sys
import tempfile
from pathlib import Path

import click

sys.path.insert(0, str(Path(__file__).parents[1]))

from command_parts import records, staging
from command_parts.copies import JOBS, Copies
from command_parts.shapes import SHAPES
from command_parts.stopwatch import Stopwatch

from tests.help.scenarios.platform_run import start, stop

OTHER_CASES = {"records": records.measure, "staging": staging.measure}
CASES = (*SHAPES, *OTHER_CASES)


def measure(case: str, scale: int, rounds: int, jobs: tuple[str, ...]) -> dict[str, dict[str, float]]:
    platform = start()
    try:
        with tempfile.TemporaryDirectory(prefix="tiphys-bench-") as folder:
            watch = Stopwatch(platform, Path(folder), rounds)
            if case in SHAPES:
                Copies(watch, SHAPES[case](scale)).measure(jobs)
            else:
                OTHER_CASES[case](watch, scale)
            return watch.results()
    finally:
        stop(platform)


@click.command()
@click.argument("cases", nargs=-1, type=click.Choice(CASES))
@click.option("--scale", "scales", multiple=True, default=(1, 10), type=click.IntRange(1), help="Size of the input.")
@click.option("--rounds", default=3, type=click.IntRange(1), help="Number of times that each side runs.")
@click.option("--job", "jobs", multiple=True, default=JOBS, type=click.Choice(JOBS), help="Further jobs for a shape.")
def main(cases: tuple[str, ...], scales: tuple[int, ...], rounds: int, jobs: tuple[str, ...]) -> None:
    """Measure the given cases, or all."""
    for case in cases or CASES:
        for scale in scales:
            results = measure(case, scale, rounds, jobs)
            print(json.dumps({"bench": "commands", "case": case, "scale": scale, "jobs": results}), flush=True)


if __name__ == "__main__":
    main()
