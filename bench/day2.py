"""Measures the client impact of repeated rolling restarts and primary switches under a write load.

Requires a running platform (``tiphys up``) with an otherwise idle cluster. Each run is submitted with
``tiphys submit``, once the group is complete and every pod is Ready. A run counts as failed if it did not succeed, lost
an acknowledged write, or did not report its measurements. Prints one line per run, including the machine's load, and
then one JSON summary line. The exit code is 1 if any run failed. Runs whose downtime exceeds ``--limit`` are counted
but do not fail, because timing also depends on the machine.

Usage: ``python bench/day2.py [--restarts 3] [--servers 0] [--switches 3] [--record FILE]``
"""

from __future__ import annotations

import json
import os
import re
import signal
import statistics
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Any

import click
from chaos_parts.platform import Platform, Stuck
from chaos_parts.rounds import commit

from steps.clients.kube.pods import is_ready
from steps.core.errors import StepError
from tiphys.local.process.settings import Settings

KINDS: dict[str, tuple[str, dict[str, object]]] = {
    "restart": ("rolling-restart", {}),
    "server": ("rolling-restart", {"method": "server"}),
    "switch": ("switch-primary", {}),
}
"""The template name and parameters for each kind of run. The `cluster` parameter is not included."""
LONGEST_RUN = 3600.0
LOOK_SECONDS = 1.0
FELT = re.compile(r"^ +(.+?) {2,}([0-9.]+) s, +([0-9.]+) s without a write$", re.MULTILINE)
"""Matches a line of a rolling restart's summary: the action, its duration, and the longest time without a write."""
DOUBT = re.compile(r"lost, (\d+) in doubt")


@dataclass
class Run:
    """One workflow run and its result.

    Attributes:
        kind: A key of `KINDS`.
        number: Starts at 1 for each kind.
        name: Name of the workflow.
        ended: Final phase of the run.
        took: Seconds from submission to the end of the run.
        downtime: Longest time without an acknowledged write, in seconds, or None if unknown.
        lost: Number of acknowledged writes that are missing, or None if unknown.
        in_doubt: Number of writes whose outcome the client does not know, or None if not reported.
        parts: Longest time without a write during each action of the run.
        load: The one-minute load average before the run, and its maximum during the run.
        wrong: The problems found. Empty if the run passed.
        commit: Git commit of the benchmark and the steps.
    """

    kind: str
    number: int
    name: str = ""
    ended: str = ""
    took: float = 0.0
    downtime: float | None = None
    lost: int | None = None
    in_doubt: int | None = None
    parts: dict[str, float] = field(default_factory=dict)
    load: list[float] = field(default_factory=list)
    outputs: dict[str, str] = field(default_factory=dict)
    wrong: list[str] = field(default_factory=list)
    commit: str = ""

    def line(self) -> str:
        downtime = "?" if self.downtime is None else f"{self.downtime:.3f} s"
        worst = max(self.parts.items(), key=lambda part: part[1], default=("", 0.0))[0]
        wrong = f"  WRONG: {'; '.join(self.wrong)}" if self.wrong else ""
        load = " to ".join(f"{value:.1f}" for value in self.load)
        return (
            f"{time.strftime('%H:%M:%S')} {self.kind:8} {self.number:3} {self.name:24} {downtime:>8} without a write"
            f"{f' ({worst})' if worst else ''}, lost {_shown(self.lost)}, in doubt {_shown(self.in_doubt)}; "
            f"{self.ended} after {self.took:.0f} s, load {load}{wrong}"
        )


def _shown(number: int | None) -> str:
    return "?" if number is None else str(number)


def read(made: Run, outputs: Mapping[str, str]) -> None:
    """Fill in a run's measurements from its outputs, and record any problems."""
    made.outputs = dict(outputs)
    if text := outputs.get("write-downtime-seconds"):
        made.downtime = float(text)
    if text := outputs.get("lost-writes"):
        made.lost = int(text)
    # `switch-primary` has no `in-doubt-writes` output, so fall back to the count in its `summary` text.
    match = DOUBT.search(outputs.get("summary", ""))
    if text := outputs.get("in-doubt-writes") or (match[1] if match else ""):
        made.in_doubt = int(text)
    made.parts = {action: float(downtime) for action, _, downtime in FELT.findall(outputs.get("summary", ""))}
    if made.ended != "Succeeded":
        made.wrong.append(f"it ended {made.ended}")
    if made.lost:
        made.wrong.append(f"{made.lost} acknowledged writes are lost")
    if made.downtime is None or made.lost is None:
        made.wrong.append("it did not report write downtime or lost writes")


