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

from __future__ import annotations

import json
import random
import signal
import statistics
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Iterable
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Any

import click
from chaos_parts.drills import FEW_CLIENTS, OUTAGES, Drill, drills, spread
from chaos_parts.platform import Platform, Stuck
from chaos_parts.processes import hold_down, kill, victims
from chaos_parts.traces import Traces, dump

from steps.errors import StepError
from steps.kube.errors import Unreachable
from steps.polling import poll
from tiphys.local.process.settings import Settings

PERIOD_SECONDS = 300.0
"""Interval of the `reap` CronWorkflow."""
AWAY_SECONDS = 6.0
TRIES = 6
"""Maximum number of attempts per round. A round is retried if its drill finishes before it can be disrupted."""
GENTLE = "repeat"
"""The `kind` of a benchmark round in which the drill runs without disruption."""


@dataclass
class Round:
    """One benchmark round and its result.

    Attributes:
        kind: One of kill, stop, terminate, delete, away or repeat.
        number: Starts at 1 for each kind.
        share: Planned time of the disruption, as a fraction of the drill's usual duration.
        moment: Actual time of the disruption, in seconds after submission.
        hit: The disrupted step and the last event that it had logged.
        ended: Final phase of the run.
        took: Seconds from submission to the end of the run.
        left: Leftovers at the end of the run, before any reaper ran.
        reaper: Final phase of the reaper, if one was needed.
        clean_after: Seconds from the end of the run until no leftovers remained.
        failures: The problems found. Empty if the round passed.
    """

    kind: str
    number: int
    drill: str
    seed: int
    run: str = ""
    share: float = 0.0
    moment: float = 0.0
    hit: str = ""
    ended: str = ""
    took: float = 0.0
    left: list[str] = field(default_factory=list)
    reaper: str = ""
    clean_after: float | None = None
    outputs: dict[str, str] = field(default_factory=dict)
    failures: list[str] = field(default_factory=list)
    commit: str = ""

    def line(self) -> str:
        head = f"{self.kind:9} {self.number:3} {self.drill:18} {self.run:24}"
        if self.kind == GENTLE:
            details = " ".join(
                f"{key}={self.outputs.get(key) or '?'}" for key in ("verdict", "lost-writes", "write-downtime-seconds")
            )
        else:
            details = (
                f"at {self.moment:5.1f} s {self.hit:44} left {len(self.left)}, reaper {self.reaper or 'not needed'}"
            )
        clean = "never" if self.clean_after is None else f"{self.clean_after:.1f} s"
        failed = f"  FAILED: {'; '.join(self.failures)}" if self.failures else ""
        return (
            f"{time.strftime('%H:%M:%S')} {head} {details}; {self.ended} after {self.took:.0f} s, clean {clean}{failed}"
        )


class TooLate(Exception):
    """The drill finished after `took` seconds, before the time chosen for the disruption."""

    def __init__(self, took: float) -> None:
        super().__init__(took)
        self.took = took


