"""Checks that disrupted drills leave nothing behind and never lose an acknowledged write.

Requires a running platform (``tiphys up``) with a cluster that allows drills. Each round starts a drill and disrupts it
at a random time between its first step and its undo step. It kills the running step's process (``--kills``), or stops
(``--stops``), terminates (``--terminates``) or deletes (``--deletes``) the run. If the run leaves anything behind, the
benchmark runs `reap` once. Within one interval of the `reap` CronWorkflow, the group must be complete and the run's
pods and processes must be gone. No process may still be stopped, and no cordon, annotation, recorded intent, ConfigMap
entry, NetworkPolicy, lock or ledger table may remain. ``--repeat crash:20`` runs undisturbed drills and reports their
lost writes and downtimes. ``--aways`` kills the API server repeatedly for a few seconds when the undo step starts.

Prints one line per round and then one JSON line. After a failure, the exit code is 1 and the state is saved under
``--dumps``. ``--seed 3 --round kill:7`` repeats one round, with the same drill and the same relative time.

Usage: ``python bench/chaos.py [--kills 3] [--stops 1] [--terminates 1] [--deletes 1] [--aways 1] [--repeat DRILL:N]``
"""

import json
import signal
import sys
import time
from dataclasses import asdict
from pathlib import Path

import click
from chaos_parts.drills import OUTAGES, drills
from chaos_parts.platform import Platform
from chaos_parts.rounds import GENTLE, Bench, Round
from chaos_parts.summary import summary

from steps.clients.kube.errors import Unreachable
from tiphys.local.process.settings import Settings


def plan(wanted: dict[str, int], repeats: list[tuple[str, int]], names: list[str]) -> list[tuple[str, int, str]]:
    """Return the rounds as (kind, number, drill). Kinds alternate, so a partial benchmark covers every kind."""
    listed = []
    for kind, count in wanted.items():
        listed += [(number / count, kind, number, names[(number - 1) % len(names)]) for number in range(1, count + 1)]
    for name, count in repeats:
        listed += [(number / count, GENTLE, number, name) for number in range(1, count + 1)]
    return [(kind, number, name) for _, kind, number, name in sorted(listed, key=lambda entry: entry[0])]


def _repeat(context: click.Context, parameter: click.Parameter, values: tuple[str, ...]) -> list[tuple[str, int]]:
    repeats = []
    for value in values:
        name, _, count = value.rpartition(":")
        if not name or not count.isdigit() or not int(count):
            raise click.BadParameter(f"{value!r}: expected FAULT:N, such as crash:20")
        repeats.append((name, int(count)))
    return repeats


def _known(record: Path | None, seed: int) -> list[Round]:
    if record is None or not record.exists():
        return []
    return [result for line in record.read_text().splitlines() if (result := Round(**json.loads(line))).seed == seed]


@click.command()
@click.option(
    "--home", type=click.Path(path_type=Path), default=lambda: Settings.load().home, help="Home folder of the platform."
)
@click.option("--cluster", default="demo", show_default=True, help="An InnoDBCluster that allows drills.")
@click.option("--kills", type=click.IntRange(0), default=3, show_default=True, help="Rounds that kill a step.")
@click.option("--stops", type=click.IntRange(0), default=1, show_default=True, help="Rounds that stop the run.")
@click.option(
    "--terminates", type=click.IntRange(0), default=1, show_default=True, help="Rounds that terminate the run."
)
@click.option(
    "--deletes", type=click.IntRange(0), default=1, show_default=True, help="Rounds that delete the Workflow."
)
@click.option("--aways", type=click.IntRange(0), default=1, show_default=True, help="Rounds that kill the API server.")
@click.option(
    "--repeat",
    "repeats",
    multiple=True,
    callback=_repeat,
    metavar="DRILL:N",
    help="Run DRILL N times without disruption.",
)
@click.option("--drills", "only", default="", help="Comma-separated drills to run. [default: all that keep quorum]")
@click.option("--seed", type=int, default=1, show_default=True, help="Seed for the disruption times.")
@click.option("--round", "one", default="", metavar="KIND:NUMBER", help="Run only this round, such as kill:7.")
@click.option(
    "--minutes",
    type=click.FloatRange(0),
    default=0.0,
    help="Start no new round after this many minutes. [default: no limit]",
)
@click.option(
    "--record",
    type=click.Path(path_type=Path),
    help="File that records finished rounds, so that the benchmark can resume.",
)
@click.option("--dumps", type=click.Path(path_type=Path), default="/tmp/tiphys-chaos", show_default=True)
def main(  # noqa: C901
    home: Path,
    cluster: str,
    kills: int,
    stops: int,
    terminates: int,
    deletes: int,
    aways: int,
    repeats: list[tuple[str, int]],
    only: str,
    seed: int,
    one: str,
    minutes: float,
    record: Path | None,
    dumps: Path,
) -> None:
    """Disrupt drills on a running platform and check that they leave nothing behind."""
    # Set the SIGINT handler explicitly, because a shell starts background jobs with SIGINT ignored.
    for signum in (signal.SIGINT, signal.SIGTERM):
        signal.signal(signum, signal.default_int_handler)
    began = time.monotonic()
    platform = Platform(home, cluster)
    known = drills(platform)
    names = [name for name in only.split(",") if name] or [name for name in known if name not in OUTAGES]
    for name in [*names, *(name for name, _ in repeats)]:
        if name not in known:
            raise click.ClickException(f"unknown drill {name!r}; available drills: {', '.join(known)}")
    wanted = {"kill": kills, "stop": stops, "terminate": terminates, "delete": deletes, "away": aways}
    todo = plan({kind: count for kind, count in wanted.items() if count}, repeats, names)
    if one:
        round_kind, _, digits = one.partition(":")
        round_number = int(digits)
        todo = [(round_kind, round_number, names[(round_number - 1) % len(names)])]
    bench = Bench(platform, seed, dumps)
    done = _known(record, seed)
    bench.durations = {result.drill: result.took for result in done if result.kind == GENTLE and not result.failures}
    completed = {(result.kind, result.number, result.drill) for result in done}

    def keep(result: Round) -> None:
        done.append(result)
        print(result.line(), flush=True)
        if record:
            with record.open("a") as file:
                file.write(json.dumps(asdict(result)) + "\n")

    try:
        for kind, number, name in todo:
            if not one and (kind, number, name) in completed:
                continue
            if minutes and time.monotonic() - began > minutes * 60:
                break
            drill = known[name]
            if kind == GENTLE:
                keep(bench.undisturbed(number, drill))
                continue
            if name not in bench.durations:
                keep(bench.undisturbed(0, drill))
            if name in bench.durations:
                keep(bench.disturbed(kind, number, drill))
    except (KeyboardInterrupt, Unreachable) as error:
        print(f"ended early: {error!r}", file=sys.stderr)
    figures = summary(done, seed)
    print(json.dumps(figures))
    sys.exit(1 if figures["failures"] else 0)


if __name__ == "__main__":
    main()