def perform(platform: Platform, kind: str, number: int) -> Run:
    """Wait until the cluster is healthy, run one rolling restart or primary switch, and return the result."""
    template, parameters = KINDS[kind]
    run = Run(kind, number, commit=commit())
    try:
        platform.until("the group is whole and every pod is ready", lambda: _is_healthy(platform))
        run.load = [os.getloadavg()[0]] * 2
        began = time.monotonic()
        run.name = platform.submit(template, {"cluster": platform.cluster, **parameters})

        def over() -> bool:
            run.load[1] = max(run.load[1], os.getloadavg()[0])
            return platform.over(run.name)

        platform.until(f"{run.name} ends", over, seconds=LONGEST_RUN, pause=LOOK_SECONDS)
        run.ended, run.took = platform.phase(run.name), round(time.monotonic() - began, 1)
        read(run, platform.outputs(run.name))
    except (Stuck, StepError) as error:
        run.wrong.append(str(error))
    return run


def _is_healthy(platform: Platform) -> bool:
    kube, name = platform.kube, platform.cluster
    return platform.topology().is_whole and all(map(is_ready, [*kube.servers(name), *kube.routers(name)]))


def summary(runs: Iterable[Run], limit: float) -> dict[str, Any]:
    runs = list(runs)
    kinds = dict.fromkeys(run.kind for run in runs)
    return {
        "bench": "day2",
        "commits": Counter(run.commit for run in runs),
        "cores": os.cpu_count(),
        **{kind: _figures([run for run in runs if run.kind == kind], limit) for kind in kinds},
        "wrong": [asdict(run) for run in runs if run.wrong],
    }


def _figures(runs: list[Run], limit: float) -> dict[str, Any]:
    downtimes = [run.downtime for run in runs if run.downtime is not None]
    loads = [run.load[1] for run in runs if run.load]
    return {
        "runs": len(runs),
        "write_downtime_seconds": _spread(downtimes),
        "over_limit": {"limit_seconds": limit, "runs": sum(downtime > limit for downtime in downtimes)},
        "downtime_unknown": len(runs) - len(downtimes),
        "lost_writes": sum(run.lost or 0 for run in runs),
        "lost_writes_unknown": sum(run.lost is None for run in runs),
        "in_doubt_writes": sum(run.in_doubt or 0 for run in runs),
        "seconds": _spread([run.took for run in runs if run.took]),
        "load": _spread(loads),
    }


def _spread(values: list[float]) -> dict[str, float] | None:
    if not values:
        return None
    return {"median": round(statistics.median(values), 3), "max": max(values), "min": min(values)}


def turns(wanted: Mapping[str, int]) -> list[tuple[str, int]]:
    """Return the runs as (kind, number). Kinds alternate, so a benchmark that ends early still covers every kind."""
    listed = [(number / count, kind, number) for kind, count in wanted.items() for number in range(1, count + 1)]
    return [(kind, number) for _, kind, number in sorted(listed, key=lambda entry: entry[0])]


def known(record: Path | None) -> list[Run]:
    if record is None or not record.exists():
        return []
    return [Run(**json.loads(line)) for line in record.read_text().splitlines()]


@click.command()
@click.option(
    "--home", type=click.Path(path_type=Path), default=lambda: Settings.load().home, help="Home folder of the platform."
)
@click.option("--cluster", default="demo", show_default=True, help="Name of the InnoDBCluster.")
@click.option(
    "--restarts", type=click.IntRange(0), default=3, show_default=True, help="Rolling restarts that replace pods."
)
@click.option(
    "--servers",
    type=click.IntRange(0),
    default=0,
    show_default=True,
    help="Rolling restarts that restart mysqld but keep the pods.",
)
@click.option("--switches", type=click.IntRange(0), default=3, show_default=True, help="Number of primary switchovers.")
@click.option(
    "--limit",
    type=float,
    default=2.0,
    show_default=True,
    help="Count runs whose write downtime exceeds this many seconds.",
)
@click.option(
    "--minutes",
    type=click.FloatRange(0),
    default=0.0,
    help="Start no new run after this many minutes. [default: no limit]",
)
@click.option(
    "--record",
    type=click.Path(path_type=Path),
    help="File that records finished runs, so that the benchmark can resume.",
)
def main(
    home: Path,
    cluster: str,
    restarts: int,
    servers: int,
    switches: int,
    limit: float,
    minutes: float,
    record: Path | None,
) -> None:
    """Repeatedly restart a cluster and switch its primary, and report the impact on clients."""
    # Set the SIGINT handler explicitly, because a shell starts background jobs with SIGINT ignored.
    for signum in (signal.SIGINT, signal.SIGTERM):
        signal.signal(signum, signal.default_int_handler)
    began, platform, done = time.monotonic(), Platform(home, cluster), known(record)
    completed = {(run.kind, run.number) for run in done}
    try:
        for kind, number in turns({"restart": restarts, "server": servers, "switch": switches}):
            if (kind, number) in completed:
                continue
            if minutes and time.monotonic() - began > minutes * 60:
                break
            result = perform(platform, kind, number)
            done.append(result)
            print(result.line(), flush=True)
            if record:
                with record.open("a") as file:
                    file.write(json.dumps(asdict(result)) + "\n")
    except (KeyboardInterrupt, subprocess.SubprocessError) as error:
        print(f"ended early: {error!r}", file=sys.stderr)
    figures = summary(done, limit)
    print(json.dumps(figures))
    sys.exit(1 if figures["wrong"] else 0)


if __name__ == "__main__":
    main()
