"""Repeats the sides of a comparison in turns, so that a slow period of the machine affects all of them."""

import os
import statistics
from collections import defaultdict
from collections.abc import Callable, Mapping

import click

Figures = dict[str, float]


def take_turns(
    sides: Mapping[str, Callable[[], Figures]], rounds: int, prepare: Callable[[], object] = lambda: None
) -> dict[str, Figures]:
    """Return the `medians` of each side. `prepare` runs before each round."""
    runs = defaultdict(list)
    for _ in range(rounds):
        prepare()
        for name, side in sides.items():
            os.sync()  # Otherwise, a side would compete with the writes of the previous one.
            runs[name].append(side())
            click.echo(f"{name}: {runs[name][-1]['seconds']:.2f} s", err=True)
    return {name: medians(each) for name, each in runs.items()}


def medians(runs: list[Figures]) -> Figures:
    """Return the median of each figure, and the seconds of the `fastest` and the `slowest` run."""
    figures = {figure: round(statistics.median(run[figure] for run in runs), 2) for figure in runs[0]}
    seconds = [round(run["seconds"], 2) for run in runs]
    return figures | {"fastest": min(seconds), "slowest": max(seconds)}