class Bench:
    """Runs benchmark rounds against one platform. If a round fails, the platform's state is saved in `dumps`."""

    def __init__(self, platform: Platform, seed: int, dumps: Path) -> None:
        self._platform, self._seed, self._dumps = platform, seed, dumps
        self._traces, self._commit = Traces(platform), commit()
        self.durations: dict[str, float] = {}
        self._clean_now = False

    def disturbed(self, kind: str, number: int, drill: Drill) -> Round:
        """Run a drill and disrupt it after a random fraction of its last measured duration."""
        for attempt in range(TRIES):
            rng = random.Random(f"{self._seed}/{kind}/{number}/{attempt}")
            share = rng.random() if kind != "away" else 0.0
            result = Round(kind, number, drill.name, self._seed, share=round(share, 4))
            try:
                return self._round(result, drill, share * self.durations[drill.name], rng)
            except TooLate as late:
                # The drill ended before it was disrupted, so use its actual duration to time the next attempt.
                self.durations[drill.name] = late.took
        result.failures.append(f"the drill finished before the chosen time in all {TRIES} attempts")
        return result

    def undisturbed(self, number: int, drill: Drill) -> Round:
        """Run a drill without disrupting it. The drill must pass and clean up after itself without help from `reap`."""
        result = self._round(Round(GENTLE, number, drill.name, self._seed), drill, None, random.Random(0))
        if not result.failures:
            self.durations[drill.name] = result.took
        return result

    def _round(self, result: Round, drill: Drill, moment: float | None, rng: random.Random) -> Round:
        platform, result.commit = self._platform, self._commit
        try:
            if not self._clean_now:
                platform.until("no leftovers before the round", lambda: not self._traces.of(), pause=0.5)
            self._clean_now = False
            if drill.drains:
                spread(platform)
            began = time.monotonic()
            parameters = {**drill.parameters, **(FEW_CLIENTS if moment is not None else {})}
            result.run = platform.submit(drill.template, {"cluster": platform.cluster, **parameters})
            if moment is not None:
                while time.monotonic() < began + moment:
                    time.sleep(min(0.5, max(0.0, began + moment - time.monotonic())))
                    if platform.over(result.run):
                        raise TooLate(time.monotonic() - began)
                result.hit = self._disturb(result, began, rng)
                result.moment = round(time.monotonic() - began, 2)
            platform.until(f"{result.run} ends", lambda: platform.over(result.run))
            ended = time.monotonic()
            result.ended, result.took = platform.phase(result.run), round(ended - began, 2)
            result.outputs = platform.outputs(result.run)
            self._clean(result, ended)
        except (Stuck, StepError) as error:
            result.failures.append(str(error))
        if result.failures:
            where = dump(
                platform, self._dumps / f"{result.kind}-{result.number}-{result.run}", result.run, asdict(result)
            )
            result.failures.append(f"see {where}")
        return result

    def _disturb(self, result: Round, began: float, rng: random.Random) -> str:
        """Disrupt the run, and return a description of the step that was running at the time."""
        platform, kind, run = self._platform, result.kind, result.run
        if kind == "away":
            while not (found := [process for process in victims(platform, run) if process.step == "drill-undo"]):
                if platform.over(run):
                    raise TooLate(time.monotonic() - began)
                time.sleep(0.05)
            return f"{found[0].step}: API server killed {hold_down(platform, 'apiserver', AWAY_SECONDS)} times"
        if kind != "kill":
            found = victims(platform, run)
            if platform.over(run):
                raise TooLate(time.monotonic() - began)
            if kind == "delete":
                platform.kube.delete("workflows", run)
            else:
                platform.tiphys(kind, run)
            return f"{found[0].step}: {found[0].after}" if found else "between two steps"
        waited = ""
        while True:
            if found := victims(platform, run):
                victim = rng.choice(found)
                if kill(platform, victim):
                    return f"{waited}{victim.step}: {victim.after or 'starting'}"
            elif platform.over(run):
                raise TooLate(time.monotonic() - began)
            else:
                waited = "before "  # No step was running, so kill the next step when it starts.
                time.sleep(0.02)

    def _clean(self, result: Round, ended: float) -> None:
        """Check for leftover resources. If there are any, run `reap` and wait until they are gone."""
        platform = self._platform
        result.left = left = self._traces.of(result.run)
        if (lost := result.outputs.get("lost-writes") or "0") != "0":
            result.failures.append(f"the drill reported {lost} lost acknowledged writes")
        if result.kind == GENTLE:
            verdict = result.outputs.get("verdict")
            result.failures += [f"verdict {verdict or 'none'}"] if verdict != "PASS" else []
            result.failures += [f"an undisturbed drill left: {'; '.join(left)}"] if left else []
        elif left:
            reaper = platform.reap()
            platform.until(f"{reaper} ends", lambda: platform.over(reaper))
            result.reaper = platform.phase(reaper)
            left = self._traces.of(result.run)
        if left:
            for _ in poll(PERIOD_SECONDS - (time.monotonic() - ended), interval=0.5):
                if not (left := self._traces.of(result.run)):
                    break
        if left:
            result.failures.append(f"left after {PERIOD_SECONDS:.0f} s: {'; '.join(left)}")
        else:
            result.clean_after = round(time.monotonic() - ended, 1)
            self._clean_now = True


def summary(rounds: Iterable[Round], seed: int) -> dict[str, Any]:
    rounds = list(rounds)
    hit = [result for result in rounds if result.kind != GENTLE]
    undisturbed = [result for result in rounds if result.kind == GENTLE]
    slowest = sorted((result.clean_after for result in hit if result.clean_after is not None), reverse=True)
    return {
        "bench": "chaos",
        "commits": Counter(result.commit for result in rounds),
        "seed": seed,
        "rounds": Counter(result.kind for result in rounds),
        "drills": Counter(f"{result.kind} {result.drill}" for result in rounds),
        "hit": Counter(f"{result.kind} {result.hit.partition(':')[0]}" for result in hit),
        "left_to_the_reaper": sum(bool(result.left) for result in hit),
        "seconds_until_clean": {"median": statistics.median(slowest), "worst": slowest[0]} if slowest else None,
        "undisturbed": {
            name: _figures([run for run in undisturbed if run.drill == name]) for name in _names(undisturbed)
        },
        "failures": [asdict(result) for result in rounds if result.failures],
    }


def _names(rounds: Iterable[Round]) -> list[str]:
    return list(dict.fromkeys(result.drill for result in rounds))


def _figures(rounds: list[Round]) -> dict[str, Any]:
    reported = [result.outputs.get("write-downtime-seconds") for result in rounds]
    downtimes = [float(text) for text in reported if text]
    lost = [result.outputs.get("lost-writes") for result in rounds]
    return {
        "drills": len(rounds),
        "verdicts": Counter(result.outputs.get("verdict") or "none" for result in rounds),
        "lost_writes": sum(int(text) for text in lost if text),
        "lost_writes_unknown": sum(not text for text in lost),
        "write_downtime_seconds": (
            {"median": statistics.median(downtimes), "worst": max(downtimes)} if downtimes else None
        ),
    }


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
def main(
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


def commit() -> str:
    """Return the commit of this work tree."""
    command = ["git", "-C", str(Path(__file__).parent), "describe", "--always", "--dirty", "--abbrev=12", "--exclude=*"]
    return subprocess.run(command, capture_output=True, text=True).stdout.strip()


if __name__ == "__main__":
    main()
